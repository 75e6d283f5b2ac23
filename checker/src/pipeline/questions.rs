//! A verdict must hold for every answer to the open questions of a recording.
//!
//! An unknown outcome allows whatever any other outcome allows. So a violation is certain if it remains when all
//! open outcomes are unknown. A history is certainly valid if it remains so under the strictest outcomes: either
//! an operation succeeded, or it had no effect and saw that there was no value or another one. Most questions
//! allow only one of these two, so one more check answers them all.

use std::cell::LazyCell;

use hashbrown::HashSet;
use serde_json::{Value, json};

use super::ambiguity::{Ambiguity, Case, Objection, Proof, Reading, Reason, is_decided};
use super::conventions;
use super::initial::is_initial;
use crate::history::ambiguity::{ADVICE, OpenRow, Outcomes, quoted};
use crate::history::mapping::{Kind, most_frequent, odd_answers, odd_conditions};
use crate::history::{History, Type, ValueId, name};
use crate::model::Model;
use crate::model::options::Options;
use crate::report::details::Question;
use crate::report::{Report, Verdict};

/// Further readings are checked while they have at most this many ops together.
const SPARE_OPS: usize = 1_000;

/// The outcomes that are open.
pub(super) fn outcomes<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    match case.report.verdict {
        Verdict::Valid => strictest(case.history, &case.options.model),
        Verdict::Invalid => most_lenient(case),
        Verdict::Unknown => None,
    }
}

/// The odd values that a `cas` expects, such as `(nil)`, which may stand for no value.
pub(super) fn placeholders<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    let history = case.history;
    if !is_decided(case.report) || !history.origin().is_free_form {
        return None;
    }
    let mut conditions = odd_conditions(history);
    conditions.retain(|(_, [old, _])| !is_initial(old, case.options));
    let (first, [old, _]) = conditions.first()?;
    let value = name(old.clone());
    let field = history.fields_with("old").next().unwrap_or("value");
    let reason = format!(
        "the verdict depends on whether {} in the field {field:?} ({}) stands for no value: under `outcomes` in a mapping, give \
         it the meaning `empty` if it does, or else `ok`",
        quoted(&value),
        history.place(*first)
    );
    let lines = ["empty", "ok"].map(|it| json!({"outcomes": {field: {&value: it}}}));
    let (mut other, calls) = (history.clone(), history.calls().unwrap_or_default());
    for (row, [_, new]) in conditions {
        let end = calls.invoked_in(row as u32).and_then(|it| it.completion());
        other.replace_argument(row, end, &json!([null, new]));
    }
    Some(Ambiguity::new(Reason::new(reason, lines.into()), other))
}

/// Adds the open questions to a report that has no verdict for another reason, which they may have caused.
pub(crate) fn mention(history: &History, options: &Options, report: &mut Report) {
    if is_decided(report) || !report.details.questions.is_empty() {
        return;
    }
    let mut odd = odd_answers(history, &|_| false);
    odd.retain(|it| !is_initial(&history.value_at(it.row), options));
    let open: Vec<OpenRow> = history.open_rows().chain(odd).collect();
    if !open.is_empty() {
        let (list, stored, lines) = list(history, open);
        // A report without such lines has a reason that none is known to settle.
        if !report.details.mapping_lines.is_empty() {
            report.details.mapping_lines.extend(lines);
        }
        report.details.questions = stored;
        let reason = report.reason.take().unwrap_or_default();
        report.reason = Some(if reason.ends_with(ADVICE) {
            format!("{reason}; also open: {list}")
        } else {
            format!("{reason}; not understood: {list}; {ADVICE}")
        });
    }
}

fn strictest<'a>(history: &'a History, model: &'a Model) -> Option<Ambiguity<'a>> {
    let open: Vec<OpenRow> = history.open_rows().collect();
    open.first()?;
    let has_both = |it: &OpenRow| {
        it.outcomes.intersects(Outcomes::OK) && it.outcomes.intersects(Outcomes::NO_EFFECT)
    };
    // Each value that allows both strict outcomes gets a bit, which is set if its operations succeeded.
    let (mut bits, refusals) = (Vec::<OpenRow>::new(), refusals(history, model));
    for it in open.iter().filter(|it| has_both(it)) {
        let is_same = refusals[history.function_of(it.row)] == Some(Value::Null)
            && history.value_column()[it.row].is_null();
        if !is_same && bits.iter().all(|bit| bit.subject() != it.subject()) {
            bits.push(it.clone());
        }
        if 1 << bits.len() > (SPARE_OPS / history.len()).max(2) {
            return Some(Ambiguity::unchecked(reason(history, open, false)));
        }
    }
    let readings = (0..1_usize << bits.len()).filter_map(move |number| {
        let bits = bits.clone();
        let succeeded = move |open: &OpenRow| {
            let bit = bits.iter().position(|it| it.subject() == open.subject());
            let is_clear = has_both(open) && bit.is_some_and(|bit| number >> bit & 1 == 0);
            open.outcomes.intersects(Outcomes::OK) && !is_clear
        };
        let read = move |open: &[OpenRow]| strict(history, model, open, &succeeded);
        reading(history, open.clone(), read)
    });
    let mut ambiguity = Ambiguity::of(readings);
    ambiguity.counts = |other| other.missing_evidence().is_none();
    Some(ambiguity)
}

