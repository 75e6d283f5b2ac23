//! The operations of a model: their names, and what their arguments and answers look like.
//!
//! This is data, so that one description serves the check itself, help texts, tables of
//! documentation, and the validation of clients' answers.

#![expect(
    clippy::redundant_closure_for_method_calls,
    reason = "the path of a method of `Json` has one fixed lifetime"
)]

use serde_json::Value;

use super::answers::{Answers, Reading};
use crate::history::{Json, with_view};

/// An operation that a model understands.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Operation {
    /// Its names. The first is the usual one, the others are synonyms.
    pub names: &'static [&'static str],
    /// The value of its invocation.
    pub argument: Format,
    /// The value of its completion, when it is `ok`.
    pub answer: Format,
    /// The meaning of a null answer, if it has a special one.
    pub null_answer: Option<&'static str>,
    /// Errors of a `fail` that reveal something about the state, each with its meaning.
    pub errors: &'static [(&'static str, &'static str)],
    /// True if the completion repeats the argument.
    pub is_confirmed: bool,
    /// True if an argument that is null in the invocation is taken from the completion.
    pub(crate) is_late: bool,
    /// True if it is a write whose answer should only acknowledge it.
    pub(crate) is_acknowledged: bool,
    /// The meaning of the answer `false`, if it has one besides those of [`Operation::answer`].
    pub(crate) refusal: Option<Refusal>,
    /// The other meanings that its answer can have.
    readings: &'static [Reading],
    /// The beginning of the JSON of answers that the model checks by itself.
    checked_answers: Option<&'static str>,
    /// Replaces the test of [`Operation::shows_a_write`].
    shows_a_write: Option<ShowsAWrite>,
}

/// What becomes of an operation that answers `false`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// It is taken as a failure with this error.
    Fails(&'static str),
    /// The model checks the answer.
    Checked,
}

/// Takes an answer and the initial value.
type ShowsAWrite = fn(&Value, &Value) -> bool;

/// The format of a value.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Format {
    /// A description that follows "expected".
    pub text: &'static str,
    /// An example, as JSON.
    pub example: &'static str,
    /// The test for this format. None if every value is accepted.
    accepts: Option<fn(Json) -> bool>,
    content: Content,
}

/// The role of a format's values. *Data* is written by clients and read back, unlike
/// tokens, offsets and sums.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Content {
    /// The model ignores the value.
    Ignored,
    /// The value is not data.
    Other,
    /// The value itself is data.
    Data,
    /// Each element of a list is data.
    Elements,
    /// The third part of each step of a transaction is data.
    Steps,
}

impl Operation {
    /// An operation whose argument and answer are both ignored.
    pub(crate) const fn new(names: &'static [&'static str]) -> Self {
        Operation {
            names,
            argument: IGNORED,
            answer: IGNORED,
            null_answer: None,
            errors: &[],
            is_confirmed: false,
            is_late: false,
            is_acknowledged: true,
            refusal: None,
            readings: &[],
            checked_answers: None,
            shows_a_write: None,
        }
    }

    /// The operation `txn`, whose argument and answer are lists of steps in this format.
    pub(crate) const fn transaction(steps: Format) -> Self {
        let steps = steps.with(Content::Steps);
        Self::new(&["txn"]).takes(steps).answers(steps).confirmed()
    }

    pub(crate) const fn refusable(mut self, refusal: Refusal) -> Self {
        self.refusal = Some(refusal);
        self
    }

    pub(crate) const fn late(mut self) -> Self {
        self.is_late = true;
        self
    }

    pub(crate) const fn confirmed(mut self) -> Self {
        self.is_confirmed = true;
        self.late()
    }

    pub(crate) const fn takes(self, argument: Format) -> Self {
        Operation { argument, ..self }
    }

    pub(crate) const fn answers(self, answer: Format) -> Self {
        Operation {
            answer,
            is_acknowledged: false,
            ..self
        }
    }

    /// Marks a write whose answer format also admits acknowledgements.
    pub(crate) const fn acknowledged(mut self) -> Self {
        self.is_acknowledged = true;
        self
    }

    /// Marks the answers whose JSON begins like this as ones that the model checks.
    pub(crate) const fn checks_answers(mut self, beginning: &'static str) -> Self {
        self.checked_answers = Some(beginning);
        self
    }

    pub(crate) const fn may_answer(self, readings: &'static [Reading]) -> Self {
        Operation { readings, ..self }
    }

    /// Marks an operation as a read, whose answer passes this test if it shows a write.
    pub(crate) const fn reads_if(mut self, shows_a_write: ShowsAWrite) -> Self {
        self.shows_a_write = Some(shows_a_write);
        self
    }

    pub(crate) fn reading(&self, meaning: Answers) -> Option<&'static Reading> {
        self.readings.iter().find(|it| it.meaning == meaning)
    }

    /// True if it may have no effect, and then answers `false`.
    pub(crate) fn is_conditional(&self) -> bool {
        self.is_acknowledged && self.refusal.is_some() && self.names[0] != "delete"
    }

    /// True if it can answer `false`, and a number has no meaning of its own.
    pub(crate) fn answers_a_boolean(&self) -> bool {
        (self.is_acknowledged && self.refusal.is_some()) || self.answer.example == "true"
    }

    pub(crate) fn checks_answer(&self, json: &[u8]) -> bool {
        self.checked_answers
            .is_some_and(|it| json.starts_with(it.as_bytes()))
    }

    /// True if its answer can show what was written.
    pub(crate) fn is_read(&self) -> bool {
        let only_answers = self.argument.is_ignored() || matches!(self.names[0], "read" | "poll");
        self.shows_a_write.is_some()
            || self.answer.has_steps()
            || (only_answers && !self.answer.is_ignored())
    }

    /// True unless it only reads.
    pub(crate) fn may_write(&self) -> bool {
        !matches!(
            self.names[0],
            "read"
                | "get"
                | "poll"
                | "contains"
                | "dequeue"
                | "pop"
                | "extract"
                | "drain"
                | "watch"
        )
    }

    /// True if the answer to a read has something that was written.
    pub(crate) fn shows_a_write(&self, answer: &Value, initial: &Value) -> bool {
        if let Some(shows_a_write) = self.shows_a_write {
            return shows_a_write(answer, initial);
        }
        if !self.answer.has_data() {
            return !answer.is_null() && *answer != "" && answer.as_array() != Some(&Vec::new());
        }
        // Each key may have an initial value of its own.
        let by_key = initial.as_object();
        let is_initial = |datum: &Value| {
            datum == initial || by_key.is_some_and(|it| it.values().any(|other| other == datum))
        };
        !self.answer.data(answer, true).into_iter().all(is_initial)
    }

    pub(crate) const fn null_means(mut self, meaning: &'static str) -> Self {
        self.null_answer = Some(meaning);
        self
    }

    pub(crate) const fn fails_with(self, errors: &'static [(&'static str, &'static str)]) -> Self {
        Operation { errors, ..self }
    }
}

