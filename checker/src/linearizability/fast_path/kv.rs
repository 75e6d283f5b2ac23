//! Strings that are put and appended to, decided as registers.
//!
//! # Method
//!
//! A string that was read is parsed into the text of one `put`, or nothing, and the texts of
//! `append`s. If there is only one way to parse it, and it is known which operation wrote each
//! text, then each `append` observed the string before its own text. So it is a `cas` from one
//! string to a longer one, and [`zones`] decide the register. An `append` that no read shows leaves
//! a string that nobody observed, like a `put` that no read shows: it can take effect right before
//! the next `put`, or at the end.
//!
//! If several operations wrote the same text, the writer may still be known: because the others
//! returned too early or were invoked too late, or because they wrote another part of the strings.
//! Reads whose writers are not known are left out. A contradiction among the rest still holds, but
//! validity is then left to the search.
//!
//! Parsing takes time linear in the length of the strings, times the number of different lengths of
//! texts.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::{FastPath, NoOrder, Outcome};
use crate::budget::{Exhausted, Meter, vec_bytes};
use crate::linearizability::evidence::{Contradiction, Evidence};
use crate::linearizability::state_space::TimedOp;
use crate::linearizability::zones;
use crate::objects::kv::{Kv, KvOp};
use crate::objects::register::{Action, NEVER};

impl FastPath<KvOp> for Kv {
    fn decide(&self, operations: &[TimedOp], ops: &[KvOp], meter: &mut Meter<'_>) -> Outcome {
        let mut strings = Strings::new(operations, ops);
        let actions = strings.actions(meter)?;
        let mut numbers = Vec::with_capacity(operations.len());
        let mut register = Vec::with_capacity(operations.len());
        for ((number, it), action) in (0..).zip(operations).zip(&actions) {
            if let Some(action) = *action {
                numbers.push(number);
                register.push(it.with_action(action));
            }
        }
        let mut meter = Meter::new(meter.tracker(), u64::MAX);
        match zones::check(&register, EMPTY, true, &mut meter) {
            zones::Outcome::Valid(Some(order)) if register.len() == operations.len() => Ok(order),
            zones::Outcome::Invalid(involved) => {
                let involved: Vec<u32> = involved.iter().map(|&it| numbers[it as usize]).collect();
                Err(strings.conflict(&actions, &involved))
            }
            _ => Err(NoOrder::Undecided),
        }
    }
}

/// The empty string, as a value of the register.
const EMPTY: u32 = 0;
/// No operation, or no text.
const NONE: u32 = u32::MAX;

/// Bytes, or strings, between two budget checks.
const CHECK_EVERY: usize = 1 << 14;

/// The texts of all `put`s, or of all `append`s.
#[derive(Default)]
struct Texts<'a> {
    numbers: HashMap<&'a [u8], u32, FixedState>,
    /// All different lengths, sorted.
    lengths: Vec<usize>,
}

struct Text {
    is_put: bool,
    len: usize,
    writers: Vec<u32>,
}

impl<'a> Texts<'a> {
    fn add(&mut self, text: &'a str, is_put: bool, writer: u32, all: &mut Vec<Text>) {
        let number = *self.numbers.entry(text.as_bytes()).or_insert_with(|| {
            all.push(Text {
                is_put,
                len: text.len(),
                writers: Vec::new(),
            });
            all.len() as u32 - 1
        });
        all[number as usize].writers.push(writer);
        if let Err(at) = self.lengths.binary_search(&text.len()) {
            self.lengths.insert(at, text.len());
        }
    }
}

/// A string that was read, or the beginning of one.
#[derive(Clone, Copy)]
struct Prefix {
    /// The string before the last text.
    before: u32,
    /// The last text.
    text: u32,
    /// The operation that wrote the last text, if it is known.
    writer: u32,
    /// True if the writers of all texts are known.
    is_known: bool,
    /// The first read to return that shows this string.
    first_read: u32,
}

