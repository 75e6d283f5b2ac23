//! The steps that only `ordeal-node` has.

pub(crate) mod founding;
mod groups;
mod rebalance;
pub(crate) mod recover;
mod secret;
