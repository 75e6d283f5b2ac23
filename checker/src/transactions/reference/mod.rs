//! A brute-force reference implementation: decides each level by trying every order, and finds each
//! cycle by following every path.
//!
//! The tests compare it with the analysis on small random histories, correct and corrupted. Both
//! must agree on every level and every kind of cycle. `ORDEAL_SEED` repeats a run, `ORDEAL_ROUNDS`
//! sets the number of histories.

mod certificates;
mod cycles;
mod levels;
mod random;
mod repeated;
mod rollbacks;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::analysis::evaluate::Goal;
use super::analysis::level_status::Analysis;
use super::analysis::{analyze, weak_levels};
use super::anomaly::{AnomalyKind, Evidence};
use super::detectors::rw_register::find_local_anomalies;
use super::table::Data;
use super::table::writers::Writers;
use crate::budget::BudgetTracker;
use crate::level::LevelStatus;
use crate::model::options::Level;
use crate::random::{rounds, seed};
use certificates::compare_certificate;
use cycles::compare_cycles;
use levels::Reference;
use random::{Txn, history, show, table};

/// True if there are anomalies of single reads. The definitions of some levels do not cover them.
fn has_local_anomaly(analysis: &Analysis) -> bool {
    analysis.findings.counts.keys().any(|kind| {
        matches!(
            kind,
            AnomalyKind::G1a
                | AnomalyKind::Garbage
                | AnomalyKind::Internal
                | AnomalyKind::FutureRead
                | AnomalyKind::Duplicates
                | AnomalyKind::IncompatibleOrder
                | AnomalyKind::DirtyUpdate
        )
    })
}

/// Compares the status of all levels. Returns how many are undecided but should not be.
fn compare_levels(txns: &[Txn], data: Data, analysis: &Analysis, round: u64) -> usize {
    let reference = Reference { txns, data };
    let has_local_anomaly = has_local_anomaly(analysis);
    let mut undecided = 0;
    for level in Level::ALL {
        let is_strong =
            level.implies(Level::RepeatableRead) || level.implies(Level::SnapshotIsolation);
        // The definition of read uncommitted here does not cover aborted reads.
        let is_rollback = level == Level::ReadUncommitted && analysis.after_rollbacks.is_some();
        if (has_local_anomaly && !is_strong) || is_rollback {
            continue;
        }
        let expected = reference.satisfies(level);
        let status = analysis.status(level);
        // These depend on the version order, which may be unknown.
        let may_be_undecided = match data {
            Data::Lists => level == Level::ConsistentView,
            Data::Registers => matches!(level, Level::CursorStability | Level::ConsistentView),
        };
        undecided += usize::from(status == LevelStatus::Undecided && !may_be_undecided);
        let agrees = match status {
            LevelStatus::Holds => expected,
            LevelStatus::Violated => !expected,
            LevelStatus::Undecided => true,
        };
        assert!(
            agrees,
            "round {round}: {level} is {status:?}, by definition {expected}\n{}\n{:?}",
            show(txns),
            analysis.findings.counts
        );
    }
    undecided
}

/// Compares the analysis of random histories with the reference implementation. Returns the share
/// of histories that are not strictly serializable.
fn compare_analyses(data: Data) -> f64 {
    let (seed, rounds) = (seed(), rounds(20_000));
    let (mut undecided, mut violated) = (0, 0);
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let txns = history(&mut rng);
        let table = table(&txns, data);
        let analysis = analyze(&table, Goal::default(), &BudgetTracker::unlimited());
        assert_eq!(analysis.interrupted, None, "round {round}");
        for anomaly in &analysis.findings.examples {
            if let Evidence::Cycle(steps) | Evidence::CycleOfViews { steps, .. } = &anomaly.evidence
            {
                let mut pairs = steps.iter().zip(steps.iter().cycle().skip(1));
                let is_closed = pairs.all(|(step, next)| step.to == next.from);
                assert!(is_closed, "round {round}: {steps:?}\n{}", show(&txns));
            }
        }
        undecided += compare_levels(&txns, data, &analysis, round);
        compare_certificate(&txns, &table, &analysis, round);
        if data == Data::Lists && !has_local_anomaly(&analysis) {
            compare_cycles(&txns, &analysis, round);
        }
        let strict = analysis.status(Level::StrictSerializable);
        violated += u64::from(strict == LevelStatus::Violated);
    }
    println!(
        "{rounds} histories, {violated} not strictly serializable, {undecided} undecided levels"
    );
    if data == Data::Registers {
        assert_eq!(undecided, 0, "some levels are undecided");
    }
    violated as f64 / rounds as f64
}

#[test]
fn lists_agree_with_the_definitions() {
    let violated = compare_analyses(Data::Lists);
    assert!((0.1..0.9).contains(&violated), "lopsided: {violated}");
}

#[test]
fn registers_agree_with_the_definitions() {
    let violated = compare_analyses(Data::Registers);
    assert!(violated > 0.05, "too few violations: {violated}");
}

/// The test above compares the whole analysis with the definitions.
#[test]
fn the_shortcut_for_weak_levels_agrees_with_the_whole_analysis() {
    let (seed, budget) = (seed(), BudgetTracker::unlimited());
    let mut outcomes = [0, 0];
    for round in 0..rounds(20_000) {
        let txns = history(&mut ChaCha8Rng::seed_from_u64(seed.wrapping_add(round)));
        let table = table(&txns, Data::Registers);
        let writers = Writers::new(&table, &budget).unwrap();
        let mut local = Analysis::new(&table);
        find_local_anomalies(&table, &writers, &mut local.findings, &budget).unwrap();
        let whole = analyze(&table, Goal::default(), &budget);
        for level in &Level::ALL[..4] {
            let goal = Goal {
                level: *level,
                ..Goal::default()
            };
            let is_proven = weak_levels::proves(&table, &writers, goal, &local, &budget).unwrap();
            let holds = whole.status(*level) == LevelStatus::Holds;
            let must_tell = local.findings.is_empty() && *level != Level::ReadUncommitted;
            let agrees = is_proven == holds || (holds && !must_tell);
            assert!(agrees, "round {round}: {level}\n{}", show(&txns));
            outcomes[usize::from(is_proven)] += u64::from(must_tell);
        }
    }
    assert!(outcomes.iter().all(|it| *it > 0), "lopsided: {outcomes:?}");
}
