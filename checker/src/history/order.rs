//! Puts ops in the order in which they happened, if a file lists them in a different order.
//!
//! If the indexes are unique, they give the order, unless the times contradict them.
//!
//! Otherwise two kinds of files are sorted by time. In a concatenation of several clients' files, wherever time
//! goes back, new processes take over and the earlier ones never reappear. In a log of whole operations, each
//! completion follows its invocation, and time goes back only between processes. A file that lists client
//! after client is also sorted if one client's last time is the next one's first, because their operations may
//! have overlapped.
//!
//! Any other file keeps its order. If its times give another one, clients may have written their lines late, or
//! their clocks may differ. That is [left open](Subject), and so is the order of ops that have the same time.

use std::cell::LazyCell;

use hashbrown::{HashMap, HashSet};

use super::ambiguity::Subject;
use super::columns::{History, Row, TimeUnit};
use super::op::{Process, Type};
use crate::sort::{Sort, positions_by_time};

/// The history in the order in which its ops happened.
pub(super) fn in_order(mut history: History) -> History {
    history.restore_marks();
    if history.timing.is_sorted || history.is_open(&Subject::Ties) {
        return history;
    }
    if let Some(rows) = order_of_indexes(&history) {
        return reordered(
            &history,
            rows,
            "the ops are not in the order of their indexes: sorted them by index",
        );
    }
    if history.is_without_real_time() {
        return history;
    }
    if history.time_column().is_sorted() {
        if has_tie_between_clients(&history) {
            return sorted_by_time(history);
        }
        let (times, timing) = (history.time_column(), &history.timing);
        if timing.unit != TimeUnit::Assumed
            && !timing.has_indexes
            && times.first() != times.last()
            && has_ties(&history)
        {
            history.leave_open(Subject::Ties);
        }
        return history;
    }
    let restart = (1..history.len()).find(|&row| {
        let [before, after] =
            [row - 1, row].map(|it| (history.index(it), history.time_column()[it]));
        after.0 == history.index(0) && after.0 < before.0 && after.1 < before.1
    });
    let is_log =
        restart.is_none() && has_whole_operations(&history) && has_steady_clients(&history);
    if !is_log && !is_concatenation(&history) {
        history.set_restart(restart);
        history.note_time_order();
        if has_clients_in_turn(&history) && goes_back_between_clients(&history) {
            let why = "the file groups its ops by client, and time runs backwards within one";
            history.doubt_order(why.to_owned());
        }
        if !client_rows(&history).is_sorted_by_key(|op| op.time) && !is_clock_set_back(&history) {
            history.leave_open(Subject::Order);
        }
        return history;
    }
    sorted_by_time(history)
}

/// True if the file lists client after client, and the clock has not moved between two of them. Whoever writes
/// nanoseconds into `time` has recorded the order too.
fn has_tie_between_clients(history: &History) -> bool {
    let times = history.time_column();
    let is_tie =
        |(one, next): (Row<'_>, Row<'_>)| one.process != next.process && one.time == next.time;
    history.timing.unit != TimeUnit::Assumed
        && times.first() != times.last()
        && has_clients_in_turn(history)
        && neighbours(history).any(is_tie)
}

/// True if some operation ends before it begins. The times then say nothing about the order.
fn is_clock_set_back(history: &History) -> bool {
    let (times, calls) = (history.time_column(), history.calls().unwrap_or_default());
    calls.iter().any(|it| {
        it.completion()
            .is_some_and(|end| times[end] < times[it.invoke as usize])
    })
}

fn has_ties(history: &History) -> bool {
    history.time_column().windows(2).any(|it| it[0] == it[1])
}

fn sorted_by_time(mut history: History) -> History {
    sort_by_time(&mut history, false);
    history.note("the file groups its ops by client or by operation: sorted them by time".into());
    history
}

