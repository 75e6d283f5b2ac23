//! Produces the figures in `docs/speed.md`, on generated histories and with the
//! allocator of `ordeal`.
//!
//! `cargo bench -p ordeal-checker -- WORD…` measures only the rows whose names contain one of the words.
//! `cargo bench -p ordeal-checker -- grid [ARGUMENT…]` times every model; see [`grid`].
//! `cargo bench -p ordeal-checker -- corpus FOLDER [LEVEL]` checks the histories of a paper.

mod corpus;
mod grid;
mod peers;
mod predicates;
mod process;
#[path = "../../tests/services/mod.rs"]
mod services;
mod table;

use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use ordeal_checker::history::generate::Isolation::StrictSerializable;
use ordeal_checker::history::generate::{Anomaly, Object, Recipe, generate, generate_parts};
use ordeal_checker::history::{self, Format, History, ReadOptions, Writer};
use ordeal_checker::{Options, Source, Task, check, check_source};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const ROUNDS: usize = 9;

/// The kind of measurement, the model, and the history.
const ROWS: &str = "\
check register ops=1000000 keys=1000 clients=100
check register ops=1000000 keys=1000 clients=100 values=5 cas=0.2
check register ops=1000000 clients=100 unknown=0.05
check register ops=100000 clients=30 values=5 cas=0.34 unknown=0.05
check register ops=200000 anomaly=stale-read
check register ops=200000 cas=0.3 anomaly=stale-read
check kv ops=10000 keys=10 clients=50 unknown=0
check queue ops=100000
check stack ops=100000
check priority-queue ops=100000
check mutex ops=100000
check set ops=10000
check append-log ops=10000
check counter ops=10000 unknown=0
check list-append ops=1000000 keys=100 clients=30
check list-append ops=1000000 keys=100 clients=30 anomaly=G2-item
check rw-register ops=100000 keys=100 clients=30
check rw-register ops=1000000 keys=100 clients=30
check rw-register ops=100000 keys=100 clients=30 predicates=true
check rw-register ops=100000 keys=100 clients=30 predicates=true level=serializable
check rw-register ops=1000000 keys=100 clients=30 level=causal
check rw-register ops=1000000 keys=100 clients=30 level=read-committed
budget counter ops=20000 clients=30 unknown=0.05 ms=1000 mb=30
budget queue ops=20000 clients=30 unknown=0.05 values=5 ms=1000 mb=30
budget kv ops=20000 clients=30 unknown=0.05 values=3 ms=1000 mb=30
budget rw-register ops=1000000 keys=100 clients=30 ms=700 mb=150
read register ops=500000 keys=1000 clients=100
csv register ops=100000 keys=1000 clients=100
csv register ops=1000000 keys=1000 clients=100
disk register ops=20000000 keys=10000 clients=100 mb=500
disk register ops=100000000 keys=10000 clients=100 anomaly=stale-read
awdit rw-register ops=300000 keys=1000 clients=50 unknown=0 level=monotonic-atomic-view peer=read-committed
awdit rw-register ops=300000 keys=1000 clients=50 unknown=0 level=read-atomic peer=read-atomic
awdit rw-register ops=300000 keys=1000 clients=50 unknown=0 level=monotonic-atomic-view peer=read-committed sessions=false
awdit rw-register ops=300000 keys=1000 clients=50 unknown=0 level=read-atomic peer=read-atomic sessions=false
awdit rw-register ops=300000 keys=1000 clients=50 unknown=0 level=causal peer=causal
porcupine register ops=1000000 keys=1000 clients=100
porcupine register ops=1000000 keys=1000 clients=100 unknown=0
porcupine register ops=300 clients=30 values=5 cas=0.34 unknown=0.05
porcupine register ops=10000 clients=10 values=5 cas=0.34 unknown=0
porcupine register recorded=etcd";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args()
        .skip(1)
        .filter(|it| it != "--bench")
        .collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words[..] {
        ["--row", row] => println!("| {row} | {} |", Row(row).measure()),
        ["--check", model, level, budget, ref paths @ ..] => {
            let check = process::Check {
                model: model.parse().unwrap(),
                level: level.parse().unwrap(),
                budget: Duration::from_secs_f64(budget.parse().unwrap()),
            };
            check.print_all(paths);
        }
        ["grid", ref arguments @ ..] => grid::run(arguments),
        ["corpus", folder, ref level @ ..] => {
            return ExitCode::from(u8::from(!corpus::run(
                folder.as_ref(),
                level.first().copied(),
            )));
        }
        _ => measure_rows(&words),
    }
    ExitCode::SUCCESS
}