struct Strings<'a> {
    operations: &'a [TimedOp],
    ops: &'a [KvOp],
    puts: Texts<'a>,
    appends: Texts<'a>,
    texts: Vec<Text>,
    /// By value of the register. A string comes after its own prefixes.
    prefixes: Vec<Prefix>,
    /// The value of a string, by the one before it and the last text.
    values: HashMap<(u32, u32), u32, FixedState>,
    /// The value that each operation wrote, if it was read.
    written: HashMap<u32, u32, FixedState>,
}

impl<'a> Strings<'a> {
    fn new(operations: &'a [TimedOp], ops: &'a [KvOp]) -> Self {
        let (mut puts, mut appends) = (Texts::default(), Texts::default());
        let mut texts = Vec::new();
        for (number, it) in (0..).zip(operations) {
            match &ops[it.class as usize] {
                KvOp::Put(text) => puts.add(text, true, number, &mut texts),
                KvOp::Append(text) => appends.add(text, false, number, &mut texts),
                KvOp::Get(_) => {}
            }
        }
        let empty = Prefix {
            before: EMPTY,
            text: NONE,
            writer: NONE,
            is_known: true,
            first_read: NONE,
        };
        Strings {
            operations,
            ops,
            puts,
            appends,
            texts,
            prefixes: vec![empty],
            values: HashMap::default(),
            written: HashMap::default(),
        }
    }

    /// The actions on the register. None where a writer is not known.
    fn actions(&mut self, meter: &mut Meter<'_>) -> Result<Vec<Option<Action>>, NoOrder> {
        if self.appends.lengths.first() == Some(&0) {
            return Err(NoOrder::Undecided);
        }
        let read = self.parse_reads(meter)?;
        self.find_writers(meter)?;
        let mut next_value = self.prefixes.len() as u32;
        let action = |(number, it): (u32, &TimedOp)| {
            let written = self.written.get(&number).copied();
            let written = written.filter(|&value| self.prefixes[value as usize].is_known);
            match (&self.ops[it.class as usize], written) {
                (KvOp::Get(_), _) => read[it.class as usize]
                    .filter(|&value| self.prefixes[value as usize].is_known)
                    .map(Action::Read),
                (KvOp::Append(_), Some(value)) => {
                    Some(Action::Cas(self.prefixes[value as usize].before, value))
                }
                (KvOp::Put(_), Some(value)) => Some(Action::Write(value)),
                (KvOp::Put(_) | KvOp::Append(_), None) => {
                    next_value += 1;
                    Some(Action::Write(next_value - 1))
                }
            }
        };
        Ok((0..).zip(self.operations).map(action).collect())
    }

    fn check_budget(&self, meter: &mut Meter<'_>, more_bytes: usize) -> Result<(), Exhausted> {
        // While a table grows, it exists twice.
        let tables = 3 * (self.values.allocation_size() + self.written.allocation_size());
        meter.hold(vec_bytes(&self.prefixes, 1) + tables + more_bytes)?;
        meter.check()
    }

    /// The string that each class of reads returned. None if there are several ways to parse it.
    fn parse_reads(&mut self, meter: &mut Meter<'_>) -> Result<Vec<Option<u32>>, NoOrder> {
        // The outer option is none until the class occurs.
        let mut values: Vec<Option<Option<u32>>> = vec![None; self.ops.len()];
        let mut parser = Parser::default();
        let mut unchecked = 0;
        for (number, it) in (0..).zip(self.operations) {
            let KvOp::Get(text) = &self.ops[it.class as usize] else {
                continue;
            };
            let value = if let Some(value) = values[it.class as usize] {
                value
            } else {
                unchecked += 1 + text.len();
                if unchecked >= CHECK_EVERY {
                    unchecked = 0;
                    self.check_budget(meter, text.len() * size_of::<Ways>())?;
                }
                parser.parse(text.as_bytes(), &self.puts, &self.appends, meter)?;
                let value = match parser.ways() {
                    0 => {
                        let reason = "the string that was read cannot be made of those that were put and \
                                      appended";
                        return Err(Contradiction::new(vec![number], reason).into());
                    }
                    1 => Some(self.value_of(&parser)),
                    _ => None,
                };
                *values[it.class as usize].insert(value)
            };
            if let Some(value) = value {
                self.add_read(value, number);
            }
        }
        for value in (1..self.prefixes.len()).rev() {
            let it = self.prefixes[value];
            if !self.is_put(value) {
                self.add_read(it.before, it.first_read);
            }
        }
        Ok(values.into_iter().map(Option::flatten).collect())
    }

