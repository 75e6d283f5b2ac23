//! Linearizable registers that are read and written together.

use serde_json::Value;

use super::{Model, Operation, Setting};
use crate::linearizability;
use crate::model::InitialHint;
use crate::model::operation::{Format, is_transaction_of};
use crate::model::survey::Survey;
use crate::objects::multi_register::MultiRegister;

/// `txn` is a list of reads and writes that take effect at once.
pub const MODEL: Model = Model {
    name: "multi-register",
    summary: "all keys together are linearizable, and transactions read and write several at once",
    operations: &[Operation::transaction(STEPS)],
    settings: &[Setting::Initial(INITIAL)],
    spans_keys: true,
    initial_hint: InitialHint::ByKey,
    check: |history, options| {
        let registers = registers(&options.initial);
        let report = linearizability::check_objects(&registers, history, options)?;
        Ok(Survey::of(history, MODEL)?.apply(report))
    },
    ..Model::DEFAULT
};

const STEPS: Format = Format::new(
    r#"a list of ["write", key, value] and ["read", key, value]"#,
    r#"[["write", "x", 3], ["read", "y", 2]]"#,
    |value| is_transaction_of(value, &["write", "w", "read", "r"]),
);

const INITIAL: Format = Format::any(
    "one value for all keys, or an object with the value of each",
    r#"{"x": 0, "y": 1}"#,
);

fn registers(initial: &Value) -> MultiRegister {
    let Value::Object(by_key) = initial else {
        return MultiRegister {
            initial: [].into(),
            other_initial: initial.clone(),
        };
    };
    // In an object every key is a string. In the history it may be a number.
    let texts = |key: &String| {
        let number = key.parse::<i64>().ok().map(|number| number.to_string());
        number
            .into_iter()
            .chain([Value::from(key.as_str()).to_string()])
    };
    let initial = by_key
        .iter()
        .flat_map(|(key, value)| texts(key).map(|text| (text, value.clone())));
    MultiRegister {
        initial: initial.collect(),
        other_initial: Value::Null,
    }
}