fn most_lenient<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    let (history, options, model) = (case.history, case.options, &case.options.model);
    let is_unclear = |f: &str| {
        !case.report.not_understood.is_empty()
            && (!model.understands(f) || Kind::of(f) == Kind::Delete)
    };
    // The initial value may stand for "no value", which a key has again after a delete.
    let deleted = LazyCell::new(|| {
        let deletes = history.writes().filter(|it| it.kind == Kind::Delete);
        deletes.map(|it| it.key).collect::<HashSet<_>>()
    });
    let is_explained = |row: usize| {
        is_initial(&history.value_at(row), options)
            && (options.initial.is_null() || !deleted.contains(&history.key_column()[row]))
    };
    let mut open = odd_answers(history, &is_unclear);
    open.retain(|odd| match model.operation(history.row(odd.row).f) {
        Some(it) if it.is_acknowledged => model.answers_of(history, it.names[0]).is_none(),
        Some(it) => it.answer.accepts_all() && !it.may_write() && !is_explained(odd.row),
        None => false,
    });
    let unwritten: HashSet<usize> = open.iter().map(|it| it.row).collect();
    let is_known = |it: &OpenRow| history.row(it.row).type_ != Type::Info;
    open.extend(history.open_rows().filter(is_known));
    let read = move |open: &[OpenRow]| lenient(history, open, &unwritten);
    Some(Ambiguity::of([reading(history, open, read)?]).with_proof(Proof::Other(None)))
}

/// The reading in which `read` has given these rows their outcomes. None if they have them already.
fn reading<'a>(
    history: &'a History,
    open: Vec<OpenRow<'a>>,
    read: impl Fn(&[OpenRow]) -> Option<History> + 'a,
) -> Option<Reading<'a>> {
    let other = read(&open)?;
    let reason = move |objection: Objection| {
        let other = objection.other;
        let is_certain = is_decided(other) || other.missing_evidence().is_some();
        let decisive = decisive(history, open, &objection, &read);
        reason(history, decisive, is_certain)
    };
    Some(Reading::Checked(other.into(), Box::new(reason)))
}

/// By function: the answer of an operation that finds no value or is refused. None if it just fails then.
fn refusals(history: &History, model: &Model) -> Vec<Option<Value>> {
    history.by_function(|f| match model.operation(f) {
        Some(it) if it.answers_a_boolean() || it.refusal.is_some() => Some(json!(false)),
        Some(it) if conventions::reads_a_counter(model, it) => Some(json!(0)),
        Some(it) if it.may_write() || it.names[0] == "poll" => None,
        Some(it) => [Value::Null, json!([])]
            .into_iter()
            .find(|empty| it.answer.accepts(empty)),
        None => (Kind::of(f) == Kind::Read).then_some(Value::Null),
    })
}

/// The row of the invocation of a completion.
fn invocation(history: &History, row: usize) -> usize {
    let processes = history.process_column();
    let before = processes[..row]
        .iter()
        .rposition(|it| *it == processes[row]);
    before.unwrap_or(row)
}

/// The history in which each of these operations has a strict outcome. None if they have it already.
fn strict(
    history: &History,
    model: &Model,
    open: &[OpenRow],
    succeeded: &dyn Fn(&OpenRow) -> bool,
) -> Option<History> {
    let (refusals, kinds) = (refusals(history, model), history.by_function(Kind::of));
    let read = kinds.iter().position(|it| *it == Kind::Read);
    let mut reading = None;
    for it @ &OpenRow { row, outcomes, .. } in open {
        let refusal = refusals[history.function_of(row)].as_ref();
        let may_lack_value = outcomes.without(Outcomes::OK) == Outcomes::ABSENT | Outcomes::FAIL;
        if let Some(read) = read.filter(|_| may_lack_value && refusal.is_none() && !succeeded(it)) {
            let reading = reading.get_or_insert_with(|| history.clone());
            reading.set_read_of_null([invocation(history, row), row], read as u16);
            continue;
        }
        // A user's model may take a flag for the answer.
        let is_flag = model.custom().is_some() && it.value == "false";
        let (type_, answer) = match refusal.or(is_flag.then_some(&Value::Bool(false))) {
            _ if succeeded(it) => (Type::Ok, None),
            refusal @ Some(_) if outcomes.intersects(Outcomes::REFUSED) => (Type::Ok, refusal),
            _ => (Type::Fail, None),
        };
        if type_ != history.row(row).type_ || answer.is_some() {
            let reading = reading.get_or_insert_with(|| history.clone());
            reading.set_type(row, type_);
            if let Some(answer) = answer {
                reading.replace_value(row, answer);
            }
        }
    }
    reading
}

