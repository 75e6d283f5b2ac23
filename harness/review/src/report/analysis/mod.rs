//! Derives the contents of a report from a run's files, whatever the output format.

pub(super) mod circumstances;
pub(super) mod cluster;
pub(super) mod excerpt;
pub(super) mod faults;
pub(super) mod findings;
pub(super) mod logs;
pub(super) mod operation;
pub(crate) mod part;
pub(super) mod proof;
pub(super) mod reported;
mod roles;
pub(super) mod series;
mod steps;
pub(crate) mod story;
mod story_faults;
pub(super) mod summary;
mod suspects;
pub(super) mod tested;
pub(super) mod timeline;
mod transaction;
pub(super) mod troubles;
pub(super) mod usual_lines;
