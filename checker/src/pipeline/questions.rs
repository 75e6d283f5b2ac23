//! A verdict must hold for every answer to the open questions of a recording.
//!
//! An unknown outcome allows whatever any other outcome allows. So a violation is certain if it remains when all
//! open outcomes are unknown. A history is certainly valid if it remains so under the strictest outcomes: either
//! an operation succeeded, or it had no effect and saw that there was no value or another one. Most questions
//! allow only one of these two, so one more check answers them all.

use std::rc::Rc;

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::ambiguity::{Ambiguity, MAPPING_LINES, Objection, Proof, Reason, is_decided};
use super::conventions;
use super::recording::field_with;
use crate::history::ambiguity::{ADVICE, Outcomes, Question, quoted};
use crate::history::mapping::{Kind, accesses, odd_answers, odd_answers_besides, odd_conditions};
use crate::history::{History, Type, ValueId, name};
use crate::model::Model;
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// A completion, and the question about it.
type Open<'a> = (usize, &'a Question);

/// The field of a report's details for the questions that keep it from a verdict.
pub(super) const QUESTIONS: &str = "questions";

/// Further readings are checked while they have at most this many ops together.
const SPARE_OPS: usize = 1_000;

/// The outcomes that are open.
pub(super) fn outcomes<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    match report.verdict {
        Verdict::Valid => strictest(history, &options.model),
        Verdict::Invalid => most_lenient(history, options, report),
        Verdict::Unknown => None,
    }
}

/// The odd values that a `cas` expects, such as `(nil)`, which may stand for no value.
pub(super) fn placeholders<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    if report.verdict == Verdict::Unknown || !history.origin().is_free_form {
        return None;
    }
    let pair = |row: usize| {
        history
            .values()
            .pair(history.row(row).value)
            .unwrap_or_default()
    };
    let mut rows = odd_conditions(history);
    rows.retain(|row| !is_initial_value(&pair(*row)[0], options));
    let first = *rows.first()?;
    let value = name(pair(first)[0].take());
    let field = field_with(history, "old").unwrap_or("value");
    let reason = format!(
        "the verdict depends on whether {} in the field {field:?} ({}) stands for no value: under `outcomes` in a mapping, give \
         it the meaning `empty` if it does, or else `ok`",
        quoted(&value),
        history.place(first)
    );
    let lines = ["empty", "ok"].map(|it| json!({"outcomes": {field: {&value: it}}}));
    let read = move || {
        let mut other = history.clone();
        for call in history.calls().unwrap_or_default().iter() {
            let row = call.invoke as usize;
            if rows.binary_search(&row).is_ok() {
                let argument = other.values_mut().intern(&json!([null, pair(row)[1]]));
                let echo = call
                    .completion()
                    .filter(|end| history.row(*end).value == history.row(row).value);
                for row in echo.into_iter().chain([row]) {
                    other.set_value(row, argument);
                }
            }
        }
        Some(other)
    };
    Some(Ambiguity::new(Reason::new(reason, lines.into()), read))
}

/// Adds the open questions to a report that has no verdict for another reason, which they may have caused.
pub(crate) fn mention(history: &History, options: &Options, report: &mut Report) {
    if report.verdict != Verdict::Unknown || !report.details[QUESTIONS].is_null() {
        return;
    }
    let mut odd = odd_answers(history);
    odd.retain(|it| !is_initial(history, options, it.0));
    let open: Vec<Open> = history
        .open_rows()
        .chain(odd.iter().map(|it| (it.0, &it.1)))
        .collect();
    if !open.is_empty() {
        let (list, stored, lines) = list(history, &open);
        // A report without such lines has a reason that none is known to settle.
        if let Some(Value::Array(known)) = report.details.get_mut(MAPPING_LINES) {
            known.extend(lines);
        }
        report.details[QUESTIONS] = stored;
        let reason = report.reason.take().unwrap_or_default();
        report.reason = Some(if reason.ends_with(ADVICE) {
            format!("{reason}; also open: {list}")
        } else {
            format!("{reason}; not understood: {list}; {ADVICE}")
        });
    }
}