    fn add_read(&mut self, value: u32, read: u32) {
        let first_read = &mut self.prefixes[value as usize].first_read;
        let returned = |read: u32| match read {
            NONE => NEVER,
            read => self.operations[read as usize].ret,
        };
        if returned(read) < returned(*first_read) {
            *first_read = read;
        }
    }

    /// The value of the string that was parsed last. Adds it, and all its prefixes.
    fn value_of(&mut self, parser: &Parser<'_>) -> u32 {
        let mut value = EMPTY;
        for text in parser.texts(&self.texts) {
            value = *self.values.entry((value, text)).or_insert_with(|| {
                self.prefixes.push(Prefix {
                    before: value,
                    text,
                    writer: NONE,
                    is_known: false,
                    first_read: NONE,
                });
                self.prefixes.len() as u32 - 1
            });
        }
        value
    }

    fn is_put(&self, value: usize) -> bool {
        self.texts[self.prefixes[value].text as usize].is_put
    }

    fn find_writers(&mut self, meter: &mut Meter<'_>) -> Result<(), NoOrder> {
        // A writer that is found for one text is ruled out for the others, so the strings are
        // visited again.
        const ROUNDS_MAX: usize = 4;
        for value in 1..self.prefixes.len() as u32 {
            if let [writer] = self.writers_of(value)[..] {
                self.set_writer(value, writer)?;
            }
        }
        for _ in 0..ROUNDS_MAX {
            let before = self.written.len();
            for value in 1..self.prefixes.len() as u32 {
                if self.prefixes[value as usize].writer == NONE {
                    self.find_writer(value)?;
                }
                if (value as usize).is_multiple_of(CHECK_EVERY) {
                    self.check_budget(meter, 0)?;
                }
            }
            if self.written.len() == before {
                break;
            }
        }
        for value in 1..self.prefixes.len() {
            let it = self.prefixes[value];
            let is_known = self.is_put(value) || self.prefixes[it.before as usize].is_known;
            self.prefixes[value].is_known = it.writer != NONE && is_known;
        }
        Ok(())
    }

    /// All operations that wrote the last text of a string.
    fn writers_of(&self, value: u32) -> &[u32] {
        &self.texts[self.prefixes[value as usize].text as usize].writers
    }

    fn set_writer(&mut self, value: u32, writer: u32) -> Result<(), NoOrder> {
        self.prefixes[value as usize].writer = writer;
        let Some(other) = self.written.insert(writer, value) else {
            return Ok(());
        };
        let Prefix {
            before, first_read, ..
        } = self.prefixes[value as usize];
        if !self.is_put(value as usize) && self.with_prefixes(before).any(|it| it == other) {
            let reason = "a read contains a string twice that was appended only once";
            return Err(Contradiction::new(vec![first_read, writer], reason).into());
        }
        // The text was appended to two different strings.
        let reads = [self.prefixes[other as usize].first_read, first_read];
        if !(self.has_unique_texts(other) && self.has_unique_texts(before)) {
            return Err(self.near(&reads));
        }
        let writers = self.all_writers(other).chain(self.all_writers(before));
        let operations: Vec<u32> = writers.chain(reads).chain([writer]).collect();
        Err(Contradiction::from(operations).into())
    }

