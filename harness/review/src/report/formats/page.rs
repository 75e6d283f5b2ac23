//! The report as a single HTML page that loads nothing.
//!
//! The system under test controls what is in the history. The template engine therefore escapes all
//! text, and the page's content security policy allows only our own script, by its hash.

use std::sync::LazyLock;

use anyhow::Result;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use minijinja::context;
use minijinja::value::{Serde, Value};
use ordeal_checker::Verdict;
use ordeal_store::verdict::{Outcomes, Property, Resumed};
use serde::Serialize;
use sha2::{Digest, Sha256};

use super::page_data::{PageData, fitting};
use crate::report::analysis::circumstances::Circumstances;
use crate::report::analysis::excerpt::script_json;
use crate::report::analysis::faults::FaultView;
use crate::report::analysis::proof::{Proof, proofs};
use crate::report::analysis::reported::assertion_rows;
use crate::report::analysis::series::{Series, quantile_text};
use crate::report::analysis::summary::Summary;
use crate::report::analysis::timeline::Timeline;
use crate::report::folder::rows;
use crate::report::text::{
    clip, count, duration_ns, duration_us, moment_ns, seconds, shell_word, short, text,
};
use crate::report::{Report, render_template};

/// The style sheet of all pages.
pub const STYLE: &str = concat!(
    include_str!("assets/uplot/uPlot.min.css"),
    include_str!("assets/style.css"),
);

/// Each file uses only those before it.
const SCRIPT: &str = concat!(
    "/* uPlot\n",
    include_str!("assets/uplot/LICENSE"),
    "*/\n",
    include_str!("assets/uplot/uPlot.iife.min.js"),
    include_str!("assets/data.js"),
    include_str!("assets/track.js"),
    include_str!("assets/charts.js"),
    include_str!("assets/lanes.js"),
    include_str!("assets/messages.js"),
    include_str!("assets/events.js"),
    include_str!("assets/logs.js"),
    include_str!("assets/proof.js"),
    include_str!("assets/live.js"),
    include_str!("assets/address.js"),
    include_str!("assets/controls.js"),
);

/// The part of it that reloads a page.
pub const LIVE_SCRIPT: &str = include_str!("assets/live.js");

/// The part of it that draws a proof, for a page without a timeline.
pub(super) const PROOF_SCRIPT: &str = concat!(
    include_str!("assets/data.js"),
    include_str!("assets/proof.js")
);

const ERRORS_SHOWN: usize = 20;
const KEYS_SHOWN: usize = 50;
const PLAYBOOK_BYTES_MAX: usize = 50_000;
const PROOF_BYTES_MAX: usize = 400_000;
const REASON_BYTES_MAX: usize = 500;

/// The place where a page is shown, which determines its links.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Hosting {
    File,
    Export,
    Server,
}

/// A history that is not part of a run.
#[derive(Debug, Serialize)]
pub struct HistoryFile {
    pub name: String,
    /// False if the times are only positions.
    pub(crate) has_clock: bool,
    pub notes: Vec<String>,
}

/// Allows only our own scripts and style sheet, and no requests.
pub fn content_security_policy() -> String {
    static HASHES: LazyLock<[String; 4]> = LazyLock::new(|| {
        [SCRIPT, PROOF_SCRIPT, LIVE_SCRIPT, STYLE].map(|text| BASE64.encode(Sha256::digest(text)))
    });
    let [script, proof, live, style] = &*HASHES;
    format!(
        "default-src 'none'; script-src 'sha256-{script}' 'sha256-{proof}' 'sha256-{live}'; \
         style-src 'sha256-{style}'; img-src data:; base-uri 'none'; form-action 'self'"
    )
}

impl Report {
    /// A self-contained HTML page.
    pub fn html(&self) -> Result<String> {
        self.hosted_html(Hosting::File)
    }

    pub(crate) fn hosted_html(&self, hosting: Hosting) -> Result<String> {
        self.render(hosting, None)
    }

