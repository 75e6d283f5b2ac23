//! Turns the records that people write in their own tests into ops, whatever the format of the file.
//!
//! A format only supplies named [cells](cell). The [`layout`] gives each field a role, by its usual
//! [name](names) or by a [`Mapping`]. A record is then a whole operation or one event of it, and
//! [`contents`] reads its argument and its answer. [`clients`] decides which operations belong together.
//!
//! Outcomes are judged at the end: [`endings`] collects them, [`signals`] reads their values, and [`outcomes`]
//! decides. Whatever allows several outcomes becomes a [question](super::ambiguity), and so do the [`suspects`]
//! among the unknown fields and the [odd answers](mod@odd_answers). The user answers questions with
//! [`statements`], starting from a [draft](mod@draft). Unknown [`conditions`] of writes prevent any verdict.

pub(crate) mod accesses;
mod cell;
mod clients;
mod conditions;
mod contents;
mod draft;
mod endings;
mod frequencies;
mod inner_fields;
mod jepsen;
mod keys;
mod layout;
mod names;
mod odd_answers;
mod outcomes;
mod parts;
mod scopes;
mod signals;
mod spans;
mod statements;
mod suspects;
mod versions;

use serde_json::{Map, Value};

use super::ambiguity::{ADVICE, field_lines};
use super::clock::{Clock, Stamp};
use super::columns::locate;
use super::steps::is_transaction;
use super::{History, Process, Subject, TimeUnit, Type, Unexpected, ValueId, order};
pub(crate) use accesses::is_explained;
pub(super) use cell::Cell;
pub(crate) use cell::truth;
use clients::Clients;
pub(super) use clients::note_on_names;
pub(crate) use draft::Obstacles;
pub(super) use draft::{draft, field_with_variants};
use endings::{Endings, Shape};
pub(crate) use frequencies::most_frequent;
pub(super) use jepsen::{has_meaning, meaningful_field, with_meanings};
use layout::{Cells, Layout, Record};
use names::Role;
pub(super) use names::has_other_completions;
pub(crate) use names::{Kind, is_one_of};
pub(crate) use odd_answers::{odd_answers, odd_conditions};
pub use statements::Mapping;
pub(super) use statements::Mode;
use suspects::Completion;
pub(crate) use suspects::is_named_like_a_key;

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
    /// By the number of the function.
    kinds: Vec<Kind>,
    endings: Endings,
    /// By operation, if the file has durations in place of starts or ends.
    durations: Vec<Option<Stamp>>,
    /// The rows of the completions that have a version, each with that.
    versions: Vec<(u32, Value)>,
    /// By field: its number among the unknown fields of the history.
    unknown: Vec<Option<usize>>,
    /// True if the records come from several files, so that only times can order them.
    is_joined: bool,
}

impl Mapper {
    pub(super) fn new(mapping: &Mapping) -> Self {
        Mapper {
            layout: Layout::new(mapping),
            clients: Clients::default(),
            clock: Clock::default(),
            kinds: Vec::new(),
            endings: Endings::default(),
            durations: Vec::new(),
            versions: Vec::new(),
            unknown: Vec::new(),
            is_joined: mapping.files.len() > 1,
        }
    }

    /// The number of a field, for [`Mapper::push`].
    pub(super) fn field(&mut self, name: &str) -> Result<usize, Unexpected> {
        self.layout.number(name)
    }

    /// True if a row of a table repeats its header, as where two files were joined.
    #[inline]
    pub(super) fn skips_header(&mut self, cells: &Cells) -> bool {
        // The first cell may begin with a byte order mark.
        let mut others = cells.iter().skip(1);
        let is_header = others.len() > 0
            && others.all(|(field, cell)| match cell {
                Cell::Text(text) => *text == self.layout.names[*field],
                Cell::Null => self.layout.names[*field].starts_with("column "),
                _ => false,
            });
        self.is_joined |= is_header;
        is_header
    }

    pub(super) fn push_object(
        &mut self,
        history: &mut History,
        object: &Map<String, Value>,
        line: Option<u64>,
    ) -> Result<(), Unexpected> {
        let cells = self.layout.flatten(object)?;
        self.push(history, &cells, line)
    }

