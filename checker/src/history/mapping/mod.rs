//! Turns the records that people write in their own tests into ops, whatever the format of the file.
//!
//! A format only supplies named [cells](cell). The [`layout`] gives each field a role, by its usual
//! [name](names) or by a [`Mapping`]. A record is then a whole operation or one event of it, and
//! [`contents`] reads its argument and its answer. [`clients`] decides which operations belong together.

mod cell;
mod clients;
mod contents;
mod layout;
mod names;
mod parts;

use serde_json::{Map, Value};

use super::clock::{self, Clock};
use super::steps::is_transaction;
use super::{Doubt, History, Process, Type, Unexpected, ValueId, order};
pub(super) use cell::Cell;
use clients::Clients;
pub(super) use clients::note_on_names;
use contents::{Ending, flag};
pub use layout::Mapping;
use layout::{Cells, Layout, Record, word_of_type};
use names::{Kind, Role, Word};
pub(crate) use names::{is_one_of, truth};

/// The operations of one name.
struct Function {
    kind: Kind,
    /// Go writes zero into the fields that an operation does not use. So a flag or an answer only counts
    /// if it is not always zero. These are true once that is known.
    has_flag: bool,
    has_answer: bool,
    /// Completions whose flag is false, each with what that would mean.
    unflagged: Vec<(usize, Ending)>,
    /// Completions whose answer is zero.
    unanswered: Vec<usize>,
}

/// What the ops of one operation have in common.
#[derive(Clone, Copy)]
struct Head {
    process: u32,
    f: u16,
    key: ValueId,
}

/// Reads the records of one file into a history, which must be empty at first.
pub(super) struct Mapper {
    layout: Layout,
    clients: Clients,
    clock: Clock,
    /// By their numbers in the history.
    functions: Vec<Function>,
    /// The first unknown field that may change the meaning of an operation.
    suspect: Option<usize>,
}

impl Mapper {
    pub(super) fn new(mapping: &Mapping) -> Self {
        Mapper {
            layout: Layout::new(mapping),
            clients: Clients::default(),
            clock: Clock::default(),
            functions: Vec::new(),
            suspect: None,
        }
    }

    /// The number of a field, for [`Mapper::push`].
    pub(super) fn field(&mut self, name: &str) -> Result<usize, Unexpected> {
        self.layout.number(name)
    }

    pub(super) fn push_object(
        &mut self,
        history: &mut History,
        object: &Map<String, Value>,
    ) -> Result<(), Unexpected> {
        let cells = self.layout.flatten(object)?;
        self.push(history, &cells)
    }

    pub(super) fn push(&mut self, history: &mut History, cells: &Cells) -> Result<(), Unexpected> {
        let record = &mut Record::empty();
        self.layout.fill(record, cells)?;
        if !self.layout.has_rows {
            return self.push_event(history, record, cells);
        }
        let process = self.clients.number(&record[Role::Process])?;
        let head = self.head(history, record, process, None)?;
        let (start, end) = (&record[Role::Start], &record[Role::End]);
        let has_end = match (start, end) {
            (_, Cell::Null | Cell::Text("") | Cell::Integer(i64::MAX)) => false,
            // The zero time of Go.
            (_, Cell::Text(date)) => !date.starts_with("0001-01-01"),
            (Cell::Integer(start), Cell::Integer(end @ -1..=0)) => start <= end,
            _ => true,
        };
        self.keep_unknown(history, record, cells);
        let time = self.time(history, start)?;
        let argument = self.invoke(history, record, head, time)?;
        self.keep_unknown(history, record, cells);
        let time = self.time(history, if has_end { end } else { start })?;
        self.complete(history, record, head, (time, has_end), argument)
    }

