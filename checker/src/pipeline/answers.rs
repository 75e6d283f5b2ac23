//! The answers to writes, which a valid verdict must account for.
//!
//! An answer is an *acknowledgement* if it repeats the argument, is null, true or "OK", or is the
//! same for all writes of its kind. Other answers must have one of the meanings that the model
//! knows, such as the old value, or be declared irrelevant.
//!
//! A meaning that is only guessed can prove a history valid but not invalid: answers that do not
//! fit it may be revisions, or anything else. The exception is numbers that look like the positions
//! of a log.
//!
//! The answer to a `cas` or a lock may also say that it was refused. A verdict must not depend on that.

use std::borrow::Cow;
use std::cell::LazyCell;

use hashbrown::{HashMap, HashSet};

use super::ambiguity::{Ambiguity, Check, Proof, Reason};
use super::booleans::{self, answer_lines};
use crate::history::operation::abridged;
use crate::history::{Call, History, Outcome, Type, ValueId};
use crate::model::answers::Answers;
use crate::model::{Model, Operation, confirmation};
use crate::report::{NotUnderstood, Report, Verdict};

/// The writes of one name, some of whose answers are more than an echo.
struct Writes {
    function: usize,
    f: String,
    operation: &'static Operation,
    /// Those that may have happened.
    calls: Vec<Call>,
    /// Those whose answers say something.
    answered: Vec<Call>,
    /// True if all that succeeded have the same answer.
    is_constant: bool,
}

/// Checks a history together with the answers to its writes.
///
/// The verdict must also hold without the answers to deletes if all are `true`, which may be a mere acknowledgement, and with them
/// if answers are ignored for the sake of other writes.
pub(super) fn check(history: &History, model: &Model, check: Check) -> Report {
    let check = |history: &History, _| check_from(history, model, 0, check);
    let meaning = model.answers_of(history, "delete");
    if !model.knows_answers(Answers::Existed) || meaning == Some(Answers::Existed) {
        return check(history, true);
    }
    let [yes, no] = [true, false].map(|it| history.rows_answering("delete", it));
    let is_for_others = || {
        model.stated_answers(history, "delete").is_none()
            && !answered_writes(history, model).is_empty()
    };
    let reason = match (meaning, no.is_empty()) {
        (_, true) if yes.is_empty() => return check(history, true),
        (Some(Answers::Ignored), false) if is_for_others() => Some(
            "the verdict depends on whether the answers to deletes are ignored too: under `answers` in a mapping, write \
             `delete: existed` or `delete: ignored`",
        ),
        (Some(Answers::Ignored), _) => None,
        (_, true) => Some(
            "every delete answers true, and the verdict depends on whether that means that the key existed: use --answers \
             existed, or --answers ignored",
        ),
        _ => return check(history, true),
    };
    let mut plain = history.derived();
    for row in yes.into_iter().chain(no) {
        plain.set_value(row, ValueId::NULL);
    }
    let report = check(&plain, true);
    let Some(reason) = reason.filter(|_| report.verdict == Verdict::Valid) else {
        return report;
    };
    let lines = answer_lines("delete", [Answers::Existed, Answers::Ignored]);
    Ambiguity::new(Reason::new(reason, lines), history.clone()).settle(history, report, &check)
}

/// The mapping's meanings for the functions before `first` have been applied.
fn check_from(history: &History, model: &Model, first: usize, check: Check) -> Report {
    let stated = |function: usize| model.stated_answers(history, &history.functions()[function]);
    let is_plain = |meaning: &Answers| Answers::ALL.contains(meaning);
    let next =
        (first..history.functions().len()).find_map(|it| Some((it, stated(it).filter(is_plain)?)));
    if let Some((function, meaning)) = next {
        let rest = |read: &History, _| check_from(read, model, function + 1, check);
        return check_declared(history, model, (meaning, &|it| it == function), &rest);
    } else if let Some(meaning) = model.answers.filter(is_plain) {
        return check_declared(history, model, (meaning, &|it| stated(it).is_none()), check);
    }
    let report = check_guessed(history, model, check);
    match refusals(history, model, report.verdict) {
        Some(ambiguity) => ambiguity.settle(history, report, check),
        None => report,
    }
}

