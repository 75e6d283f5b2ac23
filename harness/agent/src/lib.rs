//! All that runs on a host. Its program is `ordeal-injector`, which has two modes.
//!
//! As the *agent*, it answers the harness's [`requests`]. As the *injector*, it puts faults into one daemon.
//!
//! The harness starts the injector with a [`Setup`] before the daemon under test. From then on, the
//! daemon's files, clock and connections can pass through it. A fault is a [`Rule`] that the harness
//! adds and later removes. Both reach it through the agent.
//!
//! This crate is internal to `ordeal`: any release may change its API.

mod clock;
pub mod crash;
mod disk;
mod packets;
mod processes;
pub mod program;
mod relay;
pub mod requests;
mod rules;
mod server;
mod supervision;
mod triggers;
mod xattrs;

use std::net::IpAddr;
use std::time::Duration;

use regex_lite::{Regex, RegexBuilder};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The daemon under test, and the parts of it that pass through the injector.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Setup {
    pub pidfile: String,
    pub log: String,
    /// The logs of the daemon's other roles.
    pub other_logs: Vec<String>,
    /// The folders to mount the file system over.
    pub folders: Vec<String>,
    /// Also keep what a power cut with `strict: posix` needs.
    pub is_strict: bool,
    /// The file for a [recording](crash::Recording) of all changes to the folders.
    pub recording: Option<String>,
    /// The local port to which connections to other nodes are redirected.
    pub relay_port: Option<u16>,
    pub frame: Option<Frame>,
}

/// How to find the end of a message from a length in its header.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Frame {
    /// The format of the length.
    pub length: Length,
    /// The number of bytes before the length.
    #[serde(default)]
    pub at: u16,
    /// The number of bytes of a message that the length does not count, usually those of the header.
    pub plus: u16,
}

/// An unsigned integer with its number of bits, little-endian or big-endian.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Length {
    U16Le,
    U16Be,
    U24Le,
    U24Be,
    U32Le,
    U32Be,
    U64Le,
    U64Be,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    Disk(DiskRule),
    Clock(ClockRule),
    Message(MessageRule),
    Trigger(Trigger),
}

impl Rule {
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a rule is plain data")
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskRule {
    /// The paths of the affected files. Defaults to all.
    pub files: Option<Pattern>,
    pub slow: Duration,
    pub stall_fsync: Duration,
    pub fail: Option<Call>,
    pub error: DiskError,
    /// Only the call with this number fails, counted from 1 among those that would.
    pub nth: Option<u64>,
    pub full: bool,
    pub lie: bool,
    /// The share of reads that return a wrong bit.
    pub flip: f64,
}

/// A kind of call to a file system.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    Read,
    Write,
    Fsync,
    /// Of a file, a folder or a link.
    Create,
    Truncate,
    Rename,
    /// Of a file or a folder.
    Remove,
}

/// The error of a call that fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DiskError {
    /// An I/O error.
    #[default]
    Eio,
    /// No space is left.
    Enospc,
}

/// The effect of a power cut on unsynced writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Unsynced {
    /// All are lost.
    #[default]
    Lost,
    /// In each file, they reach the disk up to a random sector.
    Torn,
    /// Random sectors reach the disk. Appended data is torn.
    Reordered,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClockRule {
    /// Added to the wall clock.
    pub jump_ms: i64,
    /// The wall clock jumps back and forth at this interval.
    pub strobe: Option<Duration>,
    /// The speed of the wall clock and the monotonic clock.
    pub rate: Option<f64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MessageRule {
    pub from: Vec<IpAddr>,
    pub to: Vec<IpAddr>,
    /// Defaults to all messages.
    pub kind: Option<Pattern>,
    pub share: f64,
    pub action: MessageAction,
    /// For [`MessageAction::Delay`].
    #[serde(default)]
    pub delay: Duration,
}

/// The treatment of a matching message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MessageAction {
    /// Deliver it when the fault ends. Later messages of its connection wait behind it.
    Hold,
    /// Deliver it some time later, or when the fault ends. Later messages of its connection wait behind it.
    Delay,
    /// Close its connection instead of delivering it.
    Cut,
    /// Leave it out.
    Drop,
    /// Deliver it twice.
    Repeat,
    /// Deliver it after the next message.
    Reorder,
}

/// Fires when some events have happened, one after the other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trigger {
    #[serde(flatten)]
    pub first: Event,
    #[serde(default)]
    pub then: Vec<Event>,
    /// Stop the daemon at the last event, and hold the call or message until the trigger is removed.
    pub freeze: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Event {
    pub source: Source,
    pub pattern: Pattern,
    /// The number of matching events that do not count.
    #[serde(default)]
    pub skip: u64,
}

/// An event that a trigger has counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Matched {
    /// `log`, `message`, `mid-write`, or a call such as `fsync`.
    #[schemars(with = "String")]
    pub source: Source,
    /// The start of the log line, or the path of the call. Empty for a message.
    pub subject: String,
}

/// A kind of event. The pattern is applied to the line, the message or the paths of the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    Log,
    Message,
    /// A write that spans pages has written the first of them. A kill can end it there.
    MidWrite,
    #[serde(untagged)]
    Call(Call),
}

impl Source {
    pub fn is_on_disk(self) -> bool {
        matches!(self, Source::MidWrite | Source::Call(_))
    }
}

/// The name in playbooks.
impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = serde_json::to_value(self).expect("a source is plain data");
        f.write_str(name.as_str().unwrap_or_default())
    }
}

/// A regular expression.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct Pattern(#[schemars(with = "String")] Regex);

impl Pattern {
    /// Matches paths that end with a shell pattern such as `wal/*.log`. Only `*` is special.
    pub fn of_files(pattern: &str) -> Result<Pattern, String> {
        let parts: Vec<String> = pattern.split('*').map(regex_lite::escape).collect();
        Pattern::try_from(format!("(^|/){}$", parts.join("[^/]*")))
    }

    pub fn matches(&self, text: &str) -> bool {
        self.0.is_match(text)
    }

    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Pattern, String> {
        let regex = RegexBuilder::new(&text).dot_matches_new_line(true).build();
        regex
            .map(Pattern)
            .map_err(|why| format!("invalid regular expression: {why}"))
    }
}

impl From<Pattern> for String {
    fn from(pattern: Pattern) -> String {
        pattern.as_str().to_owned()
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Pattern {}
