//! The page of a run: its report, or a notice that says why there is none.

use anyhow::Result;
use minijinja::context;

use super::finding;
use super::render::render;
use super::summary::{RunState, RunSummary};
use crate::findings::Finding;
use crate::report::{Hosting, Report};

/// The way from a run's page to the first page.
const ROOT: &str = "../../";

/// With `second`, the report has full detail around that time.
pub(super) fn page(
    run: &RunSummary,
    findings: &[Finding],
    hosting: Hosting,
    second: Option<f64>,
) -> Result<String> {
    if let Some(obstacle) = &run.obstacle {
        let is_live = run.state == RunState::Deploying && matches!(hosting, Hosting::Server);
        return notice(&run.run, run.state.into(), obstacle, is_live);
    }

    // The stored page is never shown: a store can come from elsewhere, with any script in it.
    match Report::read_at(run.folder.path(), second) {
        Ok(mut report) => {
            report.findings = finding::links(findings, &run.run);
            report.hosted_html(hosting)
        }
        Err(error) => {
            let why = format!("The run is damaged: {error:#}");
            notice(&run.run, RunState::Damaged.into(), &why, false)
        }
    }
}

pub(super) fn deleted(name: &str) -> Result<String> {
    let why = "The store has no run of this name. It may have been deleted.";
    notice(name, "deleted", why, false)
}

fn notice(run: &str, state: &str, text: &str, is_live: bool) -> Result<String> {
    let values = context! { state, text, is_live, root => ROOT };
    render(include_str!("templates/notice.html"), run, values)
}
