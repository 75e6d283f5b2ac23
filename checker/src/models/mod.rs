//! The models that a history can be checked against, one file each.
//!
//! A file declares its whole model in one constant, `MODEL`: its name, the
//! operations that it understands, the options that it takes, its findings, and the check
//! itself. To add a model, write such a file, and name it in the two lists below.

pub mod append_log;
pub mod bank;
pub mod counter;
pub mod counter_bounds;
pub mod etcd;
pub mod eventual;
pub mod eventual_counter;
pub mod fenced_lock;
pub mod kafka;
pub mod kv;
pub mod lease;
pub mod list_append;
pub mod lock;
pub mod log;
pub mod long_fork;
pub mod monotonic;
pub mod multi_register;
pub mod mutex;
pub mod priority_queue;
pub mod queue;
pub mod register;
mod replicas;
pub mod rw_register;
pub mod set;
pub mod set_full;
pub mod stack;
pub mod stats;
pub mod total_queue;
pub mod unique_ids;
pub mod watch;

use std::str::FromStr;

use serde::{Deserialize, Deserializer, de};

use crate::model::options::Options;
pub use crate::model::{Answers, Finding, Format, Model, Operation, Setting, Weight};
use crate::report::{Anomaly, Report};
use crate::transactions::{Level, NamedLevel};

/// All models, in the order in which they are listed to users.
pub const ALL: &[Model] = &[
    register::MODEL,
    kv::MODEL,
    multi_register::MODEL,
    set::MODEL,
    counter::MODEL,
    queue::MODEL,
    stack::MODEL,
    priority_queue::MODEL,
    mutex::MODEL,
    lock::MODEL,
    lease::MODEL,
    append_log::MODEL,
    list_append::MODEL,
    rw_register::MODEL,
    set_full::MODEL,
    set_full::ACKNOWLEDGED,
    total_queue::MODEL,
    counter_bounds::MODEL,
    eventual_counter::MODEL,
    eventual::REGISTER,
    eventual::SET,
    unique_ids::MODEL,
    unique_ids::INCREASING,
    bank::MODEL,
    long_fork::MODEL,
    monotonic::MODEL,
    fenced_lock::MODEL,
    log::MODEL,
    log::STRICT,
    kafka::MODEL,
    watch::MODEL,
    watch::LATEST,
    etcd::MODEL,
    stats::MODEL,
];

/// Stands for the only model that understands a history. Reads, writes and `cas` are those of a
/// [`register`]. If several models understand the history, or none, the verdict is unknown and the
/// reason names the candidates.
pub const AUTOMATIC: Model = Model {
    name: "automatic",
    summary: "the model that understands the history",
    settings: register::MODEL.settings,
    ..Model::DEFAULT
};

/// Like [`AUTOMATIC`], among the models that have isolation levels.
pub const AUTOMATIC_WITH_LEVELS: Model = Model {
    settings: rw_register::MODEL.settings,
    ..AUTOMATIC
};

impl Report {
    /// The anomalies, except for remarks and those that the expected isolation level allows.
    pub fn violations(&self) -> impl Iterator<Item = &Anomaly> {
        let model = self.model.parse::<Model>().unwrap_or(Model::DEFAULT);
        let expected = self.details.expected.as_deref();
        let level = expected.and_then(|name| name.parse().ok().map(NamedLevel::to_check));
        self.anomalies.iter().filter(move |anomaly| {
            let is_remark = |it: &Finding| it.name == anomaly.name && it.weight == Weight::Remark;
            !model.findings.iter().any(is_remark)
                && level.is_none_or(|level| anomaly.details.violates(level))
        })
    }
}

impl Model {
    /// True if a history of this model can be checked at a level.
    pub fn takes_level(&self, level: NamedLevel) -> bool {
        if *self == register::MODEL {
            return level.suits_registers();
        }
        if *self == kv::MODEL {
            // A run names its property after this level if the model takes it, and `kv` has no transactions.
            return level.suits_registers() && level != Level::StrictSerializable.into();
        }
        self.has_levels() && (*self == AUTOMATIC || level != NamedLevel::REGULAR)
    }
}

impl Options {
    /// Sets the expected level, if the model [takes it](Model::takes_level). The model must be set first.
    ///
    /// # Examples
    /// ```
    /// let mut options = ordeal_checker::Options::default();
    /// options.set_level("sequential".parse()?);
    /// # Ok::<(), String>(())
    /// ```
    pub fn set_level(&mut self, level: NamedLevel) {
        if !self.model.takes_level(level) {
            return;
        }
        self.transactions.level = level.to_check();
        self.model.level_name = Some(level.name());
        let forms = [
            [register::MODEL, register::REGULAR, register::AT_A_LEVEL],
            [kv::MODEL, kv::REGULAR, kv::AT_A_LEVEL],
        ];
        if let Some([linearizable, regular, weaker]) = forms.iter().find(|it| it[0] == self.model) {
            *self = self.with_model(match level.to_check() {
                _ if level == NamedLevel::REGULAR => regular.clone(),
                Level::StrictSerializable => linearizable.clone(),
                _ => weaker.clone(),
            });
        }
    }

    /// The level of [`Options::set_level`].
    pub(crate) fn named_level(&self) -> Option<NamedLevel> {
        self.model.level_name?.parse().ok()
    }
}

impl Default for Options {
    fn default() -> Self {
        Options::new(register::MODEL)
    }
}

impl FromStr for Model {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match ALL.iter().find(|model| model.name() == name) {
            Some(model) => Ok(model.clone()),
            // Knossos' name.
            None if name == "cas-register" => Ok(register::MODEL),
            None => {
                let names: Vec<&str> = ALL.iter().map(Model::name).collect();
                let names = names.join(", ");
                Err(format!("unknown model {name:?}: must be one of {names}"))
            }
        }
    }
}

impl<'de> Deserialize<'de> for Model {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        name.parse().map_err(de::Error::custom)
    }
}