/// The calls whose answers may be refusals.
fn refusals(history: &History, model: &Model, verdict: Verdict) -> Option<Ambiguity<'static>> {
    let is_conditional = |function: usize| {
        let operation = model.operation(&history.functions()[function]);
        operation.is_some_and(Operation::is_conditional) && history.may_answer(function)
    };
    let is_affirmative =
        |it: &Call| booleans::is_affirmative(&history.value_at(it.complete as usize));
    let mut calls = Vec::new();
    for writes in all_writes(history, model, &is_conditional) {
        // Answers that vary are only valid with a meaning.
        if writes.is_constant {
            calls.extend(writes.answered.into_iter().filter(|it| !is_affirmative(it)));
        } else if verdict == Verdict::Invalid {
            calls.extend(writes.answered);
        }
    }
    let first = *calls.first().filter(|_| verdict != Verdict::Unknown)?;
    let reason = format!(
        "the verdict depends on whether {} took effect: use --answers applied if 1 or \"yes\" says so and 0 or \"no\" does \
         not, or --answers ignored if all of them did",
        describe(history, first)
    );
    let f = history.row(first.invoke as usize).f;
    let lines = answer_lines(f, [Answers::Applied, Answers::Ignored]);
    let mut other = Cow::Borrowed(history);
    for call in calls {
        let (other, row) = (other.to_mut(), call.complete as usize);
        if verdict == Verdict::Valid {
            other.replace_value(row, &false.into());
        } else {
            other.set_type(row, Type::Info);
            other.set_value(row, history.row(call.invoke as usize).value);
        }
    }
    booleans::fail_refused(model, &mut other);
    let ambiguity = Ambiguity::new(Reason::new(reason, lines), other.into_owned());
    // Only the other proof holds whether or not those calls took effect. Jepsen's `ok` says that they did.
    if verdict == Verdict::Invalid && history.origin().is_free_form {
        return Some(ambiguity.with_proof(Proof::Other(None)));
    }
    Some(ambiguity)
}

fn check_guessed(history: &History, model: &Model, check: Check) -> Report {
    // This pairs the ops, and so finds out whether any write has an answer.
    let mut report = check(history, true);
    let mut writes = answered_writes(history, model);
    let positions = positions(history, &writes);
    for it in writes.iter_mut().filter(|_| positions.is_some()) {
        it.is_constant = false;
    }
    // One answer to different arguments cannot be a corrected argument.
    let argument = |call: &Call| history.value_column()[call.invoke as usize];
    let is_acknowledged = |it: &&Writes| {
        let first = argument(&it.answered[0]);
        it.is_constant && it.answered.iter().any(|call| argument(call) != first)
    };
    let acknowledged: Vec<&Writes> = writes.iter().filter(is_acknowledged).collect();
    let mut plain = None;
    if report.verdict != Verdict::Valid && !acknowledged.is_empty() {
        report = check(plain.insert(without_answers(history, acknowledged)), true);
    }
    let history = plain.as_ref().unwrap_or(history);
    writes.retain(|it| !it.is_constant);
    if writes.is_empty() || report.verdict == Verdict::Invalid {
        return report;
    }
    let (mut tried, mut is_always_invalid) = (Vec::new(), true);
    for meaning in Answers::ALL {
        let Ok(read) = with_meaning(history, &writes, meaning) else {
            continue;
        };
        let mut report = check(&read, false);
        if report.verdict == Verdict::Valid {
            report.notes.push(note(&writes, meaning));
            return report;
        }
        is_always_invalid &= report.verdict == Verdict::Invalid;
        let verdict = report.verdict.name();
        tried.push(format!("as {meaning} the history is {verdict}"));
    }
    if let Some(meaning) = positions.filter(|_| is_always_invalid) {
        let mut report = check_declared(history, model, (meaning, &|_| true), check);
        let note = "if the answers are not positions, use --answers ignored";
        report.notes.push(note.to_owned());
        return report;
    }
    let advice = match &*tried.join(", ") {
        "" => "use --answers ignored if they do not matter".to_owned(),
        tried => format!("{tried}; say what they mean with --answers, or use --answers ignored"),
    };
    not_understood(history, &writes, report, &advice)
}