fn strictest<'a>(history: &'a History, model: &'a Model) -> Option<Ambiguity<'a>> {
    let open: Vec<Open> = history.open_rows().collect();
    open.first()?;
    // Each question that allows both strict outcomes gets a bit, which is set if its operations succeeded.
    let mut bits: HashMap<(&str, &str), usize> = HashMap::new();
    let has_both = |it: &Question| {
        it.outcomes.intersects(Outcomes::OK) && it.outcomes.intersects(Outcomes::NO_EFFECT)
    };
    let refusals = refusals(history, model);
    for &(row, question) in open.iter().filter(|it| has_both(it.1)) {
        let answer = refusals[history.function_of(row)].as_ref();
        if answer != Some(&Value::Null) || !history.value_column()[row].is_null() {
            let next = bits.len();
            bits.entry((&question.field, &question.value))
                .or_insert(next);
        }
    }
    let readings = 1_usize << bits.len().min(31);
    if readings > (SPARE_OPS / history.len()).max(2) {
        return Some(Ambiguity::unchecked(reason(history, &open, false)));
    }
    let read = move |reading: usize, open: &[Open]| {
        let succeeded = |question: &Question| match bits.get(&(&*question.field, &*question.value))
        {
            Some(bit) if has_both(question) => reading >> bit & 1 == 1,
            _ => question.outcomes.intersects(Outcomes::OK),
        };
        strict(history, model, open, &succeeded)
    };
    Some(Ambiguity {
        readings,
        counts: |other| other.missing_evidence().is_none(),
        ..of_outcomes(history, None, read)
    })
}

fn most_lenient<'a>(
    history: &'a History,
    options: &Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    let model = &options.model;
    let is_unclear = |f: &str| {
        !report.not_understood.is_empty() && (!model.understands(f) || Kind::of(f) == Kind::Delete)
    };
    let mut odd = odd_answers_besides(history, &is_unclear);
    // The initial value may stand for "no value", which a key has again after a delete.
    let deleted = std::cell::LazyCell::new(|| {
        let deletes = accesses::writes(history).filter(|it| it.kind == Kind::Delete);
        deletes.map(|it| it.key).collect::<HashSet<_>>()
    });
    let is_explained = |row: usize| {
        is_initial(history, options, row)
            && (options.initial.is_null() || !deleted.contains(&history.key_column()[row]))
    };
    odd.retain(|(row, _)| match model.operation(history.row(*row).f) {
        Some(it) if it.is_acknowledged => model.answers_of(history, it.names[0]).is_none(),
        Some(it) => it.answer.accepts_all() && !it.may_write() && !is_explained(*row),
        None => false,
    });
    if odd.is_empty() && history.open_rows().len() == 0 {
        return None;
    }
    let unwritten: HashSet<usize> = odd.iter().map(|it| it.0).collect();
    Some(Ambiguity {
        proof: Proof::Other(None),
        ..of_outcomes(history, Some(odd), move |_, open| {
            lenient(history, open, &unwritten)
        })
    })
}

/// `read` gives some operations their outcomes in a reading. With `odd` answers, those that are taken as unknown are left out.
fn of_outcomes<'a>(
    history: &'a History,
    odd: Option<Vec<(usize, Question)>>,
    read: impl Fn(usize, &[Open]) -> Option<History> + 'a,
) -> Ambiguity<'a> {
    fn open<'b>(history: &'b History, odd: Option<&'b [(usize, Question)]>) -> Vec<Open<'b>> {
        let all = odd.into_iter().flatten().map(|it| (it.0, &it.1));
        let is_left = |it: &Open| odd.is_none() || history.row(it.0).type_ != Type::Info;
        all.chain(history.open_rows()).filter(is_left).collect()
    }
    let shared = Rc::new((odd, read));
    let for_reason = Rc::clone(&shared);
    Ambiguity {
        narrow: Some(Box::new(move |objection| {
            let (odd, read) = &*for_reason;
            let decisive = decisive(history, &open(history, odd.as_deref()), objection, read);
            let other = objection.other;
            reason(
                history,
                &decisive,
                is_decided(other) || other.missing_evidence().is_some(),
            )
        })),
        read: Box::new(move |reading| shared.1(reading, &open(history, shared.0.as_deref()))),
        ..Ambiguity::new(Reason::default(), || None)
    }
}

