//! Everything that a report takes from the history, in one pass and in bounded memory.

use std::collections::{BTreeMap, HashMap};
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use anyhow::{Context as _, Result};
use ordeal_checker::history::{self, Process, ReadOptions, Type, jsonl, segments};
use ordeal_store::verdict::{Figures, Headline, Outcomes};

use super::excerpt::{Excerpt, Moments, Offer};
use super::faults::FaultLog;
use super::operation::{CONDITION_ERRORS, Line, Operation, Sample};
use super::part::{Part, Rows};
use super::series::{Series, one};

const BUCKETS_MAX: u64 = 360;
const BUCKETS_MIN: usize = 24;
const BUCKET_NS_MIN: u64 = 50_000_000;
/// With fewer operations in a bucket, a chart shows only noise.
const OPERATIONS_PER_BUCKET_MIN: u64 = 20;
const ERRORS_MAX: usize = 1_000;
/// Further nodes or functions share one series.
const SERIES_MAX: usize = 16;
const OPERATION_BYTES_MAX: usize = 3_000_000;
/// Failures and timeouts are kept at this many times the distance of other operations.
const ERROR_WEIGHT: u64 = 30;

/// A file is read in parts of this size. The larger they are, the fewer rows are kept only for a while.
const PART_BYTES: u64 = 32 << 20;

/// A summary of a history. Times are nanoseconds since the start of the run.
#[derive(Debug)]
pub(crate) struct Timeline {
    pub(crate) bucket_ns: u64,
    pub all: Series,
    pub nodes: BTreeMap<String, Series>,
    pub functions: BTreeMap<String, Series>,
    /// Outcomes of operations with errors, by error.
    pub errors: BTreeMap<String, Outcomes>,
    pub operations: Excerpt,
    pub faults: FaultLog,
    pub(crate) first_error_ns: Option<u64>,
    pub end_ns: u64,
    /// When the clients stopped and only the final reads were left.
    pub(crate) worked_ns: u64,
    /// Lines that could not be parsed. If the harness was killed, the last line is incomplete.
    pub unreadable: u64,
    /// The operations that are still open after the last part.
    pending: HashMap<Process, Operation>,
}

impl Timeline {
    /// Reads the history of a run. The timeline is empty if there is none, because the run failed early.
    pub(crate) fn read(path: &Path, worked_ns: Option<u64>, moments: &Moments) -> Result<Self> {
        let timeline = Self::new(worked_ns, moments);
        let filled = match std::fs::File::open(path.join(segments::FILE)) {
            Ok(file) => timeline.fill(BufReader::new(file), PART_BYTES),
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            Err(_) if segments::exists(path) => timeline.fill_from_segments(path),
            Err(_) => Ok(timeline),
        };
        filled.with_context(|| format!("cannot read {}", path.display()))
    }

    /// The timeline of a whole history that is in memory.
    pub(crate) fn of(history: Part, moments: &Moments) -> Self {
        let mut timeline = Self::new(None, moments);
        timeline.add_part(history);
        timeline.finish()
    }

    /// Answered operations per second, without the final reads.
    pub(crate) fn throughput(&self) -> f64 {
        match self.worked_ns.min(self.end_ns) {
            0 => 0.0,
            worked_ns => self.ok_between(0, worked_ns) * 1e9 / worked_ns as f64,
        }
    }

    /// The figures that a report begins with, and that lists of runs repeat.
    pub(crate) fn headline(&self, figures: &Figures) -> Headline {
        Headline {
            throughput: self.throughput(),
            p99_ms: self.all.quantiles().map_or(0.0, |it| it.p99_ms),
            outage_ms: figures
                .headline
                .map_or(figures.longest_outage_ms, |stored| stored.outage_ms),
        }
    }

    fn new(worked_ns: Option<u64>, moments: &Moments) -> Self {
        Self {
            bucket_ns: BUCKET_NS_MIN,
            all: Series::default(),
            nodes: BTreeMap::new(),
            functions: BTreeMap::new(),
            errors: BTreeMap::new(),
            operations: Excerpt::new(moments, OPERATION_BYTES_MAX),
            faults: FaultLog::default(),
            first_error_ns: None,
            end_ns: 0,
            worked_ns: worked_ns.unwrap_or(u64::MAX),
            unreadable: 0,
            pending: HashMap::new(),
        }
    }

    fn fill(mut self, mut reader: impl BufRead, part_bytes: u64) -> std::io::Result<Self> {
        let mut text = Vec::new();
        while Read::take(&mut reader, part_bytes).read_to_end(&mut text)? > 0 {
            reader.read_until(b'\n', &mut text)?;
            self.add_text(&text);
            text.clear();
        }
        Ok(self.finish())
    }

