//! The store as a web site: findings, runs and their reports, hunts, sweeps, comparisons, trends and campaigns.
//!
//! The pages are rendered here, and load nothing from elsewhere. [`serve`] answers a browser,
//! [`export()`] writes the same pages to a folder.

mod access;
mod campaign;
mod comparison;
mod export;
mod files;
mod finding;
mod hunt;
mod pages;
mod render;
mod run;
mod searches;
mod server;
mod summary;
mod sweep;
mod trend;

pub use comparison::{Difference, compare};
pub use export::export;
pub use hunt::{SceneRuns, hunt_page};
pub use server::serve;
pub use sweep::sweep_page;
