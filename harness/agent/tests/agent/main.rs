//! The agent, without SSH and without root.

mod channel;
mod deaths;
mod host;
mod overlaps;
