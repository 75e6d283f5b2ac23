//! The clock of a recording: its field, its notation and its unit.
//!
//! An integer in the field `time` is nanoseconds, and goes straight into the history. Any other time
//! is first kept as an unknown field, because only all ops together show whether the field is a
//! clock, and in which unit.

use std::ops::Range;
use std::time::UNIX_EPOCH;

use hashbrown::HashMap;
use serde_json::Value;

use super::columns::{History, TimeUnit};
use super::error::Unexpected;
use super::op::{Process, Type};
use super::order;

pub(super) const BILLION: i128 = 1_000_000_000;
pub(super) const DAY_NS: i128 = 86_400 * BILLION;

/// The names of a clock's field, without a unit. The first has priority.
const FIELDS: [&str; 3] = ["time", "timestamp", "ts"];

/// Nanoseconds, the name, and the endings of a field's name that state the unit.
const UNITS: [(i128, &str, &[&str]); 4] = [
    (1, "nanoseconds", &["ns", "nsec", "nano", "nanos"]),
    (1_000, "microseconds", &["us", "usec", "micro", "micros"]),
    (
        1_000_000,
        "milliseconds",
        &["ms", "msec", "milli", "millis"],
    ),
    (BILLION, "seconds", &["s", "sec", "secs", "seconds"]),
];

/// Words in the name of a field that say that it holds a time.
const TIME_WORDS: &str = "clock date datetime time timestamp ts when";

/// Words that say so if the values are times.
const EVENT_WORDS: &str = "at begin call complete completed end ended finish finished invoke invoked return returned \
     start started t";

/// The words of a name such as `invoked_at`, `startTime` or `meta.time`.
pub(super) fn words(field: &str) -> impl Iterator<Item = &str> {
    let is_one_word =
        |one: &u8, next: &u8| !(one.is_ascii_lowercase() && next.is_ascii_uppercase());
    let parts = field.split(|it: char| !it.is_alphabetic());
    parts
        .flat_map(move |it| it.as_bytes().chunk_by(is_one_word))
        .flat_map(str::from_utf8)
}

pub(crate) fn has_word(field: &str, list: &str) -> bool {
    words(field).any(|word| list.split(' ').any(|it| word.eq_ignore_ascii_case(it)))
}

/// The nanoseconds per unit, if the last word of a name is a unit.
pub(super) fn unit_of_name(field: &str) -> Option<i128> {
    let last = words(field).last()?;
    let unit = UNITS
        .iter()
        .find(|unit| unit.2.iter().any(|it| it.eq_ignore_ascii_case(last)));
    unit.map(|it| it.0)
}

/// Records an unknown field of the next op, and the times within it.
pub(super) fn keep_field(history: &mut History, field: &str, value: &Value, is_needed: bool) {
    history.ignore_field(field, value, is_needed);
    let inner = value.as_object().into_iter().flatten();
    for (name, value) in inner.filter(|it| may_be_time(it.0)) {
        history.ignore_field(&format!("{field}.{name}"), value, false);
    }
}

/// True if the name of a field suggests a time, even if it is not that of a clock.
pub(super) fn may_be_time(field: &str) -> bool {
    of_field(field).is_some() || has_word(field, TIME_WORDS) || has_word(field, EVENT_WORDS)
}

/// The priority of a field as a clock, and the unit that its name states. None for other fields.
pub(super) fn of_field(field: &str) -> Option<(usize, Option<i128>)> {
    let field = field.trim_start_matches(['@', '_']);
    FIELDS.iter().enumerate().find_map(|(priority, name)| {
        let (start, ending) = field.split_at_checked(name.len())?;
        start.eq_ignore_ascii_case(name).then_some(())?;
        let ending = ending.trim_start_matches(['_', '-']);
        let is_ending = |it: &&str| it.eq_ignore_ascii_case(ending);
        let unit = UNITS.iter().find(|unit| unit.2.iter().any(is_ending));
        (ending.is_empty() || unit.is_some()).then_some((priority, unit.map(|it| it.0)))
    })
}

/// The nanoseconds per unit, if these times look like dates between 2001 and 2100 that are less than
/// a year apart.
pub(crate) fn unit_of_dates(first: i128, last: i128) -> Option<i128> {
    const DATES_NS: Range<i128> = BILLION * BILLION..4_100_000_000 * BILLION;
    const YEAR_NS: i128 = 365 * 86_400 * BILLION;
    let fits = |unit: &i128| DATES_NS.contains(&(first * unit)) && (last - first) * unit < YEAR_NS;
    UNITS.iter().map(|it| it.0).find(fits)
}

