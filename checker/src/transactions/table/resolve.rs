//! Makes every read identify the writes that it observed.
//!
//! The analysis needs one writer for each version, and one order of each list. So a write that
//! repeats a value gets a version of its own, and so does a delete, which repeats the initial null.
//! A read that several writes may explain is [left out](super::left_out). That only removes
//! constraints: a violation among the rest is real, but only a search can prove a level.
//! Appends that were rolled back after a read
//! returned them are left out of the order of their list.

use hashbrown::{HashMap, HashSet};

use super::left_out::LeftOut;
use super::{Data, Header, MicroOp, NEVER, NULL, OpKind, Status, Table, Token};
use crate::budget::{BudgetTracker, Exhausted};

/// Who may read a write, from the most to the least permissive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Visibility {
    Final,
    Intermediate,
    Aborted,
}

/// A write of a repeated value, or the initial null.
#[derive(Clone, Copy)]
struct Source {
    visibility: Visibility,
    txn: u32,
    version: u32,
}

/// By the version that reads of a repeated value were loaded with: its writes, best first.
type Sources = HashMap<u32, Vec<Source>>;

impl Table {
    /// Must be called once, after the last transaction was added.
    pub(crate) fn resolve(&mut self, budget: &BudgetTracker) -> Result<(), Exhausted> {
        let mut repeated = self.repeated_versions();
        if self.data == Data::Lists && !repeated.is_empty() {
            self.separate_failed_attempts(&mut repeated);
        }
        if repeated.is_empty() && self.lists.incompatible().is_empty() {
            return Ok(());
        }
        let mut aborted = HashSet::new();
        for txn in self.txns().filter(|&it| self.status(it) == Status::Aborted) {
            aborted.extend(self.written(txn).filter(|it| !repeated.contains(it)));
        }
        if self.data == Data::Lists {
            self.rolled_back = self.find_rolled_back(&aborted);
        }
        if repeated.is_empty() && self.rolled_back.is_empty() {
            return Ok(());
        }
        self.first_copy.get_or_insert(self.values.len() as u32);
        let sources = self.separate_writes(&repeated, budget)?;
        let left_out = match self.data {
            Data::Lists => self.resolve_lists(&repeated, budget)?,
            Data::Registers => self.resolve_registers(&sources, aborted, budget)?,
        };
        self.remove_ops(&left_out);
        Ok(())
    }

    /// The values that were written twice to a key, and deletes.
    fn repeated_versions(&self) -> HashSet<u32> {
        let mut is_written = vec![false; self.values.len()];
        let written = self.ops.iter().filter_map(|op| op.written());
        let is_repeated = |&version: &u32| {
            std::mem::replace(&mut is_written[version as usize], true) || self.is_delete(version)
        };
        written.filter(is_repeated).collect()
    }

    /// A value is not repeated if all its appends but one aborted. Those get versions of their own.
    fn separate_failed_attempts(&mut self, repeated: &mut HashSet<u32>) {
        let (aborted, others): (Vec<u32>, Vec<u32>) = self
            .txns()
            .partition(|&it| self.status(it) == Status::Aborted);
        let mut counts: HashMap<u32, u32> = HashMap::new();
        let written = others.into_iter().flat_map(|txn| self.written(txn));
        for version in written.filter(|it| repeated.contains(it)) {
            *counts.entry(version).or_default() += 1;
        }
        counts.retain(|_, count| *count == 1);
        repeated.retain(|version| !counts.contains_key(version));
        for txn in aborted {
            for at in self.op_range(txn) {
                let op = self.ops[at];
                if op.written().is_some_and(|it| counts.contains_key(&it)) {
                    self.first_copy.get_or_insert(self.values.len() as u32);
                    let text = self.values.text_bytes(op.value).to_vec();
                    self.ops[at].value = self.values.add(op.key, &text);
                    self.has_retries = true;
                }
            }
        }
    }

    /// True if a read of a list may have returned a failed attempt instead of its retry.
    pub(crate) fn has_retries(&self) -> bool {
        self.has_retries
    }

    fn is_delete(&self, version: u32) -> bool {
        self.data == Data::Registers && self.values.text_bytes(version) == b"null"
    }

