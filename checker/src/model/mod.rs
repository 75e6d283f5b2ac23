//! The declaration of a model, and the options that its check takes.
//!
//! The engines depend on this module. The [`models`](crate::models) themselves depend on the
//! engines.

pub(crate) mod answers;
pub(crate) mod confirmation;
pub(crate) mod custom;
pub(crate) mod definition;
pub(crate) mod initial;
pub(crate) mod operation;
pub(crate) mod options;
pub(crate) mod predicate;
pub(crate) mod survey;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;
use std::sync::Arc;

use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::history::History;
use crate::report::{Anomaly, Report, Verdict};
pub use answers::Answers;
use definition::{Custom, Owner};
pub use operation::{Format, Operation};
use options::Options;

/// A consistency model.
///
/// Models are constants, each in a module of its own, and can be looked up by name.
///
/// # Examples
/// ```
/// use ordeal_checker::{Model, models};
///
/// let model: Model = "queue".parse()?;
/// assert_eq!(model, models::queue::MODEL);
/// assert_eq!(model.operations[0].names[0], "enqueue");
/// # Ok::<(), String>(())
/// ```
// The flags are independent.
#[allow(clippy::struct_excessive_bools)]
#[derive(Clone)]
#[non_exhaustive]
pub struct Model {
    /// Empty for a custom model, whose definition has the name.
    pub(crate) name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// The operations that it understands. None are listed when it understands every operation.
    pub operations: &'static [Operation],
    /// The options that it takes, besides those that every check takes.
    pub settings: &'static [Setting],
    /// The anomalies that it reports by name. Models without any explain a violation by a
    /// counterexample, and those of transactions use the names of
    /// [`transactions`](crate::transactions).
    pub findings: &'static [Finding],
    /// True if its operations span keys. Otherwise each key is an object of its own, unless
    /// [`Options::by_key`] is off.
    pub spans_keys: bool,
    /// True if the check depends on which operations overlapped. Models of transactions have levels
    /// with and without real time.
    pub needs_real_time: bool,
    /// True if real time only determines whether the workload suits the model, so that uncertain
    /// times cannot hide a violation.
    pub(crate) tolerates_uncertain_times: bool,
    /// True if the check depends on which operations belong to one client.
    pub(crate) needs_clients: bool,
    /// The model that takes over if the history has any of its operations.
    pub(crate) defers_to: Option<&'static Model>,
    pub(crate) initial_hint: InitialHint,
    /// The declared meaning of the answers to writes.
    pub(crate) answers: Option<Answers>,
    /// The name of the expected level, if [`Options::set_level`] was used.
    pub(crate) level_name: Option<&'static str>,
    /// Set if it was defined at run time.
    pub(crate) owner: Option<Arc<dyn Owner>>,
    pub(crate) check: Check,
}

/// How an initial value is suggested after a violation, if the model takes one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum InitialHint {
    /// One value for all keys, if the counterexample reads a value that it does not write.
    Plain,
    /// Like `Plain`, but short histories are examined whatever their counterexample.
    Eager,
    /// Like `Plain`, but each key may have a value of its own.
    ByKey,
}

/// Checks a history. An error says why the history cannot be checked: it is malformed, or has
/// operations that the model does not understand.
pub(crate) type Check = fn(&History, &Options) -> Result<Report, String>;

/// An option that only some models take.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Setting {
    /// [`Options::initial`], in this format.
    Initial(Format),
    /// [`Options::failed_cas_differs`].
    FailedCasDiffers,
    /// [`Options::transactions`].
    Transactions,
    /// [`Options::bank`].
    Bank,
}

/// An anomaly that a model reports by name.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Finding {
    /// Its name in the report.
    pub name: &'static str,
    /// The message. `{field}` stands for one of the example's values as JSON, and `{+field}` for
    /// one that is text.
    pub message: &'static str,
    /// Its severity.
    pub weight: Weight,
    /// The plural, as in "3 duplicated IDs". Empty if its name is used.
    pub(crate) plural: &'static str,
    /// The name by which a check adds it.
    pub(crate) id: &'static str,
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weight {
    /// A final violation: if it is found while the history is still being recorded, it will also be
    /// found in the complete history.
    Final,
    /// A violation in a complete history. Until the history ends, later operations may still
    /// explain it: an element that is missing from one read may be in the next.
    AtTheEnd,
    /// Reported, but not a violation.
    Remark,
}

impl Finding {
    pub(crate) const fn violation(name: &'static str, message: &'static str) -> Self {
        Self::new(Weight::Final, name, message)
    }

    pub(crate) const fn at_the_end(name: &'static str, message: &'static str) -> Self {
        Self::new(Weight::AtTheEnd, name, message)
    }

    pub(crate) const fn remark(name: &'static str, message: &'static str) -> Self {
        Self::new(Weight::Remark, name, message)
    }

    const fn new(weight: Weight, name: &'static str, message: &'static str) -> Self {
        Finding {
            name,
            message,
            weight,
            plural: "",
            id: name,
        }
    }

    /// The same finding under another name in the report.
    pub(crate) const fn renamed(self, name: &'static str) -> Self {
        Finding { name, ..self }
    }

