//! Workloads: the operations that test a consistency guarantee, and the model that checks it.
//!
//! After the faults are healed, final reads reveal lost writes. Written values are unique within a
//! run wherever possible, because a stale read of a repeated value would go unnoticed.
//!
//! Each workload is one `Workload`: a constant if it is built in, or made from the description of the
//! user's program.

mod answer;
mod bank;
mod final_read;
mod load;
mod lock;
mod own;
mod predicates;
mod register;
mod shared;
mod single;
#[cfg(test)]
mod tests;
mod transaction;
mod watch;

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::{Value, json};

use crate::System;
use crate::generator::{Generator, Invocation, Keys, Mix, Slot};
use crate::program::{Operation, Script};
pub use answer::Format;
pub use final_read::{FinalRead, Progress, Reading};
pub use load::{Load, Spread, WritesPerKey, is_path};
pub use shared::Shared;

/// The workloads that come with ordeal, in the order in which they are listed to users.
const BUILT_IN: &[&Workload] = &[
    &register::REGISTER,
    &register::KV,
    &single::SET,
    &single::COUNTER,
    &single::MONOTONIC,
    &single::QUEUE,
    &single::UNIQUE_IDS,
    &lock::LOCK,
    &transaction::APPEND,
    &transaction::READ_WRITE,
    &predicates::PREDICATES,
    &bank::BANK,
    &single::LOG,
    &watch::WATCH,
];

