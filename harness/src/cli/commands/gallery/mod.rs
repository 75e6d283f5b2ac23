//! `ordeal gallery`: tests real databases, and compares the results with what they promise, or with
//! their published bugs.

mod hunts;
mod rows;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use comfy_table::{Table, presets};
use ordeal_checker::Verdict;
use ordeal_control::stderr::note;
use ordeal_launch::trials::Labs;
use ordeal_playbook::matrix::Cell;
use ordeal_playbook::named;
use ordeal_review::campaign::CampaignRun;
use ordeal_runner::Progress;
use ordeal_searches::gallery::{Labels, Sheet};
use ordeal_searches::rediscovery::{self, Series};
use ordeal_yaml::units::Span;
use serde_json::json;

use crate::cli::campaign;
use crate::cli::{Context, Exit, UsageError, table};

/// Test real databases, and compare the results with their promises or their published bugs
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal gallery --list\n  \
    ordeal gallery zookeeper\n  \
    ordeal gallery 14370                 # a published bug and its control, by number or version\n  \
    ordeal gallery --bugs --list\n  \
    ordeal gallery 14370 --hunt 10m      # find it without the playbook that was written for it\n  \
    ordeal gallery --planted --hunt 10m --seed 1 --resume --output planted.md\n  \
    ordeal gallery --repeat 3 --output gallery.html\n  \
    ordeal gallery --safe --repeat 20\n  \
    ordeal gallery --recorded --output gallery.md\n\n\
    The systems' packages are installed on this machine, without starting their services; `ordeal \
    doctor --uninstall` removes them. The exit code is 0 if all results are as expected. To spread the \
    gallery over machines, use `ordeal run --matrix campaigns/gallery --shard 1/4 --seed 1`.")]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(super) struct Gallery {
    /// Run only the rows that contain one of these words
    words: Vec<String>,

    /// The published bugs, instead of the settings; implied by words that only they have
    #[arg(long)]
    bugs: bool,

    /// With --hunt or --list: the bugs that are planted in ordeal-node-bugs
    #[arg(long, conflicts_with = "bugs", requires = "without_playbooks")]
    planted: bool,

    /// Show the rows without running anything
    #[arg(long, group = "without_playbooks", conflicts_with_all = ["recorded", "output"])]
    list: bool,

    /// Show the stored runs, without running anything
    #[arg(long)]
    recorded: bool,

    /// Only the rows that are expected to be valid
    #[arg(long)]
    safe: bool,

    /// Only the rows that are expected to be invalid
    #[arg(long, conflicts_with = "safe")]
    broken: bool,

    /// Search for each bug for this long as `ordeal hunt --system` does, without its playbook
    #[arg(long, value_name = "TIME", group = "without_playbooks", conflicts_with_all = ["recorded", "safe", "repeat"])]
    hunt: Option<Span>,

    /// With --hunt: only these stages, scenes or scenarios, as in `ordeal hunt`
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "hunt")]
    scenario: Vec<String>,

    /// With --hunt and --seed: keep the results that the store has from the same command and build
    #[arg(long, requires_all = ["hunt", "seed"])]
    resume: bool,

    /// Run each row N times, with consecutive seeds
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    repeat: u64,

    /// The first seed [default: random]
    #[arg(long)]
    seed: Option<u64>,

    /// Also write the table to a file: Markdown (.md) or a web page (.html)
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    output: Option<PathBuf>,
}

fn output_file(name: &str) -> Result<PathBuf, String> {
    let file = PathBuf::from(name);
    match file.extension().and_then(|it| it.to_str()) {
        Some("md" | "html") => Ok(file),
        _ => Err("expected a name that ends in .md or .html".into()),
    }
}

