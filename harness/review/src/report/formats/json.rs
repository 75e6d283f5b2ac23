//! The report as JSON. The doc comments here are the descriptions in its schema.

use std::collections::BTreeMap;

use ordeal_store::verdict::{AssertionRecord, CommandRecord, Property};
use schemars::JsonSchema;
use serde::Serialize;

use crate::report::Report;
use crate::report::analysis::circumstances::Circumstances;
use crate::report::analysis::findings::FindingView;
use crate::report::analysis::series::{Series, quantile_us};
use crate::report::analysis::story;
use crate::report::analysis::summary::Summary;
use crate::report::analysis::tested::Tested;

/// The report on a run. Times are nanoseconds since the start of the run.
#[derive(Debug, Serialize, JsonSchema)]
pub struct JsonReport {
    /// Version of this format: 1. Fields can be added without a new version.
    version: u32,
    /// Name of the run's folder.
    run: String,
    /// The seed in decimal. It is a string because not every JSON parser keeps 64 bits.
    seed: String,
    /// `valid`, `invalid` or `unknown`.
    verdict: &'static str,
    /// Exit code of `ordeal run`.
    exit_code: u8,
    /// The reason for the verdict.
    reason: String,
    /// The usual names of the violations, such as `stale read`.
    violations: Vec<String>,
    /// For an invalid run: what was done and what went wrong, in a few lines.
    story: Vec<story::Event>,
    /// The system with its version, the workloads, the faults, and the command that repeats the run.
    tested: Tested,
    /// Checks that did not happen, anomalies that are no violations, and the checker's notes.
    notes: Vec<String>,
    /// The properties that were checked.
    properties: Vec<CheckedProperty>,
    /// For each coverage goal, true if it was met.
    coverage: BTreeMap<String, bool>,
    /// The assertions of daemons, clients and commands, the worst first.
    assertions: Vec<AssertionRecord>,
    /// The outcomes of the playbook's commands.
    commands: Vec<CommandRecord>,
    /// What Ordeal could not read or do.
    gaps: Vec<ordeal_store::verdict::Gap>,
    /// Failures of the harness itself.
    harness_errors: Vec<String>,
    /// The faults in order of time.
    faults: Vec<Fault>,
    /// All operations.
    operations: Operations,
    /// Operations by function.
    functions: BTreeMap<String, Operations>,
    /// Operations by the node that was called.
    nodes: BTreeMap<String, Operations>,
    /// Length of the history.
    duration_ns: u64,
    /// The longest time without an answer while operations were pending.
    longest_outage_ns: u64,
}

#[derive(Debug, Serialize, JsonSchema)]
struct CheckedProperty {
    name: String,
    /// `valid`, `invalid` or `unknown`.
    verdict: &'static str,
    /// Empty if the property holds.
    reason: String,
    /// The number of anomalies found, by name.
    anomalies: BTreeMap<String, u64>,
    /// Each kind of anomaly with an example, violations first.
    findings: Vec<FindingView>,
    /// The checker's explanation, step by step.
    explanation: Vec<String>,
    /// Null unless a violation can be placed in time.
    circumstances: Option<Circumstances>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Fault {
    /// Counted from 1, as in all reports.
    number: usize,
    /// The fault's key in a playbook, such as `partition`.
    kind: String,
    /// Names of the affected nodes.
    targets: Vec<String>,
    description: String,
    start_ns: u64,
    end_ns: u64,
    /// False if the fault was skipped or could not be installed.
    installed: bool,
    healed: bool,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Operations {
    /// Operations that took effect.
    ok: u64,
    /// Operations that did not take effect.
    fail: u64,
    /// Operations whose outcome is unknown.
    info: u64,
    /// Median latency of `ok` operations in microseconds. Null if there are none.
    p50_us: Option<u64>,
    /// Their 99th percentile.
    p99_us: Option<u64>,
}

impl Operations {
    fn new(series: &Series) -> Self {
        let latency = series.latency();
        Self {
            ok: series.outcomes.ok,
            fail: series.outcomes.fail,
            info: series.outcomes.info,
            p50_us: quantile_us(&latency, 0.5),
            p99_us: quantile_us(&latency, 0.99),
        }
    }

    fn by_name(all: &BTreeMap<String, Series>) -> BTreeMap<String, Self> {
        all.iter()
            .map(|(name, series)| (name.clone(), Self::new(series)))
            .collect()
    }
}

impl Report {
    pub fn json(&self) -> JsonReport {
        let (results, timeline) = (self.results(), &self.timeline);
        let Summary {
            banner,
            remarks,
            story,
            ..
        } = Summary::new(self);
        let property = |property: &Property| CheckedProperty {
            name: property.name.clone(),
            verdict: property.verdict.name(),
            reason: property.reason.clone(),
            anomalies: property
                .report
                .anomalies
                .iter()
                .map(|it| (it.name.clone(), it.count))
                .collect(),
            findings: property.findings().iter().map(FindingView::new).collect(),
            explanation: property.report.explanation.clone(),
            circumstances: Circumstances::of(property, self),
        };
        let faults = self.cluster.faults.iter().map(|fault| Fault {
            number: fault.number,
            kind: fault.kind.clone(),
            targets: fault.targets.clone(),
            description: fault.description.clone(),
            start_ns: fault.start_ns,
            end_ns: fault.end_ns,
            installed: fault.installed,
            healed: fault.healed,
        });
        JsonReport {
            version: 1,
            run: self.folder.name(),
            seed: self.folder.run.seed.to_string(),
            verdict: banner.class,
            exit_code: results.exit_code,
            reason: banner.sentence(),
            violations: results.violation_names(),
            tested: Tested::new(&self.folder),
            notes: remarks,
            story,
            properties: results.properties.iter().map(property).collect(),
            coverage: results
                .coverage
                .iter()
                .map(|goal| (goal.name.clone(), goal.met))
                .collect(),
            assertions: results.assertions.clone(),
            commands: results.commands.clone(),
            gaps: results.gaps.clone(),
            harness_errors: results.harness.errors.clone(),
            faults: faults.collect(),
            operations: Operations::new(&timeline.all),
            functions: Operations::by_name(&timeline.functions),
            nodes: Operations::by_name(&timeline.nodes),
            duration_ns: timeline.end_ns,
            longest_outage_ns: (results.figures.longest_outage_ms * 1e6).round() as u64,
        }
    }
}
