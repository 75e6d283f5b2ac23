//! Registers and sets that only promise to agree in the end. Each element of a set is a register that
//! is true or false.
//!
//! Any read may return the initial state, or a write that has begun. The [final reads](super::replicas)
//! of all nodes must agree, on a write that its own client has not replaced through the same node. The
//! order of all other writes is up to the store: if one wins over a later one, that is only a remark.
//!
//! A write of unknown outcome may arrive between two final reads. If that explains why they differ,
//! the verdict is unknown. So it is if a node that was read has no final read.

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::replicas::{is_flagged, node_of, replica_name, replicas, require_final_reads, rivals};
use super::{Finding, Model, Operation, Setting, register, set_full};
use crate::glossary::GARBAGE_READ;
use crate::history::entry::Entry;
use crate::history::{Call, Outcome};
use crate::model::operation::{ANY, DELETE, list};
use crate::one_pass::{ABORTED_READ, Tally, check_keys};

/// `write` a value, `cas` it, `delete` it, `read` it. A `cas` may compare with a stale value.
pub const REGISTER: Model = Model {
    name: "eventual-register",
    summary: "reads may be stale, but all nodes agree on a write in the end",
    operations: &[
        Operation::new(&["read"])
            .answers(ANY)
            .null_means("the register is empty"),
        Operation::new(&["write"]).takes(ANY).confirmed(),
        register::COMPARE_AND_SET.fails_with(&[]),
        DELETE,
    ],
    settings: &[Setting::Initial(ANY)],
    findings: FINDINGS,
    check: |history, options| check_keys(history, options, check_register),
    needs_clients: true,
    ..Model::DEFAULT
};

/// The operations of the model [`set-full`](set_full).
pub const SET: Model = Model {
    name: "eventual-set",
    summary: "reads may be stale, but all nodes agree on each element in the end",
    findings: FINDINGS,
    check: |history, options| check_keys(history, options, check_set),
    needs_clients: true,
    ..set_full::MODEL
};

const FINDINGS: &[Finding] = &[
    Finding::violation("garbage-read", "{+what} was read as {+value} before anyone began to write that"),
    ABORTED_READ,
    Finding::violation("duplicated", "one read has element {element} twice").plural("duplicated elements"),
    Finding::at_the_end("not-converged", "{+what} is {+value} in the final read of {replica}, and {+other} in that of {other_replica}")
        .plural("objects on which the final reads disagree"),
    Finding::at_the_end("lost", "{+what} is {+value} in the end, although a later {+f} was acknowledged")
        .plural("acknowledged writes lost"),
    Finding::at_the_end("resurrected", "{+what} is {+value} in the end, although its writer removed it")
        .plural("removed values came back"),
    Finding::remark("overwritten", "{+what} is {+value} in the end, although {+f} came later, from another client or node"),
];

/// A register, or an element of a set.
struct Object<'a> {
    name: String,
    /// The values are texts.
    initial: String,
    /// The writes that may have happened.
    writes: Vec<(Entry<'a>, String)>,
}

/// The successful reads, and the numbers of the final ones. Such a read is in doubt if its node was
/// asked again without success.
fn reads<'a>(tally: &mut Tally, entries: &[Entry<'a>]) -> (Vec<Entry<'a>>, Vec<(usize, bool)>) {
    let (reads, writes): (Vec<Entry>, Vec<Entry>) = entries
        .iter()
        .filter(|it| it.is_ok())
        .partition(|it| it.f == "read");
    let end = writes.iter().map(|it| it.ended).max();
    let finals = replicas(tally, entries)
        .into_iter()
        .filter_map(|it| Some((it.final_read?, it.is_in_doubt)));
    // One process may have asked several replicas that the history does not name.
    let unnamed = (0..reads.len())
        .filter(|&it| is_flagged(tally, &reads[it]) && node_of(tally, &reads[it]).is_none());
    let mut seen = HashSet::new();
    let finals: Vec<_> = finals
        .chain(unnamed.map(|it| (it, true)))
        .filter(|it| seen.insert(it.0))
        .filter(|it| Some(reads[it.0].invoked) > end)
        .collect();
    if finals.is_empty() && end.is_some() {
        tally.undecided("no final read began after the last write: mark them with the field `final?`, or name their nodes".into());
    }
    if end.is_some() {
        require_final_reads(
            tally,
            entries,
            &finals.iter().map(|it| reads[it.0]).collect::<Vec<_>>(),
        );
    }
    tally.count("final_reads", finals.len() as u64);
    (reads, finals)
}

