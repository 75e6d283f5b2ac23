//! Background tasks that record the state of the cluster during a run. They judge nothing.

pub(crate) mod advances;
pub(crate) mod contact;
pub(super) mod flight_recorder;
pub(super) mod gauges;
pub(super) mod lifecycle;
pub(super) mod membership_log;
pub(super) mod operator_actions;
pub(crate) mod own_waits;
