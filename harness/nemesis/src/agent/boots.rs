//! Keeps commands away from a host while a fault reboots it.

use std::collections::BTreeMap;

use ordeal_control::Control;
use tokio::sync::RwLock;

/// For each host, the kernel's ID of the last boot that a fault has caused. A reboot holds the lock for writing,
/// and every other use of the agent for reading.
#[derive(Debug)]
pub(crate) struct Boots(BTreeMap<String, RwLock<Option<String>>>);

impl Boots {
    pub(crate) fn new(control: &Control) -> Self {
        Self(
            control
                .sessions()
                .map(|it| (it.name().to_owned(), RwLock::default()))
                .collect(),
        )
    }

    pub(crate) fn of(&self, host: &str) -> &RwLock<Option<String>> {
        &self.0[host]
    }
}
