//! Times every model of the registry as a whole process, with and without timeouts and wrong answers.
//!
//! A *cell* has a name such as `model kafka 1% one`: its group, its model, the share of unknown outcomes,
//! and its wrong answers. The groups `level` and `format` add a level or a format to the name.
//!
//! | argument | meaning |
//! | --- | --- |
//! | `kafka,one` | Only the cells that have all these words. Several filters add up. |
//! | `ops=10000,100000` | The sizes. Ratios are those at the last one. |
//! | `clients=10`, `keys=10`, `seed=1` | The history. |
//! | `program=PATH` | A release build of `ordeal`, for the cells `command` and `html`. Without it, they are left out. |
//! | `keep=FOLDER` | Where to leave the histories, for a profiler. |
//! | `budget=30` | The seconds for each check. A process that takes twice as long is stopped. |

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::Duration;

use ordeal_checker::history::{self, Format, ReadOptions};
use ordeal_checker::transactions::{Level, NamedLevel};
use ordeal_checker::{Model, models};
use serde_json::Value;

use crate::process::Check;
use crate::services::{self, Plan, WrongAnswers};
use crate::table;

struct Settings<'a> {
    filters: Vec<&'a str>,
    sizes: Vec<usize>,
    clients: usize,
    keys: usize,
    seed: u64,
    budget: Duration,
    program: Option<&'a Path>,
    kept_in: Option<&'a Path>,
}

