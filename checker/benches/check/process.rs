//! Measures whole processes. Ordeal's side is this program, which reads and checks as `ordeal check` does.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use ordeal_checker::history::{self, ReadOptions};
use ordeal_checker::transactions::NamedLevel;
use ordeal_checker::{Budget, Model, Options, Report, Source, Task, check_source};
use serde_json::{Value, json};

pub(crate) struct Measurement {
    pub(crate) output: String,
    pub(crate) seconds: f64,
    /// User and system time of all threads, rounded up to 10 ms if it is less.
    pub(crate) processor_seconds: f64,
    /// The peak of the resident memory.
    pub(crate) megabytes: f64,
}

/// Runs a command under GNU `time`, whose processor times have a resolution of 10 ms.
pub(crate) fn measure(command: &[OsString]) -> Measurement {
    let started = Instant::now();
    let output = Command::new("time")
        .args(["-f", "[%U, %S, %M]"])
        .args(command)
        .output();
    let (seconds, output) = (
        started.elapsed().as_secs_f64(),
        output.expect("GNU time is installed"),
    );
    let errors = String::from_utf8_lossy(&output.stderr);
    // `ordeal check` exits with 1 or 2 unless the history is valid.
    assert!(
        matches!(output.status.code(), Some(0..=2)),
        "{command:?}: {errors}"
    );
    let [user, system, kibibytes]: [f64; 3] =
        serde_json::from_str(errors.lines().last().unwrap()).unwrap();
    Measurement {
        output: String::from_utf8_lossy(&output.stdout).into_owned(),
        seconds,
        processor_seconds: (user + system).max(0.01),
        megabytes: kibibytes * 1024.0 / 1e6,
    }
}

/// The command of a [`Check`] with the default budget.
pub(crate) fn ordeal(model: &str, level: &str, paths: &[impl AsRef<OsStr>]) -> Vec<OsString> {
    let check = Check {
        model: model.parse().unwrap(),
        level: level.parse().unwrap(),
        budget: Budget::default().time,
    };
    check.command(paths)
}

/// A check in a process of its own.
pub(crate) struct Check {
    pub(crate) model: Model,
    /// Ignored by models without levels.
    pub(crate) level: NamedLevel,
    pub(crate) budget: Duration,
}

impl Check {
    /// The command that prints one line of JSON for each history.
    pub(crate) fn command(&self, paths: &[impl AsRef<OsStr>]) -> Vec<OsString> {
        let program = std::env::current_exe().unwrap().into_os_string();
        let budget = self.budget.as_secs_f64().to_string();
        let mut command = vec![program];
        command
            .extend(["--check", self.model.name(), self.level.name(), &budget].map(OsString::from));
        command.extend(paths.iter().map(OsString::from));
        command
    }

    /// Measures [`Check::command`]. Also returns what it has printed.
    pub(crate) fn measure(&self, history: &Path) -> (Measurement, Value) {
        let measured = measure(&self.command(&[history]));
        let result = serde_json::from_str(&measured.output).unwrap();
        (measured, result)
    }

    /// Like [`Check::measure`], for the real `ordeal check`.
    pub(crate) fn measure_program(
        &self,
        program: &Path,
        history: &Path,
        page: Option<&Path>,
    ) -> (Measurement, Value) {
        let budget = format!("{}ms", self.budget.as_millis());
        let mut command: Vec<OsString> = vec![program.into(), "check".into(), history.into()];
        command.extend(
            ["--json", "--model", self.model.name(), "--budget", &budget].map(OsString::from),
        );
        if let Some(page) = page {
            command.extend(["--html".into(), page.into()]);
        }

        let measured = measure(&command);
        let result = summary(&serde_json::from_str(&measured.output).unwrap());
        (measured, result)
    }

    /// The other side of [`Check::command`].
    pub(crate) fn print_all(&self, paths: &[&str]) {
        // A check that ignores its budget must not hold up the benchmark.
        const READING_MAX: Duration = Duration::from_secs(3);
        let limit = (READING_MAX + 2 * self.budget) * paths.len() as u32;
        std::thread::spawn(move || {
            std::thread::sleep(limit);
            println!("{}", json!({"verdict": "stopped"}));
            std::process::exit(0);
        });

        for path in paths {
            self.print(path.as_ref());
        }
    }

    fn print(&self, path: &Path) {
        let mut options = Options::new(self.model.clone());
        options.set_level(self.level);
        options.budget.time = self.budget;
        let tasks = [Task {
            options,
            processes: None,
        }];
        let reports = history::open(path)
            .map_err(Into::into)
            .and_then(|(mut input, _)| {
                let source = Source {
                    input: &mut input,
                    options: ReadOptions::default(),
                    renames: &[],
                    folder: &std::env::temp_dir(),
                };
                check_source(source, &tasks)
            });
        let result = match reports.as_deref() {
            Ok([report, ..]) => summary(report),
            other => json!({"verdict": "unknown", "reason": other.err().map(ToString::to_string)}),
        };
        println!("{result}");
    }
}

fn summary(report: &Report) -> Value {
    json!({
        "verdict": report.missing_evidence().map_or(report.verdict.name(), |_| "without evidence"),
        "reason": report.reason,
        "operations": report.figures.ops,
        "proof": report.counterexample.len().div_ceil(2),
        "check_ms": report.figures.elapsed_ms,
    })
}
