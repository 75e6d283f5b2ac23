//! Random histories of a simulated system, optionally with one violation.
//!
//! A [`Scheduler`] lets each operation take effect at one moment between its invocation and its
//! return, so without an anomaly the history is correct. The same seed gives the same history.

mod database;
mod objects;
mod scheduler;

pub use database::plants;
#[doc(hidden)]
pub use scheduler::{Scheduler, Turn};

use super::columns::History;

/// The kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    /// `read`, `write`, `cas`.
    Register,
    /// `get`, `put`, `append`, of strings.
    Kv,
    /// `enqueue`, `dequeue`, first in, first out.
    Queue,
    /// `push`, `pop`, last in, first out.
    Stack,
    /// `insert`, `extract`, the least first.
    PriorityQueue,
    /// `add`, `read`.
    Set,
    /// `add`, `add-and-get`, `read`.
    Counter,
    /// `append`, `read`.
    AppendLog,
    /// `acquire`, and `release` by any client.
    Mutex,
    /// Transactions on lists. They ignore a recipe's `contention` and `values`.
    ListAppend(Isolation),
    /// The same on registers.
    RwRegister(Isolation),
}

/// The isolation level of the simulated database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Transactions run one after the other.
    StrictSerializable,
    /// Transactions read from a snapshot taken when they begin. If two of them write the same key,
    /// the first to commit wins.
    SnapshotIsolation,
}

/// A violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// A read returns a value that was overwritten before it began. Registers only.
    StaleRead,
    /// A write is acknowledged but has no effect, as the next read of the key shows. Registers
    /// only.
    LostWrite,
    /// A read returns a value that nobody wrote. Not for locks or transactions.
    Phantom,
    /// An anomaly of transactions. The generator panics unless it is one of [`plants`].
    Planted(&'static str),
}

/// Describes the history to generate.
#[derive(Clone, Debug, PartialEq)]
pub struct Recipe {
    /// The kind of object. There is one for each key.
    pub object: Object,
    /// The number of operations.
    pub operations: usize,
    /// The number of clients. Each has one operation at a time.
    pub clients: usize,
    /// The probability, above 0, that an idle client begins an operation. With 1 all clients are
    /// always busy; near 0 operations rarely overlap.
    pub contention: f64,
    /// The number of keys in use at a time. If there is only one, ops have no key.
    pub keys: usize,
    /// The share of operations with an unknown outcome, from 0 to 1.
    pub unknown: f64,
    /// The number of distinct values. By default each value is written only once.
    pub values: Option<u32>,
    /// The share of `cas` operations, from 0 to 1. Registers only.
    pub cas: f64,
    /// The violation, half to two thirds of the way into the history.
    pub anomaly: Option<Anomaly>,
    /// The seed.
    pub seed: u64,
}

impl Default for Recipe {
    fn default() -> Self {
        Recipe {
            object: Object::Register,
            operations: 1000,
            clients: 10,
            contention: 1.0,
            keys: 1,
            unknown: 0.0,
            values: None,
            cas: 0.0,
            anomaly: None,
            seed: 0,
        }
    }
}

/// Generates a history.
///
/// # Examples
/// ```
/// use ordeal_checker::history::generate::{Anomaly, Recipe, generate};
/// use ordeal_checker::{Options, Verdict, check};
///
/// let history = generate(&Recipe { anomaly: Some(Anomaly::StaleRead), ..Recipe::default() });
/// assert_eq!(check(&history, &Options::default()).verdict, Verdict::Invalid);
/// ```
pub fn generate(recipe: &Recipe) -> History {
    simulate(recipe).run(usize::MAX)
}

/// Generates the same history in parts, so that it may be larger than memory.
pub fn generate_parts(recipe: &Recipe) -> impl Iterator<Item = History> + use<> {
    const PART_OPS: usize = 1 << 16;
    let mut simulation = simulate(recipe);
    std::iter::repeat_with(move || simulation.run(PART_OPS)).take_while(|part| !part.is_empty())
}

trait Simulation: Send {
    /// The next ops: about `ops_max`, or fewer at the end.
    fn run(&mut self, ops_max: usize) -> History;
}

fn simulate(recipe: &Recipe) -> Box<dyn Simulation> {
    if let Some(Anomaly::Planted(name)) = recipe.anomaly {
        let is_known = plants(recipe.object).any(|it| it == name);
        assert!(is_known, "{name} cannot be planted in {:?}", recipe.object);
    }
    match recipe.object {
        Object::ListAppend(isolation) | Object::RwRegister(isolation) => {
            Box::new(database::Database::new(recipe, isolation))
        }
        _ => Box::new(objects::Objects::new(recipe)),
    }
}