/// The kind of a workload: a handle to its declaration.
#[derive(Clone, Copy)]
pub struct Kind(&'static Workload);

/// Everything that the harness knows about a workload. It stands next to the generator.
struct Workload {
    name: &'static str,
    /// What it tests, in one line.
    about: &'static str,
    /// The name of the checker's model. Empty if a program names none.
    model: &'static str,
    /// The default number of keys.
    keys: usize,
    /// The value of a key before the first operation, in words.
    initial: &'static str,
    /// Each operation with its default weight, and the format of its answer if it returns a value.
    operations: &'static [(&'static str, u32, Option<Format>)],
    /// The operations that change nothing. Clients that only read use the first that it has.
    reads: &'static [&'static str],
    /// The operations that may rightly fail every time, so that coverage does not require them.
    may_fail: &'static [&'static str],
    /// The operations that a working system refuses if their condition does not hold.
    conditional: &'static [&'static str],
    /// The operations that the default mix leaves out on a system that does not define them.
    optional: &'static [&'static str],
    /// The operations that remove data, each with its weight in a sweep. The default mix leaves them out.
    removals: &'static [(&'static str, u32)],
    /// True if its operations are lists of steps, which read or write.
    has_transactions: bool,
    /// True if its final reads remove what they read, and may fail because nothing is left.
    drains: bool,
    /// The constant sum of all values, which may be negative.
    total: Option<i64>,
    /// The keys of [`Load`] that it takes, of those that not every workload takes.
    settings: &'static [&'static str],
    /// The default distribution of operations over the keys.
    spread: Spread,
    generator: fn(GeneratorContext<'_>) -> Box<dyn Generator>,
    /// See [`Kind::trial`].
    trial: fn(GeneratorContext<'_>) -> Option<Invocation>,
    /// The operation of its final reads, and the reads. None if it stores nothing that can be read.
    final_reads: Option<(&'static str, FinalReads)>,
    /// The program that generates it, unless it is built in.
    script: Option<&'static Script>,
}

type FinalReads = fn(GeneratorContext<'_>) -> Vec<FinalRead>;

impl Workload {
    /// The defaults, which suit a workload with a `read` of one key.
    const DEFAULT: Workload = Workload {
        name: "",
        about: "",
        model: "",
        keys: 1,
        initial: "null",
        operations: &[],
        reads: &["read", "poll"],
        may_fail: &[],
        conditional: &[],
        optional: &[],
        removals: &[],
        has_transactions: false,
        drains: false,
        total: None,
        settings: &[],
        script: None,
        spread: Spread::Uniform,
        generator: |_| unreachable!("every workload declares a generator"),
        trial: |context| Some(Invocation::new("read", ()).on(context.keys().name(0))),
        final_reads: Some(("read", |context| context.each_key("read", FinalRead::once))),
    };
}

/// The inputs for creating a generator.
#[derive(Debug, Clone, Copy)]
pub struct GeneratorContext<'a> {
    pub load: &'a Load,
    /// The index of the workload in its run.
    pub number: usize,
    pub slot: Slot,
    pub seed: u64,
    /// Generate only reads.
    pub read_only: bool,
    /// The same for all processes of the workload.
    pub shared: &'a Shared,
}

impl Kind {
    pub const REGISTER: Kind = Kind(&register::REGISTER);
    pub const SET: Kind = Kind(&single::SET);
    pub const QUEUE: Kind = Kind(&single::QUEUE);
    pub const UNIQUE_IDS: Kind = Kind(&single::UNIQUE_IDS);
    pub const APPEND: Kind = Kind(&transaction::APPEND);
    pub const BANK: Kind = Kind(&bank::BANK);
    pub const LOG: Kind = Kind(&single::LOG);
    pub const WATCH: Kind = Kind(&watch::WATCH);

    /// The workloads that come with ordeal.
    pub fn all() -> impl Iterator<Item = Kind> {
        BUILT_IN.iter().copied().map(Kind)
    }

    /// The built-in workload of this name.
    pub fn named(name: &str) -> Option<Kind> {
        Kind::all().find(|kind| kind.name() == name)
    }

    /// The name used in playbooks.
    pub fn name(self) -> &'static str {
        self.0.name
    }

    pub fn operations(self) -> impl Iterator<Item = &'static str> {
        self.0.operations.iter().map(|(f, ..)| *f)
    }

    /// The read-only operation, if there is one.
    pub fn reading(self) -> Option<&'static str> {
        self.operations().find(|f| self.0.reads.contains(f))
    }

    /// True for reads, and for transactions that only read.
    pub fn is_read_only(self, invocation: &Invocation) -> bool {
        match &invocation.value {
            Value::Array(steps) if self.0.has_transactions => {
                steps.iter().all(|it| it[0] == "r" || it[0] == "rp")
            }
            _ => self.0.reads.contains(&&*invocation.f),
        }
    }

    /// The operations that must succeed at least once in a run that tries them.
    pub fn must_succeed(self) -> impl Iterator<Item = &'static str> {
        self.operations()
            .filter(move |f| !self.0.may_fail.contains(f))
    }

    /// True if a working system refuses an operation if its condition does not hold.
    pub fn is_conditional(self, f: &str) -> bool {
        self.0.conditional.contains(&f)
    }

    /// What its clients do, and what they must see.
    pub fn about(self) -> &'static str {
        self.0.about
    }

    /// True for an operation that only removes data.
    pub fn is_removal(self, f: &str) -> bool {
        self.0.removals.iter().any(|(name, _)| *name == f)
    }

    /// True if its writes add elements to a collection, each only once, so that a system may refuse a repeated one.
    pub fn has_unique_values(self) -> bool {
        [Kind::SET, Kind::QUEUE, Kind::LOG, Kind::APPEND].contains(&self)
    }

    pub fn has_transactions(self) -> bool {
        self.0.has_transactions
    }

    /// The model's name for an operation. The checker recognises transactions by their steps.
    pub fn in_model(self, f: &str) -> &str {
        if self.has_transactions() && self.is_built_in() {
            "txn"
        } else {
            f
        }
    }

    /// True if its final reads remove what they read, and may fail because nothing is left.
    pub fn drains(self) -> bool {
        self.0.drains
    }

    /// The constant sum of all values, if there is one. Single values may be negative.
    pub fn total(self) -> Option<i64> {
        self.0.total
    }

    /// The operations that a system must support: those with a weight above 0, and the final read.
    pub fn needs(self, load: &Load) -> impl Iterator<Item = &'static str> {
        let is_final = move |f| self.0.final_reads.is_some_and(|(own, _)| own == f);
        // A program may use these for its trial and its final reads.
        let is_extra = move |f| {
            self.declared(f)
                .is_some_and(|it| it.read_only || it.weight == 0)
        };
        let is_needed = move |f, weight| weight > 0 || is_final(f) || is_extra(f);
        weights(load).filter_map(move |(f, weight)| is_needed(f, weight).then_some(f))
    }

    /// True if the mix has operations that can change something.
    pub fn writes(self, load: &Load) -> bool {
        weights(load).any(|(f, weight)| weight > 0 && !self.0.reads.contains(&f))
    }

    /// True if it comes with ordeal.
    pub fn is_built_in(self) -> bool {
        BUILT_IN.iter().any(|it| it.name == self.0.name) && self.0.script.is_none()
    }

    /// An operation as the workload's program declares it.
    fn declared(self, f: &str) -> Option<&'static Operation> {
        self.0.script?.description.operation(f)
    }

    /// The default number of keys.
    pub fn keys(self) -> usize {
        self.0.keys
    }

    /// The value of a key before the first operation, in words.
    pub fn initial(self) -> &'static str {
        self.0.initial
    }

    /// The checker's model for this kind.
    pub fn model(self) -> &'static str {
        self.0.model
    }

    /// Generates the operations of a process during the run.
    pub fn generator(self, context: GeneratorContext<'_>) -> Box<dyn Generator> {
        (self.0.generator)(context)
    }

    /// An operation to try a client with before the run. It is not recorded, so it must change nothing
    /// that the workload can see, even if the system ignores keys. None if there is no such operation.
    pub fn trial(self, context: GeneratorContext<'_>) -> Option<Invocation> {
        (self.0.trial)(context)
    }

    /// The reads that reveal lost writes, after all faults are healed. Each is for every node.
    pub fn final_reads(self, context: GeneratorContext<'_>) -> Vec<FinalRead> {
        let reads = self.0.final_reads;
        reads.map_or_else(Vec::new, |(_, reads)| reads(context))
    }

    /// True if a key of [`Load`] that is only for some workloads is for this one.
    pub fn takes(self, setting: &str) -> bool {
        self.0.settings.contains(&setting)
    }
}

