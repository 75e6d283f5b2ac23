//! Turns the records that people write in their own tests into ops, whatever the format of the file.
//!
//! A format only supplies named [cells](cell). The [`layout`] gives each field a role, by its usual
//! [name](names) or by a [`Mapping`]. A record is then a whole operation or one event of it, and
//! [`contents`] reads its argument and its answer. [`clients`] decides which operations belong together.
//!
//! Outcomes are judged at the end: [`endings`] collects them, [`signals`] reads their values, and [`outcomes`]
//! decides. Whatever allows several outcomes is [left open](super::ambiguity), and so are the [`suspects`]
//! among the unknown fields and the [odd answers](mod@odd_answers). The user settles them with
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
mod rewriting;
mod signals;
mod spans;
mod statements;
mod suspects;
mod versions;

use serde_json::{Map, Value};

use super::ambiguity::ADVICE;
use super::clock::{Clock, Stamp};
use super::columns::locate;
use super::steps::is_transaction;
use super::{History, Process, Subject, TimeUnit, Type, Unexpected, ValueId, order};
pub(crate) use accesses::is_explained;
pub(super) use cell::Cell;
use cell::Cells;
pub(crate) use cell::truth;
use clients::Clients;
pub(super) use clients::note_on_names;
pub(crate) use draft::Obstacles;
pub(super) use draft::{draft, field_with_variants};
use endings::{Endings, Shape};
pub(crate) use frequencies::most_frequent;
pub(super) use jepsen::{has_meaning, meaningful_field, with_meanings};
use layout::{Layout, Record};
use names::Role;
pub(super) use names::has_other_completions;
pub(crate) use names::{Kind, is_one_of};
pub(crate) use odd_answers::{odd_answers, odd_conditions};
pub use statements::Mapping;
pub(super) use statements::Mode;
use suspects::Completion;
pub(crate) use suspects::is_named_like_a_key;

type Result<T> = std::result::Result<T, Unexpected>;

/// What the ops of one operation have in common.
#[derive(Clone, Copy)]
struct Head {
    process: u32,
    f: u16,
    kind: Kind,
    key: ValueId,
}

/// Reads the records of one file into a history, which must be empty at first.
#[derive(Default)]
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
    versions: Vec<(usize, Value)>,
    /// By field: its number among the unknown fields of the history.
    unknown: Vec<Option<usize>>,
    /// True if the records come from several files, so that only times can order them.
    is_joined: bool,
}

impl Mapper {
    pub(super) fn new(mapping: &Mapping) -> Self {
        Mapper {
            layout: Layout::new(mapping),
            is_joined: mapping.files.len() > 1,
            ..Mapper::default()
        }
    }