    /// The aborted appends to lists whose reads disagree, except those that left a trace: another
    /// append follows one directly, and no read shows it without an aborted one before it.
    fn find_rolled_back(&self, aborted: &HashSet<u32>) -> HashSet<u32> {
        let others = self.lists.incompatible().iter().map(|list| &list[..]);
        let keys: HashSet<u32> = others.clone().map(|list| self.key_of(list[0])).collect();
        let lists = others.chain(keys.iter().map(|&key| self.lists.longest(key)));
        let (mut rolled_back, mut clean) = (HashSet::new(), HashSet::new());
        for list in lists.clone() {
            let mut follows_aborted = false;
            for &version in list {
                let is_aborted = aborted.contains(&version);
                if is_aborted {
                    rolled_back.insert(version);
                } else if !follows_aborted {
                    clean.insert(version);
                }
                follows_aborted = is_aborted;
            }
        }
        for pair in lists.flat_map(|list| list.windows(2)) {
            if !aborted.contains(&pair[1]) && !clean.contains(&pair[1]) {
                rolled_back.remove(&pair[0]);
            }
        }
        rolled_back
    }

    /// Gives each write of a repeated value a version of its own.
    fn separate_writes(
        &mut self,
        repeated: &HashSet<u32>,
        budget: &BudgetTracker,
    ) -> Result<Sources, Exhausted> {
        let mut sources = Sources::new();
        for txn in self.txns() {
            budget.check_round(txn)?;
            let range = self.op_range(txn);
            for at in range.clone() {
                let op = self.ops[at];
                if op.kind == OpKind::Read || !repeated.contains(&op.value) {
                    continue;
                }
                let mut later = self.ops[at + 1..range.end].iter();
                let visibility = if self.status(txn) == Status::Aborted {
                    Visibility::Aborted
                } else if later.any(|it| it.key == op.key && it.kind == OpKind::Write) {
                    Visibility::Intermediate
                } else {
                    Visibility::Final
                };
                let text = self.values.text_bytes(op.value).to_vec();
                let version = self.values.add(op.key, &text);
                self.ops[at].value = version;
                sources.entry(op.value).or_default().push(Source {
                    visibility,
                    txn,
                    version,
                });
            }
        }
        for (&version, sources) in &mut sources {
            if self.is_delete(version) {
                sources.push(Source {
                    visibility: Visibility::Final,
                    txn: NEVER,
                    version: NULL,
                });
            }
            sources.sort_by_key(|it| it.visibility);
        }
        Ok(sources)
    }

    /// Points each read of a repeated value to its write. Returns the reads to leave out.
    fn resolve_registers(
        &mut self,
        sources: &Sources,
        mut aborted: HashSet<u32>,
        budget: &BudgetTracker,
    ) -> Result<HashSet<usize>, Exhausted> {
        let all = sources.values().flatten();
        let all = all.filter(|it| it.visibility == Visibility::Aborted);
        aborted.extend(all.map(|it| it.version));
        let deletes = sources.keys().filter(|&&it| self.is_delete(it));
        let deletes: HashMap<u32, u32> = deletes.map(|&it| (self.key_of(it), it)).collect();
        let mut left_out = HashSet::new();
        for txn in self.txns() {
            budget.check_round(txn)?;
            let range = self.op_range(txn);
            for at in range.clone() {
                let op = self.ops[at];
                let value = match op.value {
                    NULL => deletes.get(&op.key).copied().unwrap_or(NULL),
                    value => value,
                };
                let Some(sources) = sources.get(&value).filter(|_| op.kind == OpKind::Read) else {
                    continue;
                };
                if let Some(version) = self.only_source(txn, at, value, sources) {
                    self.ops[at].value = version;
                    continue;
                }
                self.add_ambiguous(value);
                // Without this read, a later write would seem based on an earlier aborted read.
                let is_dirty = |it: &MicroOp| it.key == op.key && aborted.contains(&it.value);
                let dirty = (range.start..at).filter(|&it| is_dirty(&self.ops[it]));
                let dirty = dirty.map(|it| (it, self.ops[it].value));
                for (at, version) in dirty.chain([(at, value)]) {
                    let mut earlier = self.ops[range.start..at].iter();
                    let follows_own_write =
                        earlier.any(|it| it.key == op.key && it.written().is_some());
                    left_out.insert(at);
                    self.left_out.push(LeftOut {
                        txn,
                        version,
                        follows_own_write,
                    });
                }
            }
            if self.left_out.last().is_some_and(|it| it.txn == txn) {
                self.find_rereads(txn, &left_out);
            }
        }
        Ok(left_out)
    }

    /// The version that the read at `at` returned, if no other one satisfies more levels.
    fn only_source(&self, txn: u32, at: usize, value: u32, sources: &[Source]) -> Option<u32> {
        let earlier = self.ops[self.op_range(txn).start..at].iter().rev();
        let earlier = earlier.filter(|op| op.key == self.ops[at].key);
        let mut own = earlier.filter_map(|op| op.written()).peekable();
        let is_same = |it: &u32| self.values.text_bytes(*it) == self.values.text_bytes(value);
        if let Some(latest) = own.next_if(is_same) {
            return Some(latest);
        }
        let others = sources.iter().filter(|it| it.txn != txn);
        let legal = others.clone();
        let legal = legal.take_while(|it| it.visibility == Visibility::Final);
        let legal = legal.filter(|it| !self.is_own_later_write(txn, it.txn));
        let mut legal = legal.map(|it| it.version).chain(own.filter(is_same));
        match (legal.next(), legal.next()) {
            (Some(_), Some(_)) => None,
            (Some(only), None) => Some(only),
            // Each of them violates read committed, or the order of the process.
            (None, _) => others.chain(sources).next().map(|it| it.version),
        }
    }