    /// The checker's scanner is fast, but stops at any unusual line, such as one with an escape, or one that is damaged.
    fn add_text(&mut self, mut text: &[u8]) {
        loop {
            let (usual, length) = jsonl::scan_lines(text);
            self.add_part(Part::recorded(&usual));
            let Some(unusual) = text[length..].split_inclusive(|&byte| byte == b'\n').next() else {
                return;
            };
            match serde_json::from_slice(unusual) {
                Ok(line) => self.add_line(&line),
                // The header.
                Err(_) if unusual.starts_with(b"{\"ordeal\"") => {}
                Err(_) => self.unreadable += 1,
            }
            text = &text[length + unusual.len()..];
        }
    }

    fn fill_from_segments(mut self, run: &Path) -> std::io::Result<Self> {
        let options = ReadOptions {
            independent: Some(false),
            ..ReadOptions::default()
        };
        history::read_parts(&mut history::open(run)?.0, options, 0, &mut |part| {
            self.add_part(Part::recorded(&part));
            Ok(())
        })
        .map_err(std::io::Error::other)?;
        Ok(self.finish())
    }

    fn finish(mut self) -> Self {
        for operation in std::mem::take(&mut self.pending).values() {
            self.add(operation);
        }
        let buckets_wanted = (self.total().total() / OPERATIONS_PER_BUCKET_MIN) as usize;
        while self.all.buckets.len() > buckets_wanted.max(BUCKETS_MIN) {
            self.merge_buckets();
        }
        self
    }

    fn add_part(&mut self, part: Part) {
        // By process: the row of its invocation.
        let mut open: BTreeMap<Process, usize> = BTreeMap::new();
        let mut offers = Vec::with_capacity(part.history.len() / 2);
        for (row, op) in part.history.rows().enumerate() {
            self.advance_to(part.time(row));
            if op.type_ == Type::Invoke && op.process != Process::Nemesis {
                open.insert(op.process, row);
            } else if let Some(invoked) = open.remove(&op.process) {
                let rows = Rows {
                    part: &part,
                    invoked,
                    completed: row,
                };
                offers.push(self.count(&rows.sample(), rows));
            } else {
                self.add_line(&part.line(row));
            }
        }

        self.operations.offer_all(&offers);
        for row in open.into_values() {
            self.add_line(&part.line(row));
        }
    }

    fn advance_to(&mut self, time_ns: u64) {
        self.end_ns = self.end_ns.max(time_ns);
        while self.end_ns / BUCKETS_MAX >= self.bucket_ns {
            self.merge_buckets();
        }
    }

    fn add_line(&mut self, line: &Line<'_>) {
        self.advance_to(line.time);
        if line.process == Process::Nemesis {
            self.faults.add(line);
            return;
        }
        if line.type_ == Type::Invoke {
            self.pending.insert(line.process, Operation::invoke(line));
        } else {
            let invoked = self.pending.remove(&line.process);
            let mut operation = invoked.unwrap_or_else(|| Operation::invoke(line));
            operation.complete(line);
            self.add(&operation);
        }
    }

    fn add(&mut self, operation: &Operation) {
        let offer = self.count(&operation.sample(), operation);
        self.operations
            .offer([offer.start_ns, offer.end_ns], offer.weight, operation);
    }

    /// Counts an operation, and weighs its row for the excerpt.
    fn count<R>(&mut self, operation: &Sample, row: R) -> Offer<R> {
        self.all.add(operation, self.bucket_ns);
        series(&mut self.functions, &operation.f).add(operation, self.bucket_ns);
        if !operation.node.is_empty() {
            series(&mut self.nodes, &operation.node).add(operation, self.bucket_ns);
        }
        let error: &str = &operation.error;
        if !error.is_empty() && (self.errors.len() < ERRORS_MAX || self.errors.contains_key(error))
        {
            self.errors
                .entry(error.to_owned())
                .or_default()
                .add(one(operation.outcome));
        }
        let end_ns = operation.end_ns.unwrap_or(self.end_ns);
        let weight = if operation.is_answered() {
            1
        } else if self.first_error_ns.is_none() {
            self.first_error_ns = operation.end_ns;
            u64::MAX
        } else {
            ERROR_WEIGHT
        };
        Offer {
            start_ns: operation.start_ns,
            end_ns,
            weight,
            row,
        }
    }

    fn merge_buckets(&mut self) {
        self.bucket_ns *= 2;
        self.all.merge_neighbours();
        for series in self.nodes.values_mut().chain(self.functions.values_mut()) {
            series.merge_neighbours();
        }
    }

    pub(crate) fn total(&self) -> Outcomes {
        self.all.outcomes
    }

    /// Number of conditional operations whose condition was false.
    pub(crate) fn conditions_false(&self) -> u64 {
        let errors = CONDITION_ERRORS.iter();
        let outcomes = errors.filter_map(|error| self.errors.get(*error));
        outcomes.map(|outcomes| outcomes.fail).sum()
    }

    /// Approximate number of operations that were answered between two times.
    pub(crate) fn ok_between(&self, start_ns: u64, end_ns: u64) -> f64 {
        let width = self.bucket_ns as f64;
        let (start, end) = (start_ns as f64 / width, end_ns as f64 / width);
        let share = |position: usize| {
            let left = position as f64;
            (end.min(left + 1.0) - start.max(left)).clamp(0.0, 1.0)
        };
        let buckets = self.all.buckets.iter().enumerate();
        buckets
            .map(|(position, bucket)| bucket.outcomes.ok as f64 * share(position))
            .sum()
    }
}