impl<'a> Settings<'a> {
    fn parse(arguments: &[&'a str]) -> Self {
        let mut settings = Settings {
            filters: Vec::new(),
            sizes: vec![10_000, 100_000, 1_000_000],
            clients: 10,
            keys: 10,
            seed: 1,
            budget: Duration::from_secs(30),
            program: None,
            kept_in: None,
        };
        let number = |text: &str| text.parse::<usize>().expect(text);
        for argument in arguments {
            match argument.split_once('=') {
                None => settings.filters.push(argument),
                Some(("ops", sizes)) => settings.sizes = sizes.split(',').map(number).collect(),
                Some(("clients", count)) => settings.clients = number(count),
                Some(("keys", count)) => settings.keys = number(count),
                Some(("seed", seed)) => settings.seed = number(seed) as u64,
                Some(("program", path)) => settings.program = Some(path.as_ref()),
                Some(("keep", folder)) => settings.kept_in = Some(folder.as_ref()),
                Some(("budget", seconds)) => {
                    settings.budget = Duration::from_secs_f64(seconds.parse().expect(seconds));
                }
                Some(_) => panic!("unknown setting {argument}"),
            }
        }
        settings
    }

    fn selects(&self, cell: Cell) -> bool {
        if matches!(cell.variant, Variant::Command | Variant::Page) && self.program.is_none() {
            return false;
        }
        let name = cell.name();
        let is_in_name = |word: &str| name.split(' ').any(|part| part == word);
        let mut filters = self.filters.iter();
        self.filters.is_empty() || filters.any(|filter| filter.split(',').all(is_in_name))
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Variant {
    /// JSONL, at the model's default level.
    Plain,
    Level(NamedLevel),
    Format(&'static str),
    /// `ordeal check`.
    Command,
    /// `ordeal check --html`.
    Page,
}

#[derive(Clone, Copy)]
struct Cell {
    model: &'static Model,
    unknown_percent: u8,
    wrong_answers: WrongAnswers,
    variant: Variant,
}

/// The cell that all others are compared with.
const BASELINE: Cell = Cell {
    model: &models::register::MODEL,
    unknown_percent: 0,
    wrong_answers: WrongAnswers::None,
    variant: Variant::Plain,
};

impl Cell {
    /// Each comes after those that it is compared with.
    fn all() -> Vec<Cell> {
        let mut cells = Vec::new();
        for model in models::ALL {
            for unknown_percent in [0, 1] {
                for wrong_answers in [WrongAnswers::None, WrongAnswers::One, WrongAnswers::Many] {
                    let cell = Cell {
                        model,
                        unknown_percent,
                        wrong_answers,
                        variant: Variant::Plain,
                    };
                    cells.push(cell);
                    cells.extend(
                        cell.variants()
                            .into_iter()
                            .map(|variant| Cell { variant, ..cell }),
                    );
                }
            }
        }
        cells
    }

    /// The other levels and formats in which the same history is checked.
    fn variants(self) -> Vec<Variant> {
        let is_register = *self.model == models::register::MODEL;
        let mut variants = Vec::new();
        if self.unknown_percent > 0 && self.wrong_answers != WrongAnswers::Many {
            let mut levels: Vec<NamedLevel> = Vec::new();
            if is_register {
                levels.extend(NamedLevel::all().filter(|level| self.model.takes_level(*level)));
            } else if self.model.has_levels() {
                // Elle's other levels are checked as one of these, or are among those of registers.
                levels.extend(Level::ALL.map(NamedLevel::from));
            }
            levels.retain(|level| *level != Level::StrictSerializable.into());
            variants.extend(levels.into_iter().map(Variant::Level));
        }
        if self.unknown_percent == 0 && self.wrong_answers == WrongAnswers::None {
            if is_register || self.model.has_levels() {
                variants.extend(["edn", "blocks"].map(Variant::Format));
            }
            if is_register {
                variants.extend(["json", "csv"].map(Variant::Format));
            }
        }
        if self.unknown_percent == 0 && (is_register || self.model.has_levels()) {
            variants.extend([Variant::Command, Variant::Page]);
        }
        variants
    }

    /// The cell that differs from this one only in what makes it harder.
    fn easier(self) -> Cell {
        match self.variant {
            Variant::Format(_) => Cell {
                variant: Variant::Plain,
                ..self
            },
            Variant::Page => Cell {
                variant: Variant::Command,
                ..self
            },
            _ => Cell {
                wrong_answers: WrongAnswers::None,
                ..self
            },
        }
    }

    fn name(self) -> String {
        let Cell {
            model,
            unknown_percent,
            ..
        } = self;
        let wrong_answers = match self.wrong_answers {
            WrongAnswers::None => "correct",
            WrongAnswers::One => "one",
            WrongAnswers::Many => "many",
        };
        let history = format!("{model} {unknown_percent}% {wrong_answers}");
        match self.variant {
            Variant::Plain => format!("model {history}"),
            Variant::Level(level) => format!("level {history} {level}"),
            Variant::Format(format) => format!("format {history} {format}"),
            Variant::Command => format!("format {history} command"),
            Variant::Page => format!("format {history} html"),
        }
    }

    fn measure(self, operations: usize, settings: &Settings) -> Timing {
        let jsonl = services::jsonl(Plan {
            model: self.model,
            operations,
            clients: settings.clients,
            keys: settings.keys,
            unknown: f64::from(self.unknown_percent) / 100.0,
            wrong_answers: self.wrong_answers,
            seed: settings.seed,
        });
        let file = tempfile::NamedTempFile::new().unwrap();
        match self.variant {
            Variant::Format(format) => convert(&jsonl, format, file.path()),
            _ => std::fs::write(&file, jsonl).unwrap(),
        }

        if let Some(folder) = settings.kept_in {
            let name = format!("{} {operations}", self.name()).replace(' ', "_");
            std::fs::copy(&file, folder.join(name)).unwrap();
        }

        let level = match self.variant {
            Variant::Level(level) => level,
            _ => Level::StrictSerializable.into(),
        };
        let check = Check {
            model: self.model.clone(),
            level,
            budget: settings.budget,
        };
        let page = tempfile::NamedTempFile::new().unwrap();
        let (measured, result) = match (self.variant, settings.program) {
            (Variant::Command, Some(program)) => check.measure_program(program, file.path(), None),
            (Variant::Page, Some(program)) => {
                check.measure_program(program, file.path(), Some(page.path()))
            }
            _ => check.measure(file.path()),
        };
        let is_correct = self.wrong_answers == WrongAnswers::None;
        assert!(
            !is_correct || result["verdict"] != "invalid",
            "{}: {result}",
            self.name()
        );
        Timing {
            seconds: measured.processor_seconds,
            bytes_per_operation: measured.megabytes * 1e6 / operations as f64,
            result,
        }
    }
}

fn convert(jsonl: &str, format: &str, path: &Path) {
    let history = history::read(jsonl.as_bytes(), ReadOptions::default()).unwrap();
    let mut file = BufWriter::new(File::create(path).unwrap());
    match format {
        "edn" => history::write(&history, &mut file, Format::Edn).unwrap(),
        "blocks" => history::write(&history, &mut file, Format::Blocks).unwrap(),
        "json" => write!(file, "[{}]", jsonl.trim_end().replace('\n', ",\n")).unwrap(),
        _ => file.write_all(&table::csv(&history)).unwrap(),
    }
    file.flush().unwrap();
}

struct Timing {
    /// Processor time.
    seconds: f64,
    bytes_per_operation: f64,
    /// What [`Check::print_all`] has printed.
    result: Value,
}

impl Timing {
    fn verdict(&self) -> &str {
        self.result["verdict"].as_str().unwrap()
    }

    fn has_verdict(&self) -> bool {
        matches!(self.verdict(), "valid" | "invalid")
    }

    fn outcome(&self) -> String {
        let Timing { result, .. } = self;
        match self.verdict() {
            "invalid" => format!("invalid, proof of {}", result["proof"]),
            "unknown" => format!("unknown: {:.90}", result["reason"].to_string()),
            other => other.to_owned(),
        }
    }
}

/// Prints a row for each cell, and then the median and the worst one.
pub(crate) fn run(arguments: &[&str]) {
    let settings = Settings::parse(arguments);
    let mut cells = Cell::all();
    cells.retain(|cell| settings.selects(*cell) || cell.name() == BASELINE.name());

    println!(
        "| cell | processor seconds | × baseline | × easier cell | bytes each | check ms | result |"
    );
    // By name: the seconds at the last size.
    let mut times: BTreeMap<String, f64> = BTreeMap::new();
    for cell in cells {
        // A size without a verdict ends the row, because larger ones would only use up their budget.
        let mut timings: Vec<Timing> = Vec::new();
        for &size in &settings.sizes {
            if timings.iter().all(Timing::has_verdict) {
                timings.push(cell.measure(size, &settings));
            }
        }

        let last = timings.last().expect("there is a size");
        let is_complete = timings.len() == settings.sizes.len();
        let seconds = if is_complete {
            last.seconds
        } else {
            f64::INFINITY
        };
        times.insert(cell.name(), seconds);
        let ratio = |other: Cell| {
            let base = times.get(&other.name());
            base.map_or(String::new(), |base| format!("{:.1}", seconds / base))
        };
        let by_size: Vec<String> = timings
            .iter()
            .map(|it| format!("{:.2}", it.seconds))
            .collect();
        println!(
            "| {} | {} | {} | {} | {:.0} | {:.0} | {} |",
            cell.name(),
            by_size.join(", "),
            ratio(BASELINE),
            ratio(cell.easier()),
            last.bytes_per_operation,
            last.result["check_ms"].as_f64().unwrap_or(f64::NAN),
            last.outcome(),
        );
    }

    let mut times: Vec<(String, f64)> = times.into_iter().collect();
    times.sort_by(|one, other| one.1.total_cmp(&other.1));
    for (rank, at) in [("median", times.len() / 2), ("worst", times.len() - 1)] {
        let (name, seconds) = &times[at];
        println!("{rank} of {} cells: {name}, {seconds:.2} s", times.len());
    }
}
