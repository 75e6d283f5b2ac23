//! What only a host can tell about its node. One request asks for all of it.

use ordeal_agent::requests::facts::{MeasureNode, NodeMeasures};
use ordeal_control::cluster::Host;
use ordeal_control::wall_clock;

use crate::Operator;
use crate::daemons::DaemonState;

#[derive(Debug, Default, PartialEq)]
pub struct Facts {
    /// The daemon's state, or why it is unknown. None without SSH.
    pub daemon: Option<Result<DaemonState, String>>,
    /// The state of each role's daemon.
    pub roles: Vec<(String, DaemonState)>,
    /// The bytes in the data folders.
    pub disk: Option<u64>,
    /// The bytes that are left on the fullest of their disks.
    pub free: Option<u64>,
    /// The restarts after crashes, since the last start by a command or a boot.
    pub restarts: Option<u64>,
    /// Such as `02:11`.
    pub uptime: Option<String>,
    /// How far the host's clock is ahead of ours, in milliseconds.
    pub clock: Option<f64>,
    pub set_aside: Vec<String>,
}

impl Operator<'_> {
    pub async fn facts(&self, host: &Host) -> Facts {
        let Ok(session) = self.session(host) else {
            return Facts::default();
        };
        let (system, roles) = (&self.system.definition, &self.node(host).roles);
        let request = MeasureNode {
            system: system.name.clone(),
            roles: roles.clone(),
            data: system.data.clone(),
        };
        let now_ms = || wall_clock::unix_ns() as f64 / 1e6;
        let sent_ms = now_ms();
        match session.ask(request).await {
            Ok(measures) => Facts::of(measures, roles, f64::midpoint(sent_ms, now_ms())),
            Err(error) => Facts {
                daemon: Some(Err(error.to_string())),
                ..Facts::default()
            },
        }
    }
}

impl Facts {
    /// `middle_ms` is our time halfway through the request.
    fn of(measures: NodeMeasures, roles: &[String], middle_ms: f64) -> Self {
        let mut states = measures.states.into_iter().map(DaemonState::of);
        Facts {
            daemon: states.next().map(Ok),
            roles: roles.iter().cloned().zip(states).collect(),
            disk: Some(measures.data_bytes),
            free: measures.free_bytes,
            restarts: Some(measures.restarts),
            uptime: measures.uptime.map(|it| elapsed(it.as_secs())),
            clock: Some(measures.clock.as_secs_f64() * 1e3 - middle_ms),
            set_aside: measures.set_aside,
        }
    }
}

/// As `ps` prints it.
fn elapsed(seconds: u64) -> String {
    let within_hour = format!("{:02}:{:02}", seconds / 60 % 60, seconds % 60);
    match (seconds / 86_400, seconds / 3600 % 24) {
        (0, 0) => within_hour,
        (0, hours) => format!("{hours:02}:{within_hour}"),
        (days, hours) => format!("{days}-{hours:02}:{within_hour}"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_uptime_has_the_form_of_ps() {
        assert_eq!(
            [131, 3731, 172_931].map(super::elapsed),
            ["02:11", "01:02:11", "2-00:02:11"]
        );
    }
}