/// A time as it was recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stamp {
    /// Billionths of a unit that the value does not state.
    Number(i128),
    Nanoseconds(i128),
    /// Nanoseconds of a time without a date.
    OfDay(i128),
}

impl Stamp {
    pub(super) fn of(value: &Value) -> Option<Stamp> {
        match value {
            Value::Number(number) => {
                let whole = number.as_i128().map(|it| it * BILLION);
                whole.or_else(|| billionths(&format!("{:.9}", number.as_f64()?)))
            }
            Value::String(text) => {
                let duration = || {
                    Some(
                        humantime::parse_duration(text)
                            .ok()?
                            .as_nanos()
                            .cast_signed(),
                    )
                };
                let of_day = || date_ns(&format!("1970-01-02T{text}"));
                let stated = || {
                    let date = date_ns(text).map(Stamp::Nanoseconds);
                    date.or_else(|| of_day().map(Stamp::OfDay))
                        .or_else(|| duration().map(Stamp::Nanoseconds))
                };
                // Python writes small numbers like `1e-05`.
                let small = || {
                    billionths(&format!(
                        "{:.9}",
                        text.parse::<f64>().ok().filter(|it| it.abs() < 1.0)?
                    ))
                };
                return billionths(text)
                    .or_else(small)
                    .map(Stamp::Number)
                    .or_else(stated);
            }
            Value::Object(parts) => return seconds_and_nanos(parts).map(Stamp::Nanoseconds),
            _ => None,
        }
        .map(Stamp::Number)
    }
}

/// The nanoseconds of a time or a duration as Serde and Protocol Buffers write it. The latter leave out a part that is 0.
pub(super) fn seconds_and_nanos(parts: &serde_json::Map<String, Value>) -> Option<i128> {
    let part = |(name, count): (&String, &Value)| match name.trim_end_matches("_since_epoch") {
        "secs" | "seconds" => Some(i128::from(count.as_u64()?) * BILLION),
        "nanos" => Some(i128::from(count.as_u64()?)),
        _ => None,
    };
    parts.iter().map(part).reduce(|a, b| Some(a? + b?))?
}

/// The time with which a logger begins a line: a date, or a number.
pub(super) fn of_prefix(prefix: &str) -> Option<impl Ord + use<>> {
    let mut words = prefix
        .split([' ', '\t', '[', ']', '{'])
        .filter(|it| !it.is_empty());
    let (first, second) = (words.next()?, words.next().unwrap_or_default());
    let date = date_ns(first).or_else(|| date_ns(&format!("{first} {second}")));
    date.map(Stamp::Nanoseconds)
        .or_else(|| billionths(first).map(Stamp::Number))
}

/// Parses a decimal number.
fn billionths(text: &str) -> Option<i128> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let is_decimal = fraction.bytes().all(|it| it.is_ascii_digit());
    let whole = i128::from(whole.parse::<u64>().ok().filter(|_| is_decimal)?);
    let number = whole * BILLION + format!("{fraction:0<9.9}").parse::<i128>().ok()?;
    Some(if digits == text { number } else { -number })
}

/// Parses a date and time of RFC 3339, with any offset or none. Go's logs have slashes in the date.
fn date_ns(text: &str) -> Option<i128> {
    const DATE_LENGTH: usize = "2001-01-01T".len();
    // Java adds the name of the zone in brackets.
    let text = text.split_once('[').map_or(text, |it| it.0);
    let zone = text.get(DATE_LENGTH..)?.find(['Z', 'z', '+', '-', ' ']);
    let (local, zone) = text.split_at(zone.map_or(text.len(), |at| DATE_LENGTH + at));
    let local = humantime::parse_rfc3339_weak(&local.replace(',', ".").replace('/', "-")).ok()?;
    let offset_minutes = match zone.split_whitespace().next().unwrap_or("Z") {
        "Z" | "z" | "UTC" | "GMT" => 0,
        offset => {
            let digits = offset.strip_prefix(['+', '-'])?.replace(':', "");
            let number = i128::from(format!("{digits:0<4}").parse::<u16>().ok()?);
            let sign = if offset.starts_with('-') { -1 } else { 1 };
            sign * (number / 100 * 60 + number % 100)
        }
    };
    let local = local
        .duration_since(UNIX_EPOCH)
        .ok()?
        .as_nanos()
        .cast_signed();
    Some(local - offset_minutes * 60 * BILLION)
}