fn writes<'a>(entries: &[Entry<'a>]) -> impl Iterator<Item = Entry<'a>> {
    entries
        .iter()
        .copied()
        .filter(|it| it.f != "read" && it.may_have_happened())
}

/// The writes of a register that can have happened, and for each value the row from which it can be read.
/// Reports a `cas` that found a value that nobody wrote.
fn register_writes<'a>(
    tally: &mut Tally,
    entries: &[Entry<'a>],
) -> (Vec<(Entry<'a>, String)>, HashMap<String, u32>) {
    let mut began: HashMap<String, u32> = [(tally.initial().to_string(), 0)].into_iter().collect();
    // By a value that nobody has begun to write: the new values of each `cas` that needs it.
    let mut waiting: HashMap<String, Vec<String>> = HashMap::new();
    let mut all = Vec::new();
    for mut write in writes(entries) {
        let argument = tally.value(write.argument);
        let (old, new) = match write.f {
            "cas" => (Some(argument[0].to_string()), argument[1].to_string()),
            _ => (None, argument.to_string()),
        };
        // It found nothing on its replica, but may have left a tombstone.
        if write.f == "delete" && tally.value(write.answer) == false {
            (write.outcome, write.ended) = (Outcome::Info, Call::OPEN);
        }
        let mut readable = vec![new.clone()];
        if let Some(old) = old.as_ref().filter(|it| !began.contains_key(*it)) {
            waiting
                .entry(old.clone())
                .or_default()
                .append(&mut readable);
        }
        while let Some(value) = readable.pop() {
            readable.extend(waiting.remove(&value).unwrap_or_default());
            began.entry(value).or_insert(write.invoked);
        }
        all.push((write, old, new));
    }
    all.retain(|(write, old, _)| {
        let is_possible = old
            .as_ref()
            .is_none_or(|old| began.get(old).is_some_and(|it| *it < write.ended));
        if let Some(old) = old.as_ref().filter(|_| write.is_ok() && !is_possible) {
            let details = || json!({"what": "the register", "value": old});
            tally.found_unwritten(GARBAGE_READ, *write, old, details);
        }
        write.is_ok() || is_possible
    });
    (all.into_iter().map(|it| (it.0, it.2)).collect(), began)
}

fn check_register(tally: &mut Tally, entries: &[Entry]) {
    let (reads, finals) = reads(tally, entries);
    let (writes, began) = register_writes(tally, entries);
    let object = Object {
        name: "the register".to_owned(),
        initial: tally.initial().to_string(),
        writes,
    };
    let values: Vec<String> = reads
        .iter()
        .map(|it| tally.value(it.answer).to_string())
        .collect();
    for (read, value) in reads.iter().zip(&values) {
        if began.get(value).is_none_or(|it| *it > read.ended) {
            let details = || json!({"what": object.name, "value": value});
            tally.found_unwritten(GARBAGE_READ, *read, value, details);
        }
    }
    let finals: Vec<_> = finals
        .iter()
        .map(|&(at, doubt)| {
            let rivals = rivals(tally, &reads, at, true);
            let is_disputed = rivals.iter().any(|&it| values[it] != values[at]);
            if is_disputed {
                tally.last_reads_disagree();
            }
            (reads[at], values[at].as_str(), doubt || is_disputed)
        })
        .collect();
    object.check(tally, &finals);
}

fn check_set(tally: &mut Tally, entries: &[Entry]) {
    let state = |is_present: bool| if is_present { "present" } else { "absent" };
    let (reads, finals) = reads(tally, entries);
    let (mut places, mut elements): (HashMap<Value, usize>, Vec<(Value, Object)>) =
        Default::default();
    for write in writes(entries) {
        let place = *places
            .entry(tally.value(write.argument))
            .or_insert_with_key(|element| {
                let (name, initial) = (format!("element {element}"), state(false).to_owned());
                elements.push((
                    element.clone(),
                    Object {
                        name,
                        initial,
                        writes: Vec::new(),
                    },
                ));
                elements.len() - 1
            });
        elements[place]
            .1
            .writes
            .push((write, state(write.f == "add").to_owned()));
    }
    for read in &reads {
        let (answer, mut seen) = (tally.value(read.answer), HashSet::new());
        for element in list(&answer) {
            if !seen.insert(element) {
                tally.found("duplicated", &[*read], || json!({"element": element}));
            }
            let mut writes = places
                .get(element)
                .into_iter()
                .flat_map(|&it| &elements[it].1.writes);
            if writes
                .find(|it| it.0.f == "add")
                .is_none_or(|it| it.0.invoked > read.ended)
            {
                let details =
                    || json!({"what": format!("element {element}"), "value": state(true)});
                tally.found_unwritten(GARBAGE_READ, *read, &element.to_string(), details);
            }
        }
    }
    let members = |read: usize| -> HashSet<Value> {
        list(&tally.value(reads[read].answer))
            .iter()
            .cloned()
            .collect()
    };
    // For each final read: its elements, and those on which a rival disagrees with it.
    let members: Vec<[HashSet<Value>; 2]> = finals
        .iter()
        .map(|&(at, _)| {
            let (own, rivals) = (members(at), rivals(tally, &reads, at, true));
            let disputed = rivals.into_iter().flat_map(|it| &own ^ &members(it));
            let disputed = disputed.collect();
            [own, disputed]
        })
        .collect();
    if members.iter().any(|[_, disputed]| !disputed.is_empty()) {
        tally.last_reads_disagree();
    }
    for (element, object) in &elements {
        let finals = finals.iter().zip(&members);
        let finals = finals.map(|(&(at, doubt), [all, disputed])| {
            let doubt = doubt || disputed.contains(element);
            (reads[at], state(all.contains(element)), doubt)
        });
        object.check(tally, &finals.collect::<Vec<_>>());
    }
}

impl Object<'_> {
    /// Takes each final read, its value, and whether it is in doubt.
    fn check(&self, tally: &mut Tally, finals: &[(Entry, &str, bool)]) {
        let is_pending = |value: &str| self.writes.iter().any(|it| !it.0.is_ok() && it.1 == value);
        let mut settled = finals.iter().filter(|it| !it.2 && !is_pending(it.1));
        // Whoever differs from the majority is to blame.
        let votes = |value: &str| finals.iter().filter(|it| it.1 == value).count();
        let first = if finals.iter().all(|it| it.1 == finals[0].1) {
            settled.clone().next()
        } else {
            settled.clone().rev().max_by_key(|it| votes(it.1))
        };
        if let Some(&(first, value, _)) = first {
            if let Some(&(read, other, _)) = settled.find(|it| it.1 != value) {
                let [replica, other_replica] = [first, read].map(|it| replica_name(tally, &it));
                return tally.found_at_fault("not-converged", &[first, read], read, || {
                    json!({"what": self.name, "value": value, "replica": replica, "other": other, "other_replica": other_replica})
                });
            }
            self.check_winner(tally, first, value);
        }
        let is_unchecked = first.is_none() && finals.iter().any(|it| !is_pending(it.1));
        if is_unchecked || finals.iter().any(|it| it.1 != finals[0].1) {
            tally.undecided(format!(
                "the final reads of {} may have come too early: a write has an unknown outcome, later reads failed, or one process asked replicas that the field `node` does not name",
                self.name
            ));
        }
    }

    fn check_winner(&self, tally: &mut Tally, read: Entry, value: &str) {
        let acknowledged = || self.writes.iter().rev().map(|it| it.0).filter(Entry::is_ok);
        let Some(last) = acknowledged().next() else {
            return;
        };
        let client = |it: &Entry| (it.process, node_of(tally, it));
        let last_of_client: HashMap<_, Entry> =
            acknowledged().rev().map(|it| (client(&it), it)).collect();
        let successor = |write: &Entry| {
            last_of_client
                .get(&client(write))
                .copied()
                .filter(|it| it.invoked > write.ended)
        };
        let mut sources = self.writes.iter().filter(|it| it.1 == value).map(|it| it.0);
        let winner = sources
            .clone()
            .filter(|it| successor(it).is_none())
            .max_by_key(|it| it.ended);
        let (name, source, later) = match (winner, sources.next_back()) {
            (Some(winner), _) if winner.ended > last.invoked => return,
            (Some(winner), _) => ("overwritten", Some(winner), last),
            (None, Some(source)) => {
                let later = successor(&source).expect("it is no winner");
                (
                    if matches!(later.f, "delete" | "remove") {
                        "resurrected"
                    } else {
                        "lost"
                    },
                    Some(source),
                    later,
                )
            }
            (None, None) if value == self.initial => ("lost", None, last),
            (None, None) => return,
        };
        let proof: Vec<Entry> = source.into_iter().chain([later, read]).collect();
        let f = match tally.value(later.argument) {
            Value::Null => later.f.to_owned(),
            argument => format!("{} {argument}", later.f),
        };
        tally.found(
            name,
            &proof,
            || json!({"what": self.name, "value": value, "f": f}),
        );
    }
}