    pub(super) fn push(
        &mut self,
        history: &mut History,
        cells: &Cells,
        line: Option<u64>,
    ) -> Result<(), Unexpected> {
        let parts = self.layout.with_parts(cells)?;
        let cells = parts.as_deref().unwrap_or(cells);
        let cleared = self.layout.without_placeholders(cells);
        let cells = cleared.as_deref().unwrap_or(cells);
        let scoped = self.layout.with_scopes(cells)?;
        let cells = scoped.as_deref().unwrap_or(cells);
        let record = &mut Record::empty();
        self.layout.fill(record, cells)?;
        let first = history.len();
        let is_survey = self.layout.mapping.mode == Mode::Survey;
        if is_survey {
            let f = history.try_function("record")?;
            history.push_row(
                0,
                Process::NEMESIS,
                Type::Info,
                f,
                ValueId::NULL,
                ValueId::NULL,
            );
        } else {
            let file = line
                .filter(|_| !self.layout.has(Role::Process))
                .and_then(|it| locate(&self.layout.mapping.files, it));
            let process = match file {
                Some((name, _)) => self.clients.number(&Cell::Text(name))?,
                None => self.clients.number(&record[Role::Process])?,
            };
            if self.layout.has_rows {
                self.push_operation(history, record, cells, process)?;
            } else {
                self.push_event(history, record, cells, process)?;
            }
        }
        if self.layout.has_unknown || is_survey {
            self.keep_fields(history, cells, first, is_survey);
        }
        if let Some(line) = line {
            history.end_line(line);
        }
        Ok(())
    }

    #[inline]
    fn push_operation(
        &mut self,
        history: &mut History,
        record: &Record,
        cells: &Cells,
        process: Option<u32>,
    ) -> Result<(), Unexpected> {
        let head = self.head(history, record, cells, process, None)?;
        let (start, end) = (&record[Role::Start], &record[Role::End]);
        let (start, end, has_end) = if self.layout.has(Role::Duration) {
            let duration = spans::duration(&record[Role::Duration])?;
            self.durations.resize(history.len() / 2, None);
            self.durations.push(duration);
            (start.or(end), start.or(end), duration.is_some())
        } else if spans::has_end(start, end) {
            (start, end, true)
        } else {
            (start, start, false)
        };
        let time = self.time(history, start)?;
        let argument = self.invoke(history, record, head, time)?;
        let time = self.time(history, end)?;
        self.complete(history, record, cells, head, (time, has_end), argument)
    }

