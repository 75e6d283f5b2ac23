//! Explains anomalies in sentences.
//!
//! Every transaction gets a name, and every step of a cycle states the read and the write that
//! cause it.

use hashbrown::HashSet;
use serde_json::Value;

use super::minimize::{AmbiguousRead, Core, CoreTxn};
use crate::history::History;
use crate::history::operation::{Moment, abridged};
use crate::model::options::Level;
use crate::transactions::anomaly::{
    Anomaly, AnomalyKind, Dependency, Evidence, ExtraOrder, Guarantee, Shape, Step,
};
use crate::transactions::detectors::lost_writes::LostWrite;
use crate::transactions::table::steps::shadows::REPEATED;
use crate::transactions::table::{Data, MicroOp, NEVER, Status, Table};

/// Explains an anomaly, one sentence per line.
pub(crate) fn explain(
    history: &History,
    table: &Table,
    anomaly: &Anomaly,
    violated: &[Level],
) -> Vec<String> {
    let explainer = Explainer {
        history,
        table,
        txns: anomaly.evidence.transactions(),
    };
    let mut lines = vec![
        format!("{}: {}.", anomaly.kind.name(table), meaning(anomaly.kind)),
        format!(
            "It violates {} and all stronger levels.",
            super::in_words(violated)
        ),
    ];
    if table.data() == Data::Lists && violated != anomaly.kind.weakest_violated(table.data()) {
        lines.push(
            "If appends that failed or timed out were rolled back, it is an aborted read instead, which \
             read-uncommitted allows."
                .into(),
        );
    }
    if anomaly.kind == AnomalyKind::DirtyUpdate {
        lines.push(
            "Elle reports it at read-committed and above; here an aborted write \
             must leave no trace at any level."
                .into(),
        );
    }
    let txns = explainer.txns.iter();
    lines.extend(txns.map(|&txn| explainer.introduce(txn, false, &HashSet::new())));
    explainer.evidence(&anomaly.evidence, &mut lines);
    if !anomaly.smallest {
        lines.push("The search is incomplete: there may be a smaller cycle of this kind.".into());
    }
    lines
}

/// Describes one of `count` lost appends.
pub(crate) fn explain_lost(
    history: &History,
    table: &Table,
    lost: LostWrite,
    count: usize,
) -> String {
    let explainer = Explainer {
        history,
        table,
        txns: vec![lost.txn],
    };
    let others = match count - 1 {
        0 => String::new(),
        1 => "; so is 1 more acknowledged append".to_owned(),
        more => format!("; so are {more} more acknowledged appends"),
    };
    let read = lost.last_reader.map_or_else(String::new, |reader| {
        format!(
            " and last read at {}",
            explainer.moment(table.completed(reader))
        )
    });
    format!(
        "append {} to {}, acknowledged at {}{read}, is missing from every later read{others}",
        explainer.value(lost.version),
        table.key_text(table.key_of(lost.version)),
        explainer.moment(table.completed(lost.txn)),
    )
}

/// Explains why no order of these transactions satisfies the level, one sentence per line.
pub(crate) fn explain_core(history: &History, table: &Table, core: &Core) -> Vec<String> {
    const STEPS_MAX: usize = 24;
    let explainer = Explainer {
        history,
        table,
        txns: core.txns.iter().map(|it| it.txn).collect(),
    };
    let mut lines = vec![format!(
        "No order of these {} transactions is {}, whatever the order of their writes is and whatever \
         other transactions did:",
        core.txns.len(),
        core.level,
    )];
    let introduce = |it: &CoreTxn| explainer.introduce(it.txn, it.writes_only, &core.ignored);
    lines.extend(core.txns.iter().map(introduce));
    lines.extend(core.ambiguous.iter().map(|it| explainer.ambiguous_read(it)));
    let steps = core.steps.iter().take(STEPS_MAX);
    lines.extend(steps.map(|step| explainer.step(step)));
    if let Some(more @ 1..) = core.steps.len().checked_sub(STEPS_MAX) {
        lines.push(format!("… and {more} more dependencies."));
    }
    lines.push(match core.confirmed {
        Some(true) => "All their orders were tried, and none explains the reads.".into(),
        Some(false) => {
            "But an order of them explains the reads. This is a bug in the checker, please \
                        report it."
                .into()
        }
        None => "They have too many orders to try them all.".into(),
    });
    lines
}