    /// Finds the writer of the last text if only one of several operations can have written it
    /// here. The string before it must have been written only once.
    fn find_writer(&mut self, value: u32) -> Result<(), NoOrder> {
        const WRITERS_MAX: usize = 16;
        let it = self.prefixes[value as usize];
        let before = self.prefixes[it.before as usize];
        if self.writers_of(value).len() > WRITERS_MAX
            || self.is_put(value as usize)
            || (it.before != EMPTY && before.writer == NONE)
        {
            return Ok(());
        }
        let read_by = self.operations[it.first_read as usize].ret;
        let possible_from = match it.before {
            EMPTY => 0,
            _ => self.operations[before.writer as usize].invoke,
        };
        let is_possible = |&&writer: &&u32| {
            let operation = self.operations[writer as usize];
            operation.invoke < read_by
                && operation.ret >= possible_from
                && !self.written.contains_key(&writer)
        };
        let mut candidates = self.writers_of(value).iter().filter(is_possible);
        match (candidates.next().copied(), candidates.next()) {
            (Some(writer), None) => self.set_writer(value, writer),
            (None, _) => Err(self.near(&[it.first_read])),
            (Some(_), Some(_)) => Ok(()),
        }
    }

    /// A string and its prefixes, longest first, without the empty string.
    fn with_prefixes(&self, value: u32) -> impl Iterator<Item = u32> {
        let before = |&value: &u32| Some(self.prefixes[value as usize].before);
        std::iter::successors(Some(value), before).take_while(|&value| value != EMPTY)
    }

    /// The writers of all texts of a string.
    fn all_writers(&self, value: u32) -> impl Iterator<Item = u32> {
        self.with_prefixes(value)
            .map(|it| self.prefixes[it as usize].writer)
    }

    /// Extends a conflict with the operations that show which strings its operations wrote or read.
    fn conflict(&self, actions: &[Option<Action>], involved: &[u32]) -> NoOrder {
        let mut operations = involved.to_vec();
        let mut has_unique_texts = true;
        for &number in involved {
            let Some(Action::Read(value) | Action::Write(value) | Action::Cas(_, value)) =
                actions[number as usize]
            else {
                return NoOrder::Undecided;
            };
            let prefix = self.prefixes.get(value as usize);
            let Some(prefix) = prefix.filter(|_| value != EMPTY) else {
                continue;
            };
            operations.push(prefix.first_read);
            let Some(Action::Read(read)) = actions[prefix.first_read as usize] else {
                return self.near(involved);
            };
            has_unique_texts &= self.has_unique_texts(read);
            operations.extend(self.all_writers(read));
        }
        if has_unique_texts {
            Contradiction::from(operations).into()
        } else {
            self.near(involved)
        }
    }

    /// The proof of who wrote a text may depend on any of the reads.
    fn near(&self, involved: &[u32]) -> NoOrder {
        let reads = self.prefixes[1..].iter().map(|it| it.first_read);
        let mut involved: Vec<u32> = involved.iter().copied().chain(reads).collect();
        involved.sort_unstable();
        involved.dedup();
        NoOrder::Invalid(Evidence::Near(involved))
    }

    /// True if each text of a string was written by one operation only.
    fn has_unique_texts(&self, value: u32) -> bool {
        self.with_prefixes(value)
            .all(|it| self.writers_of(it).len() == 1)
    }
}

/// Parses strings into texts, and counts the ways to do so.
#[derive(Default)]
struct Parser<'a> {
    string: &'a [u8],
    /// For each length, the ways to parse the beginning of the string.
    ways: Vec<Ways>,
}

/// The number of ways, at most 255, and the last text of one of them.
type Ways = (u8, u32);

impl<'a> Parser<'a> {
    /// Reuses what the string has in common with the one before.
    fn parse(
        &mut self,
        string: &'a [u8],
        puts: &Texts<'_>,
        appends: &Texts<'_>,
        meter: &Meter<'_>,
    ) -> Result<(), Exhausted> {
        let pairs = self.string.iter().zip(string);
        let common = pairs.take_while(|(one, other)| one == other).count();
        let known = if self.ways.is_empty() { 0 } else { common + 1 };
        self.string = string;
        self.ways.truncate(known);
        self.ways.resize(string.len() + 1, (0, NONE));
        if known == 0 {
            self.ways[0].0 = 1;
        }
        let put_lengths = puts.lengths.iter().filter(|&&len| len >= known);
        for &len in put_lengths.take_while(|&&len| len <= string.len()) {
            if let Some(&put) = puts.numbers.get(&string[..len]) {
                self.ways[len] = (self.ways[len].0 + 1, put);
            }
        }
        for end in known.max(1)..=string.len() {
            if end.is_multiple_of(CHECK_EVERY) {
                meter.check()?;
            }
            for &len in appends.lengths.iter().take_while(|&&len| len <= end) {
                let ways = self.ways[end - len].0;
                if ways > 0
                    && let Some(&append) = appends.numbers.get(&string[end - len..end])
                {
                    self.ways[end] = (self.ways[end].0.saturating_add(ways), append);
                }
            }
        }
        Ok(())
    }