/// If times of day pass midnight: the earliest of the first day. That is taken to be so if they then span
/// at most six hours. Fails if they span more than twelve hours otherwise, since the days are then unknown.
fn first_of_day(stamps: impl Iterator<Item = Stamp>) -> Result<Option<i128>, ()> {
    let mut times: Vec<i128> = stamps
        .filter_map(|it| match it {
            Stamp::OfDay(ns) => Some(ns),
            _ => None,
        })
        .collect();
    times.sort_unstable();
    if times
        .first()
        .zip(times.last())
        .is_none_or(|(first, last)| last - first <= DAY_NS / 2)
    {
        return Ok(None);
    }
    let gap = times.windows(2).find(|it| it[1] - it[0] >= DAY_NS / 4 * 3);
    gap.map(|it| Some(it[1])).ok_or(())
}

/// The unit in which the times of a file were taken.
#[derive(Clone, Copy)]
pub(super) struct Scale {
    /// In nanoseconds.
    pub(super) unit: i128,
    /// True if the file states it, or the times are dates.
    pub(super) is_known: bool,
}

/// Sets the times of a history, part by part.
#[derive(Default)]
pub(super) struct Clock {
    /// The rows of this part that have no integer in the field `time`.
    untimed: Vec<Range<usize>>,
    /// The nanoseconds per unit, once the first part has shown them.
    unit: Option<i128>,
    /// In a mapped file: the rows whose times are not natural numbers.
    stamps: Vec<(usize, Stamp)>,
    /// In a mapped file: the unit that the mapping or the names of the fields state.
    stated: Option<i128>,
}

impl Clock {
    #[inline]
    pub(super) fn add_untimed(&mut self, row: usize) {
        match self.untimed.last_mut() {
            Some(last) if last.end == row => last.end += 1,
            _ => self.untimed.push(row..row + 1),
        }
    }

    /// Keeps the time of a row for [`Clock::apply_stamps`]. False if it is no time.
    pub(super) fn add_stamp(&mut self, row: usize, time: &Value) -> bool {
        let stamp = Stamp::of(time);
        self.stamps.extend(stamp.map(|it| (row, it)));
        stamp.is_some()
    }

    /// Takes over the stamps of another clock, whose rows begin at `first_row`.
    pub(super) fn append(&mut self, other: Clock, first_row: usize) {
        let stamps = other.stamps.into_iter();
        self.stamps
            .extend(stamps.map(|(row, it)| (first_row + row, it)));
    }

    /// Converts the times of a history whose every op has one, from these fields with their units.
    pub(super) fn apply_stamps(
        &mut self,
        history: &mut History,
        fields: &[(&str, Option<i128>)],
    ) -> Result<Scale, Unexpected> {
        let (field, stated) = fields[0];
        let times = history.time_column();
        self.stated = stated;
        let wrong = |expected: &str| {
            let names: Vec<&str> = fields.iter().map(|it| it.0).collect();
            Unexpected::new(expected, format!("others in {}", names.join(" and ")))
        };
        if fields.iter().any(|it| it.1 != stated) {
            return Err(wrong("times in one unit"));
        }
        let (first, last) = times.iter().fold((u64::MAX, 0), |(first, last), &it| {
            (it.min(first), it.max(last))
        });
        let known = stated.or(unit_of_dates(first.into(), last.into()));
        let unit = known.unwrap_or(1) as u64;
        if self.stamps.is_empty() && (last - first).checked_mul(unit).is_some() {
            history.rescale_times(first, unit);
            history.timing.unit = stated.map_or(TimeUnit::Guessed, |_| TimeUnit::Stated);
            return Ok(Scale {
                unit: unit.into(),
                is_known: known.is_some(),
            });
        }
        let mut stamps: Vec<_> = times
            .iter()
            .map(|&it| Some(Stamp::Number(i128::from(it) * BILLION)))
            .collect();
        for (row, stamp) in self.stamps.drain(..) {
            stamps[row] = Some(stamp);
        }
        let notation = |stamp: &Option<Stamp>| stamp.as_ref().map(std::mem::discriminant);
        if stamps.iter().any(|it| notation(it) != notation(&stamps[0])) {
            return Err(wrong("times in one notation, such as all 10 or all 10ms"));
        }
        let expected = "times that span at most 500 years, or a few hours without a date";
        self.convert(history, field, &stamps, true)
            .ok_or_else(|| wrong(expected))
    }

