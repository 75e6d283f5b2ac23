//! What only a command on a host can tell about its node. One command asks for all of it.

use ordeal_control::cluster::Host;
use ordeal_control::{Call, daemon, wall_clock};

use crate::operator::Operator;

const SCRIPT: &str = include_str!("facts.sh");

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Facts {
    /// The daemon's state, or why it is unknown. None without SSH.
    pub(crate) daemon: Option<String>,
    /// The state of each role's daemon.
    pub(crate) roles: Vec<(String, String)>,
    /// The bytes in the data folders.
    pub(crate) disk: Option<u64>,
    /// Such as `02:11`.
    pub(crate) uptime: Option<String>,
    /// How far the host's clock is ahead of ours, in milliseconds.
    pub(crate) clock: Option<f64>,
    pub(crate) set_aside: Vec<String>,
}

impl Operator<'_> {
    pub(crate) async fn facts(&self, host: &Host) -> Facts {
        let Ok(session) = self.session(host) else {
            return Facts::default();
        };
        let (system, roles) = (&self.system.definition, &self.node(host).roles);
        let count = roles.len().to_string();
        let lists = roles.iter().chain(&system.data).map(String::as_str);
        let arguments = [daemon::SCRIPT, &system.name, &count];
        let call = Call::script(SCRIPT, arguments.into_iter().chain(lists));
        let now_ms = || wall_clock::unix_ns() as f64 / 1e6;
        let sent_ms = now_ms();
        match session.run_with(call).await {
            Ok(output) => Facts::parse(&output.stdout, roles, f64::midpoint(sent_ms, now_ms())),
            Err(error) => Facts {
                daemon: Some(error.to_string()),
                ..Facts::default()
            },
        }
    }
}

impl Facts {
    /// `middle_ms` is our time halfway through the command.
    fn parse(output: &str, roles: &[String], middle_ms: f64) -> Self {
        let values = |kind: &'static str| {
            let lines = output.lines().filter_map(|line| line.split_once(' '));
            lines
                .filter(move |it| it.0 == kind)
                .map(|it| it.1.trim().to_owned())
        };
        let clocks: Vec<f64> = values("clock").flat_map(|it| it.parse()).collect();
        Facts {
            daemon: values("state").next(),
            roles: roles.iter().cloned().zip(values("state").skip(1)).collect(),
            // The total comes last.
            disk: values("disk").next_back().and_then(|it| it.parse().ok()),
            uptime: values("up").next(),
            clock: match clocks[..] {
                [first, last] => Some(f64::midpoint(first, last) * 1e3 - middle_ms),
                _ => None,
            },
            set_aside: values("set-aside").collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_that_the_script_takes_is_not_an_offset_of_the_clock() {
        let output = "clock 10.0\nstate running 7\nstate stopped\nstate running 7\ndisk 1\ndisk 2\ndisk 3\n\
                      up   02:11\nset-aside /my data.set-aside.1\nclock 14.0\n";
        let expected = Facts {
            daemon: Some("running 7".into()),
            roles: vec![
                ("store".into(), "stopped".into()),
                ("proxy".into(), "running 7".into()),
            ],
            disk: Some(3),
            uptime: Some("02:11".into()),
            clock: Some(500.0),
            set_aside: vec!["/my data.set-aside.1".into()],
        };
        let roles = ["store".into(), "proxy".into()];
        assert_eq!(Facts::parse(output, &roles, 11_500.0), expected);
    }
}
