//! Workloads: the operations that test a consistency guarantee, and the model that checks it.
//!
//! After the faults are healed, final reads reveal lost writes. Written values are unique within a
//! run wherever possible, because a stale read of a repeated value would go unnoticed.

mod answer;
mod bank;
mod final_reads;
mod load;
mod lock;
mod queue;
mod register;
mod single;
mod transaction;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::generator::{Generator, Invocation, Keys, Mix, Slot};
pub use answer::Format;
pub use load::{Load, Spread};

/// The kind of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Reads, writes and compare-and-set on keys. Each key must be linearizable.
    Register,
    /// Reads and writes on many keys, some of which are used much more than others.
    Kv,
    /// Elements are added to a set. None may be lost.
    Set,
    /// Numbers are added to a counter, and the sum is read.
    Counter,
    /// Counters that only grow. No process may see one decrease.
    Monotonic,
    /// Items are enqueued and dequeued. None may be lost or delivered twice.
    Queue,
    /// Ids are generated. None may be repeated.
    UniqueIds,
    /// Locks or leases with fencing tokens. Each has one holder at a time, and tokens increase.
    Lock,
    /// Transactions that append to lists and read them. They must be strictly serializable.
    Append,
    /// Transactions that write and read registers. They must be strictly serializable.
    RwTransactions,
    /// Transfers between accounts. The total must stay constant.
    Bank,
    /// Values are appended to logs and read with their offsets.
    Log,
}

/// The declaration of a [`Kind`], next to its generator.
struct Workload {
    name: &'static str,
    model: &'static str,
    /// The default number of keys.
    keys: usize,
    /// The value of a key before the first operation, in words.
    initial: &'static str,
    /// Each operation with its default weight, and the format of its answer if it returns a value.
    operations: &'static [(&'static str, u32, Option<Format>)],
    generator: fn(GeneratorContext<'_>) -> Box<dyn Generator>,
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
}

impl Kind {
    pub const ALL: [Kind; 12] = [
        Kind::Register,
        Kind::Kv,
        Kind::Set,
        Kind::Counter,
        Kind::Monotonic,
        Kind::Queue,
        Kind::UniqueIds,
        Kind::Lock,
        Kind::Append,
        Kind::RwTransactions,
        Kind::Bank,
        Kind::Log,
    ];

    fn workload(self) -> &'static Workload {
        match self {
            Kind::Register => &register::REGISTER,
            Kind::Kv => &register::KV,
            Kind::Set => &single::SET,
            Kind::Counter => &single::COUNTER,
            Kind::Monotonic => &single::MONOTONIC,
            Kind::Queue => &single::QUEUE,
            Kind::UniqueIds => &single::UNIQUE_IDS,
            Kind::Lock => &lock::LOCK,
            Kind::Append => &transaction::APPEND,
            Kind::RwTransactions => &transaction::READ_WRITE,
            Kind::Bank => &bank::BANK,
            Kind::Log => &single::LOG,
        }
    }

    /// The name used in playbooks.
    pub fn name(self) -> &'static str {
        self.workload().name
    }

    pub fn operations(self) -> impl Iterator<Item = &'static str> {
        self.workload().operations.iter().map(|(f, ..)| *f)
    }

    /// The read-only operation, if there is one.
    pub fn reading(self) -> Option<&'static str> {
        self.operations().find(|f| ["read", "poll"].contains(f))
    }

    /// The operations that a system must support: those with a weight above 0, and the final read.
    pub fn needs(self, load: &Load) -> impl Iterator<Item = &'static str> {
        let is_final = move |f| self.reading() == Some(f) || f == "dequeue";
        weights(load).filter_map(move |(f, weight)| (weight > 0 || is_final(f)).then_some(f))
    }

    /// The default number of keys.
    pub fn keys(self) -> usize {
        self.workload().keys
    }

    /// The value of a key before the first operation, in words.
    pub fn initial(self) -> &'static str {
        self.workload().initial
    }

    /// The checker's model for this kind.
    pub fn model(self) -> &'static str {
        self.workload().model
    }

    /// Generates the operations of a process during the run.
    pub fn generator(self, context: GeneratorContext<'_>) -> Box<dyn Generator> {
        (self.workload().generator)(context)
    }

    /// An operation to try a client with before the run. It changes nothing that the workload reads.
    pub fn trial(self, context: GeneratorContext<'_>) -> Invocation {
        let unused_key = format!("{}-trial", context.prefix());
        match self {
            Kind::Append | Kind::RwTransactions => {
                Invocation::new("txn", json!([["r", unused_key, null]]))
            }
            Kind::Bank => bank::read(&context.keys()),
            Kind::Lock => lock::acquire().on(unused_key.into()),
            Kind::Register | Kind::Kv | Kind::Set | Kind::Counter | Kind::Monotonic => {
                Invocation::new("read", ()).on(context.keys().name(0))
            }
            Kind::Log => Invocation::new("poll", ()).on(context.keys().name(0)),
            Kind::UniqueIds => Invocation::new("generate", ()).on(unused_key.into()),
            Kind::Queue => {
                let f = self.needs(context.load).next().expect("a mix is not empty");
                Invocation::new(f, 0).on(unused_key.into())
            }
        }
    }

    /// Generates the final reads of each process, after all faults are healed. `invoked` is the largest
    /// number of operations that a process of the workload has invoked.
    pub fn final_reads(
        self,
        processes: &[GeneratorContext<'_>],
        invoked: u64,
    ) -> Vec<Box<dyn Generator>> {
        let Some(&context) = processes.first() else {
            return Vec::new();
        };
        let keys = context.keys();
        let each_key = |f: &'static str| -> Vec<Invocation> {
            (0..keys.count())
                .map(|at| Invocation::new(f, ()).on(keys.name(at)))
                .collect()
        };
        let reads = final_reads::FinalReads::new(match self {
            Kind::Register | Kind::Kv | Kind::Set | Kind::Counter | Kind::Monotonic => {
                each_key("read")
            }
            Kind::Log => each_key("poll"),
            Kind::Append | Kind::RwTransactions => transaction::final_reads(context, invoked),
            Kind::Bank => vec![bank::read(&keys)],
            Kind::Queue => return processes.iter().copied().map(queue::drain).collect(),
            // These workloads store nothing that could be read.
            Kind::UniqueIds | Kind::Lock => Vec::new(),
        });
        let generator = |context: &GeneratorContext<'_>| -> Box<dyn Generator> {
            Box::new(reads.reader(context.slot))
        };
        processes.iter().map(generator).collect()
    }
}