    /// Converts the times of the ops since the last call. If they cannot be read and the order
    /// depends on them, the history has no real time.
    pub(super) fn apply(&mut self, history: &mut History, is_whole: bool) {
        let untimed = std::mem::take(&mut self.untimed);
        let count: usize = untimed.iter().map(Range::len).sum();
        let may_have_clock = || {
            let is_grouped = || order::may_be_grouped(history);
            let mut fields = history.ignored_fields().peekable();
            fields.peek().is_some() && (fields.any(may_be_time) || is_grouped())
        };
        if (count == 0 && self.unit.is_none()) || (count == history.len() && !may_have_clock()) {
            return;
        }
        let mut plain: Vec<Option<Stamp>> = Vec::with_capacity(history.len());
        let times = history.time_column().iter();
        plain.extend(times.map(|&it| Some(Stamp::Number(i128::from(it) * BILLION))));
        for rows in untimed {
            plain[rows].fill(None);
        }
        let mut fields: Vec<String> = history.ignored_fields().map(str::to_owned).collect();
        if count < history.len() && !fields.iter().any(|it| it == "time") {
            fields.push("time".to_owned());
        }
        fields.sort_by_key(|it| of_field(it).map_or(usize::MAX, |(priority, _)| priority));
        let (mut doubt, mut others) = (None, Vec::new());
        for field in fields {
            let column = Column::read(history, &field, &plain);
            let is_stopped = is_whole && !column.varies() && order::may_be_grouped(history);
            if of_field(&field).is_some() && column.is_complete() && !is_stopped {
                let is_plain = field == "time" && column.stamps == plain && self.unit.is_none();
                if is_plain
                    || self
                        .convert(history, &field, &column.stamps, is_whole)
                        .is_some()
                {
                    return;
                }
            }
            doubt = doubt.or_else(|| column.doubt(history, &field));
            if may_be_time(&field) && column.varies() && column.is_steady(history) {
                others.push((field, column));
            }
        }
        // Clients that write their lines late leave no other trace than their times.
        let is_grouped = order::may_be_grouped(history);
        let are_clocks =
            is_grouped || others.len() > 1 || others.iter().any(|it| it.1.advances(history));
        let of_spans = || doubt_of_spans(history, &others).filter(|_| are_clocks);
        if let Some(doubt) = doubt.filter(|_| is_grouped).or_else(of_spans) {
            history.doubt_order(doubt);
        }
    }

    /// Replaces the times by those of a field. None if they are too far apart.
    fn convert(
        &mut self,
        history: &mut History,
        field: &str,
        stamps: &[Option<Stamp>],
        is_whole: bool,
    ) -> Option<Scale> {
        let known = || stamps.iter().flatten().copied();
        let named = of_field(field).map_or(unit_of_name(field), |(_, unit)| unit);
        let mut stated = self.stated.or(named);
        let mut evident = None;
        let first_of_day = first_of_day(known()).ok()?;
        let unit = match (known().min(), known().max()) {
            (Some(Stamp::Number(first)), Some(Stamp::Number(last))) => {
                let has_fraction = |it| matches!(it, Stamp::Number(it) if it % BILLION != 0);
                let usual = if known().any(has_fraction) {
                    BILLION
                } else {
                    1
                };
                evident = unit_of_dates(first / BILLION, last / BILLION);
                stated.or(self.unit).or(evident).unwrap_or(usual)
            }
            (Some(Stamp::Nanoseconds(_)), Some(Stamp::Nanoseconds(_)))
            | (Some(Stamp::OfDay(_)), _) => *stated.insert(1),
            _ => return None,
        };
        let nanoseconds = |stamp| match stamp {
            Stamp::Number(billionths) => billionths.saturating_mul(unit) / BILLION,
            Stamp::OfDay(count) if Some(count) < first_of_day => count + DAY_NS,
            Stamp::Nanoseconds(count) | Stamp::OfDay(count) => count,
        };
        let origin = first_of_day
            .or(known().min().map(nanoseconds))
            .filter(|_| is_whole)
            .unwrap_or(0);
        // An event of the nemesis without a time has that of the op before it.
        let mut last = 0;
        let times = stamps.iter().map(|stamp| {
            last = stamp.map_or(Some(last), |it| (nanoseconds(it) - origin).try_into().ok())?;
            Some(last)
        });
        let times = times.collect::<Option<Vec<u64>>>()?;
        history.take_times_from(field, times);
        history.timing.unit = stated.map_or(TimeUnit::Guessed, |_| TimeUnit::Stated);
        if self.unit.replace(unit).is_none() && stated.is_none() {
            let name = UNITS.iter().find(|it| it.0 == unit).map_or("", |it| it.1);
            history.note(format!("the field {field:?} was taken as a time in {name}"));
        }
        Some(Scale {
            unit,
            is_known: stated.or(evident).is_some(),
        })
    }
}

