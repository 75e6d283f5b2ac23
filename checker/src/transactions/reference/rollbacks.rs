//! Read uncommitted holds if it holds for some choice of the unknown outcomes.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::random::{KEYS, Op, Txn, history_of, show, table};
use super::{Goal, LevelStatus, analyze};
use crate::budget::BudgetTracker;
use crate::model::options::Level;
use crate::random::{rounds, seed};
use crate::transactions::table::{Data, Status};

/// A database without isolation. Half of the transactions time out, and some of those are rolled
/// back later. Returns true too if it is sound: it never appends after an append that it rolls back.
fn history(rng: &mut ChaCha8Rng) -> (Vec<Txn>, bool) {
    let (mut txns, is_sound) = (history_of(rng, 7), rng.random_bool(0.5));
    let mut lists: Vec<Vec<u64>> = vec![Vec::new(); KEYS];
    let mut doomed: Vec<u64> = Vec::new();
    for txn in &mut txns {
        let writes = (0..KEYS).any(|key| !txn.writes(key).is_empty());
        if (writes && is_sound) || rng.random_bool(0.3) {
            for list in &mut lists {
                list.retain(|it| !doomed.contains(it));
            }
        }
        let is_unknown = writes && rng.random_bool(0.5);
        let aborts = is_unknown && rng.random_bool(0.6);
        txn.status = if is_unknown {
            Status::Unknown
        } else {
            Status::Committed
        };
        for op in &mut txn.ops {
            match op {
                Op::Read(key, list) => list.clone_from(&lists[*key]),
                Op::Write(key, value) => {
                    lists[*key].push(*value);
                    doomed.extend(aborts.then_some(*value));
                }
            }
        }
    }
    (txns, is_sound)
}

fn status(txns: &[Txn]) -> LevelStatus {
    let analysis = analyze(
        &table(txns, Data::Lists),
        Goal::default(),
        &BudgetTracker::unlimited(),
    );
    analysis.status(Level::ReadUncommitted)
}

#[test]
fn appends_of_unknown_outcome_may_be_rolled_back_after_a_read() {
    let (seed, rounds) = (seed(), rounds(2_000));
    let mut violated = 0;
    // Violations are so rare that some seeds need more rounds for the first.
    for round in 0..100 * rounds {
        if round >= rounds && violated > 0 {
            break;
        }
        let (txns, is_sound) = history(&mut ChaCha8Rng::seed_from_u64(seed.wrapping_add(round)));
        let unknown: Vec<usize> = (0..txns.len())
            .filter(|&it| txns[it].status == Status::Unknown)
            .collect();
        let holds = (0..1 << unknown.len()).any(|commits: u32| {
            let mut txns = txns.clone();
            for (bit, &txn) in unknown.iter().enumerate() {
                txns[txn].status =
                    [Status::Aborted, Status::Committed][(commits >> bit & 1) as usize];
                txns[txn].ops.retain(|op| matches!(op, Op::Write(..)));
            }
            status(&txns) == LevelStatus::Holds
        });
        let status = status(&txns);
        let agrees = match status {
            LevelStatus::Holds => holds,
            LevelStatus::Violated => !holds && !is_sound,
            LevelStatus::Undecided => !is_sound,
        };
        assert!(
            agrees,
            "round {round}: {status:?}, but {holds}\n{}",
            show(&txns)
        );
        violated += u64::from(status == LevelStatus::Violated);
    }
    assert!(violated > 0, "no history violates the level");
}