    pub fn render(&self, hosting: Hosting, file: Option<&HistoryFile>) -> Result<String> {
        let (folder, timeline, results) = (&self.folder, &self.timeline, self.results());
        let view = |property| PropertyView::new(property, self);
        let properties: Vec<_> = results.properties.iter().map(view).collect();
        let data = PageData::new(self, properties.iter().flat_map(|it| &it.proofs).collect());
        let metadata = serde_json::to_value(&folder.run).unwrap_or_default();
        let is_live = results.is_running;
        let mut node_rows: Vec<_> = timeline.nodes.iter().map(series_row).collect();
        node_rows.sort_by_cached_key(|row| ordeal_control::names::order(&row[0]));
        let name = file.map_or_else(|| folder.name(), |it| it.name.clone());
        let fault_rows = data.faults.iter().map(|it| fault_row(it, timeline));
        let mut errors = Vec::from_iter(&timeline.errors);
        errors.sort_by_key(|(_, outcomes)| std::cmp::Reverse(outcomes.total()));
        errors.truncate(ERRORS_SHOWN);
        let elapsed_and_planned = [seconds(timeline.end_ns), folder.run.planned_seconds];
        let values = context! {
                    name => name.as_str(),
                    file => Serde(file),
                    version => env!("CARGO_PKG_VERSION"),
        finding_links => Serde(&self.findings),
                    hosting => Serde(hosting),
                    policy => content_security_policy(),
                    style => STYLE,
                    script => SCRIPT,
                    data => script_json(&data),
                    log_files => Serde(&data.log_files),
                    // For browsers that run no scripts.
                    chart => self.svg_named(&name)?,
                    progress => Serde(is_live.then_some(elapsed_and_planned)),
                    seed => folder.run.seed,
                    started => folder.run.started_utc(),
                    system => text(&folder.run.system["name"]),
                    workload => folder.run.workload.join(", "),
                    properties => Serde(&properties),
                    coverage => Serde(&results.coverage),
                    assertions => Serde(assertion_rows(results)),
                    assertion_count => results.assertions.len(),
                    harness => Serde(&results.harness),
                    gaps => results.other_gaps().map(ToString::to_string).collect::<Vec<_>>(),
                    faults => fault_rows.collect::<Vec<_>>(),
                    faults_left_out => self.cluster.faults.len() - data.faults.len(),
                    functions => Serde(timeline.functions.iter().map(series_row).collect::<Vec<_>>()),
                    nodes => Serde(node_rows),
                    errors_left_out => timeline.errors.len() - errors.len(),
                    errors => Serde(errors),
                    unreadable => timeline.unreadable,
                    playbook => clip(&folder.playbook, PLAYBOOK_BYTES_MAX),
                    metadata => Serde(rows(&metadata, &["name", "seed", "phases", "playbook"])),
                    folder => shell_word(&folder.absolute().to_string_lossy()),
                    on => folder.cluster_option(),
                    can_record_messages => folder.can_record_messages(),
                    is_trial => folder.run.purpose.is_some(),
                    ..Serde(Summary::new(self))
                };
        render_template(include_str!("templates/page.html"), values)
    }
}

/// A property with the checker's findings.
#[derive(Debug, Serialize)]
struct PropertyView {
    name: String,
    verdict: &'static str,
    reason: String,
    circumstances: Option<Circumstances>,
    proofs: Vec<Proof>,
    proofs_left_out: usize,
    /// Name, verdict and reason of the first keys that are not valid.
    keys: Vec<[String; 3]>,
    key_count: usize,
    checked: String,
}

impl PropertyView {
    fn new(property: &Property, report: &Report) -> Self {
        let found = &property.report;
        let mut proofs = match property.verdict {
            Verdict::Valid => Vec::new(),
            _ => proofs(property, &report.cluster),
        };
        let shown = fitting(&proofs, PROOF_BYTES_MAX / report.results().properties.len()).len();
        let proofs_left_out = proofs.drain(shown..).count();
        let short = |text: &str| clip(text, REASON_BYTES_MAX);
        let keys = found.keys.iter().take(KEYS_SHOWN).map(|key| {
            let reason = key.reason.as_deref().unwrap_or_default();
            [text(&key.key).as_str(), key.verdict.name(), reason].map(short)
        });
        Self {
            name: property.name.clone(),
            verdict: property.verdict.name(),
            reason: short(&property.reason),
            circumstances: Circumstances::of(property, report),
            proofs,
            proofs_left_out,
            keys: keys.collect(),
            key_count: found.keys.len(),
            checked: match found.figures.ops {
                0 => String::new(),
                ops => format!(
                    "{} ops in {}",
                    count(ops),
                    duration_us(found.figures.elapsed_ms * 1e3)
                ),
            },
        }
    }
}

/// Compares the throughput during a fault with that of the five seconds before it.
fn fault_row(fault: &FaultView, timeline: &Timeline) -> Value {
    const BEFORE_NS: u64 = 5_000_000_000;
    let rate = |start_ns: u64, end_ns: u64| match end_ns.saturating_sub(start_ns) {
        // Too short to measure, or there were no clients.
        length_ns if length_ns < timeline.bucket_ns || timeline.total().total() == 0 => {
            "–".to_owned()
        }
        length_ns => {
            short((timeline.ok_between(start_ns, end_ns) * 1e9 / length_ns as f64).round())
        }
    };
    let resumed = |of: fn(Resumed) -> Option<f64>| match fault.resumed.map(of) {
        None => "–".to_owned(),
        Some(None) => "never".to_owned(),
        Some(Some(ms)) if ms > 0.0 => duration_ns((ms * 1e6) as u64),
        Some(Some(_)) => "at once".to_owned(),
    };
    context! {
        writes => resumed(|it| it.writes_ms),
        reads => resumed(|it| it.reads_ms),
        from => moment_ns(fault.start_ns),
        lasted => duration_ns(fault.end_ns - fault.start_ns),
        before => rate(fault.start_ns.saturating_sub(BEFORE_NS), fault.start_ns),
        during => rate(fault.start_ns, fault.end_ns),
        ..Serde(fault)
    }
}

fn series_row((name, series): (&String, &Series)) -> [String; 7] {
    let Outcomes { ok, fail, info } = series.outcomes;
    let latency = series.latency();
    let [p50, p99, max] = [0.5, 0.99, 1.0].map(|quantile| quantile_text(&latency, quantile));
    let [ok, fail, info] = [ok, fail, info].map(count);
    [name.clone(), ok, fail, info, p50, p99, max]
}