impl PartialEq for Kind {
    fn eq(&self, other: &Kind) -> bool {
        let script = |kind: &Kind| kind.0.script.map(std::ptr::from_ref);
        self.name() == other.name() && script(self) == script(other)
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Kind, D::Error> {
        // The error of a visitor has the position of the value.
        struct Name;
        impl de::Visitor<'_> for Name {
            type Value = Kind;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let names: Vec<&str> = Kind::all().map(Kind::name).collect();
                write!(f, "one of `{}`", names.join("`, `"))
            }

            fn visit_str<E: de::Error>(self, name: &str) -> Result<Kind, E> {
                let expected: &dyn de::Expected = &self;
                let unknown = || format!("unknown variant `{name}`, expected {expected}");
                Kind::named(name).ok_or_else(|| E::custom(unknown()))
            }
        }
        deserializer.deserialize_str(Name)
    }
}

impl JsonSchema for Kind {
    fn schema_name() -> Cow<'static, str> {
        "Kind".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let choice =
            |Kind(it)| json!({"description": it.about, "type": "string", "const": it.name});
        let choices: Vec<Value> = Kind::all().map(choice).collect();
        json_schema!({"description": "The kind of a workload.", "oneOf": choices})
    }
}

impl Load {
    /// Adds the operations that remove data to the mix, if the system defines them for this very workload.
    pub fn add_removals(&mut self, system: &System) {
        let (kind, defined) = (self.kind, &system.definition.operations);
        let removals = kind.0.removals.iter();
        for (f, weight) in
            removals.filter(|(f, _)| defined.contains_key(&format!("{}.{f}", kind.name())))
        {
            let kept = weights(self).filter(|(_, weight)| *weight > 0);
            self.mix = kept.map(|(f, weight)| (f.to_owned(), weight)).collect();
            self.mix.entry((*f).to_owned()).or_insert(*weight);
        }
    }

    /// Leaves the optional operations that a system lacks out of the default mix.
    pub fn fit(&mut self, system: &System) {
        let kind = self.kind;
        let is_missing =
            |f: &str| kind.0.optional.contains(&f) && system.operation(kind.name(), f).is_none();
        if self.mix.is_empty() && kind.operations().any(is_missing) {
            let kept = weights(self).filter(|(f, _)| !is_missing(f));
            self.mix = kept.map(|(f, weight)| (f.to_owned(), weight)).collect();
        }
    }
}

/// The weight of each operation. A `mix` replaces all defaults.
fn weights(load: &Load) -> impl Iterator<Item = (&'static str, u32)> {
    let operations = load.kind.0.operations.iter();
    operations.map(|&(f, default, _)| {
        let default = if load.mix.is_empty() { default } else { 0 };
        (f, load.mix.get(f).copied().unwrap_or(default))
    })
}

impl GeneratorContext<'_> {
    fn random(&self) -> rand_chacha::ChaCha8Rng {
        let number = (self.number as u64) << 32 | self.slot.number as u64;
        crate::generator::random(self.seed, self.load.kind.name(), number)
    }

    fn mix(&self) -> Mix {
        if self.read_only {
            return Mix::new(self.load.kind.reading().map(|f| (f, 1)));
        }
        Mix::new(weights(self.load))
    }

    /// The prefix of all keys. It differs between the workloads of a run.
    fn prefix(&self) -> String {
        match self.number {
            0 => "k".to_owned(),
            number => format!("w{number}-k"),
        }
    }

    fn key_count(&self) -> usize {
        self.load.keys.unwrap_or(self.load.kind.keys())
    }

    fn keys(&self) -> Keys {
        match self.load.spread.unwrap_or(self.load.kind.0.spread) {
            Spread::Zipf => Keys::zipf(&self.prefix(), self.key_count()),
            Spread::Uniform => Keys::uniform(&self.prefix(), self.key_count()),
            Spread::Hot => Keys::hot(&self.prefix(), self.key_count()),
        }
    }

    /// A key that no operation of the run uses.
    fn unused_key(&self) -> String {
        format!("{}-trial", self.prefix())
    }

    /// A final read of each key, with an operation that has no argument.
    fn each_key(&self, f: &'static str, read: impl Fn(Invocation) -> FinalRead) -> Vec<FinalRead> {
        let keys = self.keys();
        let invocations = (0..keys.count()).map(|at| Invocation::new(f, ()).on(keys.name(at)));
        invocations.map(read).collect()
    }
}