pub(super) fn is_initial(history: &History, options: &Options, row: usize) -> bool {
    is_initial_value(&history.values().value(history.row(row).value), options)
}

fn is_initial_value(value: &Value, options: &Options) -> bool {
    let mut by_key = options.initial.as_object().into_iter().flatten();
    *value == options.initial
        || by_key.any(|it| it.1 == value)
        || (*value == "" && options.model.name == "kv")
}

/// By function: the answer of an operation that finds no value or is refused. None if it just fails then.
fn refusals(history: &History, model: &Model) -> Vec<Option<Value>> {
    let refusal = |f: &String| match model.operation(f) {
        Some(it) if it.answers_a_boolean() || it.refusal.is_some() => Some(json!(false)),
        Some(it) if conventions::reads_a_counter(model, it) => Some(json!(0)),
        Some(it) if it.may_write() || it.names[0] == "poll" => None,
        Some(it) => [Value::Null, json!([])]
            .into_iter()
            .find(|empty| it.answer.accepts(empty)),
        None => (Kind::of(f) == Kind::Read).then_some(Value::Null),
    };
    history.functions().iter().map(refusal).collect()
}

/// By the row of a completion: that of its invocation.
fn invocations(history: &History) -> Vec<u32> {
    let mut rows: Vec<u32> = (0..history.len() as u32).collect();
    for call in history.calls().unwrap_or_default().iter() {
        if let Some(row) = call.completion() {
            rows[row] = call.invoke;
        }
    }
    rows
}

/// The history in which each of these operations has a strict outcome. None if they have it already.
fn strict(
    history: &History,
    model: &Model,
    open: &[Open],
    succeeded: &dyn Fn(&Question) -> bool,
) -> Option<History> {
    let refusals = refusals(history, model);
    let mut reading = None;
    let read = history
        .functions()
        .iter()
        .position(|f| Kind::of(f) == Kind::Read);
    let invocations = std::cell::LazyCell::new(|| invocations(history));
    for &(row, question) in open {
        let may_lack_value =
            question.outcomes.without(Outcomes::OK) == Outcomes::ABSENT | Outcomes::FAIL;
        if let Some(read) = read
            && may_lack_value
            && !succeeded(question)
            && refusals[history.function_of(row)].is_none()
        {
            let reading = reading.get_or_insert_with(|| history.clone());
            reading.set_read_of_null([invocations[row] as usize, row], read as u16);
            continue;
        }
        // A user's model may take a flag for the answer.
        let is_flag = model.custom.is_some() && question.value == "false";
        let refusal = refusals[history.function_of(row)]
            .as_ref()
            .or(is_flag.then_some(&Value::Bool(false)));
        let (type_, answer) = match refusal {
            _ if succeeded(question) => (Type::Ok, None),
            Some(_) if question.outcomes.intersects(Outcomes::REFUSED) => (Type::Ok, refusal),
            _ => (Type::Fail, None),
        };
        if type_ != history.row(row).type_ || answer.is_some() {
            let reading = reading.get_or_insert_with(|| history.clone());
            reading.set_type(row, type_);
            if let Some(answer) = answer {
                let answer = reading.values_mut().intern(answer);
                reading.set_value(row, answer);
            }
        }
    }
    reading
}

