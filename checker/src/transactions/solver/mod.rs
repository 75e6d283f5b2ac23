//! Orders transactions so that each read returns the last value that was committed before it.
//!
//! This is NP-complete (Papadimitriou 1979), but in recorded histories most of the order follows from
//! the reads. So the solver first derives edges ([`prune`], as Cobra does: Tan et al., OSDI 2020). Then it
//! [`repair`]s an order that respects them until every read is right, and learns [`clauses`] from
//! its conflicts.

mod clauses;
mod order;
pub(super) mod problem;
mod prune;
mod reachability;
mod repair;
#[cfg(test)]
mod tests;

use super::rows::{Pairs, Rows};
use crate::budget::{Exhausted, Meter};
use crate::sort::Sort;
use order::{Order, sorted};
use problem::{NO_TIME, Problem};

/// A way to solve a problem. They differ in speed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    /// Without pruning, for edges that leave little freedom. No read may be ambiguous.
    Direct,
    Pruned,
    /// Assumes that no node is more than this many places from where its time puts it. That gives the
    /// pruning a start where the reads alone say little, but it may exclude all solutions.
    Window(u32),
    /// Such a window without pruning, whose cost grows with the width. No read may be ambiguous.
    DirectWindow(u32),
}

impl Method {
    /// The width of its window. With one, it proves nothing that no solution is found.
    pub(super) fn window(self) -> Option<u32> {
        match self {
            Method::Window(places) | Method::DirectWindow(places) => Some(places),
            Method::Direct | Method::Pruned => None,
        }
    }
}

/// Returns the points in the order of a solution, if the method finds one. A step of the meter takes
/// 10 to 50 ns.
pub(super) fn solve(
    mut problem: Problem,
    method: Method,
    meter: &mut Meter,
) -> Result<Option<Vec<u32>>, Exhausted> {
    let count = problem.point_count();
    if let Some(places) = method.window() {
        problem.assume_window(places);
    }
    let mut edges = problem.take_edges();
    let _problem = meter.tracker().hold(problem.memory())?;
    let known = match method {
        Method::Direct | Method::DirectWindow(_) => None,
        Method::Pruned | Method::Window(_) => {
            match prune::prune(&mut problem, &mut edges, meter)? {
                None => return Ok(None),
                known => known,
            }
        }
    };
    let Some(order) = first_order(&problem, edges, meter)? else {
        return Ok(None);
    };
    let mut found = repair::search(&problem, known.as_ref(), order, meter)?;
    if let Some(points) = &mut found {
        points.retain(|&point| (point as usize) < count);
    }
    Ok(found)
}

/// The order from which the search starts: each point is halfway between the earliest and the latest
/// place that the edges and the times allow. None if the edges have a cycle.
fn first_order(problem: &Problem, edges: Pairs, meter: &Meter) -> Result<Option<Order>, Exhausted> {
    const POINT_BYTES: usize = 40;
    /// An edge counts as 1, so that long paths hardly displace points from their times.
    const TIME_UNIT: i64 = 8;
    let (count, budget) = (problem.point_count(), meter.tracker());
    let rows = 2 * Rows::bytes(count, edges.len());
    let _memory = budget.hold(rows + (POINT_BYTES * count).max(size_of_val(&edges[..])))?;
    let (successors, predecessors) = (Rows::new(count, &edges), Rows::transposed(count, &edges));
    drop(edges);
    budget.check()?;
    let Some(mut points) = sorted(&successors) else {
        return Ok(None);
    };
    let times_or = |default: u32| -> Vec<i64> {
        let time = |point| match problem.times[problem.points.node(point) as usize] {
            NO_TIME => default,
            time => time,
        };
        (0..count as u32)
            .map(|point| TIME_UNIT * i64::from(time(point)))
            .collect()
    };
    let end = problem
        .times
        .iter()
        .copied()
        .filter(|&it| it != NO_TIME)
        .max();
    let (mut earliest, mut latest) = (times_or(0), times_or(end.unwrap_or(0)));
    for &point in &points {
        let after = predecessors
            .row(point)
            .iter()
            .map(|&it| earliest[it as usize] + 1);
        earliest[point as usize] = after.fold(earliest[point as usize], i64::max);
    }
    budget.check()?;
    for &point in points.iter().rev() {
        let before = successors
            .row(point)
            .iter()
            .map(|&it| latest[it as usize] - 1);
        latest[point as usize] = before.fold(latest[point as usize], i64::min);
    }
    // The sort is stable, so rounding cannot reverse an edge.
    points.order_by_number(|&point| {
        let middle = earliest[point as usize].midpoint(latest[point as usize]);
        (middle / 4 + (1 << 30)).clamp(0, u32::MAX.into()) as u32
    });
    drop((earliest, latest));
    Ok(Some(Order::new(points, successors, predecessors)))
}