    /// The number of a field, for [`Mapper::push`].
    pub(super) fn field(&mut self, name: &str) -> Result<usize> {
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

    /// True if the mapping has an entry for exactly this text in a field.
    pub(super) fn explains(&self, field: usize, text: &str) -> bool {
        let entries = self.layout.mapping.outcomes_of(&self.layout.names[field]);
        entries.iter().any(|(explained, _)| explained == text)
    }

    /// The last record has had a word in a field that was taken as null. That is a guess if it is the value of a write.
    pub(super) fn question_on_word(
        &self,
        history: &History,
        field: usize,
        word: &str,
    ) -> Option<Subject> {
        let row = history
            .len()
            .checked_sub(if self.layout.has_rows { 2 } else { 1 })?;
        let op = history.row(row);
        let is_argument = matches!(self.layout.roles[field], Some(Role::Value | Role::Input));
        let writes_null = op.type_ == Type::Invoke
            && op.value.is_null()
            && names::is_write(self.layout.mapping.renamed(op.f));
        (is_argument && writes_null)
            .then(|| Subject::NullWord(self.layout.names[field].clone(), word.to_owned()))
    }

    pub(super) fn push_object(
        &mut self,
        history: &mut History,
        object: &Map<String, Value>,
        line: Option<u64>,
    ) -> Result<()> {
        let cells = self.layout.flatten(object)?;
        self.push(history, &cells, line)
    }

    pub(super) fn push(
        &mut self,
        history: &mut History,
        cells: &Cells,
        line: Option<u64>,
    ) -> Result<()> {
        let cells = &self.layout.rewrite(cells)?;
        let record = &mut Record::new(cells);
        self.layout.fill(record)?;
        let (first, is_survey) = (history.len(), self.layout.mapping.mode == Mode::Survey);
        if is_survey {
            let (f, null) = (history.try_function("record")?, ValueId::NULL);
            history.push_row(0, Process::NEMESIS, Type::Info, f, null, null);
        } else {
            let line = line.filter(|_| !self.layout.has(Role::Process));
            record.process = match line.and_then(|it| locate(&self.layout.mapping.files, it)) {
                Some((file, _)) => self.clients.number(&Cell::Text(file))?,
                None => self.clients.number(&record[Role::Process])?,
            };
            if self.layout.has_rows {
                self.push_operation(history, record)?;
            } else {
                self.push_event(history, record)?;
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
    fn push_operation(&mut self, history: &mut History, record: &Record) -> Result<()> {
        let head = self.head(history, record, None)?;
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
        let argument = self.layout.argument(history, record, head)?;
        head.push(history, record, time, Type::Invoke, argument);
        let time = self.time(history, end)?;
        let answer = self.answer(history, record, head, has_end)?;
        head.push(history, record, time, Type::Ok, answer.unwrap_or(argument));
        Ok(())
    }

    fn push_event(&mut self, history: &mut History, record: &Record) -> Result<()> {
        let is_type = |it: &&&(usize, Cell)| self.layout.signal_role(it.0) == Some(Role::Type);
        let type_ = record.signals.iter().find(is_type);
        let type_ = type_.ok_or_else(|| self.layout.lacks("the type of the event", "type=NAME"))?;
        let is_invocation = self.layout.is_invocation(type_).ok_or_else(|| {
            let found = format!("{}; {ADVICE}", type_.1.value());
            Unexpected::new("a type such as call, return, ok, fail or info", found)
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
            self.clients.open(row, id, record.process)?;
            let head = self.head(history, record, None)?;
            let argument = self.layout.argument(history, record, head)?;
            head.push(history, record, time, Type::Invoke, argument);
        } else {
            let invocation = self.clients.close(row, id, record.process)?;
            let head = self.head(history, record, invocation)?;
            let answer = self.answer(history, record, head, true)?;
            head.push(history, record, time, Type::Ok, answer.unwrap_or_default());
        }
        if let Cell::Integer(index @ 0..) = record[Role::Index] {
            history.set_index(row, index as u64);
            history.timing.has_indexes = true;
        }
        Ok(())
    }

    fn has_stated_clock(&self) -> bool {
        self.layout.mapping.has(Role::Time) || self.layout.mapping.has(Role::Start)
    }

    /// A completion takes what it leaves out from the row of its invocation.
    #[inline]
    fn head(
        &mut self,
        history: &mut History,
        record: &Record,
        invocation: Option<usize>,
    ) -> Result<Head> {
        let (name, key, layout) = (&record[Role::F], &record[Role::Key], &self.layout);
        let is_same = |f: &str| {
            let mapping = &layout.mapping;
            name.is_zero()
                || (layout.has_variants && statements::base_name(f) == name.name())
                || (layout.phases.is_some() && mapping.renamed(f) == mapping.renamed(&name.name()))
        };
        let f = match invocation {
            Some(row) if is_same(history.row(row).f) => history.function_of(row) as u16,
            _ if !name.is_null() => {
                let name = name.name();
                let variant = layout.variant_name(&name, record.cells);
                self.function(history, variant.as_deref().unwrap_or(&name))?
            }
            _ if is_transaction(&record[Role::Input].or(&record[Role::Value]).value()) => {
                self.function(history, "txn")?
            }
            _ => return Err(layout.lacks("the name of the operation", "f=NAME")),
        };
        let known = invocation.map_or(ValueId::NULL, |row| history.key_column()[row]);
        let values = history.values_mut();
        let key = match key {
            _ if key.is_zero() && !known.is_null() => known,
            _ if key.is_null() || self.layout.key_parts.is_empty() => key.intern(values),
            _ => values.intern(&self.layout.key_fields_of(record.cells)),
        };
        let process = invocation.map_or(record.process, |row| Some(history.process_column()[row]));
        self.clients.is_any_missing |= process.is_none();
        Ok(Head {
            process: process.unwrap_or(0),
            f,
            kind: self.kinds[usize::from(f)],
            key,
        })
    }

    #[inline]
    fn function(&mut self, history: &mut History, name: &str) -> Result<u16> {
        let number = history.try_function(name)?;
        if usize::from(number) == self.kinds.len() {
            self.kinds.push(Kind::of(self.layout.mapping.renamed(name)));
        }
        Ok(number)
    }

    /// The time of the next op. The clock keeps any that is not a natural number.
    #[inline]
    fn time(&mut self, history: &History, cell: &Cell) -> Result<u64> {
        match cell {
            Cell::Integer(time @ 0..) => Ok(*time as u64),
            _ if self.clock.add_stamp(history.len(), &cell.value()) => Ok(0),
            _ => {
                let expected =
                    "a time: a number with all its digits, a time of day or a date of RFC 3339";
                let fields = self.layout.list(|it| it.is_some_and(Role::is_time));
                let (time, fields) = (cell.value(), fields.join(", "));
                let found = format!(
                    "{time} (times are taken from {fields}); if that stands for no time, {ADVICE}"
                );
                Err(Unexpected::new(expected, found))
            }
        }
    }

    /// The answer of the next op, unless it repeats the argument. Its outcome is decided at the end.
    #[inline]
    fn answer(
        &mut self,
        history: &mut History,
        record: &Record,
        Head { f, kind, .. }: Head,
        has_end: bool,
    ) -> Result<Option<ValueId>> {
        let (row, answer) = (history.len(), self.layout.answer(record, kind));
        let shape = Shape {
            f,
            kind,
            answer: self.layout.kind_of_answer(answer),
            has_output: !record[Role::Output].is_null(),
            has_end,
            has_version: !record[Role::Version].is_null(),
        };
        let operation = (&*history.functions()[usize::from(f)], kind);
        if let Some(answer) = answer
            && let Some(own) = self.layout.answer_as_signal(record, answer, operation)?
        {
            let signals = [&record.signals[..], &[own]].concat();
            self.endings.add(row, shape, &signals);
        } else {
            self.endings.add(row, shape, &record.signals);
        }
        if shape.has_version {
            self.versions.push((row, record[Role::Version].value()));
        }
        if let Cell::Integer(revision @ 0..) = record[Role::Revision] {
            history.set_revision(row, revision as u64);
        }
        Ok(answer.map(|it| it.intern(history.values_mut())))
    }

    /// Records the unknown fields, or `all`, for the ops from the row `first` on.
    fn keep_fields(&mut self, history: &mut History, cells: &Cells, first: usize, all: bool) {
        let Layout { names, roles, .. } = &self.layout;
        self.unknown.resize(names.len(), None);
        for (field, cell) in cells.iter().filter(|it| all || roles[it.0].is_none()) {
            let add = || history.add_ignored_field(&names[*field]);
            let number = *self.unknown[*field].get_or_insert_with(add);
            if !cell.is_null() {
                let value = cell.intern(history.values_mut());
                for row in first..history.len() {
                    history.keep_value(number, row, value);
                }
            }
        }
    }

    /// Gives each completion its outcome, or leaves that open.
    fn settle_outcomes(&self, history: &mut History) -> Result<()> {
        let decisions = outcomes::decide(history, &self.endings, &self.layout)?;
        let mut open = outcomes::apply(history, &self.endings, &decisions);
        if suspects::fields(history).next().is_some() {
            let completions = self.endings.rows.iter().map(|&(row, ending)| Completion {
                row,
                argument: history.value_column()[self.clients.invocation(row)],
                kind: self.kinds[history.function_of(row as usize)],
                basis: decisions[ending as usize].basis,
                is_refused: decisions[ending as usize].is_refused,
            });
            let mut completions: Vec<Completion> = completions.collect();
            completions.retain(|it| history.process_column()[it.row as usize] != Process::NEMESIS);
            for (subject, rows) in suspects::find(history, &completions) {
                let number = history.add_subject(subject);
                open.extend(rows.into_iter().map(|row| (row, number)));
            }
        }
        open.retain(|it| history.process_column()[it.0 as usize] != Process::NEMESIS);
        history.set_open_rows(open);
        self.settle_conditions(history, &decisions)?;
        self.settle_versions(history)
    }

    /// Completes the history, and puts it in order if the times are known.
    pub(super) fn finish(mut self, history: &mut History) -> Result<()> {
        let (layout, origin) = (&self.layout, history.origin_mut());
        let roles = layout.roles.iter().map(|it| it.map(Role::name));
        origin.fields = layout.names.iter().cloned().zip(roles).collect();
        origin.files.clone_from(&layout.mapping.files);
        origin.is_mapped = true;
        if history.is_empty() || layout.mapping.mode == Mode::Survey {
            return Ok(());
        }
        layout.require_stated()?;
        if layout.has_rows && !layout.has(Role::End) && !layout.has(Role::Duration) {
            let what = "the end or the duration of each operation";
            return Err(layout.lacks(what, "end=NAME or duration_ms=NAME"));
        }
        layout.settle_keys(history);
        self.settle_outcomes(history)?;
        self.endings = Endings::default();
        if layout.is_nested {
            history.leave_open(Subject::Zeros);
            for subject in layout.unknown_parts(history) {
                history.leave_open(subject);
            }
        }
        self.put_in_order(history)?;
        history.note(self.layout.note());
        Ok(())
    }

    fn put_in_order(&mut self, history: &mut History) -> Result<()> {
        let layout = &self.layout;
        if !layout.has_rows {
            self.clients.settle_events(history);
        }
        if layout.has_rows || self.has_stated_clock() {
            let mut roles = vec![Role::Start, Role::End, Role::Time];
            roles.retain(|it| layout.has(*it));
            let fields = roles.into_iter().map(|it| layout.field(it));
            let fields: Vec<_> = fields.map(|it| (it, layout.mapping.unit(it))).collect();
            let scale = self.clock.apply_stamps(history, &fields)?;
            if layout.has(Role::Duration) {
                layout.add_durations(history, &self.durations, scale)?;
            }
        } else {
            self.clock.apply(history, true);
            if !self.is_joined {
                return Ok(());
            } else if history.timing.unit == TimeUnit::Assumed {
                let why = "the files have no times; name their clock with --field time=NAME";
                history.doubt_order(why.into());
                return Ok(());
            }
        }
        if layout.has_rows {
            self.clients.settle_rows(history)?;
        }
        let times = history.time_column();
        if times.len() > 2 && times.iter().all(|it| *it == times[0]) {
            history.doubt_order("all operations have the same time".into());
        } else {
            order::sort_by_time(history, layout.has_rows || self.is_joined);
        }
        Ok(())
    }
}

impl Head {
    #[inline]
    fn push(self, history: &mut History, record: &Record, time: u64, type_: Type, value: ValueId) {
        let row = history.push_row(time, self.process, type_, self.f, self.key, value);
        if !record[Role::Node].is_null() && self.process != Process::NEMESIS {
            let node = history.values_mut().string(&record[Role::Node].name());
            history.set_node(row, node);
        }
    }
}