fn measure_rows(words: &[&str]) {
    for row in ROWS.lines() {
        if words.is_empty() || words.iter().any(|word| row.contains(word)) {
            // Each row has its own process, because freed memory would be reused.
            let mut command = Command::new(std::env::current_exe().unwrap());
            assert!(command.args(["--row", row]).status().unwrap().success());
        }
    }
}

struct Row<'a>(&'a str);

impl Row<'_> {
    fn get<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        let mut settings = self.0.split(' ').filter_map(|word| word.split_once('='));
        settings.find(|it| it.0 == name)?.1.parse().ok()
    }

    fn options(&self) -> Options {
        let mut options = Options::new(self.0.split(' ').nth(1).unwrap().parse().unwrap());
        options.transactions.level = self.get("level").unwrap_or(options.transactions.level);
        options
    }

    fn recipe(&self) -> Recipe {
        Recipe {
            object: match self.options().model.name() {
                "kv" => Object::Kv,
                "queue" => Object::Queue,
                "stack" => Object::Stack,
                "priority-queue" => Object::PriorityQueue,
                "mutex" => Object::Mutex,
                "set" => Object::Set,
                "append-log" => Object::AppendLog,
                "counter" => Object::Counter,
                "list-append" => Object::ListAppend(StrictSerializable),
                "rw-register" => Object::RwRegister(StrictSerializable),
                _ => Object::Register,
            },
            operations: self.get("ops").unwrap(),
            clients: self.get("clients").unwrap_or(10),
            keys: self.get("keys").unwrap_or(1),
            unknown: self.get("unknown").unwrap_or(0.01),
            values: self.get("values"),
            cas: self.get("cas").unwrap_or(0.0),
            anomaly: match self.get::<String>("anomaly").as_deref() {
                Some("G2-item") => Some(Anomaly::Planted("G2-item")),
                other => other.map(|_| Anomaly::StaleRead),
            },
            contention: 1.0,
            seed: 1,
        }
    }

    fn history(&self) -> History {
        if self.get("predicates") == Some(true) {
            return predicates::generate(&self.recipe());
        }
        generate(&self.recipe())
    }

    fn measure(&self) -> String {
        match self.0.split(' ').next().unwrap() {
            "budget" => self.budget(),
            "read" => [Format::Jsonl, Format::Blocks]
                .map(|it| self.read(it))
                .join("; "),
            "csv" => self.csv(),
            "disk" => self.disk(),
            "awdit" => peers::awdit(self),
            "porcupine" => peers::porcupine(self),
            _ => {
                let history = self.history();
                let reports = [(); ROUNDS].map(|()| check(&history, &self.options()));
                let (verdict, mb) = (
                    reports[0].verdict.name(),
                    reports[0].figures.memory_bytes / 1_000_000,
                );
                format!(
                    "{verdict}, {:.1} ms, {mb} MB",
                    median(reports.map(|it| it.figures.elapsed_ms))
                )
            }
        }
    }

    /// One check that is short of memory, and one that is short of time.
    fn budget(&self) -> String {
        let (history, mut options) = (self.history(), self.options());
        options.budget.memory_bytes = self.get::<u64>("mb").unwrap() * 1_000_000;
        std::fs::write("/proc/self/clear_refs", "5").expect("Linux resets the peak");
        let before = peak_mb();
        check(&history, &options);
        let growth = peak_mb() - before;
        options.budget.memory_bytes = u64::MAX;
        options.budget.time = Duration::from_millis(self.get("ms").unwrap());
        format!(
            "{:.0} ms, {growth} MB",
            check(&history, &options).figures.elapsed_ms
        )
    }

    fn read(&self, format: Format) -> String {
        let mut bytes = Vec::new();
        history::write(&self.history(), &mut bytes, format).unwrap();
        let ms = median([(); ROUNDS].map(|()| {
            let started = Instant::now();
            history::read(bytes.as_slice(), ReadOptions::default()).unwrap();
            started.elapsed().as_secs_f64() * 1e3
        }));
        format!("{format:?} {:.1} MB, {ms:.0} ms", bytes.len() as f64 / 1e6)
    }

    /// Reads and checks one history as a table and as JSONL, in turns.
    fn csv(&self) -> String {
        let (history, mut lines) = (self.history(), Vec::new());
        history::write(&history, &mut lines, Format::Jsonl).unwrap();
        let files = [table::csv(&history), lines];
        let rounds = [(); ROUNDS].map(|()| {
            files.each_ref().map(|bytes| {
                let started = Instant::now();
                let history = history::read(bytes.as_slice(), ReadOptions::default()).unwrap();
                assert_eq!(check(&history, &self.options()).reason, None);
                started.elapsed().as_secs_f64() * 1e3
            })
        });
        let [table, lines] = [0, 1].map(|at| median(rounds.map(|it| it[at])));
        format!("CSV {table:.0} ms, JSONL {lines:.0} ms")
    }

    fn file(&self, format: Format) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = Writer::create(file.path(), format).unwrap();
        generate_parts(&self.recipe()).for_each(|part| writer.append(&part).unwrap());
        file
    }

    /// Alternates with the baseline: reading and decoding the same file once, on one thread.
    fn disk(&self) -> String {
        const REPEATED_OPS_MAX: usize = 20_000_000;
        let (file, mut options) = (self.file(Format::Blocks), self.options());
        if let Some(mb) = self.get::<u64>("mb") {
            options.budget.memory_bytes = mb * 1_000_000;
        }
        let tasks = [Task {
            options,
            processes: None,
        }];
        let round = || {
            let (mut input, started) = (file.reopen().unwrap(), Instant::now());
            history::read_parts(&mut input, ReadOptions::default(), 0, &mut |_| Ok(())).unwrap();
            let limit = started.elapsed().as_secs_f64();
            let source = Source {
                input: &mut file.reopen().unwrap(),
                options: ReadOptions::default(),
                renames: &[],
                folder: &std::env::temp_dir(),
            };
            let report = check_source(source, &tasks).unwrap().remove(0);
            let is_from_disk = report.notes.concat().contains("from disk");
            assert!(is_from_disk, "the history fits in memory; lower mb=");
            (report.figures.elapsed_ms / 1e3, limit, report.verdict)
        };
        let (rounds, method) = if self.recipe().operations > REPEATED_OPS_MAX {
            ([round(); ROUNDS], "one round")
        } else {
            ([(); ROUNDS].map(|()| round()), "medians")
        };
        let (own, limit) = (median(rounds.map(|it| it.0)), median(rounds.map(|it| it.1)));
        format!(
            "{}, {own:.1} s, reading {limit:.1} s: {:.2} times as long ({method}), \
             a file of {} MB, {} MB resident",
            rounds[0].2.name(),
            own / limit,
            file.path().metadata().unwrap().len() / 1_000_000,
            peak_mb()
        )
    }
}

fn median(mut times: [f64; ROUNDS]) -> f64 {
    times.sort_by(f64::total_cmp);
    times[ROUNDS / 2]
}

/// The peak of the resident memory.
fn peak_mb() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("this needs Linux");
    let mut words = status
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:");
    words.nth(1).unwrap().parse::<u64>().unwrap() * 1024 / 1_000_000
}