    fn push_event(
        &mut self,
        history: &mut History,
        record: &Record,
        cells: &Cells,
    ) -> Result<(), Unexpected> {
        if record[Role::Type].is_null() {
            return Err(self.layout.lacks("the type of the event", "type=NAME"));
        }
        let (row, id) = (history.len(), record[Role::Id].intern(history.values_mut()));
        let process = self.clients.number(&record[Role::Process])?;
        let is_invocation = word_of_type(&record[Role::Type]) == Some(Word::Is(Type::Invoke));
        self.keep_unknown(history, record, cells);
        let time = if self.has_stated_clock() {
            let own = &record[if is_invocation {
                Role::Start
            } else {
                Role::End
            }];
            self.time(history, own.or(&record[Role::Time]))?
        } else {
            self.clock.add_untimed(row);
            row as u64
        };
        if is_invocation {
            self.clients.open(row, id, process)?;
            let head = self.head(history, record, process, None)?;
            self.invoke(history, record, head, time)?;
        } else {
            let invocation = self.clients.close(row, id, process)?;
            let head = self.head(history, record, process, invocation)?;
            self.complete(history, record, head, (time, true), ValueId::NULL)?;
        }
        if let Cell::Integer(index @ 0..) = record[Role::Index] {
            history.set_index(row, index as u64);
            history.timing.has_indexes = true;
        }
        Ok(())
    }

    fn has_stated_clock(&self) -> bool {
        [Role::Time, Role::Start]
            .into_iter()
            .any(|it| self.layout.mapping.has(it))
    }

    /// A completion takes what it leaves out from the row of its invocation.
    #[inline]
    fn head(
        &mut self,
        history: &mut History,
        record: &Record,
        process: Option<u32>,
        invocation: Option<usize>,
    ) -> Result<Head, Unexpected> {
        let (name, key) = (&record[Role::F], &record[Role::Key]);
        let f = match invocation {
            Some(row) if name.is_zero() => history.function_of(row) as u16,
            _ if !name.is_null() => self.function(history, &name.name())?,
            _ if is_transaction(&record[Role::Input].or(&record[Role::Value]).value()) => {
                self.function(history, "txn")?
            }
            _ => return Err(self.layout.lacks("the name of the operation", "f=NAME")),
        };
        let key = match invocation
            .filter(|_| key.is_zero())
            .map(|row| history.key_column()[row])
        {
            Some(known) if !known.is_null() => known,
            _ => key.intern(history.values_mut()),
        };
        let process = invocation
            .map(|row| history.process_column()[row])
            .or(process);
        self.clients.is_any_missing |= process.is_none();
        Ok(Head {
            process: process.unwrap_or(0),
            f,
            key,
        })
    }

    #[inline]
    fn function(&mut self, history: &mut History, name: &str) -> Result<u16, Unexpected> {
        let number = history.try_function(name)?;
        if usize::from(number) == self.functions.len() {
            let renamed = self.layout.mapping.renames.iter().find(|it| it.0 == name);
            let kind = Kind::of(renamed.map_or(name, |it| &it.1));
            self.functions.push(Function {
                kind,
                has_flag: false,
                has_answer: false,
                unflagged: Vec::new(),
                unanswered: Vec::new(),
            });
        }
        Ok(number)
    }

    /// The time of the next op. The clock keeps any that is not a natural number.
    #[inline]
    fn time(&mut self, history: &History, cell: &Cell) -> Result<u64, Unexpected> {
        match cell {
            Cell::Integer(time @ 0..) => Ok(*time as u64),
            _ if self.clock.add_stamp(history.len(), &cell.value()) => Ok(0),
            _ => Err(Unexpected::new(
                "a time: a number with all its digits, a time of day or a date of RFC 3339",
                cell.value(),
            )),
        }
    }

    #[inline]
    fn invoke(
        &self,
        history: &mut History,
        record: &Record,
        head: Head,
        time: u64,
    ) -> Result<ValueId, Unexpected> {
        let kind = self.functions[usize::from(head.f)].kind;
        let argument = contents::argument(record, kind, &self.layout, history.values_mut())?;
        push_op(history, record, head, time, Type::Invoke, argument);
        Ok(argument)
    }

