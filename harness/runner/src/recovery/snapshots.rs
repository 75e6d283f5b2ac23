//! Notices, in its log, that a member installs a snapshot again and again.
//!
//! A transfer that is only slow logs its progress. So only a line counts that is repeated word for word, apart from its time.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use ordeal_agent::requests::files::Extent;
use ordeal_control::ControlError;
use ordeal_system::{Node, System};
use regex_lite::Regex;

use crate::Deployed;

/// The name of the log lines under `promises.situations`.
const SITUATION: &str = "snapshot-installed";

/// The standard sign also matches these words, which say that a leader sends a snapshot to another node.
const OF_SENDER: &str = "installing snapshot on";

/// The most bytes that are read of a log at a time.
const BYTES_MAX: u64 = 32 << 10;

/// A member is watched if the end of its log has this many installations. One of them can take several lines.
const SUSPICIOUS: usize = 3;

/// It is then watched for this long, unless it logs another. A run must not get much longer for this.
const FIRST_WATCH: Duration = Duration::from_millis(600);

/// After an installation, it is watched for this long.
const WATCH: Duration = Duration::from_secs(3);

/// A line proves a loop once it has come this often, over this long.
const REPETITIONS_MIN: u32 = 10;
const REPEATING_MIN: Duration = Duration::from_secs(10);

/// A line that a member keeps logging.
#[derive(Debug, Clone)]
pub(super) struct Repetition {
    pub(super) line: String,
    pub(super) count: u32,
    pub(super) during: Duration,
    first: Instant,
}

/// The installations of one member.
#[derive(Debug, Clone)]
pub(super) struct Installations {
    /// The system file's expression may be wrong.
    sign: Result<Regex, regex_lite::Error>,
    times: Regex,
    /// For each log, the bytes that were read.
    offsets: BTreeMap<String, u64>,
    /// By the line without its time.
    lines: HashMap<String, Repetition>,
    watched_until: Option<Instant>,
    /// Why a log could not be read.
    read_error: Option<String>,
}

impl Installations {
    pub(super) fn new(system: &System) -> Installations {
        let own = system.definition.promises.situations.get(SITUATION);
        let standard = &ordeal_playbook::scenes::standard_signs()[SITUATION];
        Installations::of(own.unwrap_or(standard))
    }

    fn of(sign: &str) -> Installations {
        Installations {
            sign: Regex::new(sign),
            times: Regex::new(r"\d\d:\d\d:\d\d([.,]\d+)?|\d{10}\.\d+").expect("a valid expression"),
            offsets: BTreeMap::new(),
            lines: HashMap::new(),
            watched_until: None,
            read_error: None,
        }
    }

    /// Reads what a node has logged since the last call.
    pub(super) async fn read(&mut self, deployed: &Deployed, node: &Node) {
        if let Err(error) = self.try_read(deployed, node).await {
            self.read_error = Some(format!("cannot read the log of {}: {error}", node.name));
        }
    }

    /// Why a loop may have gone unnoticed.
    pub(super) fn failure(&self) -> Option<String> {
        match &self.sign {
            Ok(_) => self.read_error.clone(),
            Err(error) => Some(format!(
                "`promises.situations.{SITUATION}` is no regular expression: {error}"
            )),
        }
    }

    async fn try_read(&mut self, deployed: &Deployed, node: &Node) -> Result<(), ControlError> {
        let session = deployed.control.host(&node.name);
        for (_, path) in deployed.deployment.daemons()[&node.name].logs(&node.name) {
            let size = session.file_size(path).await?.unwrap_or(0);
            let known = self.offsets.insert(path.to_owned(), size);
            if known == Some(size) {
                continue;
            }

            let offset = known
                .unwrap_or(0)
                .clamp(size.saturating_sub(BYTES_MAX), size);
            let bytes = size - offset;
            let text = session
                .read_file(path, Extent::Range { offset, bytes })
                .await?;
            let text = text.unwrap_or_default();
            let text = ordeal_control::secrets::mask_foreign(&text);
            match known {
                None => self.note_earlier(&text, Instant::now()),
                Some(_) => self.note(&text, Instant::now()),
            }
        }
        Ok(())
    }

