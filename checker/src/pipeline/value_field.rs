//! Recordings that have their answers or their arguments in a field that is not known, such as `"got"`.

use hashbrown::{HashMap, HashSet};

use super::ambiguity::{Ambiguity, Case, Reading, Reason, is_decided};
use super::conventions::{is_of_registers, reads_values};
use super::initial::is_initial;
use crate::history::ambiguity::{ADVICE, field_lines, quoted};
use crate::history::mapping::Kind;
use crate::history::mapping::accesses::Access;
use crate::history::operation::abridged;
use crate::history::{History, ValueId, name};
use crate::model::Model;
use crate::model::operation::list;
use crate::report::Verdict;

/// So many reads show how answers are recorded.
const READS_MIN: usize = 8;

/// The unknown fields that may have the arguments or the answers.
pub(super) fn fields<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    let (history, model, report) = (case.history, &case.options.model, case.report);
    // Values in an unknown field also look like outcomes or keys, and this is the better explanation.
    let is_open = !report.details.questions.is_empty() || !report.details.possible_keys.is_empty();
    let can_check = is_decided(report);
    let fields = history.unexplained_fields();
    let readings = fields.filter_map(move |field| reading(history, model, field, can_check));
    (history.origin().is_free_form && (can_check || is_open)).then(|| Ambiguity::of(readings))
}

/// The reading in which a field has the arguments or the answers. None if its values do not suggest that.
fn reading<'a>(
    history: &History,
    model: &Model,
    field: &str,
    can_check: bool,
) -> Option<Reading<'a>> {
    let column = history.ignored_column(field);
    let cell = |it: Access| column[it.row];
    let is_set = |value: &ValueId| !history.values().is_zero(*value);
    let reason = |example: Access, what: &str| {
        let (value, place) = (
            quoted(&history.text(cell(example))),
            history.place(example.row),
        );
        let text = format!(
            "the field {field:?} is unknown, and the verdict depends on whether it has {what}, such as {value} ({place}); {ADVICE}"
        );
        Reason::new(text, field_lines(field, &["input", "output", "ignore"]))
    };
    let is_blank = |it: Access| it.kind == Kind::Other && it.value.is_null();
    let Some(first) = history.reads().find(|it| is_set(&cell(*it))) else {
        let lacks_argument = |it: &Access| {
            let is_blank_cas =
                it.kind == Kind::Cas && history.values().json(it.value).ends_with(",null]");
            let operation = || model.operation(history.row(it.row).f);
            (is_blank(*it) || is_blank_cas)
                && operation().is_some_and(|it| !it.argument.is_ignored())
        };
        let mut writes = history.writes().filter(|it| !cell(*it).is_null());
        let example = writes.find(lacks_argument)?;
        return Some(Reading::Unchecked(reason(example, "the arguments")));
    };
    // Writes may have an acknowledgement in it.
    let mut of_writes = history.writes().map(cell).filter(is_set);
    let acknowledgement = of_writes.next();
    let is_for_reads =
        acknowledgement != Some(cell(first)) && of_writes.all(|it| Some(it) == acknowledgement);
    let has_answers = history.reads().any(|it| is_set(&it.value));
    if has_answers && !is_for_reads {
        return None;
    }
    let written: HashSet<ValueId> = history.writes().map(|it| it.value).collect();
    let answers = || history.reads().map(cell).filter(is_set);
    let has_values = 2 * answers().filter(|it| written.contains(it)).count() >= answers().count();
    if !has_answers {
        let may_be_derived = acknowledgement.is_none() || !is_of_registers(model.name());
        let varies = column.iter().any(|it| *it != column[0]);
        let is_suspect = history.writes().any(is_blank)
            || (varies && has_values)
            || (is_for_reads && may_be_derived);
        return is_suspect.then(|| Reading::Unchecked(reason(first, "the answers")));
    }
    // Real answers mostly agree with what the test expected.
    let differing: Vec<Access> = history.reads().filter(|it| cell(*it) != it.value).collect();
    let is_suspect = has_values && 2 * differing.len() <= history.reads().count() + 1;
    let reason = reason(*differing.first().filter(|_| is_suspect)?, "the answers");
    if !can_check {
        return Some(Reading::Unchecked(reason));
    }
    let mut other = history.clone();
    for read in differing {
        other.set_value(read.row, cell(read));
    }
    Some(Reading::new(reason, other))
}

/// Reads and writes that seem to spell their values differently.
pub(super) fn spellings<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    let (history, report) = (case.history, case.report);
    let is_invalid = report.verdict == Verdict::Invalid;
    if !(is_invalid && history.origin().is_free_form && reads_values(&report.model, history)) {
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
        return Some(Ambiguity::unchecked(text));
    }
    let (mut written, mut reads) = (HashSet::new(), Vec::new());
    for it in history.accesses() {
        let text = history.text(history.written_value(it.kind, it.value));
        if !it.is_read() {
            written.insert(text);
        } else if it.value.is_null() {
            // A system can lose everything, so answers of null only count if the real ones may be in another field.
            reads.extend((!history.origin().names_answers()).then_some(it));
        } else if written.contains(&text) || is_initial(&history.value_at(it.row), case.options) {
            return None;
        } else {
            reads.push(it);
        }
    }
    let example = reads.iter().min_by_key(|it| it.value.is_null())?;
    let text = format!(
        "none of {} reads has returned a written value, but for example {} ({}); a mapping names the field with the answers as \
         `output`, and a text around them as in `\"Some(*)\": value`",
        reads.len(),
        history.values().json(example.value),
        history.place(example.row)
    );
    (reads.len() >= READS_MIN).then(|| Ambiguity::unchecked(text))
}

/// A read or a `cas` that returns or expects what was only written within a list or an object, and that write.
fn part_of_an_argument(history: &History) -> Option<[usize; 2]> {
    history.writes().find(|write| {
        let json = history.values().json_bytes(write.value).unwrap_or_default();
        // The argument of a `cas` is itself a list.
        let mut inner = json.iter().skip(usize::from(write.kind == Kind::Cas));
        inner.any(|it| b"[{".contains(it))
    })?;
    let side = |it: Access, at: usize| {
        let pair = history
            .values()
            .pair(it.value)
            .filter(|_| it.kind == Kind::Cas);
        pair.map_or_else(|| history.value_at(it.row), |mut pair| pair[at].take())
    };
    let (mut written, mut parts) = (HashSet::new(), HashMap::new());
    for write in history.writes() {
        let value = side(write, 1);
        let fields = value.as_object().into_iter().flat_map(|it| it.values());
        for part in fields.chain(list(&value)).filter(|it| !it.is_null()) {
            parts.entry(name(part.clone())).or_insert(write.row);
        }
        written.insert(name(value));
    }
    parts.retain(|part, _| !written.contains(part));
    let observes = |it: &Access| it.is_read() || it.kind == Kind::Cas;
    let mut observations = history.accesses().filter(observes);
    observations.find_map(|it| Some([it.row, *parts.get(&name(side(it, 0)))?]))
}
