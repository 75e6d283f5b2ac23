//! Recordings that have their answers or their arguments in a field that is not known, such as `"got"`.

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::ambiguity::{Ambiguity, Reason, is_decided};
use super::key_field::POSSIBLE_KEYS;
use super::questions::{QUESTIONS, is_initial};
use crate::history::ambiguity::{ADVICE, field_lines, quoted};
use crate::history::mapping::accesses::{self, ReadOrWrite, accesses, kinds, written_value};
use crate::history::mapping::{Kind, is_explained};
use crate::history::operation::abridged;
use crate::history::{History, Process, Type, ValueId, name};
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// So many reads show how answers are recorded.
const READS_MIN: usize = 8;

/// The unknown fields that may have the arguments or the answers.
pub(super) fn fields<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    let model = &options.model;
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
    let kinds = kinds(history);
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
    // For a suspect field: the reason, and the answers that the reads would have, if that can be checked.
    let suspicion = |field: &str| {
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
            return Some((reason(row, "the arguments"), None));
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
            return is_suspect.then(|| (reason(first, "the answers"), None));
        }
        // Real answers mostly agree with what the test expected.
        let agreeing = reads().filter(|&row| cell(row) == recorded[row]).count();
        let is_suspect = has_values && 2 * agreeing + 1 >= reads().count();
        let differing = reads()
            .find(|&row| cell(row) != recorded[row])
            .filter(|_| is_suspect)?;
        let answers: Vec<(usize, ValueId)> = reads().map(|row| (row, cell(row))).collect();
        Some((
            reason(differing, "the answers"),
            is_decided(report).then_some(answers),
        ))
    };
    let fields = history.ignored_fields().filter(|it| !is_explained(it));
    of_suspects(history, fields.filter_map(suspicion))
}

/// One reading for each suspect field, unless one of them cannot be checked.
fn of_suspects(
    history: &History,
    suspects: impl Iterator<Item = (Reason, Option<Vec<(usize, ValueId)>>)>,
) -> Option<Ambiguity<'_>> {
    let (mut reasons, mut readings) = (Vec::new(), Vec::new());
    for (reason, answers) in suspects {
        let Some(answers) = answers else {
            return Some(Ambiguity::unchecked(reason));
        };
        reasons.push(reason);
        readings.push(answers);
    }
    (!readings.is_empty()).then(|| Ambiguity {
        narrow: Some(Box::new(move |it| reasons.swap_remove(it.reading))),
        readings: readings.len(),
        read: Box::new(move |reading| {
            let mut other = history.clone();
            for &(row, answer) in &readings[reading] {
                other.set_value(row, answer);
            }
            Some(other)
        }),
        ..Ambiguity::new(Reason::default(), || None)
    })
}

/// Reads and writes that seem to spell their values differently.
pub(super) fn spellings<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    let origin = history.origin();
    let appends = history.functions().iter().any(|f| f.ends_with("append"));
    if report.verdict != Verdict::Invalid
        || !origin.is_free_form
        || !matches!(&*report.model, "register" | "kv")
        || appends
    {
        return None;
    }
    if let Some(rows) = part_of_an_argument(history) {
        let [part, whole] = rows.map(|row| {
            let op = history.op(row);
            format!("{} {} ({})", op.f, abridged(&op.value), history.place(row))
        });
        let text = format!(
            "{part} has a value that nobody wrote, but that is a part of {whole}; a mapping names a part of a field as in \
             `args.0: input`"
        );
        return Some(Ambiguity::unchecked(text.into()));
    }
    let (mut written, mut reads) = (HashSet::new(), Vec::new());
    let text = |value| name(history.values().value(value));
    for it in accesses(history) {
        if !it.is_read() {
            written.insert(text(written_value(history, it.kind, it.value)));
        } else if !it.value.is_null()
            && (written.contains(&text(it.value)) || is_initial(history, options, it.row))
        {
            return None;
        } else {
            reads.push((it.row, it.value));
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
    let text = format!(
        "none of {} reads has returned a written value, but for example {} ({}); a mapping names the field with the answers as \
         `output`, and a text around them as in `\"Some(*)\": value`",
        reads.len(),
        history.values().json(answer),
        history.place(row)
    );
    Some(Ambiguity::unchecked(text.into()))
}

/// A read or a `cas` that returns or expects what was only written within a list or an object, and that write.
fn part_of_an_argument(history: &History) -> Option<[usize; 2]> {
    // The argument of a `cas` is itself a list.
    accesses::writes(history).find(|it| {
        let json = history.values().json_bytes(it.value).unwrap_or_default();
        json.iter()
            .skip(usize::from(it.kind == Kind::Cas))
            .any(|it| b"[{".contains(it))
    })?;
    let side = |ReadOrWrite { value, kind, .. }, at: usize| {
        let pair = history.values().pair(value).filter(|_| kind == Kind::Cas);
        pair.map_or_else(|| history.values().value(value), |mut it| it[at].take())
    };
    let (mut written, mut parts) = (HashSet::new(), HashMap::new());
    for write in accesses::writes(history) {
        let value = side(write, 1);
        let inner: Vec<&Value> = match &value {
            Value::Array(items) => items.iter().collect(),
            Value::Object(fields) => fields.values().collect(),
            _ => Vec::new(),
        };
        for part in inner.into_iter().filter(|it| !it.is_null()) {
            parts.entry(name(part.clone())).or_insert(write.row);
        }
        written.insert(name(value));
    }
    let mut observations = accesses(history).filter(|it| it.is_read() || it.kind == Kind::Cas);
    observations.find_map(|it| {
        let found = name(side(it, 0));
        Some([
            it.row,
            *parts.get(&found).filter(|_| !written.contains(&found))?,
        ])
    })
}

fn reason(history: &History, field: &str, (row, value): (usize, ValueId), what: &str) -> Reason {
    let value = quoted(&name(history.values().value(value)));
    let text = format!(
        "the field {field:?} is unknown, and the verdict depends on whether it has {what}, such as \
         {value} ({}); {ADVICE}",
        history.place(row)
    );
    Reason::new(text, field_lines(field, &["input", "output", "ignore"]))
}