fn capitalized(mut sentence: String) -> String {
    sentence[..1].make_ascii_uppercase();
    sentence
}

fn meaning(kind: AnomalyKind) -> &'static str {
    match kind {
        AnomalyKind::Cycle(_, ExtraOrder::Process) => {
            "a cycle of dependencies and the order within processes"
        }
        AnomalyKind::Cycle(_, ExtraOrder::Realtime) => "a cycle of dependencies and real time",
        AnomalyKind::Cycle(Shape::G0, _) => "dirty write, a cycle of write dependencies",
        AnomalyKind::Cycle(Shape::G1c, _) => {
            "circular information flow, a cycle of write and read dependencies"
        }
        AnomalyKind::Cycle(Shape::GSingle, _) => "read skew, a cycle with one anti-dependency",
        AnomalyKind::Cycle(Shape::GNonadjacent, _) => {
            "a cycle with several anti-dependencies, none adjacent to another"
        }
        AnomalyKind::Cycle(Shape::G2Item, _) => {
            "write skew, a cycle with adjacent anti-dependencies"
        }
        AnomalyKind::G1a => "aborted read, a transaction read a write of an aborted one",
        AnomalyKind::G1b => {
            "intermediate read, a transaction read a version that its writer replaced itself"
        }
        AnomalyKind::LostUpdate => {
            "a transaction updated a key without the latest write that it should have read"
        }
        AnomalyKind::DirtyUpdate => "a committed write is based on an aborted one",
        AnomalyKind::Internal => "a transaction contradicts its own reads and writes",
        AnomalyKind::FutureRead => "a transaction read a value that it wrote only later",
        AnomalyKind::IncompatibleOrder => "reads disagree on the order of a key's writes",
        AnomalyKind::Duplicates => "a duplicate, one read returned the same write more than once",
        AnomalyKind::Garbage => "a read returned a value that was never written",
        AnomalyKind::CyclicVersions => "the order of a key's versions has a cycle",
        AnomalyKind::NonMonotonicView => {
            "a transaction observed another one, and later missed one of its writes"
        }
        AnomalyKind::FracturedRead => "a transaction observed only a part of another one",
        AnomalyKind::CausalityViolation => "a transaction missed a write that it depends on",
        AnomalyKind::Session(guarantee) => match guarantee {
            Guarantee::ReadYourWrites => "a process missed its own write",
            Guarantee::MonotonicReads => "a process missed a write that it had observed",
            Guarantee::MonotonicWrites => "the writes of a process took effect out of order",
            Guarantee::WritesFollowReads => {
                "a write took effect before one that its process had read"
            }
            Guarantee::Pram => "a process observed the writes of one process out of order",
        },
    }
}

struct Explainer<'a> {
    history: &'a History,
    table: &'a Table,
    /// Named T1, T2 and so on.
    txns: Vec<u32>,
}

