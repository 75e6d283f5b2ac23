//! Commands about whole hosts, whichever cluster they belong to.

pub mod bring_back;
pub mod heal;
mod logs;
pub mod services;
pub mod uninstall;
