//! The keys of `client` and `operations`.

use std::collections::BTreeMap;

use ordeal_yaml::units::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::argument::Argument;
use super::{Condition, Request, half_a_minute};

/// How clients send operations.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientDefinition {
    pub http: Option<HttpDefinition>,
    /// An external program that exchanges JSON lines on stdin and stdout. Together with `http`, it gets
    /// the operations that have no `request`.
    pub exec: Option<ExecDefinition>,
    /// The timeout of an operation.
    #[serde(default = "two_seconds")]
    pub timeout: Span,
    /// How often to resend an operation with an unknown outcome, byte for byte. Only for systems
    /// that deduplicate requests. A number, or an expression over the parameters.
    pub retries: Option<Condition>,
    /// Client sessions, which let the system deduplicate requests.
    pub session: Option<SessionDefinition>,
    /// How long a client pauses after its node was unavailable.
    #[serde(default = "short_rest")]
    pub rest: Span,
    /// Outcome rules for all operations, tried after the operation's own rules.
    #[serde(default)]
    pub outcome: Vec<Rule>,
}

fn two_seconds() -> Span {
    Span::seconds(2)
}

fn short_rest() -> Span {
    "50ms".parse().expect("a span")
}

/// How a process opens its session. Requests can use `session`, its id, and `sequence`, the number
/// of the operation in the session, counted from 1.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionDefinition {
    /// An expression over the parameters. Sessions are disabled if it is false.
    pub when: Option<Condition>,
    /// The request that opens a session.
    pub request: Request,
    /// An expression for the id of the session.
    pub id: String,
    /// Additional headers for operations.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpDefinition {
    /// Template of a node's address.
    pub address: String,
    /// Headers for all requests.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
}

/// An external client program.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExecDefinition {
    /// The command. It runs once for each logical process, on the harness' machine.
    pub argv: Vec<Argument>,
    /// One program serves all logical processes. It listens on the Unix socket named by the environment
    /// variable `ORDEAL_SOCKET`, and gets a connection for each of them. Clients in Python that use
    /// `ordeal_client` support this.
    #[serde(default)]
    pub shared: bool,
    /// Debian packages that the program needs on the harness' machine, as in `install`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub packages: BTreeMap<String, String>,
    /// Python packages that the program needs, such as `nats-py==2.9.0`. They are installed from `PyPI`,
    /// in an environment of their own, whose `python3` is the first one in the PATH.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub python: Vec<String>,
    /// Python packages that replace `packages` on a machine without apt. They are installed like `python`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub python_without_apt: Vec<String>,
    /// The timeout until a program has started and answered its first operation.
    #[serde(default = "half_a_minute")]
    pub within: Span,
}

/// An operation of a workload.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// The request of an HTTP client. Without one, the `exec` client receives the operation itself.
    pub request: Option<Request>,
    /// The operation is read-only, so an unknown outcome counts as `fail`.
    #[serde(default)]
    pub harmless: bool,
    /// Rules for the outcome. The first match wins.
    #[serde(default)]
    pub outcome: Vec<Rule>,
}

/// Maps a response to an outcome. Exactly one of `ok`, `fail` and `info` has the condition.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Rule {
    /// The operation took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ok: Option<Condition>,
    /// The operation did not take effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fail: Option<Condition>,
    /// The operation may have taken effect, or may still do so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub info: Option<Condition>,
    /// The result of an `ok`: an expression, or a template that renders JSON. The default is the
    /// value of the invocation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// A short error message, for `fail` and `info`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Marks the answer of a node that is not the leader and refuses the operation. An expression for
    /// the leader's name, id, address or URL, or `none` if the response does not have it. Only for
    /// `fail`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The name, id or address of the node that has answered, if it can be another than the one that was called.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// A number that grows with every change of the key, if the system reports one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
}
