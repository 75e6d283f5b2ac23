//! The starts of the daemons on a host since their deployment, numbered from 1.
//!
//! The number of its start identifies a process. A fault reports the number of starts at its end, so no clock is
//! needed to tell whether a process came after it.

use ordeal_agent::requests::files::Extent;

use super::{ControlError, Session};

/// Has a line for each start: the daemon's exits so far, the size of its log, and its pidfile.
const FILE: &str = "/run/ordeal/daemons/starts";

#[derive(Debug)]
struct Start {
    number: u64,
    exits: usize,
    log_bytes: u64,
}

/// The starts of one daemon, in order.
#[derive(Debug, Default)]
pub struct Starts(Vec<Start>);

impl Starts {
    pub async fn read(session: &Session, pidfile: &str) -> Result<Self, ControlError> {
        Ok(Self::parse(
            &session
                .read_file(FILE, Extent::Whole)
                .await?
                .unwrap_or_default(),
            pidfile,
        ))
    }

    /// The number of starts of all daemons on a host.
    pub async fn count(session: &Session) -> Result<u64, ControlError> {
        let text = session.read_file(FILE, Extent::Whole).await?;
        Ok(text.unwrap_or_default().lines().count() as u64)
    }

    fn parse(text: &str, pidfile: &str) -> Self {
        let starts = text.lines().zip(1..).filter_map(|(line, number)| {
            let (exits, log_bytes) = line.strip_suffix(pidfile)?.trim().split_once(' ')?;
            Some(Start {
                number,
                exits: exits.parse().ok()?,
                log_bytes: log_bytes.parse().ok()?,
            })
        });
        Self(starts.collect())
    }

    /// The start of the process behind the exit with this index.
    pub fn of_exit(&self, index: usize) -> Option<u64> {
        Some(self.0.iter().rfind(|it| it.exits == index)?.number)
    }

    /// The start of the process that wrote a byte of the log. None if the log has shrunk.
    pub fn of_log_offset(&self, offset: u64) -> Option<u64> {
        let start = self.0.iter().rfind(|it| it.log_bytes <= offset)?;
        self.0
            .is_sorted_by_key(|it| it.log_bytes)
            .then_some(start.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exits_and_lines_belong_to_the_last_start_before_them() {
        let text = "0 0 /db.pid\n0 0 /proxy.pid\n0 40 /db.pid\n1 90 /db.pid\n";
        let starts = Starts::parse(text, "/db.pid");
        assert_eq!(
            [0, 1, 2].map(|it| starts.of_exit(it)),
            [Some(3), Some(4), None]
        );
        assert_eq!(
            [39, 40, 99].map(|it| starts.of_log_offset(it)),
            [1, 3, 4].map(Some)
        );
        let rotated = Starts::parse(&format!("{text}1 5 /db.pid\n"), "/db.pid");
        assert_eq!(rotated.of_log_offset(50), None);
    }
}
