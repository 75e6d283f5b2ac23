//! Reports on finished runs: an HTML page, a terminal summary, and Markdown, `JUnit`, JSON and SVG.
//!
//! A report is made from the files in the run's folder, so it can be made again at any time. Only its marks on
//! unusual log lines depend on other runs.
//! Its size is bounded, however long the history is.

mod analysis;
mod folder;
mod formats;
mod history_file;
mod text;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Property, Results};

use analysis::cluster::Cluster;
use analysis::excerpt::Moments;
use analysis::timeline::Timeline;
use analysis::{faults, story};
pub use folder::Folder;

pub use analysis::findings::{Room, paragraphs};
pub use analysis::logs::notable as notable_logs;
pub use analysis::usual_lines::words;
pub use formats::axis::Linear;
pub use formats::json::JsonReport;
pub use formats::markdown::escape;
pub use formats::page::{Hosting, LIVE_SCRIPT, STYLE, content_security_policy};
pub use history_file::page_of_history;
pub use text::{clip, many, plain, seconds, shell_word, short, text};

/// File name of the HTML page in a run's folder.
pub const PAGE: &str = "report.html";

#[derive(Debug, thiserror::Error)]
#[error("{} is not the folder of a run: it has no results.json and no history; run `ordeal runs` for a list", .0.display())]
pub struct NotARun(PathBuf);

/// The report on a run, ready to be rendered in any format.
#[derive(Debug)]
pub struct Report {
    pub folder: Folder,
    /// The IDs and titles of the findings to which a page of the site links.
    pub(crate) findings: Vec<(String, String)>,
    timeline: Timeline,
    cluster: Cluster,
    /// The page has full detail around these.
    moments: Moments,
    focus_ns: Option<u64>,
}

impl Report {
    /// Reads the folder of a run.
    pub fn read(path: &Path) -> Result<Self> {
        Self::read_at(path, None)
    }

    /// Like [`Self::read`], but the page has full detail around one second of the run, instead of
    /// around violations and faults.
    pub fn read_at(path: &Path, second: Option<f64>) -> Result<Self> {
        Self::of(
            Folder::read(path)?,
            second.map(|second| (second * 1e9) as u64),
        )
    }

    /// The report on a run that has just finished. Only the history is read from its folder.
    pub fn new(path: &Path, run: RunRecord, results: Results) -> Result<Self> {
        Self::of(Folder::new(path, run, results), None)
    }

    fn of(folder: Folder, focus_ns: Option<u64>) -> Result<Self> {
        Self::with_timeline(folder, focus_ns, |folder, moments| {
            // The final reads wait for all nodes to be ready: that is no load.
            let worked_ns = folder.run.phases.final_reads_ns();
            Timeline::read(&folder.path, worked_ns, moments)
        })
    }

    fn with_timeline(
        mut folder: Folder,
        focus_ns: Option<u64>,
        timeline: impl FnOnce(&Folder, &Moments) -> Result<Timeline>,
    ) -> Result<Self> {
        let mut cluster = Cluster::read(&folder.path);
        let moments = match focus_ns {
            Some(focus_ns) => Moments::new(vec![focus_ns], Vec::new()),
            None => moments(&folder.results, &cluster),
        };
        let timeline = timeline(&folder, &moments)?;
        let faults = faults::views(&folder.results.faults, &timeline.faults, timeline.end_ns);
        cluster.add_faults(faults);
        let functions = timeline.functions.iter();
        let times = functions.filter_map(|(f, it)| Some((f.clone(), it.quantiles()?)));
        folder.results.figures.response_time = times.collect();
        folder.results.figures.headline = Some(timeline.headline(&folder.results.figures));
        Ok(Self {
            folder,
            findings: Vec::new(),
            timeline,
            cluster,
            moments,
            focus_ns,
        })
    }

    pub fn results(&self) -> &Results {
        &self.folder.results
    }

    /// The numbers of the faults that the story of a failure tells, in order of time.
    pub fn faults_of_story(&self, failure: &Failure) -> Vec<usize> {
        let symptoms = Vec::from_iter(story::Symptom::new(self, failure));
        let story = story::tell(self, &symptoms);
        story.iter().filter_map(|event| event.fault).collect()
    }

    /// The number of operations in the history.
    pub fn operations(&self) -> u64 {
        self.timeline.total().total()
    }

    /// The same report with another failure of the harness.
    #[must_use]
    pub fn with_error(mut self, error: String) -> Self {
        self.folder.results = self.folder.results.with_error(error);
        self
    }

    /// Writes the report in all file formats into the run's folder.
    pub fn write(&self) -> Result<()> {
        let write = |name: &str, text: String| {
            let path = self.folder.path.join(name);
            std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))
        };
        write("junit.xml", self.junit())?;
        write("summary.md", self.markdown())?;
        write(PAGE, self.html()?)
    }
}

/// Violations and crashes are major moments. Faults, elections and the start are minor ones.
fn moments(results: &Results, cluster: &Cluster) -> Moments {
    let violations = results.properties.iter().map(Property::violations);
    let proofs = violations.filter_map(|all| all.into_iter().find(|it| !it.ops.is_empty()));
    let proofs = proofs.flat_map(|finding| finding.ops);
    let crashes = results.figures.daemon_exits.iter().map(|exit| exit.time_ns);
    let reported = results.properties.iter().filter(|it| it.is_reported());
    let reported = reported.flat_map(Property::violations);
    let crashes = crashes.chain(reported.filter_map(|finding| finding.time_ns));
    let faults = results.faults.iter().filter(|fault| fault.is_effective());
    let faults = faults
        .flat_map(|fault| [Some(fault.start_ns), fault.end_ns])
        .flatten();
    Moments::new(
        proofs.map(|op| op.time).chain(crashes).collect(),
        faults.chain(cluster.elections_ns()).chain([0]).collect(),
    )
}

/// The template engine for HTML and SVG. It escapes all values.
pub(crate) fn template_engine() -> minijinja::Environment<'static> {
    let mut engine = minijinja::Environment::new();
    engine.set_auto_escape_callback(|_| minijinja::AutoEscape::Html);
    engine.add_filter("thousands", text::count);
    engine.add_filter("prose", prose);
    engine
        .add_template("proof.html", include_str!("formats/templates/proof.html"))
        .expect("a valid template");
    engine
}

/// Shows the parts of one of Ordeal's sentences that are in backticks as code.
fn prose(text: &str) -> minijinja::Value {
    if text.matches('`').count() % 2 == 1 {
        return text.into();
    }
    let parts = text.split('`').map(minijinja::HtmlEscape);
    let parts = parts.zip([false, true].into_iter().cycle());
    let html = parts.map(|(part, is_code)| {
        if is_code {
            format!("<code>{part}</code>")
        } else {
            part.to_string()
        }
    });
    minijinja::Value::from_safe_string(html.collect())
}

pub fn render_template(source: &str, values: minijinja::Value) -> Result<String> {
    let rendered = template_engine().render_str(source, values);
    rendered.context("cannot render the HTML page")
}
