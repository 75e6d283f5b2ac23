//! `ordeal history generate`: random histories, correct or with one anomaly.

use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;
use ordeal_checker::history::generate::Isolation::StrictSerializable;
use ordeal_checker::history::generate::{Anomaly, Object, Recipe, plants};

use crate::cli::UsageError;

#[derive(Debug, Args)]
pub(super) struct Generate {
    /// Kind of object, or of transactions
    #[arg(long, default_value = "register", value_parser = MODELS.map(|(name, _)| name))]
    model: String,
    /// Number of operations or transactions
    #[arg(long, default_value_t = 1000)]
    ops: usize,
    /// Number of clients, each with one operation at a time
    #[arg(long, default_value_t = 10, value_parser = at_least_one)]
    clients: usize,
    /// Share of time that clients are busy, above 0 and at most 1; higher values make operations
    /// overlap more [default: 1]
    #[arg(long, value_parser = share)]
    contention: Option<f64>,
    /// Number of keys; for transactions, the number in use at a time [default: 1; transactions: 10]
    #[arg(long, value_parser = at_least_one)]
    keys: Option<usize>,
    /// Share of operations with an unknown outcome, 0 to 1
    #[arg(long, default_value_t = 0.0, value_parser = share)]
    unknown: f64,
    /// Number of distinct values [default: each value is written once]
    #[arg(long)]
    values: Option<u32>,
    /// Share of cas operations, 0 to 1 [default: 0]
    #[arg(long, value_parser = share)]
    cas: Option<f64>,
    /// Add one anomaly; stale-read and lost-write need registers, G0 and those after it need
    /// transactions
    #[arg(long, value_parser = PossibleValuesParser::new(anomalies()))]
    anomaly: Option<String>,
    /// Seed of the random generator
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Output file; - for stdout
    #[arg(short, long, default_value = "-")]
    pub(super) output: PathBuf,
}

const MODELS: [(&str, Object); 11] = [
    ("register", Object::Register),
    ("kv", Object::Kv),
    ("queue", Object::Queue),
    ("stack", Object::Stack),
    ("priority-queue", Object::PriorityQueue),
    ("set", Object::Set),
    ("counter", Object::Counter),
    ("append-log", Object::AppendLog),
    ("mutex", Object::Mutex),
    ("list-append", Object::ListAppend(StrictSerializable)),
    ("rw-register", Object::RwRegister(StrictSerializable)),
];

/// The anomalies of single objects.
const ANOMALIES: [(&str, Anomaly); 3] = [
    ("stale-read", Anomaly::StaleRead),
    ("lost-write", Anomaly::LostWrite),
    ("phantom", Anomaly::Phantom),
];

fn anomalies() -> Vec<&'static str> {
    let of_objects = ANOMALIES.iter().map(|(name, _)| *name);
    let of_transactions = plants(Object::ListAppend(StrictSerializable));
    of_objects.chain(of_transactions).collect()
}

impl Generate {
    pub(super) fn recipe(&self) -> Result<Recipe, UsageError> {
        let model = MODELS.into_iter().find(|(name, _)| *name == self.model);
        let (_, object) = model.expect("clap accepts only these names");
        let is_database = matches!(object, Object::ListAppend(_) | Object::RwRegister(_));
        for (option, is_given) in [
            ("--cas", self.cas.is_some()),
            ("--values", self.values.is_some()),
            ("--contention", self.contention.is_some()),
        ] {
            if is_database && is_given {
                let what = format!("{option} is not supported for transactions");
                return Err(UsageError(what));
            }
        }
        let anomaly = match self.anomaly.as_deref() {
            None => None,
            Some(name) if is_database => Some(transaction_anomaly(name, object)?),
            Some(name) => Some(object_anomaly(name, object)?),
        };
        if self.cas.is_some() && object != Object::Register {
            return Err(UsageError("--cas needs --model register".into()));
        }
        if self.contention == Some(0.0) {
            let what = "--contention must be above 0";
            return Err(UsageError(what.into()));
        }
        Ok(Recipe {
            object,
            operations: self.ops,
            clients: self.clients,
            contention: self.contention.unwrap_or(1.0),
            keys: self.keys.unwrap_or(if is_database { 10 } else { 1 }),
            unknown: self.unknown,
            values: self.values,
            cas: self.cas.unwrap_or(0.0),
            anomaly,
            seed: self.seed,
        })
    }
}

fn transaction_anomaly(name: &str, object: Object) -> Result<Anomaly, UsageError> {
    let known = plants(object).find(|it| *it == name);
    known.map(Anomaly::Planted).ok_or_else(|| {
        let which = plants(object).collect::<Vec<_>>().join(", ");
        UsageError(format!(
            "--anomaly {name} is not supported for this model: must be one of {which}"
        ))
    })
}

fn object_anomaly(name: &str, object: Object) -> Result<Anomaly, UsageError> {
    let known = ANOMALIES.iter().find(|(known, _)| *known == name);
    let what = match known {
        None => "--anomaly must be stale-read, lost-write or phantom for this model",
        Some((_, Anomaly::Phantom)) if object == Object::Mutex => {
            "--anomaly is not supported for mutex, which has no reads"
        }
        Some(&(_, Anomaly::Phantom)) => return Ok(Anomaly::Phantom),
        Some(&(_, anomaly)) if object == Object::Register => return Ok(anomaly),
        Some(_) => "--anomaly must be phantom for this model",
    };
    Err(UsageError(what.into()))
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|it| (0.0..=1.0).contains(it));
    share.ok_or_else(|| "expected a number from 0 to 1".to_owned())
}

fn at_least_one(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|&it| it > 0);
    number.ok_or_else(|| "expected a number of at least 1".to_owned())
}
