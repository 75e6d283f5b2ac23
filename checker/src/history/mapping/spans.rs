//! The starts and the ends of whole operations. Each completion directly follows its invocation here.

use hashbrown::HashMap;

use super::Result;
use super::cell::Cell;
use super::layout::Layout;
use super::names::Role;
use crate::history::clock::{BILLION, DAY_NS, Scale, Stamp};
use crate::history::{History, Subject, Type, Unexpected};

/// False for the ways in which tests leave an end out.
#[inline]
pub(super) fn has_end(start: &Cell, end: &Cell) -> bool {
    match (start, end) {
        (_, Cell::Null | Cell::Text("") | Cell::Integer(i64::MAX)) => false,
        // The zero time of Go.
        (_, Cell::Text(date)) => !date.starts_with("0001-01-01"),
        (Cell::Integer(start), Cell::Integer(end @ -1..=0)) => start <= end,
        _ => true,
    }
}

/// None if the operation has not ended.
pub(super) fn duration(cell: &Cell) -> Result<Option<Stamp>> {
    if !has_end(&Cell::Integer(0), cell) {
        return Ok(None);
    }
    match Stamp::of(&cell.value()) {
        Some(stamp @ (Stamp::Number(0..) | Stamp::Nanoseconds(0..))) => Ok(Some(stamp)),
        Some(Stamp::OfDay(count)) => Ok(Some(Stamp::Nanoseconds(count % DAY_NS))),
        _ => Err(Unexpected::new(
            "a duration such as 12, 0.5 or 12ms",
            cell.value(),
        )),
    }
}

impl Layout {
    /// Moves the two ops of each operation apart. Both have its start, or both its end.
    pub(super) fn add_durations(
        &self,
        history: &mut History,
        stamps: &[Option<Stamp>],
        scale: Scale,
    ) -> Result<()> {
        let anchor = if self.has(Role::Start) {
            Role::Start
        } else {
            Role::End
        };
        let (field, name) = (self.field(Role::Duration), self.field(anchor));
        let (unit, has_clients) = (self.mapping.unit(field), self.has(Role::Process));
        let lacks_unit = |role: Role| {
            let (name, role) = (self.field(role), role.name());
            let found = format!(
                "none; use --field {role}_ms={name} with ns, us, ms or s, or that meaning in a mapping"
            );
            Unexpected::new(format!("the unit of the field {name:?}"), found)
        };
        let more = format!("more in {field:?}");
        let too_long = || Unexpected::new("durations of at most 100 years", &more);
        let in_unit = |billionths: i128, unit| {
            let count = billionths.saturating_mul(unit).cast_unsigned();
            count.div_ceil(BILLION as u128)
        };
        let nanoseconds = |stamp: &Option<Stamp>| {
            let count = match (*stamp, unit, scale.is_known) {
                (None, ..) if anchor == Role::Start => 0,
                (None, ..) => return Err(self.lacks("the start of each operation", "start=NAME")),
                (Some(Stamp::Number(number)), Some(unit), true) => in_unit(number, unit),
                (Some(Stamp::Number(number)), None, false) => in_unit(number, scale.unit),
                (Some(Stamp::Nanoseconds(count)), _, true) => count.cast_unsigned(),
                (.., true) => return Err(lacks_unit(Role::Duration)),
                (.., false) => return Err(lacks_unit(anchor)),
            };
            u64::try_from(count).map_err(|_| too_long())
        };
        let durations: Vec<u64> = stamps.iter().map(nanoseconds).collect::<Result<_>>()?;
        let is_bare = |stamp: &Option<Stamp>| matches!(stamp, Some(Stamp::Number(1..)));
        // Whoever names the field without a unit says that it has the unit of the times.
        if unit.is_none() && self.mapping.field(field).is_none() && stamps.iter().any(is_bare) {
            history.leave_open(Subject::Units(name.to_owned(), field.to_owned()));
        }
        if has_clients
            && let Some(role) = evident_anchor(history, &durations).filter(|it| *it != anchor)
        {
            history.doubt_order(format!(
                "the operations of each client only follow each other if the field {name:?} is their {0}: \
                 use --field {0}={name}, or that meaning in a mapping",
                role.name()
            ));
        }
        let has_unit = |stamp: &Option<Stamp>| matches!(stamp, Some(Stamp::Nanoseconds(_)));
        let tick_max = stamps.iter().any(has_unit).then_some(i128::MAX).or(unit);
        leave_rounding_open(history, &durations, tick_max.unwrap_or(0));
        let longest = durations.iter().copied().max().unwrap_or(0);
        let mut last = HashMap::new();
        for (row, duration) in (0..).step_by(2).zip(durations) {
            let (process, time) = (history.process_column()[row], history.time_column()[row]);
            let shift = if anchor == Role::Start {
                duration
            } else {
                longest
            };
            let end = time.checked_add(shift).ok_or_else(too_long)?;
            history.set_time(row, end - duration);
            history.set_time(row + 1, end);
            if has_clients && duration > 0 && last.insert(process, time) == Some(time) {
                history.doubt_order(format!(
                    "the field {name:?} is too coarse for the durations in {field:?}: two operations of a client have the same time"
                ));
            }
        }
        Ok(())
    }
}