    fn complete(
        &mut self,
        history: &mut History,
        record: &Record,
        head: Head,
        (time, has_end): (u64, bool),
        argument: ValueId,
    ) -> Result<(), Unexpected> {
        let (row, kind) = (history.len(), self.functions[usize::from(head.f)].kind);
        let ending = match contents::ending(record, kind, &self.layout)? {
            None | Some(Ending::Unclear) if !has_end => Ending::Is(Type::Info),
            Some(Ending::Is(Type::Ok) | Ending::Absent | Ending::Mismatch) if !has_end => {
                return Err(self
                    .layout
                    .lacks("the end of an operation that has an answer", "end=NAME"));
            }
            ending => ending.unwrap_or(Ending::Is(Type::Ok)),
        };
        let value = match ending {
            Ending::Is(Type::Ok) => self.answer(history, record, head.f, argument)?,
            // A transaction may have results even if it did not succeed.
            _ if self.layout.has_rows && record[Role::Output].is_zero() => argument,
            _ => record[Role::Output]
                .or(&record[Role::Value])
                .intern(history.values_mut()),
        };
        push_op(history, record, head, time, Type::Ok, value);
        if ending != Ending::Is(Type::Ok) {
            end(history, row, kind, ending);
            let error = if ending == Ending::Mismatch {
                &Cell::Text("mismatch")
            } else {
                &record[Role::Error]
            };
            if !error.is_zero() && ending != Ending::Absent {
                let error = history.values_mut().string(&error.name());
                history.set_error(row, error);
            }
        }
        if let Cell::Integer(revision @ 0..) = record[Role::Revision] {
            history.set_revision(row, revision as u64);
        }
        Ok(())
    }

    /// The value of the next op, which completes an operation without an error.
    #[inline]
    fn answer(
        &mut self,
        history: &mut History,
        record: &Record,
        f: u16,
        argument: ValueId,
    ) -> Result<ValueId, Unexpected> {
        let (row, function, is_nested) = (
            history.len(),
            &mut self.functions[usize::from(f)],
            self.layout.is_nested,
        );
        let kind = function.kind;
        let answer = contents::answer(record, kind, &self.layout)?;
        let (ok, applied) = (flag(record, Role::Ok)?, flag(record, Role::Applied)?);
        let condition = match kind {
            Kind::Read | Kind::Delete => flag(record, Role::Found)?.or(applied),
            Kind::Cas | Kind::Lock => applied.or(ok.filter(|_| is_nested)),
            Kind::Exchange | Kind::Other => applied,
        };
        let meaning = match (ok, condition) {
            (Some(false), _) if !is_nested => Some((false, Ending::Unclear)),
            (_, Some(holds)) => Some((holds, Ending::Absent)),
            (ok, None) => ok.map(|it| (it, Ending::Unclear)),
        };
        if let Some((holds, otherwise)) = meaning {
            let is_certain = match otherwise {
                Ending::Unclear => !is_nested,
                _ => {
                    matches!(kind, Kind::Cas | Kind::Lock)
                        || (kind == Kind::Read
                            && !record[Role::Found].is_null()
                            && answer.is_none_or(Cell::is_zero))
                }
            };
            function.has_flag |= holds || is_certain;
            function
                .unflagged
                .extend((!holds).then_some((row, otherwise)));
        }
        if condition == Some(true) && kind != Kind::Read && answer.is_none_or(Cell::is_zero) {
            return Ok(history.values_mut().intern(&true.into()));
        }
        let Some(answer) = answer else {
            return Ok(argument);
        };
        let may_be_unset = is_nested || matches!(answer, Cell::Text(_));
        if may_be_unset && !matches!(kind, Kind::Read | Kind::Exchange) {
            function.has_answer |= !answer.is_zero() || matches!(answer, Cell::Boolean(_));
            function.unanswered.extend(answer.is_zero().then_some(row));
        }
        Ok(answer.intern(history.values_mut()))
    }

    /// Records the unknown fields of the next op.
    #[inline]
    fn keep_unknown(&mut self, history: &mut History, record: &Record, cells: &Cells) {
        if self.layout.has_unknown {
            self.keep_fields(history, record, cells);
        }
    }

