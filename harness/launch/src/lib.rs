//! Starts runs. The [`Launcher`] prepares one cluster and runs plans on it, the pool of [`trials`] lends several labs
//! to whoever has runs to do, and a [`campaign`] is a fixed list of such runs.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

pub mod admission;
pub mod campaign;
pub mod launcher;
pub mod trials;

pub use launcher::{Launcher, Place};
