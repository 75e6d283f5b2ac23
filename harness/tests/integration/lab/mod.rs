//! The lab, and what Ordeal does on its hosts.

mod control;
mod doctor;
mod faults;
mod heal;
mod lifecycle;
mod membership;
mod nemesis;
mod rootless;
mod setup;