    /// True if a read of a single register cannot have seen a write, because its process sent that later.
    pub(crate) fn is_own_later_write(&self, reader: u32, writer: u32) -> bool {
        self.is_of_objects
            && (reader + 1..NEVER).contains(&writer)
            && self.process(writer) == self.process(reader)
    }

    /// Orders the lists again, without the reads of repeated values and without appends that were
    /// rolled back. Returns the reads to leave out.
    fn resolve_lists(
        &mut self,
        repeated: &HashSet<u32>,
        budget: &BudgetTracker,
    ) -> Result<HashSet<usize>, Exhausted> {
        let old = std::mem::take(&mut self.lists);
        let _old = budget.hold(old.memory())?;
        let mut left_out = HashSet::new();
        for at in 0..self.ops.len() {
            budget.check_round(at as u32)?;
            let op = self.ops[at];
            if op.kind == OpKind::Write {
                continue;
            }
            let list = old.versions(op.key, op.value);
            if let Some(&version) = list.iter().find(|&it| repeated.contains(it)) {
                self.add_ambiguous(version);
                left_out.insert(at);
                continue;
            }
            self.ops[at].value = self.add_list(op.key, &self.lasting_text(list));
            if list.iter().any(|it| self.rolled_back.contains(it)) {
                self.ops[at].value = self.lists.store_whole(list.into());
            }
        }
        Ok(left_out)
    }

    /// The elements of a list as JSON, without those that were rolled back.
    fn lasting_text(&self, list: &[u32]) -> Vec<u8> {
        let texts = self.lasting(list).map(|it| self.values.text_bytes(it));
        texts.collect::<Vec<_>>().join(&b',')
    }

    /// The elements of a list that were not rolled back.
    pub(crate) fn lasting(&self, list: &[u32]) -> impl Iterator<Item = u32> {
        let versions = list.iter().copied();
        versions.filter(|it| !self.rolled_back.contains(it))
    }

    fn add_list(&mut self, key: u32, text: &[u8]) -> u32 {
        let read = self.lists.read(key, text, &mut self.values);
        read.expect("its elements were parsed before")
    }

    fn remove_ops(&mut self, positions: &HashSet<usize>) {
        let (mut start, mut kept) = (0, 0);
        for txn in &mut self.txns {
            for at in (start..txn.ops_end as usize).filter(|at| !positions.contains(at)) {
                self.ops[kept] = self.ops[at];
                kept += 1;
            }
            start = txn.ops_end as usize;
            txn.ops_end = kept as u32;
        }
        self.ops.truncate(kept);
    }

    /// True if the micro-operations may differ from their text in the history.
    pub(crate) fn is_rewritten(&self) -> bool {
        self.first_copy.is_some()
    }

    pub(super) fn copy_key(&mut self, from: &Self, key: u32) -> u32 {
        self.keys.intern(0, Token::new(from.keys.text_bytes(key)))
    }

    /// Adds a transaction of a resolved table. Resolving a part of a history by itself would be
    /// wrong, as it lacks some of the writes that a read may have seen. `copies` maps the versions
    /// of repeated values in `from` to those in this table. Reads of `ignored` versions are left out.
    pub(crate) fn push_copy(
        &mut self,
        header: Header,
        from: &Self,
        txn: u32,
        copies: &mut HashMap<u32, u32>,
        ignored: &HashSet<u32>,
    ) {
        for &op in from.ops(txn) {
            let MicroOp { kind, value, .. } = op;
            let is_ignored =
                || header.status != Status::Committed || ignored.contains(&from.version_read(op));
            if kind == OpKind::Read && is_ignored() {
                continue;
            }
            let key = self.copy_key(from, op.key);
            let text = || from.values.text_bytes(value);
            let value = if kind == OpKind::Read && self.data == Data::Lists {
                self.add_list(key, &from.lasting_text(from.list(op)))
            } else if value == NULL {
                NULL
            } else if from.first_copy.is_some_and(|first| value >= first) {
                let copy = copies.entry(value);
                *copy.or_insert_with(|| self.values.add(key, text()))
            } else {
                self.values.intern(key, Token::new(text()))
            };
            self.push_op(kind, key, value);
        }
        self.end_txn(header);
    }
}
