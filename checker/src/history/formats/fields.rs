//! Converts an EDN map or a JSON object to an op. All formats with named fields share this.
//! A file whose first record has other fields than Jepsen's goes to the [mapping](crate::history::mapping) at once.
//! Otherwise the mapping gets the ops afterwards, if they have a further field with a meaning.

use hashbrown::HashMap;
use serde_json::{Map, Value};

use crate::history::ambiguity::ADVICE;
use crate::history::clock::{self, Clock};
use crate::history::mapping::{Mapper, has_meaning, note_on_names};
use crate::history::steps::is_transaction;
use crate::history::{History, Mapping, Op, Process, ReadError, Subject, Type, Unexpected};

/// How a format writes the names of fields. Errors use the file's notation.
#[derive(Clone, Copy)]
pub(super) enum Names {
    /// `:process`
    Keywords,
    /// `"process"`
    Strings,
}

impl Names {
    fn write(self, name: &str) -> String {
        match self {
            Names::Keywords => format!(":{name}"),
            Names::Strings => format!("{name:?}"),
        }
    }
}

/// Finds the lines of positions in a text. The positions may not decrease.
#[derive(Default)]
pub(super) struct Lines {
    position: usize,
    above: u64,
}

impl Lines {
    pub(super) fn at(&mut self, text: &[u8], position: usize) -> u64 {
        self.above += memchr::memchr_iter(b'\n', &text[self.position..position]).count() as u64;
        self.position = position;
        self.above + 1
    }
}

/// What the earlier records of a file have shown about its processes and its clock.
#[derive(Default)]
pub(super) struct Records {
    /// The number of ops so far: the index and the time of an op that has none.
    pub(super) count: u64,
    pub(super) clock: Clock,
    /// The numbers of the clients that have names.
    numbers: HashMap<String, u32>,
    /// The number of their ops in this part of the history.
    named_ops: usize,
    /// The results of [`has_meaning`] so far.
    has_meaning: HashMap<String, bool>,
    mapping: Mapping,
    mapper: Option<Box<Mapper>>,
    /// The field that names the nodes, if it is not `node`.
    node_field: Option<&'static str>,
}

impl Records {
    pub(super) fn new(mapping: &Mapping) -> Self {
        let mapper = mapping.has_fields().then(|| Box::new(Mapper::new(mapping)));
        Records {
            mapping: mapping.clone(),
            mapper,
            ..Records::default()
        }
    }

    /// True if the records go to the mapping, which needs the whole history in memory.
    pub(super) fn are_mapped(&self) -> bool {
        self.mapper.is_some()
    }

    /// Decides by the first record whether all are mapped.
    pub(super) fn look_at(&mut self, form: &Value) {
        if self.count == 0
            && self.mapper.is_none()
            && form
                .as_object()
                .is_some_and(|it| self.mapping.is_needed(it))
        {
            self.mapper = Some(Box::new(Mapper::new(&self.mapping)));
        }
    }

    /// Adds the op of a map to a history. A binary file has no lines.
    pub(super) fn push(
        &mut self,
        history: &mut History,
        form: Value,
        names: Names,
        line: Option<u64>,
    ) -> Result<(), Unexpected> {
        self.look_at(&form);
        let Value::Object(mut map) = form else {
            let expected = "an op: a map of its fields";
            return Err(Unexpected::new(expected, "another value"));
        };
        if let Some(mapper) = &mut self.mapper {
            self.count += 1;
            return mapper.push_object(history, &map, line);
        }
        history.timing.has_indexes |= self.count == 0 && map.contains_key("index");
        let mut op = self.op(&mut map, history, names)?;
        if op.node.is_none() && !map.is_empty() {
            op.node = self.other_node(&map, history);
        }
        match take_number(&mut map, "time") {
            Some(time) => op.time = time,
            None => self.clock.add_untimed(history.len()),
        }
        self.keep_unknown(history, &map, op.process != Process::Nemesis);
        self.count += 1;
        history.try_push(&op)?;
        if let Some(line) = line {
            history.end_line(line);
        }
        Ok(())
    }

    /// Records the unknown fields of the next op, and the times within them. Of the nemesis only its
    /// clocks are kept.
    fn keep_unknown(&mut self, history: &mut History, map: &Map<String, Value>, is_client: bool) {
        for (field, value) in map
            .iter()
            .filter(|it| is_client || clock::of_field(it.0).is_some())
        {
            // Numbers are always kept.
            let is_needed = !value.is_number()
                && *self
                    .has_meaning
                    .entry_ref(field.as_str())
                    .or_insert_with(|| has_meaning(field));
            clock::keep_field(history, field, value, is_needed);
        }
    }

