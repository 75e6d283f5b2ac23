//! Puts ops in the order in which they happened, if a file lists them in a different order.
//!
//! If the indexes are unique, they give the order, unless the times contradict them.
//!
//! Otherwise the order of the file is used, regardless of times: a clock may have been set back.
//! There are two exceptions, whose ops are sorted by time. In a concatenation of several clients'
//! files, wherever time goes back, new processes take over and the earlier ones never reappear. In a
//! log of whole operations, each completion follows its invocation, and time goes back only between
//! processes. A file that lists client after client is also sorted if one client's last time is the next one's
//! first, because their operations may have overlapped.

use hashbrown::{HashMap, HashSet};

use super::columns::{History, Row, TimeUnit};
use super::op::{Process, Type};
use crate::sort::Sort;

/// The history in the order in which its ops happened.
pub(super) fn in_order(mut history: History) -> History {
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
        return if has_tie_between_clients(&history) {
            sorted_by_time(history)
        } else {
            history
        };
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

fn sorted_by_time(mut history: History) -> History {
    let times = history.time_column();
    let mut order: Vec<usize> = (0..history.len()).collect();
    order.order_by(|&row| times[row]);
    // Of ops with the same time, invocations come first: their operations may have overlapped.
    let mut rows: Vec<usize> = Vec::with_capacity(order.len());
    for same_time in order.chunk_by(|a, b| times[*a] == times[*b]) {
        let mut seen = HashSet::new();
        let is_first_invocation = |row: &usize| {
            let is_first = seen.insert(history.process_column()[*row]);
            is_first && history.row(*row).type_ == Type::Invoke
        };
        let (first, rest): (Vec<usize>, Vec<usize>) =
            same_time.iter().copied().partition(is_first_invocation);
        rows.extend(first.into_iter().chain(rest));
    }
    history.timing.is_sorted = true;
    let note = "the file groups its ops by client or by operation: sorted them by time";
    reordered(&history, rows, note)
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
