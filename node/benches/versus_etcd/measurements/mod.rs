//! The measurements behind the subcommands.

pub(crate) mod catch_up;
pub(crate) mod comparisons;
pub(crate) mod disk;
pub(crate) mod grid;
pub(crate) mod restart;
pub(crate) mod scaling;
pub(crate) mod scenarios;