impl Format {
    pub(crate) const fn new(
        text: &'static str,
        example: &'static str,
        accepts: fn(Json) -> bool,
    ) -> Self {
        Format {
            accepts: Some(accepts),
            ..Self::any(text, example)
        }
    }

    const fn with(self, content: Content) -> Self {
        Format { content, ..self }
    }

    /// Marks the elements of a list as data.
    pub(crate) const fn of_elements(self) -> Self {
        self.with(Content::Elements)
    }

    /// A format that accepts every value.
    pub(crate) const fn any(text: &'static str, example: &'static str) -> Self {
        Format {
            text,
            example,
            accepts: None,
            content: Content::Other,
        }
    }

    /// True if a value has this format.
    pub fn accepts(&self, value: &Value) -> bool {
        self.accepts.is_none_or(|accepts| with_view(value, accepts))
    }

    /// Like [`Format::accepts`], for a value of a history.
    pub(crate) fn accepts_view(&self, value: Json) -> bool {
        self.accepts.is_none_or(|accepts| accepts(value))
    }

    /// True if every value has this format, so that there is no need to look at one.
    pub(crate) fn accepts_all(&self) -> bool {
        self.accepts.is_none()
    }

    /// True if the model does not look at values of this format.
    pub(crate) fn is_ignored(&self) -> bool {
        self.content == Content::Ignored
    }

    /// True if this is the format of transactions.
    pub(crate) fn has_steps(&self) -> bool {
        self.content == Content::Steps
    }

    /// True if values of this format contain data.
    pub(crate) fn has_data(&self) -> bool {
        !matches!(self.content, Content::Ignored | Content::Other)
    }

    /// The data that an argument writes, or that an answer has read.
    pub(crate) fn data<'a>(&self, value: &'a Value, is_answer: bool) -> Vec<&'a Value> {
        let mut data: Vec<&Value> = match self.content {
            Content::Ignored | Content::Other => Vec::new(),
            Content::Data => vec![value],
            Content::Elements => list(value).iter().collect(),
            Content::Steps => {
                let steps = list(value).iter().filter(|step| is_read(step) == is_answer);
                let parts = steps.map(|step| match &step[2] {
                    Value::Object(rows) if step[0] == "rp" => rows.values().collect(),
                    Value::Array(rows) if step[0] == "rp" => rows.iter().map(|it| &it[1]).collect(),
                    Value::Array(list) => list.iter().collect(),
                    single => vec![single],
                });
                parts.flatten().collect()
            }
        };
        data.retain(|value| !value.is_null());
        data
    }
}

/// The elements of a list. Empty for any other value.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn is_list_of(value: Json, is_element: impl Fn(Json) -> bool) -> bool {
    value.is_array() && value.items().all(is_element)
}

/// True if a value is a list of `[function, key, value]`, with one of these functions each.
pub(crate) fn is_transaction_of(value: Json, functions: &[&str]) -> bool {
    is_list_of(value, |step| {
        step.as_tuple()
            .is_some_and(|[f, _, _]| functions.iter().any(|known| f == *known))
    })
}

/// True if a step of a transaction is a read.
pub(crate) fn is_read(step: &Value) -> bool {
    step[0].as_str().is_some_and(|f| f.starts_with('r'))
}

/// A value that the model ignores.
pub(crate) const IGNORED: Format = Format::any("ignored", "null").with(Content::Ignored);

/// Any value: only whether two are equal matters.
pub(crate) const ANY: Format = Format::any("any value", "1").with(Content::Data);

/// The operation that empties a register or a string. It may answer whether there was a value.
pub(crate) const DELETE: Operation = Operation::new(&["delete"])
    .takes(NOTHING)
    .refusable(Refusal::Checked);

/// The operation that empties a queue or a log.
pub(crate) const PURGE: Operation = Operation::new(&["purge"]).takes(NOTHING);

const NOTHING: Format = Format::new(
    "no argument, and the name of an object in the field \"key\"",
    "null",
    |value| value.is_null(),
);

pub(crate) const INTEGER: Format =
    Format::new("an integer of at most 64 bits", "3", |value| value.is_i64());

pub(crate) const BOOLEAN: Format = Format::new("true or false", "true", |value| value.is_boolean());

pub(crate) const LIST: Format =
    Format::new("a list", "[1, 2]", |value| value.is_array()).of_elements();

pub(crate) const LIST_OR_NULL: Format = Format::new("a list", "[1, 2]", |value| {
    value.is_array() || value.is_null()
})
.of_elements();
