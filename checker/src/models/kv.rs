//! A linearizable string per key. A key that was never put has the empty string.

use serde_json::{Value, json};

use super::register::{self, CAS, SWAP, has_answered_deletes};
use super::{Model, Operation, Setting, etcd};
use crate::history::{History, Process, Row, Type};
use crate::linearizability;
use crate::model::answers::{Answers, Reading};
use crate::model::operation::{DELETE, Format, Refusal};
use crate::model::options::Options;
use crate::objects::cell::Cell;
use crate::objects::kv::{Kv, text};
use crate::report::{Report, Verdict};

/// `get`, `put`, `append` and `cas`. `swap` and `get-and-append` also return the old
/// string. `delete` puts the empty string.
pub const MODEL: Model = Model {
    name: "kv",
    summary: "each key is a linearizable string that can be appended to",
    operations: &[
        Operation::new(&["get", "read"])
            .answers(TEXT)
            .null_means("the empty string"),
        Operation::new(&["put", "write"])
            .takes(TEXT)
            .late()
            .may_answer(SWAP),
        Operation::new(&["append"])
            .takes(TEXT)
            .late()
            .may_answer(APPEND),
        Operation::new(&["cas"])
            .takes(CHANGE)
            .late()
            .may_answer(CAS)
            .refusable(Refusal::Fails("mismatch"))
            .reads_if(|_, _| true),
        with_old_value(&["swap"]),
        with_old_value(&["get-and-append"]),
        DELETE,
    ],
    defers_to: Some(&etcd::MODEL),
    check,
    ..Model::DEFAULT
};

/// [`MODEL`] at a level below linearizability.
pub(crate) const AT_A_LEVEL: Model = Model {
    settings: &[Setting::Transactions],
    spans_keys: true,
    defers_to: None,
    check: |history, options| check_as(&register::AT_A_LEVEL, history, options),
    ..MODEL
};

/// [`MODEL`] at the level `regular`.
pub(crate) const REGULAR: Model = Model {
    findings: register::REGULAR.findings,
    defers_to: None,
    check: |history, options| check_as(&register::REGULAR, history, options),
    ..MODEL
};

const TEXT: Format = Format::any("a string; other values stand for their JSON", r#""ab""#);

const fn with_old_value(names: &'static [&'static str]) -> Operation {
    let operation = Operation::new(names).takes(TEXT).answers(TEXT);
    operation.reads_if(|old, _| !text(old).is_empty())
}

const APPEND: &[Reading] = &[
    Reading::new(Answers::OldValue, "get-and-append", |_, old| Some(old)),
    Reading::new(Answers::NewValue, "get-and-append", |suffix, new| {
        text(&new).strip_suffix(&text(suffix)).map(Value::from)
    }),
];

const CHANGE: Format = Format::new("[old, new]", r#"["a", "b"]"#, |value| {
    value.as_tuple::<2>().is_some()
});

/// Strings that are compared and never appended to are registers.
fn check(history: &History, options: &Options) -> Result<Report, String> {
    check_deletes(history)?;
    let compares = has_any(history, &["cas", "swap", "get-and-append"]);
    if has_answered_deletes(history) || (compares && has_any(history, APPENDS)) {
        let cell = Cell {
            is_text: true,
            ..Cell::default()
        };
        linearizability::check_objects(&cell, history, options)
    } else if compares {
        let mut registers = with_string_values(history, &json!(""));
        registers.rename_functions(&[("delete".to_owned(), "put".to_owned())]);
        linearizability::check_registers(&registers, &json!(""), false, options)
    } else {
        linearizability::check_with_fast_path(&Kv, history, options)
    }
}

/// Checks the strings as registers at a level. With appends, only linearizability can prove it.
fn check_as(model: &Model, history: &History, options: &Options) -> Result<Report, String> {
    check_deletes(history)?;
    if !has_any(history, APPENDS) {
        return (model.check)(&with_string_values(history, &Value::Null), options);
    }
    let report = check(
        history,
        &Options {
            by_key: true,
            explain: false,
            ..options.clone()
        },
    )?;
    let reason = "the history is not linearizable, and weaker levels are not checked for strings with \
                  appends: record them as transactions of the model list-append";
    Ok(match report.verdict {
        Verdict::Invalid => report.without_verdict(reason.into()),
        _ => report,
    })
}

const APPENDS: &[&str] = &["append", "get-and-append"];

fn has_any(history: &History, names: &[&str]) -> bool {
    history
        .functions()
        .iter()
        .any(|it| names.contains(&it.as_str()))
}

fn check_deletes(history: &History) -> Result<(), String> {
    let invocations = || {
        history
            .rows()
            .filter(|op| op.type_ == Type::Invoke && op.process != Process::Nemesis)
    };
    if has_any(history, &["delete"])
        && invocations().any(|op| op.f == "delete" && !op.value.is_null())
    {
        return Err("a delete has an argument: expected none".into());
    }
    let writes_empty = |op: Row| {
        let value = history.values().value(op.value);
        !matches!(op.f, "get" | "read" | "delete")
            && text(value.get(1).unwrap_or(&value)).is_empty()
    };
    if has_answered_deletes(history) && invocations().any(writes_empty) {
        return Err(
            "the model kv cannot tell an empty string from a deleted key: use the model register, \
                    or --answers ignored"
                .into(),
        );
    }
    Ok(())
}

/// The same history with a string for each value, and `empty` for the empty one.
fn with_string_values(history: &History, empty: &Value) -> History {
    let string = |value: &Value| match text(value) {
        text if text.is_empty() => empty.clone(),
        text => text.into(),
    };
    let mut history = history.derived();
    for row in 0..history.len() {
        let op = history.row(row);
        if op.process == Process::Nemesis {
            continue;
        }
        let texts = match (op.f, history.values().value(op.value)) {
            ("cas", Value::Array(pair)) => pair.iter().map(string).collect(),
            ("delete", Value::Bool(_)) => continue,
            (_, value) => string(&value),
        };
        let texts = history.values_mut().intern(&texts);
        history.set_value(row, texts);
    }
    history
}
