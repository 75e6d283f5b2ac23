//! The output formats. Each adds a method to [`Report`](super::Report).

pub(super) mod axis;
pub(super) mod json;
mod junit;
pub(super) mod markdown;
mod one_failure;
pub(super) mod page;
mod page_data;
mod svg;
mod terminal;
