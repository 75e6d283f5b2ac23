//! The conditions that wait for a call to the disk: `{rename: "*.tmp", nth: 2}`.

use std::fmt;
use std::num::NonZero;

use ordeal_agent::{Call, Event, Pattern, Source};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A node begins a call on a file in its data folders. Exactly one kind of call is given, with a pattern
/// for the end of the file's path, such as `wal/*.log`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct CallEvent {
    /// It creates a file, a folder or a link.
    #[serde(skip_serializing_if = "Option::is_none")]
    create: Option<String>,
    /// It writes to a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    write: Option<String>,
    /// It has written the first page of a write that spans several.
    #[serde(skip_serializing_if = "Option::is_none")]
    mid_write: Option<String>,
    /// It sets the size of a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    truncate: Option<String>,
    /// It syncs a file or a folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    fsync: Option<String>,
    /// It renames a file or a folder, from or to such a name.
    #[serde(skip_serializing_if = "Option::is_none")]
    rename: Option<String>,
    /// It removes a file or a folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    remove: Option<String>,
    /// In place of a call, and only with `then`: it logs a line that matches this regular expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<Pattern>,
    /// Wait for the n-th such call of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    nth: Option<NonZero<u64>>,
    /// After that call, wait for another one, written in the same way.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Map<String, serde_json::Value>>")]
    then: Option<Box<CallEvent>>,
}

impl CallEvent {
    pub(super) const KEYS: [&str; 10] = [
        "create",
        "write",
        "mid-write",
        "truncate",
        "fsync",
        "rename",
        "remove",
        "log",
        "nth",
        "then",
    ];

    /// A call on files that match a pattern. No condition can wait for a read, so that one fails the playbook's checks.
    pub fn of(call: Call, files: &str) -> CallEvent {
        let files_if = |key: Call| (key == call).then(|| files.to_owned());
        CallEvent {
            create: files_if(Call::Create),
            write: files_if(Call::Write),
            truncate: files_if(Call::Truncate),
            fsync: files_if(Call::Fsync),
            rename: files_if(Call::Rename),
            remove: files_if(Call::Remove),
            ..CallEvent::default()
        }
    }

    pub fn mid_write(files: &str) -> CallEvent {
        CallEvent {
            mid_write: Some(files.to_owned()),
            ..CallEvent::default()
        }
    }

    /// A log line, alone or [before a call](Self::then).
    pub fn log(line: Pattern) -> CallEvent {
        CallEvent {
            log: Some(line),
            ..CallEvent::default()
        }
    }

    /// Waits for the n-th such call, counted from 1.
    #[must_use]
    pub fn nth(self, nth: usize) -> CallEvent {
        let nth = NonZero::new(nth as u64);
        CallEvent { nth, ..self }
    }

    #[must_use]
    pub fn then(self, next: CallEvent) -> CallEvent {
        let then = Some(Box::new(next));
        CallEvent { then, ..self }
    }

    fn calls(&self) -> impl Iterator<Item = (Source, &String)> {
        let all = [
            (Source::Call(Call::Create), &self.create),
            (Source::Call(Call::Write), &self.write),
            (Source::MidWrite, &self.mid_write),
            (Source::Call(Call::Truncate), &self.truncate),
            (Source::Call(Call::Fsync), &self.fsync),
            (Source::Call(Call::Rename), &self.rename),
            (Source::Call(Call::Remove), &self.remove),
        ];
        all.into_iter()
            .filter_map(|(source, files)| Some((source, files.as_ref()?)))
    }

    /// Its log line, if it has no other key.
    pub(super) fn only_log(&self) -> Option<&Pattern> {
        let is_alone = self.calls().next().is_none() && self.nth.is_none() && self.then.is_none();
        self.log.as_ref().filter(|_| is_alone)
    }

    /// The events for the injector, in order.
    pub(super) fn events(&self) -> Result<Vec<Event>, String> {
        let (source, pattern) = match (&self.log, &self.calls().collect::<Vec<_>>()[..]) {
            (None, [(source, files)]) => (*source, Pattern::of_files(files)?),
            (Some(line), []) if self.nth.is_none() => (Source::Log, line.clone()),
            (Some(_), _) => return Err("only `then` can stand beside `log`".into()),
            (None, _) => {
                let calls = Self::KEYS[..7].join("`, `");
                return Err(format!("expected exactly one of `{calls}`"));
            }
        };
        let mut events = vec![Event {
            source,
            pattern,
            skip: self.nth.map_or(0, |nth| nth.get() - 1),
        }];
        if let Some(then) = &self.then {
            if then.log.is_some() {
                return Err("`then` takes a call to the disk, not `log`".into());
            }
            events.extend(then.events()?);
        }
        Ok(events)
    }

    /// The calls, without the log line that comes before them.
    pub fn after_log(&self) -> &CallEvent {
        match (&self.log, &self.then) {
            (Some(_), Some(then)) => then,
            _ => self,
        }
    }
}

impl fmt::Display for CallEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = &self.log {
            write!(f, "the log line `{}`", line.as_str())?;
        }
        for (source, files) in self.calls() {
            match self.nth {
                Some(nth) => write!(f, "{source} number {nth} of `{files}`")?,
                None if source == Source::Call(Call::Fsync) => write!(f, "an fsync of `{files}`")?,
                None => write!(f, "a {source} of `{files}`")?,
            }
        }
        self.then
            .iter()
            .try_for_each(|then| write!(f, ", and then {then}"))
    }
}
