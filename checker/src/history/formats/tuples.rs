//! Jepsen's independent tuples: values of the form `[key value]`.

use serde_json::Value;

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
    for row in 0..history.len() {
        let op = history.row(row);
        if op.process != Process::Nemesis
            && let Some(pair) = tuple(history, op)
        {
            let [key, value] = pair.map(|it| history.values_mut().intern(&it));
            history.set_key(row, key);
            history.set_value(row, value);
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
            let is_name = |[key, _]: [Value; 2]| key.is_string() || key.is_number();
            op.key.is_null() && op.f != "cas" && tuple(history, op).is_some_and(is_name)
        })
}

/// The key and the value of an op. A `cas` may also be `[key old new]`.
fn tuple(history: &History, op: Row) -> Option<[Value; 2]> {
    history.values().pair(op.value).or_else(|| {
        let json = history
            .values()
            .json_bytes(op.value)
            .filter(|_| op.f == "cas")?;
        let [key, old, new]: [Value; 3] = serde_json::from_slice(json).ok()?;
        Some([key, vec![old, new].into()])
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
        let Some([key, value]) = tuple(history, row) else {
            return false;
        };
        let pair = value.as_array().filter(|pair| pair.len() == 2);
        let is_empty = value.is_null() || pair.is_some_and(|it| it.iter().all(Value::is_null));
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