    /// The number of ways to parse the whole string.
    fn ways(&self) -> u8 {
        self.ways[self.string.len()].0
    }

    /// The texts of the string, in order, if there is only one way to parse it.
    fn texts(&self, all: &[Text]) -> Vec<u32> {
        let mut texts = Vec::new();
        let mut end = self.string.len();
        while self.ways[end].1 != NONE {
            let number = self.ways[end].1;
            texts.push(number);
            let text = &all[number as usize];
            if text.is_put {
                break;
            }
            end -= text.len;
        }
        texts.reverse();
        texts
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{CHECK_EVERY, Evidence, FastPath, Kv, KvOp, Meter, NoOrder, Outcome, TimedOp};
    use crate::budget::{Budget, BudgetTracker};

    fn append(text: &str) -> KvOp {
        KvOp::Append(text.to_owned())
    }

    fn put(text: &str) -> KvOp {
        KvOp::Put(text.to_owned())
    }

    fn get(text: &str) -> KvOp {
        KvOp::Get(text.to_owned())
    }

    /// Decides operations, given with their invocations and returns.
    fn decide(budget: &Budget, operations: &[(u32, u32, KvOp)]) -> Outcome {
        let timed = operations.iter().zip(0..);
        let timed = timed.map(|(&(invoke, ret, _), class)| TimedOp { invoke, ret, class });
        let ops: Vec<KvOp> = operations.iter().map(|it| it.2.clone()).collect();
        let tracker = BudgetTracker::new(budget);
        let mut meter = Meter::new(&tracker, u64::MAX);
        Kv.decide(&timed.collect::<Vec<_>>(), &ops, &mut meter)
    }

    #[test]
    fn the_budget_is_respected() {
        let text = "x".repeat(CHECK_EVERY);
        let operations = [(0, 1, append(&text)), (2, 3, get(&text))];
        let within = |time, memory_bytes| decide(&Budget { time, memory_bytes }, &operations);
        let (time, bytes) = (Duration::from_secs(60), 1 << 20);
        assert_eq!(within(time, bytes), Ok(vec![0, 1]));
        assert_eq!(within(Duration::ZERO, bytes), Err(NoOrder::Undecided));
        assert_eq!(within(time, 1 << 10), Err(NoOrder::Undecided));
    }

    #[test]
    fn the_writer_of_a_repeated_text_is_found_if_the_others_are_impossible() {
        let outcome = |operations: &[_]| decide(&Budget::default(), operations);
        let other_was_invoked_later = [
            (0, 3, append("x")),
            (1, 2, get("x")),
            (4, 7, append("x")),
            // Here, too, the first append wrote the first x.
            (5, 6, get("xx")),
        ];
        let in_order = Ok(vec![0, 1, 2, 3]);
        assert_eq!(outcome(&other_was_invoked_later), in_order);
        let other_had_returned = [
            (0, 1, append("x")),
            (2, 3, put("y")),
            (4, 7, append("x")),
            (5, 6, get("yx")),
        ];
        assert_eq!(outcome(&other_had_returned), in_order);
        let both_are_impossible = [
            (0, 1, append("x")),
            (2, 3, put("y")),
            (4, 5, get("yx")),
            (6, 7, append("x")),
        ];
        let near = Err(NoOrder::Invalid(Evidence::Near(vec![2])));
        assert_eq!(outcome(&both_are_impossible), near);
        let both_are_possible = [(0, 9, append("x")), (1, 8, append("x")), (2, 3, get("x"))];
        assert_eq!(outcome(&both_are_possible), Err(NoOrder::Undecided));
    }
}
