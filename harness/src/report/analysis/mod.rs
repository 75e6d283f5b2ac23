//! Derives the contents of a report from a run's files, whatever the output format.

pub(super) mod circumstances;
pub(super) mod cluster;
pub(super) mod excerpt;
pub(super) mod faults;
pub(super) mod logs;
pub(super) mod operation;
pub(super) mod proof;
pub(super) mod series;
pub(super) mod summary;
pub(super) mod timeline;