/// The weight of each operation. A `mix` replaces all defaults.
fn weights(load: &Load) -> impl Iterator<Item = (&'static str, u32)> {
    let operations = load.kind.workload().operations.iter();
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
        match (self.load.spread, self.load.kind) {
            (None, Kind::Kv) | (Some(Spread::Zipf), _) => {
                Keys::zipf(&self.prefix(), self.key_count())
            }
            (None | Some(Spread::Uniform), _) => Keys::uniform(&self.prefix(), self.key_count()),
            (Some(Spread::Hot), _) => Keys::hot(&self.prefix(), self.key_count()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::Completion;

    fn load(kind: Kind) -> Load {
        serde_json::from_value(serde_json::json!({"kind": kind})).unwrap()
    }

    fn context(load: &Load, number: usize, seed: u64) -> GeneratorContext<'_> {
        GeneratorContext {
            load,
            number: 0,
            slot: Slot { number, of: 5 },
            seed,
            read_only: false,
        }
    }

    fn invocations(load: &Load, number: usize, seed: u64) -> Vec<Invocation> {
        let mut generator = load.kind.generator(context(load, number, seed));
        let invocation = |_| {
            let invocation = generator.next().unwrap();
            generator.completed(&invocation, Completion::Fail);
            invocation
        };
        (0..200).map(invocation).collect()
    }

    #[test]
    fn the_operations_depend_only_on_the_seed() {
        for kind in Kind::ALL {
            let with_seed = |seed| invocations(&load(kind), 1, seed);
            assert_eq!(with_seed(7), with_seed(7), "{kind:?}");
            if kind != Kind::UniqueIds {
                assert_ne!(with_seed(7), with_seed(8), "{kind:?}");
            }
        }
    }

    #[test]
    fn every_kind_generates_its_own_operations_and_has_a_model() {
        for kind in Kind::ALL {
            kind.model().parse::<ordeal_checker::Model>().unwrap();
            for Invocation { f, .. } in invocations(&load(kind), 0, 1) {
                assert!(kind.operations().any(|own| own == f), "{kind:?} {f}");
            }
        }
    }

    #[test]
    fn final_reads_include_every_key_that_a_transaction_used() {
        let load = load(Kind::Append);
        let mut read = Vec::new();
        for mut reads in load.kind.final_reads(&[context(&load, 4, 3)], 200) {
            while let Some(invocation) = reads.next() {
                reads.completed(&invocation, Completion::Ok(&invocation.value));
                read.push(invocation.value[0][1].clone());
            }
        }
        for invocation in invocations(&load, 2, 3) {
            let steps = invocation.value.as_array().unwrap();
            assert!(steps.iter().all(|step| read.contains(&step[1])));
        }
    }

    #[test]
    fn a_system_must_support_the_final_reads_whatever_the_mix() {
        for kind in Kind::ALL {
            for only in kind.operations() {
                let mut load = load(kind);
                load.mix.insert(only.to_owned(), 1);
                let mut readers = kind.final_reads(&[context(&load, 0, 1)], 1);
                match readers[0].next() {
                    Some(read) => assert!(kind.needs(&load).any(|f| f == read.f), "{kind:?}"),
                    None => assert!(matches!(kind, Kind::UniqueIds | Kind::Lock), "{kind:?}"),
                }
            }
        }
    }

    #[test]
    fn kind_names_match_those_in_playbooks() {
        for kind in Kind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
        }
    }

    #[test]
    fn written_values_are_unique_across_processes() {
        for kind in [Kind::Register, Kind::Set, Kind::Queue, Kind::Log] {
            let load = load(kind);
            let mut seen = std::collections::BTreeSet::new();
            for number in 0..5 {
                for invocation in invocations(&load, number, 3) {
                    if let Some(value) = invocation.value.as_u64() {
                        assert!(seen.insert(value), "{kind:?} {value}");
                    }
                }
            }
            assert!(seen.len() > 100, "{kind:?}");
        }
    }

    #[test]
    fn kv_uses_zipf_only_by_default() {
        let with = |spread| {
            let mut load = load(Kind::Kv);
            load.spread = spread;
            invocations(&load, 1, 7)
        };
        assert_eq!(with(None), with(Some(Spread::Zipf)));
        assert_ne!(with(None), with(Some(Spread::Uniform)));
    }
}