/// The durations may have been rounded, to at most `tick_max_ns`, and the times may be coarser still.
fn leave_rounding_open(history: &mut History, durations: &[u64], tick_max_ns: i128) {
    const TICKS_NS: [u64; 3] = [1_000_000_000, 1_000_000, 1_000];
    let divides_durations = |tick: &u64| durations.iter().all(|it| it.is_multiple_of(*tick));
    let times = history.time_column();
    let offsets = times.iter().map(|it| it.abs_diff(times[0]));
    let divides_times = |tick: &u64| offsets.clone().all(|it| it.is_multiple_of(*tick));
    let of_times = TICKS_NS.into_iter().find(divides_times);
    if let Some(tick) = of_times.filter(|tick| !divides_durations(tick)) {
        history.leave_open(Subject::Times(tick));
    }
    let fits = |tick: &u64| i128::from(*tick) <= tick_max_ns && divides_durations(tick);
    if let Some(tick) = TICKS_NS.into_iter().find(fits) {
        history.leave_open(Subject::Durations(tick));
    }
}

/// Whether the times are starts or ends, if the operations of a client overlap under only one of the two.
fn evident_anchor(history: &History, durations: &[u64]) -> Option<Role> {
    const OVERLAPS_MIN: u64 = 3;
    let mut last = HashMap::new();
    let (mut as_starts, mut as_ends) = (0, 0);
    for (row, &duration) in (0..).step_by(2).zip(durations) {
        let time = history.time_column()[row];
        if let Some((before, taken)) = last.insert(history.process_column()[row], (time, duration))
        {
            let gap = time.checked_sub(before)?;
            as_starts += u64::from(taken > gap);
            as_ends += u64::from(duration > gap);
        }
    }
    match (as_starts, as_ends) {
        (0, OVERLAPS_MIN..) => Some(Role::Start),
        (OVERLAPS_MIN.., 0) => Some(Role::End),
        _ => None,
    }
}

/// The processes, starts and ends of the operations that succeeded.
fn spans(history: &History) -> impl Iterator<Item = (u32, u64, u64)> {
    let (times, processes) = (history.time_column(), history.process_column());
    let rows = history.rows_of(Type::Ok);
    rows.map(|row| (processes[row], times[row - 1], times[row]))
}

/// True if the first end is very long after the last start.
pub(super) fn are_far_apart(history: &History) -> bool {
    /// Operations that are merely started together stay below this multiple of the time between their starts.
    const FACTOR: u64 = 1000;
    let (mut first_start, mut last_start, mut first_end) = (u64::MAX, 0, u64::MAX);
    for (_, start, end) in spans(history) {
        first_start = first_start.min(start);
        last_start = last_start.max(start);
        first_end = first_end.min(end);
        if first_end <= last_start {
            return false;
        }
    }
    first_start < last_start && (first_end - last_start) / FACTOR > last_start - first_start
}

/// True if the ends of each client follow each other like its starts, but nearly all come too late for its
/// next start. The operations are sorted by their starts.
pub(super) fn are_shifted(history: &History) -> bool {
    let mut last_ends = HashMap::new();
    let (mut pairs, mut overlaps) = (0_u64, 0);
    for (process, start, end) in spans(history) {
        if let Some(last_end) = last_ends.insert(process, end) {
            if end < last_end {
                return false;
            }
            pairs += 1;
            overlaps += u64::from(start < last_end);
        }
    }
    overlaps > 1 && 4 * overlaps >= 3 * pairs
}
