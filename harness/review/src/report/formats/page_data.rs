//! The data that the page's script draws. Times are seconds since the start of the run.

use std::collections::BTreeMap;

use ordeal_store::record::{Membership, Message};
use serde::Serialize;

use crate::report::Report;
use crate::report::analysis::circumstances::Circumstances;
use crate::report::analysis::cluster::Role;
use crate::report::analysis::excerpt::{Excerpt, ExcerptView, script_json};
use crate::report::analysis::faults::{FaultView, NemesisLine};
use crate::report::analysis::logs::Logs;
use crate::report::analysis::operation::CONDITION_ERRORS;
use crate::report::analysis::proof::Proof;
use crate::report::analysis::reported;
use crate::report::analysis::series::{Columns, Series};
use crate::report::analysis::story;
use crate::report::analysis::troubles::{self, Trouble};
use crate::report::folder::json_lines;
use crate::report::text::{clip, seconds};

const MESSAGE_BYTES_MAX: usize = 1_200_000;
const FAULT_BYTES_MAX: usize = 200_000;
const COMMAND_RUN_BYTES_MAX: usize = 150_000;
const ROLE_BYTES_MAX: usize = 200_000;
const MEMBERSHIP_BYTES_MAX: usize = 50_000;
const CRASHES_MAX: usize = 50;
const CRASH_LOG_BYTES_MAX: usize = 1_500;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PageData<'a> {
    end: f64,
    bucket: f64,
    all: Columns,
    by_node: BTreeMap<&'a str, Columns>,
    by_function: BTreeMap<&'a str, Columns>,
    roles: BTreeMap<&'a str, &'a [Role]>,
    /// True if the nodes traced their role changes. Otherwise they were polled.
    has_exact_roles: bool,
    memberships: &'a [Membership],
    pub(super) faults: &'a [FaultView],
    /// True if there were too many roles, configurations or faults, and the last ones are missing.
    is_truncated: bool,
    marks: Vec<Mark>,
    troubles: Vec<Trouble>,
    nemesis_lines: &'a [NemesisLine],
    focus: Option<f64>,
    first_error: Option<f64>,
    condition_errors: [&'static str; 2],
    proofs: Vec<&'a Proof>,
    operations: ExcerptView,
    messages: ExcerptView,
    logs: ExcerptView,
    untimed_logs: Vec<(String, String, bool)>,
    pub(super) log_files: Vec<String>,
    /// The number of passing runs whose logs were compared.
    compared_runs: usize,
    first_symptom: Option<f64>,
    command_runs: ExcerptView,
}

/// A violation, or the crash of a node.
#[derive(Debug, Serialize)]
struct Mark {
    kind: &'static str,
    since: f64,
    time: f64,
    text: String,
}

impl<'a> PageData<'a> {
    pub(super) fn new(report: &'a Report, proofs: Vec<&'a Proof>) -> Self {
        let (timeline, cluster) = (&report.timeline, &report.cluster);
        let columns = |all: &'a BTreeMap<String, Series>| {
            let all = all.iter();
            all.map(|(name, series)| (name.as_str(), series.columns(timeline.bucket_ns)))
                .collect()
        };
        let faults = fitting(&cluster.faults, FAULT_BYTES_MAX);
        let memberships = fitting(&cluster.memberships, MEMBERSHIP_BYTES_MAX);
        let mut is_truncated =
            faults.len() < cluster.faults.len() || memberships.len() < cluster.memberships.len();
        let mut roles = BTreeMap::new();
        for (node, all) in &cluster.roles {
            let shown = fitting(all, ROLE_BYTES_MAX / cluster.roles.len());
            is_truncated |= shown.len() < all.len();
            roles.insert(node.as_str(), shown);
        }
        let mut logs = Logs::read(&report.folder, &report.moments);
        let mut command_runs = Excerpt::new(&report.moments, COMMAND_RUN_BYTES_MAX);
        reported::offer(&report.folder, &mut logs.timed, &mut command_runs);
        Self {
            end: seconds(timeline.end_ns),
            bucket: seconds(timeline.bucket_ns),
            all: timeline.all.columns(timeline.bucket_ns),
            by_node: columns(&timeline.nodes),
            by_function: columns(&timeline.functions),
            roles,
            has_exact_roles: cluster.is_traced,
            memberships,
            faults,
            is_truncated,
            marks: marks(report),
            troubles: troubles::of(report),
            nemesis_lines: &timeline.faults.other_lines,
            focus: report.focus_ns.map(seconds),
            first_error: timeline.first_error_ns.map(seconds),
            condition_errors: CONDITION_ERRORS,
            proofs,
            operations: timeline.operations.view(),
            messages: messages(report).view(),
            logs: logs.timed.view(),
            untimed_logs: logs.untimed,
            log_files: logs.files,
            compared_runs: logs.compared,
            first_symptom: story::of(report)
                .iter()
                .find(|it| it.is_symptom)
                .map(|it| seconds(it.time_ns)),
            command_runs: command_runs.view(),
        }
    }
}

/// The first items of a list, as many as fit into some bytes of JSON.
pub(super) fn fitting<T: Serialize>(items: &[T], bytes_max: usize) -> &[T] {
    let mut bytes = 0;
    let too_many = items.iter().position(|item| {
        bytes += script_json(item).len();
        bytes > bytes_max
    });
    &items[..too_many.unwrap_or(items.len())]
}

fn marks(report: &Report) -> Vec<Mark> {
    let results = report.results();
    let violations = results.properties.iter().filter_map(|property| {
        let circumstances = Circumstances::of(property, report)?;
        Some(Mark {
            kind: "violation",
            since: seconds(circumstances.since_ns),
            time: seconds(circumstances.proven_ns),
            text: format!("{} violated", property.name),
        })
    });
    let crashes = results.figures.daemon_exits.iter().map(|exit| Mark {
        kind: "crash",
        since: seconds(exit.time_ns),
        time: seconds(exit.time_ns),
        text: format!(
            "{} exited with code {}\n{}",
            exit.node,
            exit.code,
            clip(&exit.log, CRASH_LOG_BYTES_MAX)
        ),
    });
    violations.chain(crashes.take(CRASHES_MAX)).collect()
}

fn messages(report: &Report) -> Excerpt {
    let mut excerpt = Excerpt::new(&report.moments, MESSAGE_BYTES_MAX);
    let messages = json_lines::<Message>(&report.folder.path.join("messages.jsonl"));
    // Role changes are part of the roles.
    for message in messages.filter(|it| it.to.is_some() || it.term.is_none()) {
        let row = (
            seconds(message.time),
            message.received.map(seconds),
            message.node,
            message.to,
            clip(&message.kind, 20),
            clip(&message.text, 300),
        );
        // Elections are rare, and explain the most.
        let weight = if message.kind == "vote" { 1_000 } else { 1 };
        excerpt.offer([message.time; 2], weight, &row);
    }
    excerpt
}
