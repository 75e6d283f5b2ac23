//! Jepsen's independent tuples: values of the form `[key value]`.

use crate::history::json::Json;
use crate::history::{History, Process, Row, Subject, Type};

/// Splits tuples into key and value. If it is not known yet whether values are tuples, decides
/// that.
pub(crate) fn split(history: &mut History, independent: &mut Option<bool>) {
    if independent.is_none() {
        if *independent.insert(has_tuples(history)) {
            history.note(
                "values were read as [key value]; --independent=false reads them as they are"
                    .into(),
            );
        } else if may_have_tuples(history) {
            history.leave_open(Subject::Tuples);
        }
    }
    if *independent == Some(false) {
        return;
    }
    // The parts of a value are stored while they are looked at, so they are taken from a copy.
    let mut copy = Vec::new();
    for row in 0..history.len() {
        let op = history.row(row);
        if op.process == Process::Nemesis {
            continue;
        }
        let is_cas = op.f == "cas";
        copy.clear();
        copy.extend_from_slice(history.values().json_bytes(op.value).unwrap_or_default());
        let Some(tuple) = Tuple::of(Json::Text(&copy), is_cas) else {
            continue;
        };

        let values = history.values_mut();
        let key = values.intern_view(tuple.key);
        let value = match tuple.rest {
            Rest::Value(value) => values.intern_view(value),
            Rest::OldAndNew(pair) => values.intern(&pair.into_iter().map(Json::to_value).collect()),
        };
        history.set_key(row, key);
        history.set_value(row, value);
    }
}

struct Tuple<'a> {
    key: Json<'a>,
    rest: Rest<'a>,
}

enum Rest<'a> {
    Value(Json<'a>),
    /// A `cas` may also be `[key old new]`.
    OldAndNew([Json<'a>; 2]),
}

impl<'a> Tuple<'a> {
    fn of(value: Json<'a>, is_cas: bool) -> Option<Self> {
        let mut items = value.items();
        let key = items.next()?;
        let second = items.next()?;
        let rest = match items.next() {
            None => Rest::Value(second),
            Some(new) if is_cas && items.next().is_none() => Rest::OldAndNew([second, new]),
            Some(_) => return None,
        };
        Some(Tuple { key, rest })
    }

    fn of_row(history: &'a History, op: Row) -> Option<Self> {
        Tuple::of(history.values().view(op.value), op.f == "cas")
    }

    /// The parts of the value, if it is a pair itself.
    fn pair(&self) -> Option<[Json<'a>; 2]> {
        match self.rest {
            Rest::Value(value) => value.as_tuple(),
            Rest::OldAndNew(pair) => Some(pair),
        }
    }
}

impl History {
    /// The history in which the values are `[key value]`.
    pub(crate) fn with_tuples_split(&self) -> History {
        let mut other = self.clone();
        split(&mut other, &mut Some(true));
        other
    }
}

/// True if no op has a key, and every value is null or a pair that begins with a text or a number. Writes need a key too,
/// so pairs in reads alone are no sign.
fn may_have_tuples(history: &History) -> bool {
    let mut ops = history
        .rows()
        .filter(|op| op.process != Process::Nemesis && !op.value.is_null());
    let mut written = history
        .rows()
        .filter(|op| op.process != Process::Nemesis && op.f != "read");
    written.any(|op| !op.value.is_null())
        && ops.all(|op| {
            let is_name = |tuple: Tuple| {
                let key = tuple.key.to_value();
                key.is_string() || key.is_number()
            };
            op.key.is_null() && op.f != "cas" && Tuple::of_row(history, op).is_some_and(is_name)
        })
}

/// True if all arguments are pairs or null, and one shows that they are tuples: `[key null]`,
/// `[key [null null]]` for values with versions, or `[key [old new]]` of a `cas`.
fn has_tuples(history: &History) -> bool {
    let (mut is_certain, mut is_likely, mut has_null) = (false, false, false);
    for row in history.rows() {
        if row.process == Process::Nemesis || row.type_ != Type::Invoke {
            continue;
        }
        if row.value.is_null() {
            has_null = true;
            continue;
        }
        let Some(tuple) = Tuple::of_row(history, row) else {
            return false;
        };
        let key = tuple.key;
        let pair = tuple.pair();
        let is_empty =
            matches!(tuple.rest, Rest::Value(Json::NULL)) || pair == Some([Json::NULL; 2]);
        let is_cas = row.f == "cas" && !is_empty;
        if key.is_null() || !row.key.is_null() || (is_cas && pair.is_none()) {
            return false;
        }
        match row.f {
            // A cas from one pair to another is not a tuple.
            "cas" => is_certain |= is_cas && !key.is_array(),
            "read" => is_certain |= is_empty,
            _ => is_likely |= is_empty,
        }
    }
    is_certain || (is_likely && !has_null)
}
