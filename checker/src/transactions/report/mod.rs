//! From a history to a report.

mod explain;
mod minimize;
mod sessions;
mod sources;
pub(super) mod timeouts;

use hashbrown::HashMap;
use serde_json::Value;

use super::analysis::analyze;
use super::analysis::evaluate::Goal;
use super::analysis::level_status::Analysis;
use super::analysis::phantoms::analyze_steps;
use super::anomaly::{Anomaly, AnomalyKind, Dependency, Evidence, ExtraOrder, Step};
use super::detectors::lost_writes::{self, LostWrite};
use super::proof::certificate::Event;
use super::table::load::{LoadError, load};
use super::table::steps::Steps;
use super::table::steps::objects::Assumed;
use super::table::{Data, NEVER, Table};
use crate::budget::BudgetTracker;
use crate::glossary::LOST_WRITE;
use crate::history::{Call, History, Op};
use crate::level::LevelStatus;
use crate::model::options::{Expect, Level, Options};
use crate::report::details::{Details, Example};
use crate::report::proof::{self, Certificate, Refutation, Transaction, TransactionEvent};
use crate::report::{self, Report, Verdict};
use crate::sort::Sort;
use explain::{explain, explain_core, explain_lost};
use minimize::{AmbiguousRead, Core, TXNS_MANY, minimize};

/// Checks a history of transactions. Operations whose function is not `txn` are ignored.
pub(crate) fn check(history: &History, options: &Options, data: Data) -> Report {
    // Every join from outside the thread pool would have to wake it up.
    rayon::scope(|_| {
        check_in_pool(history, options, &|goal, budget| {
            load_and_analyze(history, options, data, goal, budget)
        })
    })
}

type Analyze<'a> = &'a dyn Fn(Goal, &BudgetTracker) -> Result<(Table, Analysis), String>;

fn check_in_pool(history: &History, options: &Options, analyze: Analyze) -> Report {
    let name = options.model.name();
    let budget = BudgetTracker::new(&options.budget).with_growth_limit();
    let Expect { level, assume } = options.transactions;
    let goal = Goal { level, assume };
    let (table, analysis) = match analyze(goal, &budget) {
        Ok(both) => both,
        Err(reason) => return Report::unknown(name, reason),
    };
    let reporter = Reporter {
        history,
        table: &table,
    };
    let mut report = verdict(name, &analysis, level);
    report.figures.ops = table.len() as u64;
    let keys = (0..table.key_count() as u32).filter(|&it| table.shadow(it).is_none());
    report.figures.keys = keys.count() as u64;
    report.figures.memory_bytes = budget.peak_bytes() as u64;
    if let Some(report) = reporter.of_guarantee(options, &analysis, &budget, &report) {
        return report;
    }
    let examples = smallest_examples(&analysis, level);
    for example in &examples {
        let count = analysis.findings.counts[&example.kind];
        let violated = analysis.violated_by(example.kind);
        report
            .anomalies
            .push(reporter.anomaly(example, count, violated, options.explain));
    }
    if let Some(worst) = report.anomalies.first() {
        if report.verdict != Verdict::Unknown {
            report.counterexample.clone_from(&worst.ops);
        }
        report.explanation.clone_from(&worst.explanation);
    }
    report.details = details(&analysis, level);
    if report.verdict == Verdict::Valid && !report.anomalies.is_empty() {
        let note = format!("the anomalies below violate only levels stronger than {level}");
        report.notes.push(note);
    }
    if analysis.took_shortcut() {
        let note = "stronger levels were not examined, because the history is long";
        report.notes.push(note.to_owned());
    }
    let is_strict = analysis.status(Level::StrictSerializable) == LevelStatus::Holds;
    if report.verdict == Verdict::Valid && !is_strict && !history.is_without_real_time() {
        // This is a single pass, and stronger levels may have used up the budget.
        let budget = BudgetTracker::new(&options.budget);
        reporter.note_possible_loss(level, &budget, &mut report);
    }
    if report.verdict == Verdict::Invalid {
        if options.explain {
            let lost = reporter.lost_appends(&analysis, level, &budget);
            let has_core = reporter.add_core(&analysis, goal, &budget, &mut report);
            let proof = examples.first().copied().filter(|_| !has_core);
            reporter.add_lost_appends(&lost, proof, &mut report);
        }
        if let Some(reason) = &analysis.interrupted {
            let note = format!("{reason}: there may be more anomalies");
            report.notes.push(note);
        }
    }
    if let Some((level, events)) = analysis.certificate.as_ref().filter(|_| options.certify) {
        report.details.certificate = Some(reporter.certificate(*level, events));
    }
    if table.has_initial_values && !report.counterexample.is_empty() {
        let note =
            r#"initial values are shown as null, and a key without a value as {"deleted": KEY}"#;
        report.notes.push(note.into());
    }
    report
}

