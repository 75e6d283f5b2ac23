//! Checks certificates by definition, one start or commit after the other.

use rand::RngExt;
use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::levels::{Constraints, NONE, REAL_TIME, Reference, Run, SESSIONS};
use super::random::{Txn, history, show, table};
use crate::budget::BudgetTracker;
use crate::level::LevelStatus;
use crate::model::options::Level;
use crate::random::{rounds, seed};
use crate::transactions::analysis::level_status::Analysis;
use crate::transactions::proof::certificate::{Event, replays};
use crate::transactions::proof::serial_order::{self, Sorted};
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{Data, Table};
use crate::transactions::version_order::ListOrder;

/// A level that an order proves, what the order must respect, and whether transactions may not
/// overlap.
type Provable = (Level, Constraints, bool);

const PROVABLE: [Provable; 6] = [
    (Level::SnapshotIsolation, NONE, false),
    (Level::StrongSessionSnapshotIsolation, SESSIONS, false),
    (Level::StrongSnapshotIsolation, REAL_TIME, false),
    (Level::Serializable, NONE, true),
    (Level::StrongSessionSerializable, SESSIONS, true),
    (Level::StrictSerializable, REAL_TIME, true),
];

/// A random order of all starts and commits. Most of them are allowed.
fn random_events(mut run: Run, rng: &mut ChaCha8Rng, txns: &[u32]) -> Vec<Event> {
    let both = |&txn: &u32| [Event::Start(txn), Event::Commit(txn)];
    let mut left: Vec<Event> = txns.iter().flat_map(both).collect();
    let mut events = Vec::new();
    while !left.is_empty() {
        let fits = |at: &usize| run.clone().step(left[*at]);
        let fitting: Vec<usize> = (0..left.len()).filter(fits).collect();
        let any = rng.random_range(0..left.len());
        let at = *fitting.choose(rng).unwrap_or(&any);
        let next = left.remove(if rng.random_bool(0.03) { any } else { at });
        run.step(next);
        events.push(next);
    }
    events
}

/// True if the events are a legal order of these transactions by definition.
fn is_legal(reference: &Reference<'_>, txns: &[u32], events: &[Event], level: Provable) -> bool {
    let (_, constraints, serial) = level;
    let mut run = Run::new(reference, constraints, serial);
    let known = |(Event::Start(txn) | Event::Commit(txn)): &Event| txns.contains(txn);
    events.iter().all(known)
        && events.iter().all(|&event| run.step(event))
        && run.committed.len() == txns.len()
}

fn writers(table: &Table) -> Writers {
    Writers::new(table, &BudgetTracker::unlimited()).expect("there is no limit")
}

fn effective_txns(table: &Table) -> Vec<u32> {
    writers(table)
        .with_possible_sources(table)
        .effective_txns()
        .collect()
}

/// A certificate must prove its level, and strict serializability must have one.
pub(super) fn compare_certificate(txns: &[Txn], table: &Table, analysis: &Analysis, round: u64) {
    let holds = |level| analysis.status(level) == LevelStatus::Holds;
    let Some((level, events)) = &analysis.certificate else {
        let strict = holds(Level::StrictSerializable);
        assert!(!strict, "round {round}: no certificate\n{}", show(txns));
        return;
    };
    let reference = Reference {
        txns,
        data: table.data(),
    };
    let provable = PROVABLE.into_iter().find(|(it, ..)| it == level);
    let provable = provable.expect("an order proves this level");
    assert!(
        holds(*level) && is_legal(&reference, &effective_txns(table), events, provable),
        "round {round}: {events:?} does not prove {level}\n{}",
        show(txns)
    );
}

/// Removes, duplicates, replaces or swaps an event.
fn corrupt(rng: &mut ChaCha8Rng, events: &mut Vec<Event>, txns: usize) {
    if events.is_empty() {
        return;
    }
    let at = rng.random_range(0..events.len());
    let other = rng.random_range(0..events.len());
    let txn = rng.random_range(0..txns as u32);
    match rng.random_range(0..5) {
        0 => drop(events.remove(at)),
        1 => events.insert(other, events[at]),
        2 => events[at] = Event::Commit(txn),
        3 => events[at] = Event::Start(txn),
        _ => events.swap(at, other),
    }
}

#[test]
fn an_order_replays_exactly_when_it_is_legal_by_definition() {
    let (seed, rounds) = (seed(), rounds(20_000));
    let (mut legal, mut illegal) = (0, 0);
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let txns = history(&mut rng);
        let data = [Data::Lists, Data::Registers][rng.random_range(0..2)];
        let table = table(&txns, data);
        let txns_in_effect = effective_txns(&table);
        let writers = writers(&table);
        let reference = Reference { txns: &txns, data };
        for level in PROVABLE {
            let mut events = random_events(
                Run::new(&reference, level.1, level.2),
                &mut rng,
                &txns_in_effect,
            );
            for _ in 0..[0, 0, 1, 2][rng.random_range(0..4)] {
                corrupt(&mut rng, &mut events, txns.len());
            }
            let expected = is_legal(&reference, &txns_in_effect, &events, level);
            let budget = BudgetTracker::unlimited();
            let replays = replays(&table, &writers, &events, level.0, &budget);
            assert_eq!(
                replays,
                Ok(expected),
                "round {round}: {events:?} for {level:?}\n{}",
                show(&txns)
            );
            *(if expected { &mut legal } else { &mut illegal }) += 1;
        }
    }
    println!("{legal} orders legal, {illegal} not");
    assert!(
        legal > rounds && illegal > rounds,
        "the orders are lopsided"
    );
}

#[test]
fn a_serial_order_of_lists_is_found_exactly_when_there_is_one() {
    let (seed, rounds) = (seed(), rounds(10_000));
    let mut found = 0;
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let txns = history(&mut rng);
        let table = table(&txns, Data::Lists);
        let (writers, budget) = (writers(&table), BudgetTracker::unlimited());
        let data = Data::Lists;
        let reference = Reference { txns: &txns, data };
        let expected = reference.satisfies(Level::StrictSerializable);
        let order = ListOrder::new(&table, &writers, &budget).expect("there is no limit");
        let readers = serial_order::readers(&table, &budget).expect("there is no limit");
        let sorted = serial_order::sort(&table, &writers, &order, &readers, &budget);
        let proof = match sorted.expect("there is no limit") {
            Sorted::Serial(events) => Some(events),
            Sorted::Cyclic(_) => None,
        };
        let context = || format!("round {round}: {proof:?}\n{}", show(&txns));
        assert_eq!(proof.is_some(), expected, "{}", context());
        if let Some(events) = &proof {
            let strict = PROVABLE[PROVABLE.len() - 1];
            assert!(
                is_legal(&reference, &effective_txns(&table), events, strict),
                "{}",
                context()
            );
            found += 1;
        }
    }
    assert!(
        found > rounds / 10 && found < rounds * 9 / 10,
        "{found} found: lopsided"
    );
}
