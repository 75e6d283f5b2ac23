//! The assertions that daemons, clients and commands reported during a run.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An assertion in the code of the system, of a client or of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AssertionRecord {
    pub message: String,
    pub kind: AssertionKind,
    /// The source file and line, such as `server/raft.go:4707`. Empty if the SDK gave none.
    pub location: String,
    pub result: AssertionResult,
    /// The first time that it was true, or that a `reachable` was reached.
    pub first_true: Option<Evaluation>,
    /// The first time that it was false, or that an `unreachable` was reached.
    pub first_false: Option<Evaluation>,
    /// The nodes, clients and commands in which it was true. At most 20.
    pub true_in: BTreeSet<String>,
    /// Those in which it was false.
    pub false_in: BTreeSet<String>,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum AssertionKind {
    Always,
    AlwaysOrUnreachable,
    Unreachable,
    Sometimes,
    Reachable,
}

/// What became of an assertion. The worst is the least.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum AssertionResult {
    /// An `always` was false, or an `unreachable` was reached.
    Failed,
    /// It failed, and the playbook ignores it.
    Ignored,
    /// A `sometimes` was evaluated, and was false each time.
    NeverTrue,
    /// It should be evaluated at least once, and was only declared.
    NotReached,
    Held,
}

/// One evaluation of an assertion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Evaluation {
    /// The node, client or command that reported it.
    pub source: String,
    /// It happened at this time or shortly before, in nanoseconds since the start of the run. 0 if
    /// it happened while the system was deployed.
    pub time_ns: u64,
    /// The details that the program attached, as JSON. Long ones are cut.
    pub details: String,
}

impl AssertionKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::AlwaysOrUnreachable => "always or unreachable",
            Self::Unreachable => "unreachable",
            Self::Sometimes => "sometimes",
            Self::Reachable => "reachable",
        }
    }

    /// True if one false evaluation is a violation. The other kinds measure coverage.
    pub fn can_fail(self) -> bool {
        !matches!(self, Self::Sometimes | Self::Reachable)
    }

    /// True if it should be true at least once.
    pub fn must_be_reached(self) -> bool {
        !matches!(self, Self::AlwaysOrUnreachable | Self::Unreachable)
    }
}

impl AssertionResult {
    pub fn name(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Ignored => "failed, ignored",
            Self::NeverTrue => "never true",
            Self::NotReached => "not reached",
            Self::Held => "held",
        }
    }
}

impl AssertionRecord {
    /// The evaluation that decided the result.
    pub fn decisive(&self) -> Option<&Evaluation> {
        match self.result {
            AssertionResult::Held => self.first_true.as_ref(),
            _ => self.first_false.as_ref(),
        }
    }

    /// `always "the log is sorted" at log.go:17`.
    pub fn title(&self) -> String {
        let title = format!("{} {:?}", self.kind.name(), self.message);
        match self.location.as_str() {
            "" => title,
            location => format!("{title} at {location}"),
        }
    }

    /// What happened to it, where and when: `always "…" at log.go:17 was false in n2 at 3.1 s`.
    pub fn describe(&self) -> String {
        let title = self.title();
        let Some(evaluation) = self.decisive() else {
            return format!("{title} was not reached");
        };
        let what = match (self.kind, self.result) {
            (_, AssertionResult::NeverTrue) => return format!("{title} was never true"),
            (AssertionKind::Unreachable | AssertionKind::Reachable, _) => "reached",
            (_, AssertionResult::Held) => "true",
            _ => "false",
        };
        format!("{title} was {what} in {}", evaluation.place())
    }
}

impl Evaluation {
    /// `n2 at 3.1 s`.
    pub fn place(&self) -> String {
        match self.time_ns {
            0 => format!("{} before the clients started", self.source),
            time_ns => format!("{} at {:.1} s", self.source, time_ns as f64 / 1e9),
        }
    }
}