    fn push_event(
        &mut self,
        history: &mut History,
        record: &Record,
        cells: &Cells,
        process: Option<u32>,
    ) -> Result<(), Unexpected> {
        let type_ = record
            .signals
            .iter()
            .find(|it| self.layout.signal_role(it.0) == Some(Role::Type));
        let type_ = type_.ok_or_else(|| self.layout.lacks("the type of the event", "type=NAME"))?;
        let is_invocation = self.layout.is_invocation(type_).ok_or_else(|| {
            Unexpected::new(
                "a type such as call, return, ok, fail or info",
                format!("{}; {ADVICE}", type_.1.value()),
            )
        })?;
        let (row, id) = (history.len(), record[Role::Id].intern(history.values_mut()));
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
            let head = self.head(history, record, cells, process, None)?;
            self.invoke(history, record, head, time)?;
        } else {
            let invocation = self.clients.close(row, id, process)?;
            let head = self.head(history, record, cells, process, invocation)?;
            self.complete(history, record, cells, head, (time, true), ValueId::NULL)?;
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
        cells: &Cells,
        process: Option<u32>,
        invocation: Option<usize>,
    ) -> Result<Head, Unexpected> {
        let (name, key) = (&record[Role::F], &record[Role::Key]);
        let (mapping, has_phases) = (&self.layout.mapping, self.layout.phases.is_some());
        let is_same = |f: &str| {
            (self.layout.variants > 0 && statements::base_name(f) == name.name())
                || (has_phases && mapping.renamed(f) == mapping.renamed(&name.name()))
        };
        let f = match invocation {
            Some(row) if name.is_zero() || is_same(history.row(row).f) => {
                history.function_of(row) as u16
            }
            _ if !name.is_null() => {
                let name = name.name();
                let variant =
                    (self.layout.variants > 0).then(|| self.layout.variant_name(&name, cells));
                self.function(history, variant.flatten().as_deref().unwrap_or(&name))?
            }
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
            _ if self.layout.key_parts.is_empty() || key.is_null() => {
                key.intern(history.values_mut())
            }
            _ => history
                .values_mut()
                .intern(&self.layout.key_fields_of(cells)),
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
        if usize::from(number) == self.kinds.len() {
            self.kinds.push(Kind::of(self.layout.mapping.renamed(name)));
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
                format!(
                    "{} (times are taken from {}); if that stands for no time, {ADVICE}",
                    cell.value(),
                    self.layout
                        .list(|role, _| role.is_some_and(Role::is_time))
                        .join(", ")
                ),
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
        let kind = self.kinds[usize::from(head.f)];
        let mut insertions = self.layout.mapping.insertions.iter();
        let argument = if insertions.any(|it| *it == history.functions()[usize::from(head.f)]) {
            let new = record[Role::New]
                .or(&record[Role::Input])
                .or(&record[Role::Value]);
            history
                .values_mut()
                .intern(&vec![Value::Null, new.value()].into())
        } else {
            contents::argument(record, kind, &self.layout, history.values_mut())?
        };
        push_op(history, record, head, time, Type::Invoke, argument);
        Ok(argument)
    }

    /// Adds a completion as if it had succeeded. Its outcome is decided at the end.
    #[inline]
    fn complete(
        &mut self,
        history: &mut History,
        record: &Record,
        cells: &Cells,
        head: Head,
        (time, has_end): (u64, bool),
        argument: ValueId,
    ) -> Result<(), Unexpected> {
        let row = history.len();
        let kind = self.kinds[usize::from(head.f)];
        let answer = contents::answer(record, kind, &self.layout);
        let shape = Shape {
            f: head.f,
            answer: contents::kind_of_answer(answer, &self.layout),
            has_output: !record[Role::Output].is_null(),
            has_end,
            has_version: !record[Role::Version].is_null(),
        };
        let f = &history.functions()[usize::from(head.f)];
        match answer
            .and_then(|it| contents::answer_as_signal(it, (record, cells), f, kind, &self.layout))
        {
            Some(signal) => {
                if kind == Kind::Read {
                    contents::require_one_answer(record, f, signal, &self.layout)?;
                }
                self.endings
                    .add(row, shape, &[&record.signals[..], &[signal]].concat());
            }
            None => self.endings.add(row, shape, &record.signals),
        }
        let value = answer.map_or(argument, |it| it.intern(history.values_mut()));
        push_op(history, record, head, time, Type::Ok, value);
        if shape.has_version {
            self.versions
                .push((row as u32, record[Role::Version].value()));
        }
        if let Cell::Integer(revision @ 0..) = record[Role::Revision] {
            history.set_revision(row, revision as u64);
        }
        Ok(())
    }

    /// Records the unknown fields, or `all`, for the ops from the row `first` on.
    fn keep_fields(&mut self, history: &mut History, cells: &Cells, first: usize, all: bool) {
        self.unknown.resize(self.layout.names.len(), None);
        for (field, cell) in cells
            .iter()
            .filter(|it| all || self.layout.roles[it.0].is_none())
        {
            let number = *self.unknown[*field]
                .get_or_insert_with(|| history.add_ignored_field(&self.layout.names[*field]));
            if !cell.is_null() {
                let value = cell.intern(history.values_mut());
                for row in first..history.len() {
                    history.keep_value(number, row, value);
                }
            }
        }
    }

    /// Gives each completion its outcome, or its question.
    fn settle_outcomes(&self, history: &mut History) -> Result<(), Unexpected> {
        let decisions = outcomes::decide(history, &self.endings, &self.layout, &self.kinds)?;
        let mut open = outcomes::apply(history, &self.endings, &decisions);
        if history.origin().is_free_form && !history.ignored_fields().all(is_explained) {
            let completions = self.endings.rows.iter().map(|&(row, ending)| Completion {
                row,
                argument: history.value_column()[self.clients.invocation(row) as usize],
                kind: self.kinds[history.function_of(row as usize)],
                basis: decisions[ending as usize].basis,
                is_refused: decisions[ending as usize].is_refused,
            });
            let is_of_client =
                |it: &Completion| history.process_column()[it.row as usize] != Process::NEMESIS;
            let completions: Vec<Completion> = completions.filter(is_of_client).collect();
            open.extend(suspects::ask(history, &completions));
        }
        open.retain(|it| history.process_column()[it.0 as usize] != Process::NEMESIS);
        history.set_open_rows(open);
        self.settle_conditions(history, &decisions)?;
        self.settle_versions(history)
    }

    /// Completes the history, and puts it in order if the times are known.
    pub(super) fn finish(mut self, history: &mut History) -> Result<(), Unexpected> {
        let roles = self.layout.roles.iter().map(|it| it.map(Role::name));
        history.origin_mut().fields = self.layout.names.iter().cloned().zip(roles).collect();
        history
            .origin_mut()
            .files
            .clone_from(&self.layout.mapping.files);
        history.origin_mut().is_mapped = true;
        if history.is_empty() || self.layout.mapping.mode == Mode::Survey {
            return Ok(());
        }
        self.layout.require_stated()?;
        if self.layout.has_rows && !self.layout.has(Role::End) && !self.layout.has(Role::Duration) {
            return Err(self.layout.lacks(
                "the end or the duration of each operation",
                "end=NAME or duration_ms=NAME",
            ));
        }
        self.layout.settle_keys(history);
        self.settle_outcomes(history)?;
        self.endings = Endings::default();
        if self.layout.is_nested {
            history.leave_open(Subject::Zeros);
            for field in unknown_parts(history) {
                let what = format!(
                    "the field {field:?} (in a mapping, name it, if only as `ignore`; see --draft-mapping)"
                );
                history.leave_open(Subject::Unread(what, field_lines(&field, &["ignore"])));
            }
        }
        self.put_in_order(history)?;
        history.note(self.layout.note());
        Ok(())
    }

    fn put_in_order(&mut self, history: &mut History) -> Result<(), Unexpected> {
        if !self.layout.has_rows {
            self.clients.settle_events(history);
        }
        if self.layout.has_rows || self.has_stated_clock() {
            let fields = [Role::Start, Role::End, Role::Time]
                .into_iter()
                .filter_map(|it| self.layout.field(it));
            let fields: Vec<_> = fields
                .map(|it| (it, self.layout.mapping.unit(it)))
                .collect();
            let scale = self.clock.apply_stamps(history, &fields)?;
            if self.layout.has(Role::Duration) {
                spans::add_durations(history, &self.durations, &self.layout, scale)?;
            }
        } else {
            self.clock.apply(history, true);
            if !self.is_joined {
                return Ok(());
            }
            if history.timing.unit == TimeUnit::Assumed {
                history.doubt_order(
                    "the files have no times; name their clock with --field time=NAME".into(),
                );
                return Ok(());
            }
        }
        if self.layout.has_rows {
            self.clients.settle_rows(history)?;
        }
        let times = history.time_column();
        if times.len() > 2 && times.iter().all(|it| *it == times[0]) {
            history.doubt_order("all operations have the same time".into());
        } else {
            order::sort_by_time(history, self.layout.has_rows || self.is_joined);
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

/// The unknown fields within the request or the response itself, which may change what an operation does.
fn unknown_parts(history: &History) -> Vec<String> {
    let is_used = |field: &str| {
        !history
            .ignored_column(field)
            .iter()
            .all(|it| history.values().is_zero(*it))
    };
    let is_part = |field: &str| {
        let outer = field.split_once('.').map(|it| it.0);
        let mut known = history
            .origin()
            .fields
            .iter()
            .filter(|it| it.1.is_some_and(|role| role != "ignore"));
        outer.is_some_and(|outer| {
            Role::usual(outer).is_some() || known.any(|it| it.0.split('.').next() == Some(outer))
        })
    };
    history
        .ignored_fields()
        .filter(|it| is_part(it) && is_used(it))
        .map(str::to_owned)
        .collect()
}