/// The history in which each of these operations has the outcome that allows the most. None if they have it
/// already. The rows in `unwritten` have answers that nobody wrote.
fn lenient(history: &History, open: &[OpenRow], unwritten: &HashSet<usize>) -> Option<History> {
    let (kinds, mut reading) = (history.by_function(Kind::of), None);
    for &OpenRow { row, outcomes, .. } in open {
        let op = history.row(row);
        let found_nothing = kinds[history.function_of(row)] == Kind::Read
            && outcomes == Outcomes::OK | Outcomes::ABSENT
            && (op.value.is_null() || unwritten.contains(&row));
        let has_no_effect = op.type_ == Type::Fail && outcomes.is_within(Outcomes::NO_EFFECT);
        if found_nothing && !op.value.is_null() {
            let reading = reading.get_or_insert_with(|| history.clone());
            reading.set_value(row, ValueId::NULL);
        } else if !found_nothing && !has_no_effect {
            let reading = reading.get_or_insert_with(|| history.clone());
            reading.set_type(row, Type::Info);
            reading.set_value(row, history.row(invocation(history, row)).value);
        }
    }
    reading
}

/// Narrows the questions down to those on the keys of a violation, and in a short history to those that change
/// the verdict by themselves.
fn decisive<'a>(
    history: &History,
    mut open: Vec<OpenRow<'a>>,
    objection: &Objection,
    read: &dyn Fn(&[OpenRow]) -> Option<History>,
) -> Vec<OpenRow<'a>> {
    let keys = match objection.own.verdict {
        Verdict::Invalid => objection.own.keys.iter(),
        _ => objection.other.keys.iter(),
    };
    let keys: HashSet<_> = keys.map(|it| history.values().find(&it.key)).collect();
    let is_near = |it: &OpenRow| keys.contains(&Some(history.key_column()[it.row]));
    if open.iter().any(is_near) {
        open.retain(is_near);
    }
    if history.len() > SPARE_OPS {
        return open;
    }
    open.sort_by(|one, other| one.subject().cmp(&other.subject()));
    let groups: Vec<&[OpenRow]> = open.chunk_by(|a, b| a.subject() == b.subject()).collect();
    if groups.len() == 1 || groups.len() * history.len() > SPARE_OPS {
        return open;
    }
    let changes = |group: &&[OpenRow]| read(group).is_some_and(|it| (objection.changes)(&it));
    let alone: Vec<&[OpenRow]> = groups.into_iter().filter(changes).collect();
    if alone.is_empty() {
        open
    } else {
        alone.concat()
    }
}

/// `is_certain` is false if the other reading has no verdict.
fn reason(history: &History, open: Vec<OpenRow>, is_certain: bool) -> Reason {
    let (list, stored, lines) = list(history, open);
    let verb = if is_certain { "depends" } else { "may depend" };
    Reason {
        text: format!("the verdict {verb} on the meaning of {list}; {ADVICE}"),
        lines,
        questions: stored,
        possible_keys: Vec::new(),
    }
}

/// The most frequent questions: in words, for the details of a report, and as lines of a mapping.
fn list(history: &History, mut open: Vec<OpenRow>) -> (String, Vec<Question>, Vec<Value>) {
    const NAMED_MAX: usize = 3;
    const STORED_MAX: usize = 20;
    open.sort_by_key(|it| it.row);
    let counts = most_frequent(&open, |&it| it.subject());
    let (mut named, mut stored, mut lines) = (Vec::new(), Vec::new(), Vec::new());
    for (it, count) in counts.iter().take(STORED_MAX) {
        let ((field, value), outcomes) = (it.subject(), it.outcomes.names());
        stored.push(Question {
            field: field.to_owned(),
            value: value.to_owned(),
            outcomes: outcomes.iter().map(|&it| it.to_owned()).collect(),
            count: *count as u64,
        });
        let line = |outcome| json!({"outcomes": {field: {value: outcome}}});
        lines.extend(outcomes.into_iter().map(line));
        named.push(match count - 1 {
            0 => format!("{it} ({})", history.place(it.row)),
            more => format!("{it} ({} and {more} more)", history.place(it.row)),
        });
    }
    named.truncate(NAMED_MAX);
    let others = match counts.len() - named.len() {
        0 => String::new(),
        1 => " and 1 other value".to_owned(),
        more => format!(" and {more} other values"),
    };
    (named.join(", ") + &others, stored, lines)
}
