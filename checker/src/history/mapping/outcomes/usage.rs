//! How a whole file uses its fields.

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::{Answer, Cell, Ending, Kind, Layout, Outcomes, Result, Role, Signal, Signals, Source};

// The flags are independent.
#[allow(clippy::struct_excessive_bools)]
#[derive(Default)]
pub(super) struct Usage<'a> {
    /// The kind of a function, with each field that says that one of its operations succeeded.
    pub(super) affirmed: HashMap<(u16, usize), Kind>,
    /// The fields that may say that a write has succeeded, also by a value that has no meaning yet.
    pub(super) receipts: HashSet<usize>,
    /// Flags that are false where that has no meaning, and errors that are empty beside an answer.
    pub(super) fillers: HashSet<usize>,
    /// The sentinels that reads return when nothing went wrong.
    pub(super) sentinels: HashSet<&'a Value>,
    pub(super) functions: Vec<Function>,
    pub(super) has_output_of_reads: bool,
    pub(super) has_output_of_writes: bool,
    /// True if some record has no error at all, not even an empty one.
    pub(super) has_null_error: bool,
    /// True if some operation other than a read answers with a version.
    pub(super) has_new_versions: bool,
}

/// What some operations of one name have.
#[derive(Clone, Copy, Default)]
pub(super) struct Function {
    /// An answer that is not zero.
    pub(super) has_answer: bool,
    /// An answer in the field `output`.
    pub(super) has_output: bool,
    /// A sign that their condition did not hold.
    pub(super) has_mismatch: bool,
}

impl<'a> Usage<'a> {
    /// `all` has the signals of each ending. Fails if the file has no field for answers that it needs.
    pub(super) fn of(
        layout: &Layout,
        functions: usize,
        endings: &[Ending],
        all: &[Signals<'a>],
    ) -> Result<Self> {
        let mut usage = Usage::default();
        usage.functions.resize(functions, Function::default());
        for (Ending { shape, .. }, signals) in endings.iter().zip(all) {
            let is_read = shape.kind == Kind::Read;
            for signal in signals {
                let is_alone = || signals.iter().all(|it| it.is_ok() || it.is_sentinel());
                if signal.is_sentinel() && signal.source == Source::Stated && is_alone() {
                    usage.sentinels.insert(signal.value);
                }
                if signal.is_ok() {
                    usage.affirmed.insert((shape.f, signal.field), shape.kind);
                }
                if signal.outcomes.intersects(Outcomes::OK) && !is_read {
                    usage.receipts.insert(signal.field);
                }
                let is_unused = signal.role == Role::Found && shape.kind == Kind::Other;
                if (is_unused || shape.has_read()) && Cell::of(signal.value).is_zero() {
                    usage.fillers.insert(signal.field);
                }
            }
            let function = &mut usage.functions[usize::from(shape.f)];
            function.has_mismatch |= shape.answer == Answer::False
                || signals.iter().any(|it| it.outcomes == Outcomes::MISMATCH);
            let may_be_ok =
                |it: &Signal| it.outcomes.intersects(Outcomes::OK) || it.is_condition(layout);
            if shape.has_end && signals.iter().all(may_be_ok) {
                function.has_answer |= matches!(shape.answer, Answer::Data | Answer::False);
                function.has_output |= shape.has_output;
                usage.has_output_of_reads |= shape.has_output && is_read;
                usage.has_output_of_writes |= shape.has_output && !is_read;
                usage.has_new_versions |= shape.has_version && !is_read;
                usage.has_null_error |= signals.iter().all(|it| it.role != Role::Error);
            }
        }
        let lacks_answer = |Ending { shape, .. }: &Ending| {
            let mut fields = usage.affirmed.keys().filter(|it| it.0 == shape.f);
            shape.kind == Kind::Exchange
                && !fields.any(|it| matches!(layout.roles[it.1], Some(Role::Applied | Role::Ok)))
        };
        if layout.has_rows && !layout.has(Role::Output) && endings.iter().any(lacks_answer) {
            let what = "the answers of operations that also have an argument";
            return Err(layout.lacks(what, "output=NAME"));
        }
        Ok(usage)
    }
}
