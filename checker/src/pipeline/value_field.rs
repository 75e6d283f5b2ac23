//! Recordings that have their answers or their arguments in a field that is not known, such as `"got"`.

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::key_field::POSSIBLE_KEYS;
use super::questions::{QUESTIONS, is_initial};
use crate::history::mapping::{Kind, is_explained, written_value};
use crate::history::operation::abridged;
use crate::history::question::{ADVICE, quoted};
use crate::history::{History, Process, Type, ValueId, name};
use crate::model::Model;
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// So many reads show how answers are recorded.
const READS_MIN: usize = 8;

/// The reason for an unknown verdict, if an unknown field may hold values that change it.
pub(super) fn doubt(
    history: &History,
    model: &Model,
    report: &Report,
    check: &dyn Fn(&History) -> Report,
) -> Option<String> {
    let verdict = report.verdict;
    // Values in an unknown field also look like outcomes or keys, and this is the better explanation.
    let has_other_reason = verdict == Verdict::Unknown
        && report.details[QUESTIONS].is_null()
        && report.details[POSSIBLE_KEYS].is_null();
    if has_other_reason
        || !history.origin().is_free_form
        || history.ignored_fields().next().is_none()
    {
        return None;
    }
    let kinds: Vec<Kind> = history.functions().iter().map(|f| Kind::of(f)).collect();
    let is_read = |row: &usize| kinds[history.function_of(*row)] == Kind::Read;
    let rows = |type_| {
        (0..history.len()).filter(move |&row| {
            let op = history.row(row);
            op.type_ == type_ && op.process != Process::Nemesis
        })
    };
    let reads = || rows(Type::Ok).filter(is_read);
    let writes = || rows(Type::Invoke).filter(|it| !is_read(it));
    let recorded = history.value_column();
    let is_zero = |value: ValueId| history.values().is_zero(value);
    let has_answers = reads().any(|row| !is_zero(recorded[row]));
    let operations = model.operations_of(history);
    let mut fields = history.ignored_fields().filter(|it| !is_explained(it));
    fields.find_map(|field| {
        let column = history.ignored_column(field);
        let cell = |row: usize| column[row];
        let reason = |row: usize, what| reason(history, field, (row, cell(row)), what);
        let Some(first) = reads().find(|&row| !is_zero(cell(row))) else {
            let lacks_argument = |row: &usize| {
                let function = history.function_of(*row);
                let takes_one = operations[function].is_some_and(|it| !it.argument.is_ignored());
                takes_one
                    && match kinds[function] {
                        Kind::Cas => history.values().json(recorded[*row]).ends_with(",null]"),
                        kind => kind == Kind::Other && recorded[*row].is_null(),
                    }
            };
            let row = writes()
                .filter(lacks_argument)
                .find(|&row| !cell(row).is_null())?;
            return Some(reason(row, "the arguments"));
        };
        // Writes may have an acknowledgement in it.
        let mut of_writes = writes().map(cell).filter(|it| !is_zero(*it));
        let acknowledgement = of_writes.next();
        let is_for_reads =
            acknowledgement != Some(cell(first)) && of_writes.all(|it| Some(it) == acknowledgement);
        if has_answers && !is_for_reads {
            return None;
        }
        let written: HashSet<ValueId> = writes()
            .map(|row| recorded[row])
            .filter(|it| !it.is_null())
            .collect();
        let answers = || reads().map(cell).filter(|it| !is_zero(*it));
        let has_values =
            2 * answers().filter(|it| written.contains(it)).count() >= answers().count();
        if !has_answers {
            let lacks_values = writes().any(|row| {
                recorded[row].is_null() && kinds[history.function_of(row)] == Kind::Other
            });
            let may_be_derived =
                acknowledgement.is_none() || !matches!(model.name, "register" | "kv");
            let varies = column.iter().any(|it| *it != column[0]);
            let is_suspect =
                lacks_values || (varies && has_values) || (is_for_reads && may_be_derived);
            return is_suspect.then(|| reason(first, "the answers"));
        }
        // Real answers mostly agree with what the test expected.
        let agreeing = reads().filter(|&row| cell(row) == recorded[row]).count();
        let is_suspect = has_values && 2 * agreeing + 1 >= reads().count();
        let differing = reads()
            .find(|&row| cell(row) != recorded[row])
            .filter(|_| is_suspect)?;
        let mut other = history.clone();
        reads().for_each(|row| other.set_value(row, cell(row)));
        (verdict == Verdict::Unknown || check(&other).verdict != verdict)
            .then(|| reason(differing, "the answers"))
    })
}

