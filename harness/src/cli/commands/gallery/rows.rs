//! The gallery's results as a table, with one row for all seeds of a setting or a bug.

use comfy_table::Table;
use minijinja::context;
use ordeal_checker::Verdict;
use ordeal_review::campaign::CampaignRun;
use ordeal_review::report::render_template;
use serde::Serialize;

/// The columns that describe a row. They show the labels with these names.
const OF_SETTINGS: [&str; 4] = ["system", "version", "setting", "promise"];
pub(super) const OF_BUGS: [&str; 4] = ["bug", "system", "version", "setting"];

const RESULTS: [&str; 4] = ["verdict", "found", "proven after", "seed"];

#[derive(Debug, Serialize)]
struct Row {
    cells: Vec<String>,
    verdict: &'static str,
    /// True if a run ended with an unexpected verdict or symptom.
    is_unexpected: bool,
}

fn described_by(run: Option<&CampaignRun>) -> [&'static str; 4] {
    match run.and_then(|run| run.labels.get("bug")) {
        Some(_) => OF_BUGS,
        None => OF_SETTINGS,
    }
}

fn header(finished: &[CampaignRun]) -> Vec<&'static str> {
    [described_by(finished.first()), RESULTS].concat()
}

/// One row for each set of labels, in the order of the campaign's file.
fn rows(finished: &[CampaignRun]) -> Vec<Row> {
    let mut all: Vec<Vec<&CampaignRun>> = Vec::new();
    for run in finished {
        match all.iter_mut().find(|runs| runs[0].labels == run.labels) {
            Some(runs) => runs.push(run),
            None => all.push(vec![run]),
        }
    }
    all.iter().map(|runs| row(runs)).collect()
}

/// The row of at least one run. The finding, the time and the seed are those of the worst one.
fn row(runs: &[&CampaignRun]) -> Row {
    let first = runs[0];
    let has_other_symptom =
        |run: &CampaignRun| run.verdict == Verdict::Invalid && run.has_symptom == Some(false);
    // A violation counts, even if only one of the runs has found it.
    let rank = |run: &CampaignRun| match run.verdict {
        Verdict::Invalid => u8::from(has_other_symptom(run)),
        Verdict::Valid => 3,
        Verdict::Unknown => 2,
    };
    let shown = runs.iter().min_by_key(|run| rank(run)).unwrap_or(&first);
    let mut verdict = shown.verdict.name().to_owned();
    if has_other_symptom(shown) {
        verdict += " with another symptom";
    }
    if runs.len() > 1 {
        let alike = runs.iter().filter(|run| rank(run) == rank(shown));
        verdict = format!("{verdict} in {} of {}", alike.count(), runs.len());
    }
    if runs.iter().any(|run| run.verdict != run.expected) {
        verdict = format!("{verdict}, expected {}", first.expected.name());
    }
    let described = described_by(Some(first)).map(|name| match first.labels.get(name) {
        Some(label) => label.clone(),
        None if name == "version" => version(first),
        None => String::new(),
    });
    let after = shown.caught_after.map(|after| format!("{after:.1} s"));
    let results = [
        verdict,
        shown.found.clone().unwrap_or_default(),
        after.unwrap_or_default(),
        shown.seed.to_string(),
    ];
    Row {
        cells: [described, results].concat(),
        verdict: shown.verdict.name(),
        is_unexpected: !runs.iter().all(|run| run.is_as_expected()),
    }
}

/// The version of the package that the label `package` names, or else the one that the server has
/// reported. It lacks the parts that Debian adds: `3.8.0` for `1:3.8.0-11+deb12u2`.
fn version(run: &CampaignRun) -> String {
    let of_package = run
        .labels
        .get("package")
        .and_then(|it| run.versions.get(it));
    let version = of_package
        .or(run.server.as_ref())
        .map_or("", String::as_str);
    let version = version.split_once(':').map_or(version, |(_, rest)| rest);
    let mut parts = version.split(['-', '+', '~', ' ']);
    parts.next().unwrap_or_default().to_owned()
}

pub(super) fn table(finished: &[CampaignRun]) -> Table {
    let mut table = crate::cli::table::table(header(finished));
    for row in rows(finished) {
        table.add_row(row.cells);
    }
    table
}

/// A web page that loads nothing. All texts are escaped.
pub(super) fn page(finished: &[CampaignRun]) -> anyhow::Result<String> {
    let rows = minijinja::Value::from(minijinja::value::Serde(&rows(finished)));
    let values = context! { header => header(finished), rows, verdict_column => OF_SETTINGS.len() };
    render_template(include_str!("page.html"), values)
}

#[cfg(test)]
mod tests {
    use ordeal_review::campaign::finished;

    use super::*;

    #[test]
    fn a_violation_with_another_symptom_does_not_count_as_the_bug() {
        let [bug, other] = [true, false].map(|has_symptom| CampaignRun {
            has_symptom: Some(has_symptom),
            ..finished(1, Verdict::Invalid)
        });
        assert_eq!(row(&[&other, &bug]).cells[4], "invalid in 1 of 2");
        assert_eq!(row(&[&other]).cells[4], "invalid with another symptom");
        assert!(row(&[&other]).is_unexpected && !row(&[&bug]).is_unexpected);
    }
}