impl Explainer<'_> {
    fn name(&self, txn: u32) -> String {
        let at = self.txns.iter().position(|&other| other == txn);
        format!("T{}", at.expect("all transactions have a name") + 1)
    }

    /// Leaves out the reads of `ignored` versions.
    fn introduce(&self, txn: u32, writes_only: bool, ignored: &HashSet<u32>) -> String {
        let table = self.table;
        let ops = table.ops(txn).iter();
        let ops = ops.filter(|op| {
            if op.written().is_some() {
                return table.shadow(op.key).is_none();
            }
            let version = table.version_read(**op);
            !(writes_only || ignored.contains(&version) || table.is_order(version))
        });
        let scans = self.recorded_scans(txn).filter(|_| !writes_only);
        let ops = scans.unwrap_or_else(|| ops.map(|op| self.op(*op)).collect());
        let end = match (table.status(txn), table.completed(txn)) {
            (Status::Aborted, end) => format!("aborted at {}", self.moment(end)),
            (_, NEVER) => "outcome unknown".to_owned(),
            _ if writes_only => "end irrelevant".to_owned(),
            (_, end) => format!("committed at {}", self.moment(end)),
        };
        format!(
            "{} (process {}, began at {}, {end}): {}.",
            self.name(txn),
            self.history.shown_op(table.invoked(txn) as usize).process,
            self.moment(table.invoked(txn)),
            if ops.is_empty() {
                "only reads that are ambiguous or do not matter".to_owned()
            } else {
                ops.join(", ")
            },
        )
    }

    fn ambiguous_read(&self, read: &AmbiguousRead) -> String {
        let mut sources: Vec<String> = read.writers.iter().map(|&it| self.name(it)).collect();
        let is_null = self.table.value_text(read.version) == "null";
        sources.extend(is_null.then(|| "the initial state".to_owned()));
        let sources = match sources.join(" or ") {
            none if none.is_empty() => "no committed write".to_owned(),
            any => any,
        };
        let others = if read.is_by_time {
            " Any other write of it aborted, began too late, or was overwritten before."
        } else {
            ""
        };
        let read = self.read(read.txn, read.version);
        capitalized(format!("{read}, which can come from {sources}.{others}"))
    }

    /// "T1 read 5 of key 2"
    fn read(&self, reader: u32, version: u32) -> String {
        let (reader, value) = (self.name(reader), self.value(version));
        if let Some(value) = self.excluded(version) {
            return format!(
                "{reader} found a value other than {value} in {}",
                self.key(version)
            );
        }
        match self.table.shadow(self.table.key_of(version)) {
            None => format!("{reader} read {value} of {}", self.key(version)),
            Some(_) if self.table.is_no_match(version) => {
                format!(
                    "a predicate read of {reader} did not find {}",
                    self.key(version)
                )
            }
            Some((key, _)) => format!("a predicate read of {reader} returned {value} of key {key}"),
        }
    }

    /// The index and the time of a row of the history.
    fn moment(&self, row: u32) -> String {
        let moment = Moment::of(&self.history.shown_op(row as usize));
        format!("op {}{}", moment.index, moment.times_until(None))
    }

    fn op(&self, op: MicroOp) -> String {
        let key = self.key(self.table.initial(op.key));
        let key = key.strip_prefix("key ").unwrap_or(&key);
        if let Some(value) = self.excluded(self.table.version(op)) {
            return format!("find a value other than {value} in {key}");
        }
        match (op.written(), self.table.data()) {
            (None, _)
                if self.table.shadow(op.key).is_some()
                    && self.table.is_no_match(self.table.version_read(op)) =>
            {
                format!("find no {key}")
            }
            (Some(version), Data::Lists) => format!("append {} to {key}", self.value(version)),
            (Some(version), Data::Registers) => format!("write {} to {key}", self.value(version)),
            (None, Data::Registers) => {
                format!("read {} of {key}", self.value(self.table.version_read(op)))
            }
            (None, Data::Lists) => format!("read {} of {key}", self.list(op)),
        }
    }

    /// The list that a read returned, without the middle if it is long.
    fn list(&self, op: MicroOp) -> String {
        const SHOWN: usize = 6;
        let list = self.table.list(op);
        let values = |part: &[u32]| {
            let values: Vec<&str> = part.iter().map(|&version| self.value(version)).collect();
            values.join(" ")
        };
        if list.len() <= 2 * SHOWN {
            return format!("[{}]", values(list));
        }
        let (head, tail) = (&list[..SHOWN], &list[list.len() - SHOWN..]);
        let (head, tail) = (values(head), values(tail));
        format!("[{head} … {tail}] ({} values)", list.len())
    }

    fn value(&self, version: u32) -> &str {
        if self.table.shadow(self.table.key_of(version)).is_some()
            && self.table.is_no_match(version)
        {
            "no match"
        } else if self.table.is_initial(version) {
            "the initial state"
        } else {
            self.table.value_text(version)
        }
    }

    fn key(&self, version: u32) -> String {
        let key = self.table.key_of(version);
        let words = self.table.key_in_words(key);
        match self.table.shadow(key).filter(|_| !self.table.is_of_objects) {
            None | Some((_, "true" | "false" | REPEATED)) => words,
            Some((_, filter)) => format!("{words} where {filter}"),
        }
    }

    /// If a version stands for any value of a single register but one: that value.
    fn excluded(&self, version: u32) -> Option<&str> {
        let (_, filter) = self.table.shadow(self.table.key_of(version))?;
        let value = filter.strip_prefix(r#"["=","#)?.strip_suffix(']')?;
        (self.table.is_of_objects && self.table.is_no_match(version)).then_some(value)
    }

    /// The steps of a transaction as recorded, if the table lacks or repeats rows of its predicate reads.
    fn recorded_scans(&self, txn: u32) -> Option<Vec<String>> {
        let table = self.table;
        let is_altered = !table.left_out(txn).is_empty()
            || table.reads(txn).any(|it| table.is_repeated_row(it.key));
        (is_altered && !table.is_of_objects).then_some(())?;
        let steps = self.history.op(table.completed(txn) as usize).value;
        let in_words = |step: &Value| {
            let [key, value] = [&step[1], &step[2]].map(abridged);
            match step[0].as_str() {
                Some("rp") => format!("scan {key} → {value}"),
                Some("r") => format!("read {value} of {key}"),
                _ => format!("write {value} to {key}"),
            }
        };
        let steps = steps
            .as_array()
            .filter(|it| it.iter().any(|step| step[0] == "rp"))?;
        Some(steps.iter().map(in_words).collect())
    }

    fn evidence(&self, evidence: &Evidence, lines: &mut Vec<String>) {
        let value = |version: &u32| self.value(*version);
        let key = |version: &u32| self.key(*version);
        let name = |txn: &u32| self.name(*txn);
        let conclusion = match evidence {
            Evidence::Cycle(steps) | Evidence::CycleOfViews { steps, .. } => {
                let all = evidence.paths().iter().chain(steps);
                lines.extend(all.map(|step| self.step(step)));
                "This is a cycle: no order of the transactions is possible.".to_owned()
            }
            Evidence::MissedWrite {
                reader,
                version,
                newer,
                path,
            } => {
                lines.extend(path.iter().map(|step| self.step(step)));
                format!(
                    "So {} should have read {} of {} or a later version, but it read {}.",
                    name(reader),
                    value(newer),
                    key(newer),
                    value(version),
                )
            }
            Evidence::Read {
                reader,
                version,
                writer,
            } => self.wrong_read(*reader, *version, *writer),
            Evidence::Duplicate { txn, version } => format!(
                "{} read a list of {} that contains {} twice.",
                name(txn),
                key(version),
                value(version),
            ),
            Evidence::IncompatibleReads { txn, op, other, at } => format!(
                "{} and {} read lists of {} that differ from position {} on.",
                name(txn),
                name(other),
                self.table
                    .key_in_words(self.table.ops(*txn)[*op as usize].key),
                at + 1,
            ),
            Evidence::Internal { txn, op, other } => {
                let ops = self.table.ops(*txn);
                let (op, other) = (self.op(ops[*op as usize]), self.op(ops[*other as usize]));
                format!("Within {}, \"{op}\" contradicts \"{other}\".", name(txn))
            }
            Evidence::Reread { txn, before, after } => self.reread(*txn, *before, *after),
            Evidence::Fractured { reader, versions } => self.fractured(*reader, *versions),
            Evidence::DirtyUpdate {
                aborted,
                committed,
                writers: [by, on],
            } => format!(
                "{} wrote {} to {} directly after {}, which {} wrote but did not commit.",
                name(on),
                value(committed),
                key(committed),
                value(aborted),
                name(by),
            ),
            Evidence::ConcurrentUpdates {
                version,
                first,
                second,
            } => format!(
                "{} and {} both read {} of {} and then wrote the key: neither took the other's write into account.",
                name(first),
                name(second),
                value(version),
                key(version),
            ),
            Evidence::InterveningWrite {
                txn,
                version,
                written,
                between,
                by,
            } => format!(
                "{} read {} of {} and then wrote {}, but {} wrote {} in between, which it did not take into account.",
                name(txn),
                value(version),
                key(version),
                value(written),
                name(by),
                value(between),
            ),
            Evidence::VersionCycle(versions) => {
                let cycle: Vec<&str> = versions.iter().map(value).collect();
                let cycle = cycle.join(" precedes ");
                format!("Versions of {}: {cycle}.", key(&versions[0]))
            }
        };
        lines.push(conclusion);
    }

    fn wrong_read(&self, reader: u32, version: u32, writer: Option<u32>) -> String {
        let filter = self.table.shadow(self.table.key_of(version)).map(|it| it.1);
        let cause = match writer {
            Some(writer) => format!("written by {}", self.name(writer)),
            None if filter.is_none() => "written by nobody".to_owned(),
            None if filter == Some(REPEATED) => "and another row with that key".to_owned(),
            None if self.table.is_no_match(version) => "although every version matches".to_owned(),
            None => "which does not match".to_owned(),
        };
        capitalized(format!("{}, {cause}.", self.read(reader, version)))
    }

    fn value_or_null(&self, version: u32) -> &str {
        if self.table.is_initial(version) {
            "null"
        } else {
            self.value(version)
        }
    }

    fn reread(&self, txn: u32, before: u32, after: u32) -> String {
        if self.table.shadow(self.table.key_of(after)).is_some() && self.table.is_no_match(after) {
            let (miss, value) = (self.read(txn, after), self.value(before));
            return capitalized(format!(
                "{miss}, although it had the value {value} earlier in {}.",
                self.name(txn)
            ));
        }
        format!(
            "Within {}, {} changes from {} to {}, although it did not write that.",
            self.name(txn),
            self.key(after),
            self.value_or_null(before),
            self.value_or_null(after),
        )
    }

    fn fractured(&self, reader: u32, [one, other]: [u32; 2]) -> String {
        let [key, other_key] = [one, other].map(|it| self.table.key_name(self.table.key_of(it)));
        if key == other_key {
            let [one, other] = [one, other].map(|it| self.read(reader, it));
            return capitalized(format!(
                "{one}, but {other}: no version of the row explains both."
            ));
        }
        format!(
            "{} read {} of {} and {} of {}. Each transaction that wrote one of these \
             wrote another value to the other key.",
            self.name(reader),
            self.value_or_null(one),
            self.key(one),
            self.value_or_null(other),
            self.key(other),
        )
    }

    fn step(&self, step: &Step) -> String {
        let (from, to) = (self.name(step.from), self.name(step.to));
        let dependency = match step.dependency {
            Dependency::Wr { version } if self.table.is_order(version) => Dependency::Process,
            other => other,
        };
        let reason = match dependency {
            Dependency::Ww { before, after } => format!(
                "{from} wrote {} to {}, and {to} wrote the next version, {}",
                self.value(before),
                self.key(before),
                self.value(after),
            ),
            Dependency::Wr { version } => {
                format!("{}, which {from} wrote", self.read(step.to, version))
            }
            Dependency::Rw { read, after } => format!(
                "{}, and {to} wrote the next version, {}",
                self.read(step.from, read),
                self.value(after),
            ),
            Dependency::Visible {
                reader,
                read,
                older,
            } => format!(
                "{} of {}, which {from} wrote, was visible to {}, but it read {}, which {to} wrote",
                self.value(older),
                self.key(older),
                self.name(reader),
                self.value(read),
            ),
            Dependency::Process => format!(
                "process {} executed {from} first",
                self.history
                    .row(self.table.invoked(step.from) as usize)
                    .process,
            ),
            Dependency::Realtime => format!(
                "{from} ended at {}, before {to} began at {}",
                self.moment(self.table.completed(step.from)),
                self.moment(self.table.invoked(step.to)),
            ),
        };
        format!("{from} precedes {to}: {reason}.")
    }
}