/// The reason to doubt a violation if reads and writes seem to spell their values or their keys differently.
pub(super) fn unrelated_answers(
    history: &History,
    options: &Options,
    report: &Report,
) -> Option<String> {
    let origin = history.origin();
    let appends = history.functions().iter().any(|f| f.ends_with("append"));
    if report.verdict != Verdict::Invalid
        || !origin.is_free_form
        || !matches!(&*report.model, "register" | "kv")
        || appends
    {
        return None;
    }
    let kinds: Vec<Kind> = history.functions().iter().map(|f| Kind::of(f)).collect();
    if let Some(row) =
        read_of_another_key(history, &kinds).filter(|it| !is_initial(history, options, *it))
    {
        let key = history.values().json(history.row(row).key);
        return Some(format!(
            "many reads return values of other keys than their own, such as {key} ({}), which nobody writes; in a mapping, \
             `url.path: key` leaves out the parameters of a URL",
            history.place(row)
        ));
    }
    if let Some(rows) = part_of_an_argument(history, &kinds) {
        let [part, whole] = rows.map(|row| {
            let op = history.op(row);
            format!("{} {} ({})", op.f, abridged(&op.value), history.place(row))
        });
        return Some(format!(
            "{part} has a value that nobody wrote, but that is a part of {whole}; a mapping names a part of a field as in \
             `args.0: input`"
        ));
    }
    let (mut written, mut reads) = (HashSet::new(), Vec::new());
    let text = |value| name(history.values().value(value));
    for (row, op) in history.rows().enumerate() {
        match (op.type_, kinds[history.function_of(row)]) {
            (Type::Ok, Kind::Read)
                if !op.value.is_null()
                    && (written.contains(&text(op.value)) || is_initial(history, options, row)) =>
            {
                return None;
            }
            (Type::Ok, Kind::Read) => reads.push((row, op.value)),
            (Type::Invoke, kind) if kind != Kind::Read => {
                written.insert(text(written_value(history, kind, op.value)));
            }
            _ => {}
        }
    }
    // A system can lose everything, so answers of null only count if the real ones may be in another field.
    if origin.names_answers() {
        reads.retain(|it| !it.1.is_null());
    }
    let &(row, answer) = reads
        .iter()
        .min_by_key(|it| it.1.is_null())
        .filter(|_| reads.len() >= READS_MIN)?;
    Some(format!(
        "none of {} reads has returned a written value, but for example {} ({}); a mapping names the field with the answers as \
         `output`, and a text around them as in `\"Some(*)\": value`",
        reads.len(),
        history.values().json(answer),
        history.place(row)
    ))
}

/// A read or a `cas` that returns or expects what was only written within a list or an object, and that write.
fn part_of_an_argument(history: &History, kinds: &[Kind]) -> Option<[usize; 2]> {
    let ops = || {
        history
            .rows()
            .enumerate()
            .map(|(row, op)| (row, op, kinds[history.function_of(row)]))
    };
    let writes = || ops().filter(|(_, op, kind)| op.type_ == Type::Invoke && *kind != Kind::Read);
    // The argument of a `cas` is itself a list.
    writes().find(|(_, op, kind)| {
        let json = history.values().json_bytes(op.value).unwrap_or_default();
        json.iter()
            .skip(usize::from(*kind == Kind::Cas))
            .any(|it| b"[{".contains(it))
    })?;
    let side = |value: ValueId, kind: Kind, at: usize| {
        let pair = history.values().pair(value).filter(|_| kind == Kind::Cas);
        pair.map_or_else(|| history.values().value(value), |mut it| it[at].take())
    };
    let (mut written, mut parts) = (HashSet::new(), HashMap::new());
    for (row, op, kind) in writes() {
        let value = side(op.value, kind, 1);
        let inner: Vec<&Value> = match &value {
            Value::Array(items) => items.iter().collect(),
            Value::Object(fields) => fields.values().collect(),
            _ => Vec::new(),
        };
        for part in inner.into_iter().filter(|it| !it.is_null()) {
            parts.entry(name(part.clone())).or_insert(row);
        }
        written.insert(name(value));
    }
    let mut observations = ops().filter(|(_, op, kind)| {
        matches!(
            (op.type_, kind),
            (Type::Ok, Kind::Read) | (Type::Invoke, Kind::Cas)
        )
    });
    observations.find_map(|(row, op, kind)| {
        let found = name(side(op.value, kind, 0));
        Some([
            row,
            *parts.get(&found).filter(|_| !written.contains(&found))?,
        ])
    })
}

/// A read of a key that nobody writes, if many such reads return values that were written. Reads may spell their keys differently.
fn read_of_another_key(history: &History, kinds: &[Kind]) -> Option<usize> {
    let ops = |type_, of_reads| {
        let rows = history.rows().enumerate();
        rows.filter(move |(row, op)| {
            op.type_ == type_ && (kinds[history.function_of(*row)] == Kind::Read) == of_reads
        })
    };
    let keys: HashSet<ValueId> = ops(Type::Invoke, false).map(|it| it.1.key).collect();
    let written = std::cell::LazyCell::new(|| {
        let writes = ops(Type::Invoke, false);
        writes
            .map(|(row, op)| written_value(history, kinds[history.function_of(row)], op.value))
            .collect::<HashSet<_>>()
    });
    let mut strays = ops(Type::Ok, true).filter(|(_, op)| {
        !keys.contains(&op.key)
            && !history.values().is_zero(op.value)
            && written.contains(&op.value)
    });
    strays.nth(READS_MIN - 1).map(|it| it.0)
}

fn reason(history: &History, field: &str, (row, value): (usize, ValueId), what: &str) -> String {
    let value = quoted(&name(history.values().value(value)));
    format!(
        "the field {field:?} is unknown, and the verdict depends on whether it has {what}, such as \
         {value} ({}); {ADVICE}",
        history.place(row)
    )
}