    pub(crate) const fn plural(self, plural: &'static str) -> Self {
        Finding { plural, ..self }
    }
}

impl Model {
    /// The defaults of all fields.
    pub(crate) const DEFAULT: Model = Model {
        name: "",
        summary: "",
        operations: &[],
        settings: &[],
        findings: &[],
        spans_keys: false,
        needs_real_time: true,
        tolerates_uncertain_times: false,
        needs_clients: false,
        defers_to: None,
        initial_hint: InitialHint::Plain,
        answers: None,
        level_name: None,
        owner: None,
        check: |_, _| Err("this model has no check".to_owned()),
    };

    /// The name, as it is used on the command line, in playbooks and in reports.
    pub fn name(&self) -> &str {
        self.custom()
            .map_or(self.name, |custom| custom.definition().name())
    }

    /// The same model for a history whose writes answer with more than an acknowledgement.
    ///
    /// Without this, the check tries each meaning that the model knows, and the verdict is unknown
    /// if none fits. With it, an answer that is wrong under this meaning is a violation.
    ///
    /// # Examples
    /// ```
    /// use ordeal_checker::Options;
    /// use ordeal_checker::models::{Answers, register};
    ///
    /// let swaps = Options::new(register::MODEL.with_answers(Answers::OldValue));
    /// ```
    #[must_use]
    pub const fn with_answers(mut self, answers: Answers) -> Self {
        self.answers = Some(answers);
        self
    }

    /// True if the answers to this model's writes can have this meaning.
    pub fn knows_answers(&self, answers: Answers) -> bool {
        if answers == Answers::Existed {
            return self
                .operation("delete")
                .is_some_and(|it| it.refusal.is_some());
        } else if answers == Answers::Applied {
            return self.operations.iter().any(Operation::answers_a_boolean);
        }
        let mut writes = self.operations.iter().filter(|it| it.is_acknowledged);
        writes.any(|it| answers == Answers::Ignored || it.reading(answers).is_some())
    }

    /// Checks an initial value. Null stands for the default.
    ///
    /// # Errors
    /// If the model takes no initial value, or one of another format.
    pub fn accepts_initial(&self, initial: &Value) -> Result<(), String> {
        if initial.is_null() {
            return Ok(());
        }
        match self.initial_format() {
            None => Err(format!("the model {self} takes no initial value")),
            Some(format) if format.accepts(initial) => Ok(()),
            Some(format) => Err(format!(
                "invalid initial value {initial} for the model {self}: expected {}",
                format.text
            )),
        }
    }

    /// The definition of a custom model.
    pub(crate) fn custom(&self) -> Option<Custom<'_>> {
        self.owner.as_deref().map(Owner::custom)
    }

    /// The format of the initial value, if the model takes one.
    pub(crate) fn initial_format(&self) -> Option<Format> {
        self.settings.iter().find_map(|setting| match setting {
            Setting::Initial(format) => Some(*format),
            _ => None,
        })
    }

    /// True if the model takes this option, in whatever format.
    pub fn takes(&self, setting: Setting) -> bool {
        let mut settings = self.settings.iter();
        settings.any(|it| discriminant(it) == discriminant(&setting))
    }

    /// True if the check is against one of several isolation levels.
    pub fn has_levels(&self) -> bool {
        self.takes(Setting::Transactions)
    }

    /// The operation of this name, or with this synonym.
    pub fn operation(&self, name: &str) -> Option<&'static Operation> {
        let mut operations = self.operations.iter();
        operations.find(|operation| operation.names.contains(&name))
    }

    /// The operation that each function of a history stands for, by the number of the function.
    pub(crate) fn operations_of(&self, history: &History) -> Vec<Option<&'static Operation>> {
        let functions = history.functions().iter();
        functions.map(|f| self.operation(f)).collect()
    }

    /// What the mapping of a history says that an operation answers.
    pub(crate) fn stated_answers(&self, history: &History, f: &str) -> Option<Answers> {
        let stated = &history.origin().stated.answers;
        self.operation(f)?
            .names
            .iter()
            .find_map(|it| stated.get(*it))
            .copied()
    }

    /// The same, or else what was declared for all operations.
    pub(crate) fn answers_of(&self, history: &History, f: &str) -> Option<Answers> {
        self.stated_answers(history, f).or(self.answers)
    }

    /// True if the model understands operations of this name.
    pub fn understands(&self, name: &str) -> bool {
        self.operations.is_empty() || self.operation(name).is_some()
    }

    /// True if a report on the first part of a history proves that the whole will be invalid,
    /// whatever comes later.
    pub fn is_final(&self, report: &Report) -> bool {
        let is_final = |anomaly: &Anomaly| {
            let finding = self.findings.iter().find(|it| it.name == anomaly.name);
            finding.is_none_or(|finding| finding.weight == Weight::Final)
                && anomaly.details.at_the_end != Some(true)
        };
        let found = &report.anomalies;
        let is_proven = found.is_empty() || found.iter().any(is_final);
        report.verdict == Verdict::Invalid && is_proven
    }
}

impl fmt::Debug for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Model({})", self.name())
    }
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl PartialEq for Model {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for Model {}

impl Hash for Model {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

impl Serialize for Model {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