/// Plain reads and writes take the fast way.
fn load_and_analyze(
    history: &History,
    options: &Options,
    data: Data,
    goal: Goal,
    budget: &BudgetTracker,
) -> Result<(Table, Analysis), String> {
    let has_initial = !options.initial.is_null() || history.functions().iter().any(|f| f == "init");
    if data == Data::Lists || !has_initial {
        match load(history, data, budget) {
            Ok(table) => {
                let analysis = analyze(&table, goal, budget);
                return Ok((table, analysis));
            }
            Err(LoadError::NotPlain(_)) if data != Data::Lists => {}
            Err(LoadError::NotPlain(reason) | LoadError::Other(reason)) => return Err(reason),
        }
    }
    analyze_steps(
        Steps::parse(history, options, &Assumed::new(), budget)?,
        goal,
        budget,
    )
}

/// The smallest example of each kind of anomaly. Those that the expected level forbids come first,
/// and among them those that violate the weakest levels.
fn smallest_examples(analysis: &Analysis, expected: Level) -> Vec<&Anomaly> {
    let mut examples: Vec<&Anomaly> = analysis.findings.examples.iter().collect();
    examples.order_by(|it| {
        let mut violated = analysis.violated_by(it.kind).iter();
        let is_allowed = !violated.any(|&level| expected.implies(level));
        // The ranking is the same for lists and registers.
        let weakest = it.kind.weakest_violated(Data::Lists)[0];
        (
            is_allowed,
            weakest,
            it.kind,
            it.evidence.transactions().len(),
        )
    });
    examples.dedup_by_key(|it| it.kind);
    examples
}

fn verdict(name: &str, analysis: &Analysis, level: Level) -> Report {
    let (verdict, reason) = match analysis.status(level) {
        LevelStatus::Holds => (Verdict::Valid, None),
        LevelStatus::Undecided => {
            let reason = analysis.interrupted.clone().unwrap_or_else(|| {
                let mut undecided = analysis.undecided.iter();
                let of_level = undecided.clone().find(|(other, _)| *other == level);
                let reason = of_level.or_else(|| undecided.find(|(other, _)| other.implies(level)));
                let reason = reason.map_or("a search for cycles was not completed", |(_, it)| it);
                format!("no violation of {level} was found, but {reason}")
            });
            (Verdict::Unknown, Some(reason))
        }
        LevelStatus::Violated => {
            let (weakest, strongest) = (analysis.weakest_violated(), analysis.strongest_possible());
            let violated = match weakest.len() {
                1 => "level violated is",
                _ => "levels violated are",
            };
            let rest = match &names(&strongest)[..] {
                [] => ", so no level holds".to_owned(),
                [one] => format!("; the strongest that may hold is {one}"),
                all => format!("; the strongest that may hold are {}", enumerated(all)),
            };
            let reason = format!(
                "not {level}: the weakest {violated} {}{rest}",
                in_words(&weakest)
            );
            (Verdict::Invalid, Some(reason))
        }
    };
    let mut report = Report::new(name, verdict);
    report.reason = reason;
    report
}

/// The levels for a sentence. Databases use the name repeatable read for weaker levels, so it
/// states whose definition is meant.
fn in_words(levels: &[Level]) -> String {
    let words = levels.iter().map(|level| match level {
        Level::RepeatableRead => "Adya's PL-2.99 (serializability of single items)",
        other => other.name(),
    });
    enumerated(&words.collect::<Vec<_>>())
}

/// "a, b and c"
fn enumerated(words: &[&str]) -> String {
    match words {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => words.concat(),
    }
}

fn names(levels: &[Level]) -> Vec<&'static str> {
    levels.iter().map(|level| level.name()).collect()
}

