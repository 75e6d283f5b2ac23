//! Finds each cycle by following every path.

use std::collections::BTreeSet;

use super::random::{KEYS, Op, Txn, show};
use crate::transactions::analysis::level_status::Analysis;
use crate::transactions::anomaly::{AnomalyKind, Dependency, Evidence, ExtraOrder, Shape};
use crate::transactions::table::Status;

/// All dependencies between transactions by definition: `w` for ww, `r` for wr, `a` for rw.
fn dependencies(
    txns: &[Txn],
    took_effect: &[bool],
    lists: &[Vec<u64>],
) -> Vec<(usize, usize, char)> {
    let writer = |key: usize, value: u64| {
        (0..txns.len()).find(|&t| took_effect[t] && txns[t].writes(key).contains(&value))
    };
    let next = |key: usize, value: Option<u64>| -> Vec<usize> {
        let at = value.map_or(Some(0), |v| {
            lists[key].iter().position(|&o| o == v).map(|p| p + 1)
        });
        match at.map(|at| lists[key].get(at)) {
            Some(Some(&value)) => writer(key, value).into_iter().collect(),
            Some(None) => (0..txns.len())
                .filter(|&t| {
                    took_effect[t] && txns[t].writes(key).iter().any(|v| !lists[key].contains(v))
                })
                .collect(),
            None => Vec::new(),
        }
    };
    let mut edges = Vec::new();
    for (t, txn) in txns.iter().enumerate().filter(|(t, _)| took_effect[*t]) {
        for op in &txn.ops {
            match op {
                Op::Write(key, value) => {
                    edges.extend(next(*key, Some(*value)).into_iter().map(|to| (t, to, 'w')));
                }
                Op::Read(..) if txn.status != Status::Committed => {}
                Op::Read(key, list) => {
                    let from = list.last().and_then(|&value| writer(*key, value));
                    if from == Some(t) {
                        continue;
                    }
                    edges.extend(from.map(|from| (from, t, 'r')));
                    edges.extend(
                        next(*key, list.last().copied())
                            .into_iter()
                            .map(|to| (t, to, 'a')),
                    );
                }
            }
        }
    }
    edges.retain(|(from, to, _)| from != to);
    edges.sort_unstable();
    edges.dedup();
    edges
}

/// The shapes of all simple cycles, each with the length of the shortest.
fn shapes(txns: usize, edges: &[(usize, usize, char)]) -> Vec<(Shape, usize)> {
    fn walk(
        edges: &[(usize, usize, char)],
        path: &mut Vec<usize>,
        kinds: &mut String,
        found: &mut BTreeSet<(Shape, usize)>,
    ) {
        let (start, at) = (path[0], *path.last().unwrap());
        for &(_, to, kind) in edges.iter().filter(|(from, ..)| *from == at) {
            kinds.push(kind);
            if to == start {
                found.insert((shape(kinds), path.len()));
            } else if to > start && !path.contains(&to) {
                path.push(to);
                walk(edges, path, kinds, found);
                path.pop();
            }
            kinds.pop();
        }
    }
    let mut found = BTreeSet::new();
    for start in 0..txns {
        walk(edges, &mut vec![start], &mut String::new(), &mut found);
    }
    let mut shortest: Vec<(Shape, usize)> = found.into_iter().collect();
    shortest.dedup_by_key(|(shape, _)| *shape);
    shortest
}

fn shape(kinds: &str) -> Shape {
    let around = format!("{kinds}{}", kinds.chars().next().unwrap());
    match kinds.matches('a').count() {
        0 if kinds.contains('r') => Shape::G1c,
        0 => Shape::G0,
        1 => Shape::GSingle,
        _ if around.contains("aa") => Shape::G2Item,
        _ => Shape::GNonadjacent,
    }
}

/// Compares the shapes of cycles and the lengths of the shortest, and checks every step.
pub(super) fn compare_cycles(txns: &[Txn], analysis: &Analysis, round: u64) {
    let mut lists: Vec<Vec<u64>> = vec![Vec::new(); KEYS];
    for op in txns
        .iter()
        .filter(|t| t.status == Status::Committed)
        .flat_map(|t| &t.ops)
    {
        if let Op::Read(key, list) = op
            && list.len() > lists[*key].len()
        {
            lists[*key].clone_from(list);
        }
    }
    let was_read =
        |txn: &Txn| (0..KEYS).any(|k| txn.writes(k).iter().any(|v| lists[k].contains(v)));
    let took_effect: Vec<bool> = txns
        .iter()
        .map(|t| t.status == Status::Committed || (t.status == Status::Unknown && was_read(t)))
        .collect();
    let edges = dependencies(txns, &took_effect, &lists);
    let expected = shapes(txns.len(), &edges);
    let mut found: Vec<(Shape, usize)> = Vec::new();
    for anomaly in &analysis.findings.examples {
        let Evidence::Cycle(steps) = &anomaly.evidence else {
            continue;
        };
        for step in steps {
            let (from, to) = (step.from as usize, step.to as usize);
            let is_dependency = match step.dependency {
                Dependency::Ww { .. } => edges.contains(&(from, to, 'w')),
                Dependency::Wr { .. } => edges.contains(&(from, to, 'r')),
                Dependency::Rw { .. } => edges.contains(&(from, to, 'a')),
                Dependency::Process => txns[from].process == txns[to].process && from < to,
                Dependency::Realtime => txns[from].ended() < txns[to].invoked,
                Dependency::Visible { .. } => false,
            };
            assert!(
                is_dependency,
                "round {round}: {step:?} is not a dependency\n{}",
                show(txns)
            );
        }
        if let AnomalyKind::Cycle(shape, ExtraOrder::None) = anomaly.kind {
            found.push((shape, steps.len()));
        }
    }
    found.sort_unstable();
    found.dedup_by_key(|(shape, _)| *shape);
    assert_eq!(
        found,
        expected,
        "round {round}: shapes and their lengths\n{}",
        show(txns)
    );
}
