//! What a workload program says about itself.

use std::path::{Component, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// How long a program may take for an answer, unless it says otherwise.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

/// The longest timeout or pause that a program may ask for: one hour.
pub(super) const MILLISECONDS_MAX: u64 = 3_600_000;

const OPERATIONS_MAX: usize = 100;
const FILES_MAX: usize = 1_000;

/// The answer to `describe`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Description {
    /// Defaults to the name of the file, without its extension.
    pub name: String,
    /// The requests that it answers.
    pub can: Vec<Ability>,
    pub operations: Vec<Operation>,
    /// The default number of keys.
    pub keys: Option<usize>,
    /// The name of a built-in model that checks its operations.
    pub model: Option<String>,
    initial: Option<Box<RawValue>>,
    /// True if all keys together are one object, so that a step needs the key.
    pub spans_keys: bool,
    /// True if a step needs the process that called.
    pub by_process: bool,
    /// True if its check needs the faults of the run.
    pub needs_faults: bool,
    /// The names of the options that it takes.
    pub options: Vec<String>,
    /// Other files that it needs, relative to its folder.
    pub files: Vec<PathBuf>,
    timeout_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ability {
    /// It generates operations.
    Generate,
    /// It has a sequential model.
    Step,
    /// It checks a whole history.
    Check,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    pub name: String,
    /// Its default weight in the mix.
    #[serde(default = "one")]
    pub weight: u32,
    /// The types of its result. Empty if it has none.
    #[serde(default)]
    returns: Vec<JsonType>,
    #[serde(default)]
    pub read_only: bool,
    /// The errors with which it fails because of the object's state.
    #[serde(default)]
    pub failures: Vec<String>,
}

fn one() -> u32 {
    1
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum JsonType {
    Null,
    Boolean,
    Integer,
    Number,
    String,
    Array,
    Object,
    Any,
}

impl JsonType {
    /// A description that follows "expected", an example, and the test of a value.
    fn facts(self) -> (&'static str, &'static str, fn(&Value) -> bool) {
        match self {
            JsonType::Null => ("null", "null", Value::is_null),
            JsonType::Boolean => ("a boolean", "true", Value::is_boolean),
            JsonType::Integer => ("an integer", "3", |it| it.is_i64() || it.is_u64()),
            JsonType::Number => ("a number", "3.5", Value::is_number),
            JsonType::String => ("a string", r#""a""#, Value::is_string),
            JsonType::Array => ("a list", "[]", Value::is_array),
            JsonType::Object => ("an object", "{}", Value::is_object),
            JsonType::Any => ("any value", "3", |_| true),
        }
    }
}

impl Operation {
    pub fn has_result(&self) -> bool {
        !self.returns.is_empty()
    }

    /// True if a result has one of the declared types.
    pub fn accepts(&self, result: &Value) -> bool {
        self.returns.iter().any(|it| it.facts().2(result))
    }

    /// The types of its result in words, and an example. None if it has no result.
    pub fn format(&self) -> Option<(String, &'static str)> {
        let words: Vec<&str> = self.returns.iter().map(|it| it.facts().0).collect();
        Some((words.join(" or "), self.returns.first()?.facts().1))
    }

    /// True if a failure with this error is an answer of the object, and not a sign of trouble.
    pub fn expects(&self, error: Option<&str>) -> bool {
        self.failures.iter().any(|it| Some(it.as_str()) == error)
    }
}

/// True if a text is safe as the name of a workload, an operation or a finding.
pub fn is_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    (1..=64).contains(&name.len()) && name.chars().all(is_plain)
}

impl Description {
    pub fn can(&self, ability: Ability) -> bool {
        self.can.contains(&ability)
    }

    /// True if it has a model or a check of its own.
    pub fn judges(&self) -> bool {
        self.can(Ability::Step) || self.can(Ability::Check)
    }

    pub fn operation(&self, f: &str) -> Option<&Operation> {
        self.operations.iter().find(|it| it.name == f)
    }

    /// The initial state as JSON.
    pub fn initial(&self) -> &str {
        self.initial.as_deref().map_or("null", RawValue::get)
    }

    /// The initial value for the built-in model that it names. A model of its own has priority.
    pub fn initial_value(&self) -> Value {
        let value = serde_json::from_str(self.initial()).ok();
        value
            .filter(|_| !self.can(Ability::Step))
            .unwrap_or_default()
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout_ms.map_or(TIMEOUT, Duration::from_millis)
    }

    /// Checks what the types cannot express.
    pub(super) fn check(&self) -> Result<(), String> {
        let names: Vec<&str> = self.operations.iter().map(|it| &*it.name).collect();
        let generates = self.can(Ability::Generate);
        let mut checked = names
            .iter()
            .copied()
            .chain(generates.then_some(&*self.name));
        if let Some(name) = checked.find(|name| !is_name(name)) {
            return Err(format!(
                "`{name}` is not a name of 1 to 64 letters, digits, `-` and `_`"
            ));
        }
        if names.len() > OPERATIONS_MAX || self.files.len() > FILES_MAX {
            return Err(format!(
                "the maximum is {OPERATIONS_MAX} operations and {FILES_MAX} files"
            ));
        }
        if let Some(at) = (0..names.len()).find(|&at| names[..at].contains(&names[at])) {
            return Err(format!("it has the operation `{}` twice", names[at]));
        }
        if self.can.is_empty() {
            return Err("it has no generator, no model and no check".into());
        }
        if names.is_empty() && (generates || self.can(Ability::Step)) {
            return Err("a generator or a model must list its `operations`".into());
        }
        if generates && self.operations.iter().all(|it| it.weight == 0) {
            return Err("at least one operation needs a weight above 0".into());
        }
        if self.keys.is_some_and(|it| !(1..=1_000_000).contains(&it)) {
            return Err("`keys` must be from 1 to 1000000".into());
        }
        if self
            .timeout_ms
            .is_some_and(|it| !(1..=MILLISECONDS_MAX).contains(&it))
        {
            return Err("the timeout must be from 1 ms to 1 hour".into());
        }
        let is_inside = |file: &PathBuf| {
            file.components()
                .all(|it| matches!(it, Component::Normal(_)))
        };
        match self.files.iter().find(|file| !is_inside(file)) {
            Some(file) => Err(format!(
                "the file {} must be given by a path below the program's folder, without `.` and `..`",
                file.display()
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_that_cannot_work_is_rejected() {
        let read = r#""operations": [{"name": "read"}]"#;
        for (fields, why) in [
            (format!(r#""can": [], {read}"#), "no generator"),
            (r#""can": ["step"]"#.into(), "must list"),
            (
                r#""can": ["step"], "operations": [{"name": "a.b"}]"#.into(),
                "not a name",
            ),
            (
                r#""can": ["step"], "operations": [{"name": "a"}, {"name": "a"}]"#.into(),
                "twice",
            ),
            (
                r#""can": ["generate"], "operations": [{"name": "a", "weight": 0}]"#.into(),
                "weight",
            ),
            (
                format!(r#""can": ["generate"], {read}, "keys": 0"#),
                "`keys`",
            ),
            (r#""can": ["check"], "timeout_ms": 0"#.into(), "timeout"),
            (r#""can": ["check"], "files": ["../x"]"#.into(), "below"),
            (r#""can": ["check"], "files": ["/x"]"#.into(), "below"),
        ] {
            let text = format!(r#"{{"name": "x", {fields}}}"#);
            let error = serde_json::from_str::<Description>(&text).unwrap().check();
            assert!(error.unwrap_err().contains(why), "{text}");
        }
    }
}