impl Gallery {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let seed = self.seed.unwrap_or_else(|| rand::random::<u64>() >> 32);
        let (sheet, mut rows) = self.sheet(seed)?;
        if self.recorded {
            let mut finished = campaign::recorded(&context.store, sheet.name())?.runs;
            self.select(sheet, &mut finished, |run| (&run.labels, run.expected));
            // Shards end in any order, and a selection is numbered from 1.
            let position = |run: &CampaignRun| rows.iter().position(|it| it.labels == run.labels);
            finished.sort_by_key(|run| (position(run), run.number, run.seed));
            context.print(&finished, rows::table(&finished))?;
            self.write(&finished)?;
            return Ok(Exit::Valid);
        }
        self.select(sheet, &mut rows, |cell| (&cell.labels, cell.expected));
        if rows.is_empty() {
            let message = format!(
                "no {} has the word {}; run `ordeal gallery --list`, also with --bugs or --planted",
                match (sheet, self.safe) {
                    (Sheet::Bugs, _) => "published bug",
                    (Sheet::Planted, _) => "planted bug",
                    (Sheet::Settings, true) => "safe row",
                    (Sheet::Settings, false) => "row",
                },
                self.words.join(" or ")
            );
            return Err(UsageError(message).into());
        }
        if self.list {
            list(sheet, &rows, context)?;
            return Ok(Exit::Valid);
        }
        if let Some(time) = self.hunt {
            return self.hunt(time, (sheet, &rows), context);
        }
        let campaign = sheet.campaign(&rows, seed, self.repeat);
        let (finished, exit) = campaign::run(campaign, context, Labs::up_to(Some(1)), rows::table)?;
        self.write(&finished)?;
        Ok(exit)
    }

    fn hunt(&self, time: Span, rows: (Sheet, &[Cell]), context: &Context) -> anyhow::Result<Exit> {
        if time.0.is_zero() {
            return Err(UsageError("expected a time above 0 for --hunt".into()).into());
        }
        if self.output.as_deref().is_some_and(is_page) {
            return Err(UsageError("with --hunt, --output must end in .md".into()).into());
        }
        let series = Series {
            time: time.0,
            scenarios: &self.scenario,
            resume: self.resume,
        };
        let progress = Progress::brief(context.json);
        let hunted = rediscovery::hunt(&context.place(), rows, &series, &progress)?;
        let table = hunts::table(rows.0, &hunted.results);
        context.print(&hunted.results, &table)?;
        if let Some(file) = &self.output {
            write(file, &markdown(table))?;
        }
        let exit = if hunted.has_found_all {
            Exit::Valid
        } else {
            Exit::Unknown
        };
        context.conclude(exit, hunted.ended)
    }

    /// The sheet that the words mean, with all its rows.
    fn sheet(&self, seed: u64) -> anyhow::Result<(Sheet, Vec<Cell>)> {
        if self.planted {
            return Ok((Sheet::Planted, Sheet::Planted.cells(seed)?));
        }
        if self.bugs || self.hunt.is_some() {
            return Ok((Sheet::Bugs, Sheet::Bugs.cells(seed)?));
        }
        let (settings, bugs) = (Sheet::Settings.cells(seed)?, Sheet::Bugs.cells(seed)?);
        let has = |sheet: Sheet, rows: &[Cell], word: &str| {
            rows.iter().any(|row| sheet.has_word(&row.labels, word))
        };
        let (of_settings, others): (Vec<&String>, Vec<&String>) = self
            .words
            .iter()
            .partition(|word| has(Sheet::Settings, &settings, word));
        if let Some(word) = others.iter().find(|word| has(Sheet::Bugs, &bugs, word)) {
            if of_settings.is_empty() {
                return Ok((Sheet::Bugs, bugs));
            }
            note(format_args!(
                "skipped {word}: only a published bug has this word; add --bugs"
            ));
        }
        Ok((Sheet::Settings, settings))
    }

    /// Keeps the rows that were asked for. A bug and its controls are selected together.
    fn select<T>(&self, sheet: Sheet, rows: &mut Vec<T>, of: fn(&T) -> (&Labels, Verdict)) {
        let is_named = |labels: &Labels| {
            self.words.is_empty() || self.words.iter().any(|it| sheet.has_word(labels, it))
        };
        let named = rows.iter().map(|row| of(row).0).filter(|it| is_named(it));
        let bugs: BTreeSet<String> = named.filter_map(|it| it.get("bug").cloned()).collect();
        rows.retain(|row| {
            let (labels, expected) = of(row);
            let is_left_out = match expected {
                Verdict::Valid => self.broken,
                _ => self.safe,
            };
            !is_left_out
                && (is_named(labels) || labels.get("bug").is_some_and(|it| bugs.contains(it)))
        });
    }

    fn write(&self, finished: &[CampaignRun]) -> anyhow::Result<()> {
        match &self.output {
            None => Ok(()),
            Some(file) if is_page(file) => write(file, &rows::page(finished)?),
            Some(file) => write(file, &markdown(rows::table(finished))),
        }
    }
}

fn is_page(file: &Path) -> bool {
    file.extension().is_some_and(|it| it == "html")
}

fn markdown(mut table: Table) -> String {
    table.load_style(presets::ASCII_MARKDOWN);
    table.set_content_arrangement(comfy_table::ContentArrangement::Disabled);
    format!("{table}\n")
}

fn write(file: &Path, text: &str) -> anyhow::Result<()> {
    std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
}

fn list(sheet: Sheet, cells: &[Cell], context: &Context) -> anyhow::Result<()> {
    let mut table = table::table([sheet.labels(), &["expected", "playbook"]].concat());
    let mut rows = Vec::new();
    for cell in cells {
        let label = |name: &&str| cell.labels.get(*name).map_or("", String::as_str);
        let playbook = cell.loaded.playbook.name.as_str();
        // As `ordeal playbook copy` takes it.
        let name = named::name_of(&cell.loaded.source.file).unwrap_or_default();
        let others = [cell.expected.name(), &name];
        table.add_row(sheet.labels().iter().map(label).chain(others));
        let mut row =
            json!({"labels": cell.labels, "expected": cell.expected, "playbook": playbook});
        if let Some(symptom) = &cell.symptom {
            row["symptom"] = symptom.as_str().into();
        }
        rows.push(row);
    }
    context.print(&rows, table)?;
    Ok(())
}