/// The meaning of answers that look like positions: none exceeds the number of appends to its log,
/// and at least half of them are distinct.
fn positions(history: &History, writes: &[Writes]) -> Option<Answers> {
    let [appends] = writes else { return None };
    appends.operation.reading(Answers::Offset)?;
    let key = |call: &Call| history.key_column()[call.invoke as usize];
    let mut lengths = HashMap::new();
    for call in &appends.calls {
        *lengths.entry(key(call)).or_insert(0) += 1;
    }
    let position = |call: &Call| {
        let number = history.value_column()[call.complete as usize].small_integer()?;
        (0..=lengths[&key(call)])
            .contains(&number)
            .then_some((key(call), number))
    };
    let positions = appends.answered.iter().map(position);
    let distinct: HashSet<_> = positions.collect::<Option<_>>()?;
    let count = appends.answered.len();
    let has_zero = distinct.iter().any(|it| it.1 == 0);
    let meaning = if has_zero {
        Answers::Offset
    } else {
        Answers::Length
    };
    (count > 1 && 2 * distinct.len() >= count).then_some(meaning)
}

/// Checks a history in which the answers of some functions have a meaning.
fn check_declared(
    history: &History,
    model: &Model,
    (meaning, is_meant): (Answers, &dyn Fn(usize) -> bool),
    check: Check,
) -> Report {
    let mut writes = answered_writes(history, model);
    writes.retain(|it| is_meant(it.function));
    if meaning == Answers::Ignored {
        return check(&without_answers(history, &writes), true);
    }
    // Two swaps that both return null have lost an update. If nothing else answers, that is meant.
    if writes.is_empty() {
        writes = all_writes(history, model, is_meant);
    }
    let has_meaning = |it: &Writes| it.operation.reading(meaning).is_some();
    writes.retain(|it| has_meaning(it) || !(it.is_constant || it.answered.is_empty()));
    match with_meaning(history, &writes, meaning) {
        Ok(read) => {
            let mut report = check(&read, true);
            report.notes.push(note(&writes, meaning));
            report
        }
        Err(call) => {
            let call = describe(history, call);
            let reason = format!("the model {model} cannot take the answer to {call} as {meaning}");
            Report::unknown(model.name(), reason)
        }
    }
}

/// The writes whose answers say something.
fn answered_writes(history: &History, model: &Model) -> Vec<Writes> {
    let mut writes = all_writes(history, model, &|function| history.may_answer(function));
    writes.retain(|it| !it.answered.is_empty());
    writes
}

fn all_writes(history: &History, model: &Model, is_wanted: &dyn Fn(usize) -> bool) -> Vec<Writes> {
    let calls = LazyCell::new(|| history.calls().unwrap_or_default());
    let ids = history.value_column();
    let writes = |(function, f): (usize, &String)| {
        let operation = model.operation(f)?;
        (operation.is_acknowledged && is_wanted(function)).then_some(())?;
        let mut it = Writes {
            function,
            f: f.clone(),
            operation,
            calls: Vec::new(),
            answered: Vec::new(),
            is_constant: true,
        };
        let is_own = |call: &&Call| history.function_of(call.invoke as usize) == function;
        let mut first = None;
        for &call in calls.iter().filter(is_own) {
            let outcome = call.outcome(history);
            it.calls.extend((outcome != Outcome::Fail).then_some(call));
            if outcome != Outcome::Ok {
                continue;
            }
            let [argument, answer] = [call.invoke, call.complete].map(|row| ids[row as usize]);
            it.is_constant &= *first.get_or_insert(answer) == answer;
            let json = history.values().json_bytes(answer).unwrap_or_default();
            if argument == answer || it.operation.checks_answer(json) {
                continue;
            }
            let [argument, answer] = [argument, answer].map(|id| history.values().value(id));
            // Some recordings fill in a part of the argument, such as a version.
            let is_echo = !argument.is_null() && confirmation::completes(&argument, &answer);
            if confirmation::is_data(&answer) && !is_echo {
                it.answered.push(call);
            }
        }
        Some(it)
    };
    let functions = history.functions().iter().enumerate();
    functions.filter_map(writes).collect()
}