/// Sorts the ops by time. Of those with the same time, each process keeps its order, and as many operations
/// as possible overlap.
pub(crate) fn sort_by_time(history: &mut History, renumber: bool) {
    let (times, processes) = (history.time_column(), history.process_column());
    let (mut rows, mut has_ties) = (positions_by_time(times), false);
    let mut invocations: HashMap<u32, (bool, u32)> = HashMap::new();
    for tied in rows
        .chunk_by_mut(|a, b| times[*a as usize] == times[*b as usize])
        .filter(|it| it.len() > 1)
    {
        has_ties = true;
        // For each process: whether an op of it has been placed, and the invocations that are left.
        invocations.clear();
        for &row in &*tied {
            invocations.entry(processes[row as usize]).or_default().1 +=
                u32::from(begins(history, row));
        }
        tied.order_by_number(|&row| {
            let (is_placed, left) = invocations.entry(processes[row as usize]).or_default();
            let is_first = !std::mem::replace(is_placed, true);
            if begins(history, row) {
                *left -= 1;
                u32::from(!is_first)
            } else {
                1 + u32::from(*left == 0)
            }
        });
    }
    *history = if renumber {
        history.renumbered(&rows)
    } else {
        history.selected(&rows)
    };
    history.timing.is_sorted = true;
    if has_ties {
        history.leave_open(Subject::Ties);
    }
}

/// The history in which each operation ends later, but not after its process begins the next.
pub(crate) fn with_later_ends(history: &History, by_ns: u64) -> History {
    let (mut longer, mut next_starts) = (history.clone(), HashMap::new());
    for row in (0..history.len()).rev() {
        let (process, time) = (history.process_column()[row], history.time_column()[row]);
        if begins(history, row as u32) {
            next_starts.insert(process, time);
        } else {
            let limit = next_starts.get(&process).copied().unwrap_or(u64::MAX);
            longer.set_time(row, time.saturating_add(by_ns).min(limit));
        }
    }
    sort_by_time(&mut longer, false);
    longer
}

/// The history in which each operation has a process of its own.
pub(crate) fn with_own_processes(history: &History) -> History {
    let mut separate = history.clone();
    for (number, call) in (0..).zip(history.calls().unwrap_or_default().iter()) {
        for row in call.completion().into_iter().chain([call.invoke as usize]) {
            separate.set_process(row, number);
        }
    }
    separate
}

fn begins(history: &History, row: u32) -> bool {
    history.row(row as usize).type_ == Type::Invoke
}

/// A history that allows whatever some order of the ops with the same time allows. None if this one does.
///
/// If two processes each end an operation and begin the next at one time, no order lets all overlap. The
/// later operations then go to new processes, which loses the order within these two.
pub(crate) fn with_all_overlaps(history: &History) -> Option<History> {
    let mut sorted = history.clone();
    sort_by_time(&mut sorted, false);
    let (times, processes) = (
        sorted.time_column().to_vec(),
        sorted.process_column().to_vec(),
    );
    let used = LazyCell::new(|| processes.iter().copied().collect::<HashSet<u32>>());
    let mut unused = (0..Process::NEMESIS).filter(|it| !used.contains(it));
    let mut rows: Vec<u32> = (0..sorted.len() as u32)
        .filter(|&it| processes[it as usize] != Process::NEMESIS)
        .collect();
    let mut renamed: HashMap<u32, u32> = HashMap::new();
    for tied in rows.chunk_by_mut(|a, b| times[*a as usize] == times[*b as usize]) {
        let first_end = tied
            .iter()
            .position(|&it| !begins(&sorted, it))
            .unwrap_or(tied.len());
        let mut late = tied[first_end..]
            .iter()
            .filter(|&&it| begins(&sorted, it))
            .map(|&it| processes[it as usize]);
        let is_open = late.next().is_some_and(|first| late.any(|it| it != first));
        for (at, &row) in tied.iter().enumerate() {
            let process = processes[row as usize];
            if is_open && at > first_end && begins(&sorted, row) {
                renamed.insert(process, unused.next()?);
            }
            sorted.set_process(
                row as usize,
                renamed.get(&process).copied().unwrap_or(process),
            );
        }
        if is_open {
            tied.order_by_number(|&row| u32::from(!begins(&sorted, row)));
        }
    }
    (!renamed.is_empty() || processes != history.process_column()).then(|| sorted.selected(&rows))
}