    /// The node in a field with another usual name.
    fn other_node(&mut self, map: &Map<String, Value>, history: &mut History) -> Option<String> {
        let is_name = |it: &&str| {
            map.get(*it)
                .is_some_and(|it| it.is_string() || it.is_number())
        };
        let field = crate::history::op::NODE_FIELDS.into_iter().find(is_name)?;
        if self.node_field.replace(field).is_none() {
            history.note(format!("the field {field:?} was taken as the node"));
        }
        Some(crate::history::name(map[field].clone()))
    }

    /// Completes a whole history.
    pub(super) fn finish(&mut self, history: &mut History) -> Result<(), ReadError> {
        self.finish_part(history, true)
    }

    /// Completes the ops since the last call, which are all that the history has.
    pub(super) fn finish_part(
        &mut self,
        history: &mut History,
        is_whole: bool,
    ) -> Result<(), ReadError> {
        if let Some(mapper) = self.mapper.take() {
            return mapper.finish(history).map_err(|it| it.on_line(1, 1));
        }
        self.clock.apply(history, is_whole);
        if self.numbers.is_empty() {
            return Ok(());
        }
        let clients = history.rows().filter(|op| op.process != Process::Nemesis);
        if clients.count() != std::mem::take(&mut self.named_ops) {
            let expected = "processes that all have names, or all have numbers";
            return Err(Unexpected::new(expected, "both in this file").on_line(1, 1));
        }
        if is_whole {
            history.note(note_on_names(&self.numbers));
        }
        Ok(())
    }

    /// The process of this name. One that only reports events is not a client.
    fn named(&mut self, name: String, type_: Type) -> Process {
        if let Some(number) = name.parse().ok().filter(|&it| it != Process::NEMESIS) {
            return Process::Client(number);
        }
        if name == "nemesis" || (type_ == Type::Info && !self.numbers.contains_key(&name)) {
            return Process::Nemesis;
        }
        self.named_ops += 1;
        let next = self.numbers.len() as u32;
        Process::Client(*self.numbers.entry(name).or_insert(next))
    }

    /// Converts a map to the next op of a history, and leaves its time and the unknown fields in the map.
    ///
    /// An operation without a process is a client of its own. A transaction needs no function.
    fn op(
        &mut self,
        map: &mut Map<String, Value>,
        history: &mut History,
        names: Names,
    ) -> Result<Op, Unexpected> {
        let row = self.count;
        let name = |field| names.write(field);
        if map.contains_key("valid?") && !map.contains_key("type") {
            let found = "the results of a checker; the history is in history.edn beside them";
            return Err(Unexpected::new("a history", found));
        }
        let mut take = |field: &str| map.remove(field).unwrap_or_default();
        let type_ = take("type");
        let Some(type_) = type_
            .as_str()
            .and_then(|type_| Type::from_name(type_.as_bytes()))
        else {
            let known = Type::ALL.map(|it| name(it.name())).join(", ");
            let expected = format!("{} with one of {known}", name("type"));
            return Err(Unexpected::new(expected, format!("{type_}; {ADVICE}")));
        };
        let process = match take("process") {
            Value::String(name) => self.named(name, type_),
            Value::Null => match history.len().checked_sub(1).map(|last| history.row(last)) {
                Some(last) if last.type_ == Type::Invoke && type_ != Type::Invoke => last.process,
                Some(last) if last.type_ == Type::Invoke => {
                    let expected = format!("{} on overlapping operations", name("process"));
                    return Err(Unexpected::new(expected, "none; use --field process=NAME"));
                }
                _ => {
                    history.leave_open(Subject::Clients);
                    Process::Client(row as u32)
                }
            },
            process => match process.as_u64().map(u32::try_from) {
                Some(Ok(number)) if number != Process::NEMESIS => Process::Client(number),
                _ => {
                    let expected = format!("{} with a number or a name", name("process"));
                    return Err(Unexpected::new(expected, process));
                }
            },
        };
        let value = take("value");
        let f = match take("f") {
            Value::String(f) => f,
            Value::Null if is_transaction(&value) => "txn".into(),
            other if process == Process::Nemesis => other.to_string(),
            other => return Err(Unexpected::new(format!("{} with a name", name("f")), other)),
        };
        let [error, node] = ["error", "node"].map(|field| match take(field) {
            Value::Null => None,
            text => Some(crate::history::name(text)),
        });
        Ok(Op {
            key: take("key"),
            index: take_number(map, "index").unwrap_or(row),
            time: row,
            process,
            type_,
            f,
            value,
            error,
            node,
            revision: take_number(map, "revision"),
        })
    }
}

/// Takes a field that is a natural number, or blank: Jepsen writes -1 for that. Any other value stays
/// in the map, as an unknown field.
fn take_number(map: &mut Map<String, Value>, field: &str) -> Option<u64> {
    let value = map.get(field)?;
    (value.is_u64() || value.is_null() || *value == -1).then_some(())?;
    map.remove(field)?.as_u64()
}