    fn matches<'a>(&self, text: &'a str) -> Vec<&'a str> {
        let is_sign = |line: &&str| self.sign.as_ref().is_ok_and(|sign| sign.is_match(line));
        let of_receiver = text.lines().filter(|line| !line.contains(OF_SENDER));
        of_receiver.filter(is_sign).collect()
    }

    fn without_time(&self, line: &str) -> String {
        self.times.replace_all(line, "").into_owned()
    }

    /// Takes the end of what was logged while the clients still worked. That proves nothing, but can raise a suspicion.
    fn note_earlier(&mut self, text: &str, now: Instant) {
        let mut counts: HashMap<String, usize> = HashMap::new();
        for line in self.matches(text) {
            *counts.entry(self.without_time(line)).or_default() += 1;
        }
        if counts.values().any(|count| *count >= SUSPICIOUS) {
            self.watched_until = Some(now + FIRST_WATCH);
        }
    }

    fn note(&mut self, text: &str, now: Instant) {
        for line in self.matches(text) {
            let repetition = self
                .lines
                .entry(self.without_time(line))
                .or_insert(Repetition {
                    line: line.to_owned(),
                    count: 0,
                    during: Duration::ZERO,
                    first: now,
                });
            repetition.count += 1;
            repetition.during = now - repetition.first;

            // The first one may be how the member catches up.
            if repetition.count > 1 {
                self.watched_until = Some(now + WATCH);
            } else if self.watched_until.is_some() {
                self.watched_until = self.watched_until.max(Some(now + FIRST_WATCH));
            }
        }
    }

    /// The member has advanced, so its installations so far have been of use.
    pub(super) fn forget(&mut self) {
        self.lines.clear();
    }

    /// True if it is too early to say that the member has stopped installing snapshots.
    pub(super) fn may_go_on(&self) -> bool {
        self.watched_until
            .is_some_and(|until| Instant::now() < until)
    }

    /// The proof of a loop.
    pub(super) fn repetition(&self) -> Option<Repetition> {
        let lasting = self
            .lines
            .values()
            .filter(|it| it.count >= REPETITIONS_MIN && it.during >= REPEATING_MIN);
        lasting.min_by_key(|it| &it.line).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The count of the loop, if a member logs a line in each of some seconds.
    fn repetitions(seconds: u64, line: impl Fn(u64) -> String) -> Option<u32> {
        let began = Instant::now();
        let mut installations = Installations::of("(?i)installing snapshot");
        for second in 0..seconds {
            let text = format!("10:00:{second:02}.5 {}\n", line(second));
            installations.note(&text, began + Duration::from_secs(second));
        }
        installations.repetition().map(|it| it.count)
    }

    #[test]
    fn a_leader_that_sends_a_snapshot_does_not_install_it() {
        let standard = Installations::of(&ordeal_playbook::scenes::standard_signs()[SITUATION]);
        let of_receivers = "raft: Installed remote snapshot\napplying snapshot at index 7\nreceived snapshot of n1\n";
        assert_eq!(standard.matches(of_receivers).len(), 3);
        let of_sender = "raft: installing snapshot on: peer=n3 id=3-213";
        assert!(standard.matches(of_sender).is_empty());
    }

    #[test]
    fn only_the_same_installation_over_a_long_time_is_a_loop() {
        assert_eq!(
            repetitions(12, |_| "Installing snapshot 80".into()),
            Some(12)
        );
        assert_eq!(repetitions(5, |_| "Installing snapshot 80".into()), None);
        assert_eq!(
            repetitions(12, |part| format!("Installing snapshot 80, part {part}")),
            None
        );
        assert_eq!(repetitions(12, |_| "heartbeat".into()), None);
    }
}