/// True if only times could show that the operations of several clients overlapped.
pub(super) fn may_be_grouped(history: &History) -> bool {
    let mut processes = client_rows(history).map(|op| op.process);
    let first = processes.next();
    processes.any(|it| Some(it) != first)
        && (has_whole_operations(history) || has_clients_in_turn(history))
        && order_of_indexes(history).is_none()
}

fn client_rows(history: &History) -> impl Iterator<Item = Row<'_>> {
    history.rows().filter(|op| op.process != Process::Nemesis)
}

/// Each op of a client with the one before it.
fn neighbours(history: &History) -> impl Iterator<Item = (Row<'_>, Row<'_>)> {
    client_rows(history).zip(client_rows(history).skip(1))
}

/// True if each completion directly follows its invocation.
fn has_whole_operations(history: &History) -> bool {
    neighbours(history).all(|(one, next)| next.type_ == Type::Invoke || one.process == next.process)
}

/// True if all ops of each client follow each other directly.
fn has_clients_in_turn(history: &History) -> bool {
    let mut ended = HashSet::new();
    let mut changes = neighbours(history).filter(|(one, next)| one.process != next.process);
    changes.all(|(one, next)| ended.insert(one.process) && !ended.contains(&next.process))
}

fn goes_back_between_clients(history: &History) -> bool {
    neighbours(history).any(|(one, next)| one.process != next.process && next.time < one.time)
}

/// True if time goes back between clients, and never within one.
fn has_steady_clients(history: &History) -> bool {
    let mut last = HashMap::new();
    goes_back_between_clients(history)
        && client_rows(history).all(|op| last.insert(op.process, op.time) <= Some(op.time))
}

fn reordered(history: &History, rows: Vec<usize>, note: &str) -> History {
    let has_times = has_times(history);
    let mut number = 0;
    let mut sorted = history.rebuilt(&mut rows.into_iter(), &mut |_, op| {
        if !has_times {
            op.time = number;
        }
        number += 1;
        true
    });
    sorted.note(note.to_owned());
    sorted
}

/// The history with new indexes, if a reader would otherwise undo its sorting by time: times that count from 0
/// look like none.
pub(super) fn for_a_copy(history: &History) -> Option<History> {
    let is_misleading = history.timing.is_sorted && !has_times(history);
    is_misleading.then(|| history.renumbered(&(0..history.len() as u32).collect::<Vec<_>>()))
}

/// False if the times are just the numbers that the reader gave to ops without a time.
fn has_times(history: &History) -> bool {
    let mut times = history.time_column().iter().zip(0..);
    times.any(|(time, row)| *time != row)
}

/// The rows in the order of their indexes, if the file has another order and the indexes are to be
/// trusted.
fn order_of_indexes(history: &History) -> Option<Vec<usize>> {
    if history.has_increasing_index() {
        return None;
    }
    let mut rows: Vec<usize> = (0..history.len()).collect();
    rows.order_by(|&row| history.index(row));
    let is_unique = rows
        .windows(2)
        .all(|pair| history.index(pair[0]) < history.index(pair[1]));
    let times = history.time_column();
    let is_contradicted = has_times(history) && !rows.is_sorted_by_key(|&row| times[row]);
    (is_unique && !is_contradicted).then_some(rows)
}

/// True if wherever time goes back, no process appears both before and after that point.
fn is_concatenation(history: &History) -> bool {
    let times = history.time_column();
    let mut ended: HashSet<u32> = HashSet::new();
    let mut current: HashSet<u32> = HashSet::new();
    for (row, &process) in history.process_column().iter().enumerate() {
        if row > 0 && times[row] < times[row - 1] {
            ended.extend(current.drain());
        }
        if process == Process::NEMESIS {
            continue;
        }
        if ended.contains(&process) {
            return false;
        }
        current.insert(process);
    }
    !ended.is_empty() && !current.is_empty()
}