fn details(analysis: &Analysis, level: Level) -> Details {
    Details {
        expected: Some(level.name().to_owned()),
        levels: Level::ALL
            .map(|level| (level, analysis.status(level)))
            .into(),
        weakest_violated: Some(analysis.weakest_violated()),
        strongest_possible: Some(analysis.strongest_possible()),
        ..Details::default()
    }
}

struct Reporter<'a> {
    history: &'a History,
    table: &'a Table,
}

impl Reporter<'_> {
    /// The transactions of an anomaly, and readers that show the order of appends it relies on.
    fn with_witnesses(&self, evidence: &Evidence) -> Vec<u32> {
        let (table, mut txns) = (self.table, evidence.transactions());
        let overwritten = |step: &Step| match step.dependency {
            Dependency::Ww { before, .. } => Some(before),
            _ => None,
        };
        let versions: Vec<u32> = match evidence {
            Evidence::Cycle(steps) => steps.iter().filter_map(overwritten).collect(),
            Evidence::DirtyUpdate { committed, .. } => vec![*committed],
            Evidence::InterveningWrite { between, .. } => vec![*between],
            _ => Vec::new(),
        };
        // By key: the last position in its list that a read must include.
        let mut needed: HashMap<u32, u32> = HashMap::new();
        for version in versions {
            if table.lists().contains(version) {
                let last = needed.entry(table.key_of(version)).or_default();
                *last = table.lists().position(version).max(*last);
            }
        }
        for txn in evidence.transactions().into_iter().chain(table.txns()) {
            if needed.is_empty() {
                break;
            }
            for op in table.reads(txn) {
                let last = needed.get(&op.key).copied();
                if last.is_some() && op.prefix_length() > last {
                    needed.remove(&op.key);
                    txns.push(txn);
                }
            }
        }
        txns.sort_unstable();
        txns.dedup();
        txns
    }

    /// Searches for lost appends if an anomaly points to them.
    fn lost_appends(
        &self,
        analysis: &Analysis,
        level: Level,
        budget: &BudgetTracker,
    ) -> Vec<LostWrite> {
        let is_symptom = |kind: AnomalyKind| match kind {
            AnomalyKind::Cycle(_, ExtraOrder::Realtime) | AnomalyKind::IncompatibleOrder => true,
            // A cycle with real time is not reported if its transactions form another one without it.
            AnomalyKind::Cycle(..) => level != level.without_real_time(),
            _ => false,
        };
        let mut kinds = analysis.findings.counts.keys().copied();
        let has_times = !self.history.is_without_real_time();
        if self.table.data() != Data::Lists || !has_times || !kinds.any(is_symptom) {
            return Vec::new();
        }
        lost_writes::find_appends(self.history, self.table, budget).unwrap_or_default()
    }

    /// A lost append explains a violation best, so the reason starts with it if the proof shows it.
    fn add_lost_appends(&self, lost: &[LostWrite], proof: Option<&Anomaly>, report: &mut Report) {
        let Some(&first) = lost.first() else { return };
        let shown = proof.and_then(|proof| {
            let missed = lost_writes::missed_appends(self.table, &proof.evidence);
            lost.iter().find(|it| missed.contains(&it.version))
        });
        let describe = |append| explain_lost(self.history, self.table, append, lost.len());
        let reason = report.reason.take().unwrap_or_default();
        report.reason = Some(match shown {
            Some(&shown) => format!("{}; {reason}", describe(shown)),
            None => format!("{reason}; in addition, {}", describe(first)),
        });
        report.details.lost_appends = Some(lost.len() as u64);
        let example = shown.copied().unwrap_or(first);
        report.details.findings.push(report::Anomaly {
            name: LOST_WRITE.to_owned(),
            count: lost.len() as u64,
            // An append after the last read of its key may be lost too.
            is_minimum: true,
            explanation: vec![format!("{}.", describe(example))],
            ops: self.ops(&lost_writes::witnesses(self.table, example)),
            details: Example::default(),
        });
    }

    /// A level that ignores real time can order a lost transaction after all reads.
    fn note_possible_loss(&self, level: Level, budget: &BudgetTracker, report: &mut Report) {
        let note = match lost_writes::find_at_end(self.history, self.table, budget) {
            Ok(lost) if lost.is_empty() => return,
            Ok(lost) => format!(
                "acknowledged writes may be lost, which {level} allows: the last reads miss {} of them \
                 after more than {:?}, such as that of op {} to {}",
                lost.len(),
                lost_writes::LAG_MAX,
                self.history.index(self.table.invoked(lost[0].txn) as usize),
                self.table.key_in_words(self.table.key_of(lost[0].version)),
            ),
            Err(exhausted) => format!("cannot look for lost writes: {exhausted}"),
        };
        report.details.possible_loss = Some(note.clone());
        report.notes.push(note);
    }

    /// If no anomaly explains the violation, or only one with many transactions, adds a few
    /// transactions that no order explains. Returns true if they replaced the proof.
    fn add_core(
        &self,
        analysis: &Analysis,
        goal: Goal,
        budget: &BudgetTracker,
        report: &mut Report,
    ) -> bool {
        const OPS_MAX: usize = 16;
        const SHOWN_OPS_MAX: usize = 20;
        let mut anomalies = report.anomalies.iter();
        // The proof is the anomaly of the weakest level, which may be longer than others.
        if report.counterexample.len() <= SHOWN_OPS_MAX
            && anomalies.any(|it| it.details.violates(goal.level) && it.ops.len() <= OPS_MAX)
        {
            return false;
        }
        let core = self.smallest_core(analysis, goal, budget);
        match &core {
            Ok(core) => {
                let txns: Vec<u32> = core.txns.iter().map(|it| it.txn).collect();
                report.counterexample = self.ops(&txns);
                report.explanation = explain_core(self.history, self.table, core);
                report.details.refutation = Some(self.refutation(core, &txns));
            }
            Err(reason) if report.anomalies.is_empty() => report.notes.push(format!(
                "the violation could not be reduced to a few transactions: {reason}"
            )),
            Err(_) => {}
        }
        core.is_ok()
    }

    /// The weakest level that was refuted says the most. The requested one is taken if that has no short
    /// proof, or if the history is long: with more order to rely on, it is searched far sooner.
    fn smallest_core(
        &self,
        analysis: &Analysis,
        goal: Goal,
        budget: &BudgetTracker,
    ) -> Result<Core, String> {
        const TXNS_MAX: usize = 10;
        let _table = budget.hold(self.table.memory())?;
        let core_at = |level: Level| {
            let examples = smallest_examples(analysis, level);
            let suspects = examples
                .first()
                .map_or(Vec::new(), |it| it.evidence.transactions());
            minimize(
                self.history,
                self.table,
                &suspects,
                Goal { level, ..goal },
                budget,
            )
        };

        let refuted = analysis.refuted.iter().copied();
        let weaker = refuted.filter(|&level| level != goal.level && goal.level.implies(level));
        let weakest = weaker.min().filter(|_| self.table.len() < TXNS_MANY);
        match weakest.map(core_at) {
            Some(Ok(core)) if core.txns.len() <= TXNS_MAX => Ok(core),
            Some(other) => core_at(goal.level).or(other),
            None => core_at(goal.level),
        }
    }

    /// The operations of transactions, in order of time.
    fn ops(&self, txns: &[u32]) -> Vec<Op> {
        let rows = txns.iter();
        let rows = rows.flat_map(|&txn| [self.table.invoked(txn), self.table.completed(txn)]);
        let mut rows: Vec<u32> = rows.filter(|&row| row != Call::OPEN).collect();
        rows.sort_unstable();
        let rows = rows.into_iter();
        rows.map(|row| self.history.shown_op(row as usize))
            .collect()
    }

    fn certificate(&self, level: Level, events: &[Event]) -> Certificate {
        let index = |txn: u32| self.history.index(self.table.invoked(txn) as usize);
        let order = events.iter().map(|event| match *event {
            Event::Start(txn) => (TransactionEvent::Start, index(txn)),
            Event::Commit(txn) => (TransactionEvent::Commit, index(txn)),
        });
        Certificate::Transactions {
            level,
            order: order.collect(),
        }
    }

    fn refutation(&self, core: &Core, txns: &[u32]) -> Refutation {
        let transactions = core.txns.iter().map(|it| Transaction {
            wrote_only: Some(it.writes_only),
            ..self.transaction(txns, it.txn)
        });
        let ambiguous_read = |read: &AmbiguousRead| {
            let dependency = self.dependency(Dependency::Wr {
                version: read.version,
            });
            proof::AmbiguousRead {
                from: read.writers.iter().map(|&it| position(txns, it)).collect(),
                to: position(txns, read.txn),
                kind: dependency.kind,
                key: dependency.key.unwrap_or_default(),
                value: dependency.value.unwrap_or_default(),
                predicate: dependency.predicate,
            }
        };
        Refutation {
            level: core.level,
            transactions: transactions.collect(),
            steps: self.steps(txns, &core.steps),
            ambiguous_reads: core.ambiguous.iter().map(ambiguous_read).collect(),
            confirmed_by_second_engine: core.confirmed,
        }
    }

    fn anomaly(
        &self,
        anomaly: &Anomaly,
        count: usize,
        violated: &[Level],
        with_explanation: bool,
    ) -> report::Anomaly {
        let txns = anomaly.evidence.transactions();
        let transactions = txns.iter().map(|&txn| self.transaction(&txns, txn));
        let steps = match &anomaly.evidence {
            Evidence::Cycle(steps)
            | Evidence::CycleOfViews { steps, .. }
            | Evidence::MissedWrite { path: steps, .. } => steps.as_slice(),
            _ => &[],
        };
        let details = Example {
            transactions: Some(transactions.collect()),
            steps: Some(self.steps(&txns, steps)),
            smallest: Some(anomaly.smallest),
            violates: Some(violated.to_vec()),
            ..Example::default()
        };
        let explanation =
            with_explanation.then(|| explain(self.history, self.table, anomaly, violated));
        report::Anomaly {
            name: anomaly.kind.name(self.table),
            count: count as u64,
            // The search finds only one cycle in each strongly connected component.
            is_minimum: matches!(anomaly.kind, AnomalyKind::Cycle(..)),
            explanation: explanation.unwrap_or_default(),
            ops: self.ops(&self.with_witnesses(&anomaly.evidence)),
            details,
        }
    }

    /// One of `txns`, with the indexes of its operations.
    fn transaction(&self, txns: &[u32], txn: u32) -> Transaction {
        let table = self.table;
        let index = |row: u32| (row != NEVER).then(|| self.history.index(row as usize));
        Transaction {
            name: format!("T{}", position(txns, txn).map_or(0, |at| at + 1)),
            process: self.history.row(table.invoked(txn) as usize).process,
            invoked: index(table.invoked(txn)),
            completed: index(table.completed(txn)),
            wrote_only: None,
        }
    }

    /// The steps, with transactions as positions in `txns`.
    fn steps(&self, txns: &[u32], steps: &[Step]) -> Vec<proof::Dependency> {
        let step = |step: &Step| proof::Dependency {
            from: position(txns, step.from),
            to: position(txns, step.to),
            reader: match step.dependency {
                Dependency::Visible { reader, .. } => position(txns, reader),
                _ => None,
            },
            ..self.dependency(step.dependency)
        };
        steps.iter().map(step).collect()
    }

    /// A dependency, still without its transactions.
    fn dependency(&self, dependency: Dependency) -> proof::Dependency {
        let of_kind = |kind: &str| proof::Dependency {
            kind: kind.to_owned(),
            ..proof::Dependency::default()
        };
        let (kind, version, next) = match dependency {
            Dependency::Ww { before, after } => ("ww", before, Some(after)),
            Dependency::Wr { version } if self.table.is_order(version) => {
                return of_kind("process");
            }
            Dependency::Wr { version } => ("wr", version, None),
            Dependency::Rw { read, after } => ("rw", read, Some(after)),
            Dependency::Visible { read, older, .. } => ("seen", older, Some(read)),
            Dependency::Process => return of_kind("process"),
            Dependency::Realtime => return of_kind("realtime"),
        };

        let table = self.table;
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
        let key = table.key_of(version);
        let shadow = table.shadow(key);
        proof::Dependency {
            key: Some(parse(shadow.map_or(table.key_text(key), |(key, _)| key))),
            value: Some(parse(table.value_text(version))),
            next: next.map(|next| parse(table.value_text(next))),
            predicate: shadow.map(|(_, filter)| parse(filter)),
            ..of_kind(kind)
        }
    }
}

fn position(txns: &[u32], txn: u32) -> Option<usize> {
    txns.iter().position(|&other| other == txn)
}
