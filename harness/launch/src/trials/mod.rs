//! The engine of all experiments. A *trial* is one use of a lab, usually a run.
//!
//! The [`Pool`] owns the labs, and lends them to [`Source`]s. Each source is ordinary code on a thread of its own, which
//! blocks until its trials are over. Sources judge a repetition by its [`Outcome`], and only resume from runs
//! of the current [`Build`].

mod build;
mod outcome;
mod pool;
mod queue;
mod room;

pub use build::Build;
pub use outcome::{Outcome, doubt, doubt_unless, is_due_to_load};
pub use pool::{Budget, Labs, Pool};
pub use queue::Source;
pub use room::{labs_max, labs_min};
