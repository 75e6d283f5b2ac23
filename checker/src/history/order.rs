//! Puts ops in the order in which they happened, if a file lists them in a different order.
//!
//! If the indexes are unique, they give the order, unless the times contradict them.
//!
//! Otherwise the order of the file is used, regardless of times: a clock may have been set back.
//! The exception is a concatenation of several clients' files: wherever time goes back, new
//! processes take over and the earlier ones never reappear. Its ops are sorted by time.

use hashbrown::HashSet;

use super::columns::History;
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
    if history.time_column().is_sorted() {
        return history;
    }
    let restart = (1..history.len()).find(|&row| {
        let [before, after] =
            [row - 1, row].map(|it| (history.index(it), history.time_column()[it]));
        after.0 == history.index(0) && after.0 < before.0 && after.1 < before.1
    });
    if !is_concatenation(&history) {
        history.set_restart(restart);
        history.note_time_order();
        return history;
    }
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
    reordered(
        &history,
        rows,
        "the file groups its ops by client: sorted them by time",
    )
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