    fn keep_fields(&mut self, history: &mut History, record: &Record, cells: &Cells) {
        for (field, cell) in cells.iter().filter(|it| self.layout.roles[it.0].is_none()) {
            let (name, value) = (&self.layout.names[*field], cell.value());
            clock::keep_field(history, name, &value);
            let has_outcome = !record[Role::Status].is_null()
                || matches!(word_of_type(&record[Role::Type]), Some(Word::Is(_)));
            let is_part = self.layout.is_nested && name.contains('.') && !cell.is_zero();
            if self.suspect.is_none()
                && (is_part || (!has_outcome && contents::may_be_outcome(name, &value)))
            {
                self.suspect = Some(*field);
            }
        }
    }

    /// Completes the history, and puts it in order if the times are known.
    pub(super) fn finish(mut self, history: &mut History) -> Result<(), Unexpected> {
        if history.is_empty() {
            return Ok(());
        }
        self.layout.require_stated()?;
        let has = |role| self.layout.field(role).is_some();
        if self.layout.has_rows && !has(Role::End) {
            return Err(self.layout.lacks("the end of each operation", "end=NAME"));
        }
        for function in &self.functions {
            if self.layout.has_rows
                && function.kind == Kind::Exchange
                && !has(Role::Output)
                && !function.has_flag
            {
                return Err(self.layout.lacks(
                    "the answers of operations that also have an argument",
                    "output=NAME",
                ));
            }
            for &row in function.unanswered.iter().filter(|_| !function.has_answer) {
                history.set_value(row, ValueId::NULL);
            }
            for &(row, ending) in function.unflagged.iter().filter(|_| function.has_flag) {
                end(history, row, function.kind, ending);
            }
        }
        if let Some(field) = self.suspect {
            history.add_unread(format!(
                "the field {:?} (see --field)",
                self.layout.names[field]
            ));
        }
        if self.layout.is_nested {
            history.doubt(Doubt::Zeros);
        }
        self.put_in_order(history)?;
        let is_unread = |name: &str| {
            !name.starts_with("final") && history.ignored_fields().any(|it| it == name)
        };
        history.note(self.layout.note(is_unread));
        Ok(())
    }

    fn put_in_order(&mut self, history: &mut History) -> Result<(), Unexpected> {
        if !self.layout.has_rows {
            self.clients.settle_events(history);
            if !self.has_stated_clock() {
                self.clock.apply(history, true);
                return Ok(());
            }
        }
        let fields = [Role::Start, Role::End, Role::Time].map(|it| self.layout.field(it));
        self.clock
            .apply_stamps(history, &fields.into_iter().flatten().collect::<Vec<_>>())?;
        if self.layout.has_rows {
            self.clients.settle_rows(history)?;
        }
        let times = history.time_column();
        if times.len() > 2 && times.iter().all(|it| *it == times[0]) {
            history.doubt_order("all operations have the same time".into());
        } else {
            order::sort_by_time(history, self.layout.has_rows);
        }
        Ok(())
    }
}

#[inline]
fn push_op(
    history: &mut History,
    record: &Record,
    head: Head,
    time: u64,
    type_: Type,
    value: ValueId,
) {
    let row = history.push_row(time, head.process, type_, head.f, head.key, value);
    if !record[Role::Node].is_null() && head.process != Process::NEMESIS {
        let node = history.values_mut().string(&record[Role::Node].name());
        history.set_node(row, node);
    }
}

/// Gives a completion its outcome.
fn end(history: &mut History, row: usize, kind: Kind, ending: Ending) {
    let (type_, answer) = match ending {
        Ending::Is(type_) => return history.set_type(row, type_),
        Ending::Mismatch => return history.set_type(row, Type::Fail),
        Ending::Absent => (Type::Ok, (kind != Kind::Read).then_some(false)),
        Ending::Unclear => {
            history.doubt(Doubt::Failures);
            (Type::Info, Some(false))
        }
    };
    let answer = history.values_mut().intern(&answer.into());
    history.set_type(row, type_);
    history.set_value(row, answer);
}
