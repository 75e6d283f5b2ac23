//! The steps that only `ordeal-node` has.

pub(crate) mod founding;
mod rebalance;
pub(crate) mod recover;
mod secret;