fn series<'a>(all: &'a mut BTreeMap<String, Series>, name: &str) -> &'a mut Series {
    // Nearly every name is known, and then needs no copy.
    if all.contains_key(name) {
        return all.get_mut(name).expect("it is known");
    }
    let name = if all.len() < SERIES_MAX {
        name
    } else {
        "others"
    };
    all.entry(name.to_owned()).or_default()
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use ordeal_checker::history::generate::{Recipe, generate};
    use serde_json::json;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn read_in_parts(text: &str, part_bytes: u64) -> Timeline {
        Timeline::new(None, &Moments::default())
            .fill(text.as_bytes(), part_bytes)
            .expect("reading from memory")
    }

    fn read(text: &str) -> Timeline {
        read_in_parts(text, PART_BYTES)
    }

    #[test]
    fn the_timeline_is_the_same_wherever_the_history_is_cut() {
        let recipe = Recipe {
            operations: 500,
            unknown: 0.05,
            cas: 0.3,
            values: Some(3),
            ..Recipe::default()
        };
        let mut text = String::new();
        for mut op in generate(&recipe).ops() {
            op.time = op.index * SECOND / 100;
            op.node = Some(format!("n{}", op.index % 3));
            op.error = op.error.map(|error| {
                if op.index % 2 == 0 {
                    format!("\"{error}\"")
                } else {
                    error
                }
            });
            let _ = writeln!(text, "{}", serde_json::to_string(&op).unwrap());
        }

        let shown = |part_bytes| {
            let timeline = read_in_parts(&text, part_bytes);
            let series = timeline.nodes.iter().chain(&timeline.functions);
            let series: Vec<_> = series
                .map(|(name, it)| (name, it.columns(timeline.bucket_ns)))
                .collect();
            json!([series, timeline.errors, timeline.operations.view()])
        };
        let whole = shown(PART_BYTES);
        assert_eq!(whole[2]["total"], 500);
        for part_bytes in [1, 500, 5_000] {
            assert_eq!(shown(part_bytes), whole, "parts of {part_bytes} bytes");
        }
    }

    #[test]
    fn a_latency_counts_when_its_operation_was_invoked() {
        let timeline = read(
            r#"{"ordeal":"history","version":1}
{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":100000000,"process":1,"type":"invoke","f":"read","value":null}
{"index":2,"time":900000000,"process":0,"type":"ok","f":"write","value":1}
{"index":3,"time":950000000,"process":1,"type":"fail","f":"read","error":"not \"leader\""}
{"index":4,"time":960000000,"process":2,"type":"invoke","f":"read"}
{"index":5,"time":9700"#,
        );
        assert_eq!(timeline.unreadable, 1);
        assert_eq!(timeline.total().total(), 3);
        assert_eq!(
            timeline.functions["read"].outcomes.info, 1,
            "never answered"
        );
        assert_eq!(timeline.errors["not \"leader\""].fail, 1);
        let first = timeline.all.columns(timeline.bucket_ns).p50[0];
        assert!(first.is_some_and(|seconds| (0.9..0.91).contains(&seconds)));
    }

    #[test]
    fn a_compressed_history_shows_the_same_operations() {
        let text = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"cas","key":"k","value":[1,2]}
{"index":1,"time":9,"process":0,"type":"fail","f":"cas","value":null,"error":"no","node":"n1"}
"#;
        let run = tempfile::tempdir().unwrap();
        std::fs::write(run.path().join(segments::FILE), text).unwrap();
        let first = segments::Segment::split_off(run.path()).unwrap();
        first.create_next().unwrap();
        first.compress().unwrap();
        let compressed = Timeline::read(run.path(), None, &Moments::default()).unwrap();
        assert_eq!(compressed.total().fail, 1);
        let shown = |it: Timeline| serde_json::to_string(&it.operations.view()).unwrap();
        assert_eq!(shown(compressed), shown(read(text)));
    }

    /// The history of one client, from the start, end and outcome of each operation.
    fn history(operations: &[(u64, u64, &str)]) -> String {
        let line = |time, kind| json!({"time": time, "process": 0, "type": kind, "f": "w"});
        let mut text = String::new();
        for &(start, end, outcome) in operations {
            let _ = writeln!(text, "{}\n{}", line(start, "invoke"), line(end, outcome));
        }
        text
    }

    #[test]
    fn merging_buckets_loses_no_operation() {
        let operations = (0..10_000).map(|at| (at * SECOND, at * SECOND + 2_000, "ok"));
        let timeline = read(&history(&operations.collect::<Vec<_>>()));
        assert!(timeline.all.buckets.len() <= BUCKETS_MAX as usize);
        assert_eq!(timeline.all.latency().len(), 10_000);
        assert!((timeline.ok_between(0, u64::MAX) - 10_000.0).abs() < 1.0);
    }
}