/// Why these fields together cast doubt on the order of the file. They may have the start and the end
/// of each operation, so an invocation has the least of their times and a completion the greatest.
fn doubt_of_spans(history: &History, columns: &[(String, Column)]) -> Option<String> {
    let times = history.rows().enumerate().filter_map(|(row, op)| {
        let stamps = columns.iter().filter_map(|it| it.1.stamps[row]);
        match op.type_ {
            _ if op.process == Process::Nemesis => None,
            Type::Invoke => stamps.min(),
            _ => stamps.max(),
        }
    });
    let names: Vec<String> = columns.iter().map(|it| format!("{:?}", it.0)).collect();
    (!times.is_sorted()).then(|| {
        format!(
            "the times in {} contradict the order of the ops: give each op its own time in the \
             field \"time\", name them with --field, or remove them",
            names.join(" and ")
        )
    })
}

/// The values of a field, as times.
struct Column {
    stamps: Vec<Option<Stamp>>,
    /// The first op of a client that has no time in this field.
    missing: Option<usize>,
    /// The first op of a client that has another value in it.
    unreadable: Option<usize>,
}

impl Column {
    fn read(history: &History, field: &str, plain: &[Option<Stamp>]) -> Column {
        let mut stamps = match field {
            "time" => plain.to_vec(),
            _ => vec![None; plain.len()],
        };
        let is_client = |row: usize| history.process_column()[row] != Process::NEMESIS;
        let mut unreadable = None;
        for (row, value) in history.values_of_field(field) {
            stamps[row] = Stamp::of(&value);
            if stamps[row].is_none() && is_client(row) {
                unreadable.get_or_insert(row);
            }
        }
        let missing = (0..stamps.len()).find(|&row| stamps[row].is_none() && is_client(row));
        Column {
            stamps,
            missing,
            unreadable,
        }
    }

    fn is_complete(&self) -> bool {
        self.missing.is_none()
    }

    /// Why this field casts doubt on the order of the file, if the file groups its ops.
    fn doubt(&self, history: &History, field: &str) -> Option<String> {
        let known = || self.stamps.iter().flatten();
        let has_one_notation = known().all(|it| matches!(it, Stamp::Number(_)))
            || !known().any(|it| matches!(it, Stamp::Number(_)));
        let is_unreadable_time = self.unreadable.is_some() && has_word(field, TIME_WORDS);
        if of_field(field).is_none() && !is_unreadable_time {
            let is_clock = self.is_complete()
                && !known().is_sorted()
                && self.is_steady(history)
                && self.advances(history);
            return is_clock.then(|| {
                format!(
                    "the unknown field {field:?} looks like a clock that contradicts the order of \
                     the ops: rename it to \"time\", or remove it"
                )
            });
        }
        let problem = match (self.unreadable, self.missing) {
            (Some(row), _) => format!(
                "of op {} is neither a number nor a date of RFC 3339",
                history.index(row)
            ),
            _ if !has_one_notation => "mixes numbers and dates".to_owned(),
            (None, None) if !self.varies() => "is the same in all ops".to_owned(),
            _ if known().is_sorted() => return None,
            (None, Some(row)) => format!("is missing from op {}", history.index(row)),
            (None, None) => "spans more than 500 years, or many hours without a date".to_owned(),
        };
        Some(format!(
            "the file seems to group its ops by client, and the field {field:?} {problem}"
        ))
    }

    fn varies(&self) -> bool {
        let known = || self.stamps.iter().flatten();
        known().min() != known().max()
    }

    /// True if the values never decrease within a process.
    fn is_steady(&self, history: &History) -> bool {
        self.steps(history)
            .all(|(_, before, after)| before <= after)
    }

    /// True if the values increase during some operation.
    fn advances(&self, history: &History) -> bool {
        let mut steps = self.steps(history);
        steps.any(|(type_, before, after)| type_ != Type::Invoke && before < after)
    }

    /// For each op of a client: its type, the value before it in its process, and its own.
    fn steps(&self, history: &History) -> impl Iterator<Item = (Type, Stamp, Stamp)> {
        let mut last = HashMap::new();
        let ops = history.rows().zip(&self.stamps);
        let ops = ops.filter(|(op, _)| op.process != Process::Nemesis);
        ops.filter_map(move |(op, &stamp)| {
            Some((op.type_, last.insert(op.process, stamp?)?, stamp?))
        })
    }
}
