//! Compares the solver with trying every order, on problems that need its search.

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::problem::{AMBIGUOUS, INITIAL, INITIAL_VALUE, NO_TIME, Points, Problem, Read, Write};
use super::{Method, solve};
use crate::budget::{BudgetTracker, Meter};
use crate::random::{rounds, seed};

/// Random reads and writes. Each read returns the initial value or one that another node writes.
fn problem(rng: &mut ChaCha8Rng) -> Problem {
    let has_snapshots = rng.random_bool(0.5);
    let nodes = rng.random_range(4..=if has_snapshots { 6 } else { 9 });
    let (keys, values) = (rng.random_range(2..6), [2, 3, 1000][rng.random_range(0..3)]);
    let cells = || (0..nodes).flat_map(|node| (0..keys).map(move |key| (node, key)));
    let mut writes: Vec<Write> = Vec::new();
    for (node, key) in cells() {
        let value = INITIAL_VALUE - rng.random_range(0..values);
        writes.extend(rng.random_bool(0.45).then_some(Write { node, key, value }));
    }
    let mut reads = Vec::new();
    for (node, key) in cells() {
        let others = writes.iter().filter(|it| it.key == key && it.node != node);
        let mut sources: Vec<(u32, u32)> = others.map(|it| (it.node, it.value)).collect();
        sources.push((INITIAL, INITIAL_VALUE));
        let (source, value) = sources[rng.random_range(0..sources.len())];
        let is_repeated = sources.iter().filter(|it| it.1 == value).count() > 1;
        let source = if is_repeated { AMBIGUOUS } else { source };
        reads.extend(rng.random_bool(0.25).then_some(Read {
            node,
            key,
            value,
            source,
        }));
    }
    let mut path: Vec<u32> = (0..nodes).collect();
    path.shuffle(rng);
    let sessions = path.windows(2).filter(|_| rng.random_bool(0.2));
    let sessions = sessions.map(|pair| (pair[0], pair[1])).collect();
    let time = |_| [NO_TIME, 0, 1, 2, 3][rng.random_range(0..5)];
    Problem {
        points: Points { has_snapshots },
        nodes,
        keys: keys as usize,
        edges: Vec::new(),
        sessions,
        writes,
        reads,
        times: (0..nodes).map(time).collect(),
    }
}

/// True if a point may follow others, by the definition of a solution.
fn may_follow(problem: &Problem, done: &[u32], point: u32) -> bool {
    let (points, node) = (problem.points, problem.points.node(point));
    let position = |point: u32| done.iter().position(|&it| it == point);
    let committed = |key: u32| {
        let writes = problem.writes.iter().filter(move |it| it.key == key);
        writes.filter_map(move |it| Some((position(points.commit(it.node))?, it.value)))
    };
    let is_explained = |read: &Read| {
        committed(read.key)
            .max()
            .map_or(INITIAL_VALUE, |(_, value)| value)
            == read.value
    };
    let is_alone =
        |write: &Write| committed(write.key).all(|(at, _)| Some(at) < position(points.start(node)));
    let is_right = if point == points.start(node) {
        problem
            .reads
            .iter()
            .filter(|it| it.node == node)
            .all(is_explained)
    } else {
        problem
            .writes
            .iter()
            .filter(|it| it.node == node)
            .all(is_alone)
    };
    let is_ready = problem
        .paths()
        .all(|(from, to)| to != point || done.contains(&from));
    is_right && is_ready && !done.contains(&point)
}

/// True if the order can be completed. Orders with the same points and the same last writers and
/// overlaps have the same future, so each such state is tried once.
fn can_complete(problem: &Problem, done: &mut Vec<u32>, tried: &mut Vec<Vec<bool>>) -> bool {
    let count = problem.point_count() as u32;
    let position = |point: u32| done.iter().position(|&it| it == point);
    let commit = |write: &Write| position(problem.points.commit(write.node));
    let mut state: Vec<bool> = (0..count).map(|point| done.contains(&point)).collect();
    for write in &problem.writes {
        let of_key = problem.writes.iter().filter(|it| it.key == write.key);
        let last = of_key.map(commit).max().flatten();
        let start = position(problem.points.start(write.node));
        state.push(commit(write).is_some() && commit(write) == last);
        state.push(commit(write).is_none() && start.is_some() && start < last);
    }
    match tried.binary_search(&state) {
        Ok(_) => return false,
        Err(at) => tried.insert(at, state),
    }
    let can_be_next = |point: u32, done: &mut Vec<u32>, tried: &mut Vec<Vec<bool>>| {
        done.push(point);
        let found = can_complete(problem, done, tried);
        done.pop();
        found
    };
    done.len() == count as usize
        || (0..count).any(|it| may_follow(problem, done, it) && can_be_next(it, done, tried))
}

#[test]
fn a_solution_is_found_exactly_when_there_is_one() {
    let (seed, rounds) = (seed(), rounds(1_000));
    let budget = BudgetTracker::unlimited();
    let mut solved = 0;
    for round in 0..rounds {
        let problem = problem(&mut ChaCha8Rng::seed_from_u64(seed.wrapping_add(round)));
        let expected = can_complete(&problem, &mut Vec::new(), &mut Vec::new());
        let is_ambiguous = problem.reads.iter().any(|it| it.source == AMBIGUOUS);
        for method in [
            Method::Direct,
            Method::Pruned,
            Method::Window(2),
            Method::DirectWindow(1),
        ] {
            if matches!(method, Method::Direct | Method::DirectWindow(_)) && is_ambiguous {
                continue;
            }
            let mut meter = Meter::new(&budget, u64::MAX);
            let found = solve(problem.clone(), method, &mut meter).expect("there is no limit");
            let is_solution = found.as_ref().is_some_and(|order| {
                let mut steps = order.iter().enumerate();
                order.len() == problem.point_count()
                    && steps.all(|(at, &point)| may_follow(&problem, &order[..at], point))
            });
            let may_miss = method.window().is_some();
            assert!(
                if found.is_some() {
                    is_solution
                } else {
                    !expected || may_miss
                },
                "round {round}: {method:?} found {found:?} for {problem:?}"
            );
            assert!(
                expected || !is_solution,
                "round {round}: the reference missed {found:?}"
            );
        }
        solved += u64::from(expected);
    }
    assert!(
        (rounds / 10..rounds * 9 / 10).contains(&solved),
        "lopsided: {solved}"
    );
}
