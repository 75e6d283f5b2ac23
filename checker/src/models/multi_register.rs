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
    let mut registers = MultiRegister::default();
    let Value::Object(by_key) = initial else {
        registers.other_initial = initial.clone();
        return registers;
    };
    for (name, value) in by_key {
        // In an object every key is a string. In the history it may be a number.
        let integer = name.parse::<i64>().ok().map(Value::from);
        for key in integer.into_iter().chain([name.as_str().into()]) {
            let number = registers.keys.number(&key);
            registers.initial.insert(number, value.clone());
        }
    }
    registers
}