/// The history in which each of these operations has the outcome that allows the most. None if they have it
/// already. The rows in `unwritten` have answers that nobody wrote.
fn lenient(history: &History, open: &[Open], unwritten: &HashSet<usize>) -> Option<History> {
    let invocations = invocations(history);
    let kinds = accesses::kinds(history);
    let mut reading = None;
    for &(row, question) in open {
        let op = history.row(row);
        let found_nothing = kinds[history.function_of(row)] == Kind::Read
            && question.outcomes == Outcomes::OK | Outcomes::ABSENT
            && (op.value.is_null() || unwritten.contains(&row));
        let is_lenient = if found_nothing {
            op.value.is_null()
        } else {
            op.type_ == Type::Fail && question.outcomes.is_within(Outcomes::NO_EFFECT)
        };
        if is_lenient {
            continue;
        }
        let reading = reading.get_or_insert_with(|| history.clone());
        if found_nothing {
            reading.set_value(row, ValueId::NULL);
        } else {
            reading.set_type(row, Type::Info);
            reading.set_value(row, history.value_column()[invocations[row] as usize]);
        }
    }
    reading
}

/// Narrows the questions down to those on the keys of a violation, and in a short history to those that change
/// the verdict by themselves.
fn decisive<'a>(
    history: &History,
    open: &[Open<'a>],
    objection: &Objection,
    read: &dyn Fn(usize, &[Open]) -> Option<History>,
) -> Vec<Open<'a>> {
    let violation = if objection.own.verdict == Verdict::Invalid {
        objection.own
    } else {
        objection.other
    };
    let keys: HashSet<ValueId> = violation
        .keys
        .iter()
        .filter_map(|it| history.values().find(&it.key))
        .collect();
    let mut near: Vec<Open> = open
        .iter()
        .copied()
        .filter(|it| keys.contains(&history.key_column()[it.0]))
        .collect();
    if near.is_empty() {
        near = open.to_vec();
    }
    if history.len() > SPARE_OPS {
        return near;
    }
    near.sort_by_key(|(row, it)| (&it.field, &it.value, *row));
    let groups: Vec<&[Open]> = near
        .chunk_by(|a, b| a.1.field == b.1.field && a.1.value == b.1.value)
        .collect();
    if groups.len() == 1 || groups.len() * history.len() > SPARE_OPS {
        return near;
    }
    let alone: Vec<Open> = groups
        .into_iter()
        .filter(|it| read(objection.reading, it).is_some_and(|other| (objection.changes)(&other)))
        .flatten()
        .copied()
        .collect();
    if alone.is_empty() { near } else { alone }
}

/// `is_certain` is false if the other reading has no verdict.
fn reason(history: &History, open: &[Open], is_certain: bool) -> Reason {
    let (list, stored, lines) = list(history, open);
    let verb = if is_certain { "depends" } else { "may depend" };
    Reason {
        text: format!("the verdict {verb} on the meaning of {list}; {ADVICE}"),
        lines,
        detail: Some((QUESTIONS, stored)),
    }
}

/// The most frequent questions: in words, for the details of a report, and as lines of a mapping.
fn list(history: &History, open: &[Open]) -> (String, Value, Vec<Value>) {
    const NAMED_MAX: usize = 3;
    const STORED_MAX: usize = 20;
    let mut counts: HashMap<(&str, &str), (Open, usize)> = HashMap::with_capacity(open.len());
    for it in open {
        counts
            .entry((&it.1.field, &it.1.value))
            .or_insert((*it, 0))
            .1 += 1;
    }
    let total = counts.len();
    let counts =
        super::sources::most_frequent(counts.into_values().collect(), STORED_MAX, |it| it.0);
    let stored = counts.iter().map(|((_, it), count)| {
        json!({"field": it.field, "value": it.value, "outcomes": it.outcomes.names(), "count": count})
    });
    let lines = counts.iter().flat_map(|((_, it), _)| {
        let line = |outcome| json!({"outcomes": {&it.field: {&it.value: outcome}}});
        it.outcomes.names().into_iter().map(line)
    });
    let named = counts
        .iter()
        .take(NAMED_MAX)
        .map(|((row, question), count)| match count - 1 {
            0 => format!("{question} ({})", history.place(*row)),
            more => format!("{question} ({} and {more} more)", history.place(*row)),
        });
    let named = named.collect::<Vec<_>>().join(", ");
    let named = match total.saturating_sub(NAMED_MAX) {
        0 => named,
        1 => format!("{named} and 1 other value"),
        more => format!("{named} and {more} other values"),
    };
    (named, stored.collect(), lines.collect())
}