/// The history in which these writes repeat their arguments.
fn without_answers<'a>(history: &History, writes: impl IntoIterator<Item = &'a Writes>) -> History {
    let mut plain = history.derived();
    for call in writes.into_iter().flat_map(|it| &it.answered) {
        let argument = history.value_column()[call.invoke as usize];
        plain.set_value(call.complete as usize, argument);
    }
    plain
}

/// The history in which these writes are operations whose answers the model checks. Fails with a
/// write whose answer cannot have this meaning.
fn with_meaning(history: &History, writes: &[Writes], meaning: Answers) -> Result<History, Call> {
    let example = |it: &Writes| it.answered.first().copied().unwrap_or(it.calls[0]);
    let reading = |it: &Writes| it.operation.reading(meaning).ok_or_else(|| example(it));
    let readings: Vec<_> = writes.iter().map(reading).collect::<Result<_, _>>()?;
    let mut read = history.derived();
    for (it, reading) in writes.iter().zip(readings) {
        read.rename_function(it.function, reading.f);
        for &call in &it.calls {
            let [invocation, completion] = [call.invoke as usize, call.complete as usize];
            let argument = (reading.argument)(history.value_at(invocation));
            read.replace_value(invocation, &argument);
            if call.outcome(history) == Outcome::Ok {
                let answer = (reading.answer)(&argument, history.value_at(completion));
                read.replace_value(completion, &answer.ok_or(call)?);
            }
        }
    }
    Ok(read)
}

fn note(writes: &[Writes], meaning: Answers) -> String {
    let name = |it: &Writes| match it.operation.reading(meaning)?.f {
        f if f == it.f => Some(it.f.clone()),
        f => Some(format!("{} (checked as {f})", it.f)),
    };
    let mut names: Vec<String> = writes.iter().filter_map(name).collect();
    names.dedup();
    match &*names.join(" and ") {
        "" => format!("no write has an answer that could be its {meaning}"),
        names => format!("the answers to {names} were taken as {meaning}"),
    }
}

/// "op 4 (add 3 → 9)"
fn describe(history: &History, call: Call) -> String {
    let [invocation, completion] = [call.invoke, call.complete].map(|it| history.op(it as usize));
    let [argument, answer] = [&invocation, &completion].map(|op| abridged(&op.value));
    let (index, f) = (invocation.index, &invocation.f);
    format!("op {index} ({f} {argument} → {answer})")
}

fn not_understood(history: &History, writes: &[Writes], mut report: Report, help: &str) -> Report {
    let example = describe(history, writes[0].answered[0]);
    let other = report.reason.take().map_or(String::new(), |it| it + "; ");
    let mut reason = Reason::from(format!(
        "{other}the answers to writes are not understood, such as that to {example}: {help}"
    ));
    for it in writes {
        let fits = |meaning| meaning == Answers::Ignored || it.operation.reading(meaning).is_some();
        let meanings = Answers::ALL.into_iter().filter(|it| fits(*it));
        reason.lines.extend(answer_lines(&it.f, meanings));
        if report.not_understood.iter().all(|other| other.f != it.f) {
            report.not_understood.push(NotUnderstood {
                f: it.f.clone(),
                count: it.answered.len() as u64,
                first: history.index(it.answered[0].invoke as usize),
                reason: "expected an acknowledgement, or an answer of a known meaning".to_owned(),
            });
        }
    }
    reason.withdraw(report)
}
