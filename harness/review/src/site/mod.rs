//! The store as a web site: a list of runs, their reports, comparisons, trends and campaigns.
//!
//! The pages are rendered here, and load nothing from elsewhere. [`serve`] answers a browser,
//! [`export()`] writes the same pages to a folder.

mod campaign;
mod comparison;
mod export;
mod files;
mod pages;
mod server;
mod summary;

pub use comparison::{Difference, compare};
pub use export::export;
pub use server::serve;
