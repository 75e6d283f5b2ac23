//! Many runs with a purpose. Each experiment starts its runs through the [`Launcher`], and returns a
//! value for the command line to print.

pub(crate) mod bisect;
pub(crate) mod campaign;
mod doubt;
pub(crate) mod explain;
mod failure_rate;
pub(crate) mod gallery;
pub(crate) mod hunt;
pub(crate) mod lab_times;
pub(crate) mod launcher;
mod page;
mod promises;
pub(crate) mod rediscovery;
pub(crate) mod retest;
pub(crate) mod room;
pub(crate) mod shrink;
pub(crate) mod sweep;
pub(crate) mod tryout;

pub(crate) use launcher::{Launcher, Place};
