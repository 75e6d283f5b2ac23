//! Decides serializability and snapshot isolation by search, if the order of some versions or the
//! source of some reads is unknown.
//!
//! Some searches are much harder than others that would answer the same question. So each has a
//! limited [`Effort`], and the caller repeats them with more until one succeeds or the budget runs out.

use super::certificate::{Event, replays};
use super::encoding::{ListGraph, encode};
use crate::budget::{BudgetTracker, Exhausted, Meter};
use crate::model::options::Level;
use crate::transactions::solver::{Method, solve};
use crate::transactions::table::Table;
use crate::transactions::table::writers::Writers;

/// The levels that a search can decide. Each comes after those that imply it. The last two are the
/// hardest, as they lack the order within processes.
pub(crate) const SEARCHABLE: [Level; 6] = [
    Level::StrictSerializable,
    Level::StrongSessionSerializable,
    Level::StrongSnapshotIsolation,
    Level::StrongSessionSnapshotIsolation,
    Level::Serializable,
    Level::SnapshotIsolation,
];

pub(crate) const REPLAY_FAILED: &str = "an order was found that does not replay; this is a bug in \
                                        the checker, please report it";

/// The number of windows that are tried without pruning. Wider ones leave too much freedom for that.
const DIRECT_WINDOWS: usize = 3;

pub(crate) enum SearchResult {
    /// The level holds. The events were replayed.
    Proven(Vec<Event>),
    /// The level is violated.
    Refuted,
    /// The search needs more effort.
    Unfinished,
    /// The reason why more effort will not help.
    Undecided(String),
}

/// The limit of one attempt. It counts steps, not time, so that results are repeatable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Effort {
    steps: u64,
    round: Round,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// Only looks for an order that keeps close to real time. Most databases do, even where they do not
    /// promise it, and pruning takes quadratic time if many writes are never read.
    NearRealTime,
    First,
    /// An attempt with less effort has failed.
    Retry,
}

impl Effort {
    /// For levels that nobody asked for.
    pub(crate) fn brief(table: &Table) -> Self {
        Self::of(table, 50)
    }

    /// Enough for most histories.
    pub(crate) fn first(table: &Table) -> Self {
        Self::of(table, 500)
    }

    /// The effort with which the searches for a goal begin.
    pub(crate) fn least(table: &Table, goal: Level) -> Self {
        let has_useful_times = table.has_real_time() && !respects_real_time(goal);
        let mut effort = Self::first(table);
        if has_useful_times && table.ambiguous().is_none() {
            effort.round = Round::NearRealTime;
        }
        effort
    }

    fn of(table: &Table, steps_per_op: u64) -> Self {
        Self {
            steps: 10_000_000 + steps_per_op * (table.op_count() + table.len()) as u64,
            round: Round::First,
        }
    }

    pub(crate) fn increased(self) -> Self {
        match self.round {
            Round::NearRealTime => Self {
                round: Round::First,
                ..self
            },
            Round::First | Round::Retry => Self {
                steps: self.steps.saturating_mul(3),
                round: Round::Retry,
            },
        }
    }

    /// The methods to try, each with this effort.
    fn methods(self, table: &Table, level: Level) -> Vec<Method> {
        if respects_real_time(level) {
            // Real time leaves little to prune, and is a window itself.
            let is_easy = self.round != Round::Retry && table.ambiguous().is_none();
            let direct = is_easy.then_some(Method::Direct);
            return direct.into_iter().chain([Method::Pruned]).collect();
        }

        let windows = std::iter::successors(Some(32_u32), |places| places.checked_mul(4));
        let windows = windows.take_while(|&places| (places as usize) < table.len() / 2);
        match self.round {
            Round::NearRealTime => windows
                .take(DIRECT_WINDOWS)
                .map(Method::DirectWindow)
                .collect(),
            Round::First => vec![Method::Pruned],
            Round::Retry => windows
                .map(Method::Window)
                .chain([Method::Pruned])
                .collect(),
        }
    }
}

fn respects_real_time(level: Level) -> bool {
    level.implies(Level::StrongSnapshotIsolation)
}

/// Searches for an order of the transactions that satisfies a level.
pub(crate) fn search(
    table: &Table,
    writers: &Writers,
    lists: Option<ListGraph>,
    level: Level,
    effort: Effort,
    budget: &BudgetTracker,
) -> Result<SearchResult, Exhausted> {
    let writers = &*writers.with_possible_sources(table);
    let mut last = Exhausted::Steps;
    for method in effort.methods(table, level) {
        budget.check()?;
        let Some((encoding, problem)) = encode(table, writers, lists, level, budget)? else {
            return Ok(SearchResult::Refuted);
        };
        let _encoding = budget.hold(encoding.memory())?;
        let solved = solve(problem, method, &mut Meter::new(budget, effort.steps));
        let events = match solved {
            Ok(Some(solution)) => encoding.events(&solution),
            Ok(None) if method.window().is_some() => continue,
            Ok(None) => return Ok(SearchResult::Refuted),
            Err(exhausted) => {
                last = exhausted;
                continue;
            }
        };
        if replays(table, writers, &events, level, budget)? {
            return Ok(SearchResult::Proven(events));
        }
        debug_assert!(false, "{REPLAY_FAILED}");
        return Ok(SearchResult::Undecided(REPLAY_FAILED.into()));
    }
    match last {
        Exhausted::Steps => Ok(SearchResult::Unfinished),
        exhausted => Err(exhausted),
    }
}
