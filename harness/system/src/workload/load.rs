//! The workload section of a playbook.

use std::collections::BTreeMap;
use std::time::Duration;

use ordeal_yaml::source::Step;
use ordeal_yaml::units::{Count, Rate, Span};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Kind;
use crate::program::{Options, Script};

/// A workload as described in a playbook: its operations and their rate.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("anyOf" = [{"required": ["kind"]}, {"required": ["use"]}]))]
pub struct Load {
    /// The built-in workload. Either this or `use` is required.
    #[serde(default = "Kind::undescribed", skip_serializing_if = "is_own")]
    pub kind: Kind,
    /// The program that defines a workload of your own, relative to the playbook.
    #[serde(rename = "use", default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// The number of logical processes. Each runs one operation at a time.
    #[serde(default = "two_per_node")]
    pub clients: Count,
    /// The number of clients that only read. They keep reading from an isolated node while its
    /// other clients wait for writes to time out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readers: Option<Count>,
    /// The number of keys. The default depends on the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    /// How operations are distributed over the keys. Defaults to `zipf` for `kv`, else `uniform`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread: Option<Spread>,
    /// The relative weight of each operation. The default depends on the kind.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mix: BTreeMap<String, u32>,
    /// The total rate of all clients (open loop; latency counts from the intended start). By
    /// default, each client starts the next operation when the previous one completes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<Rate>,
    /// Clients whose node refuses an operation, because it is not the leader, switch to the leader.
    /// If false, they stay with their node.
    #[serde(default = "yes")]
    pub follow_leader: bool,
    /// The maximum number of operations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<u64>,
    /// The maximum number of micro-operations in a transaction.
    #[serde(default = "four")]
    pub transaction_length: usize,
    /// For transactions: the number of writes after which a key is replaced by a new one, or the
    /// least and the greatest such number. Defaults to `[2, 128]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes_per_key: Option<WritesPerKey>,
    /// For `lock`: the time to live of a lease. Defaults to 2s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// For `set`, `log`, `queue` and `watch`: how long the final reads wait for a node that
    /// lacks acknowledged writes. Defaults to 10s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub converge: Option<Span>,
    /// For `log`: false if records expire or consumers cannot go back. The final reads then
    /// continue where each client was, and cannot detect the loss of a record that was polled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_beginning: Option<bool>,
    /// The checker's model, or the path of a program with a model or a check, in place of the
    /// workload's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// Programs with a model or a check that the history must satisfy as well.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also: Vec<String>,
    /// Settings for the programs of `use`, `check` and `also`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: Options,
    /// The programs of [`Load::paths`], once the playbook has been loaded.
    #[serde(skip)]
    pub scripts: Vec<&'static Script>,
    /// The isolation level that transactions must satisfy. Defaults to `strict-serializable`. Registers
    /// take `sequential`, `causal` and the session guarantees.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    /// Overrides of the system's parameters for this workload.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub with: BTreeMap<String, serde_json::Value>,
}

impl Load {
    /// A workload with the defaults of a playbook.
    pub fn new(kind: Kind) -> Load {
        Load {
            kind,
            program: None,
            clients: two_per_node(),
            readers: None,
            keys: None,
            spread: None,
            mix: BTreeMap::new(),
            rate: None,
            follow_leader: yes(),
            operations: None,
            transaction_length: four(),
            writes_per_key: None,
            ttl: None,
            converge: None,
            from_beginning: None,
            check: None,
            also: Vec::new(),
            options: Options::new(),
            scripts: Vec::new(),
            level: None,
            with: BTreeMap::new(),
        }
    }

    /// The workload of a program. Its kind is known once the playbook has been loaded.
    pub fn of_program(path: String) -> Load {
        Load {
            program: Some(path),
            ..Load::new(Kind::undescribed())
        }
    }

    #[must_use]
    pub fn with_mix(mut self, weights: &[(&str, u32)]) -> Load {
        self.mix = weights.iter().map(|&(f, it)| (f.to_owned(), it)).collect();
        self
    }

    /// The name of the built-in model that checks this workload, if one does.
    pub fn built_in_model(&self) -> Option<&str> {
        let model = self.check.as_deref().unwrap_or(self.kind.model());
        Some(model).filter(|it| !(self.check.is_none() && it.is_empty() || is_path(it)))
    }

    /// The initial value for the built-in model. Null is its default.
    pub fn initial(&self) -> serde_json::Value {
        let script = self.kind.0.script.filter(|_| self.check.is_none());
        script
            .map(|it| it.description.initial_value())
            .unwrap_or_default()
    }

    /// The programs whose models and checks apply to this workload.
    pub fn judges(&self) -> impl Iterator<Item = &'static Script> {
        let replaced = usize::from(self.program.is_some() && self.check.is_some());
        let scripts = self.scripts.iter().copied().skip(replaced);
        scripts.filter(|it| it.description.judges())
    }

    /// The names of everything that checks this workload.
    pub fn model(&self) -> String {
        let built_in = self.built_in_model().map(str::to_owned);
        let names = built_in
            .into_iter()
            .chain(self.judges().map(Script::file_name));
        names.collect::<Vec<_>>().join(" and ")
    }

    /// The paths of its programs, each with the place where it is written.
    pub fn paths(&mut self) -> Vec<(Vec<Step>, &mut String)> {
        let program = self.program.iter_mut().map(|it| (vec!["use".into()], it));
        let check = self.check.iter_mut().filter(|it| is_path(it));
        let check = check.map(|it| (vec!["check".into()], it));
        let also = self.also.iter_mut().enumerate();
        let also = also.map(|(at, it)| (vec!["also".into(), at.into()], it));
        program.chain(check).chain(also).collect()
    }

    /// The time that replicas have to converge, from the start of the final reads.
    pub fn converge(&self) -> Duration {
        self.converge.unwrap_or(Span::seconds(10)).0
    }

    /// Checks the keys that are only for some workloads. An error has the key and the reason.
    pub fn check_settings(&self) -> Result<(), (&'static str, String)> {
        let given = [
            ("writes_per_key", self.writes_per_key.is_some()),
            ("ttl", self.ttl.is_some()),
            ("converge", self.converge.is_some()),
            ("from_beginning", self.from_beginning.is_some()),
        ];
        let is_foreign = |(key, is_given): &(&str, bool)| *is_given && !self.kind.takes(key);
        if let Some((key, _)) = given.into_iter().find(is_foreign) {
            let kinds = Kind::all().filter(|kind| kind.takes(key));
            let kinds: Vec<String> = kinds.map(|kind| format!("`{}`", kind.name())).collect();
            let (kinds, kind) = (kinds.join(", "), self.kind.name());
            return Err((
                key,
                format!("`{key}` is for {kinds}, not for the workload `{kind}`"),
            ));
        }
        let (least, most) = self.writes_per_key.unwrap_or_default().bounds();
        if least == 0 || least > most {
            let why = "expected a number above 0, or two with the smaller one first";
            return Err(("writes_per_key", why.into()));
        }
        let hour = Duration::from_secs(3600);
        if self
            .ttl
            .is_some_and(|ttl| ttl.0.as_millis() == 0 || ttl.0 > hour)
        {
            return Err(("ttl", "expected a time from 1ms to 1h".into()));
        }
        if self.converge() > hour {
            return Err(("converge", "expected at most 1h".into()));
        }
        Ok(())
    }
}

/// True if the name of a model is the path of a program.
pub fn is_path(model: &str) -> bool {
    model.contains(['/', '.'])
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_own(kind: &Kind) -> bool {
    !kind.is_built_in()
}

fn two_per_node() -> Count {
    Count::per_node(2)
}

fn yes() -> bool {
    true
}

fn four() -> usize {
    4
}

/// The number of writes after which a key is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a number such as 8, or two such as [2, 128]"
)]
pub enum WritesPerKey {
    /// The same for every key.
    Exactly(u32),
    /// The least and the greatest number. Short-lived keys get as many writes in total as long-lived
    /// ones.
    Between([u32; 2]),
}

impl Default for WritesPerKey {
    fn default() -> Self {
        WritesPerKey::Between([2, 128])
    }
}

impl WritesPerKey {
    pub(super) fn bounds(self) -> (u32, u32) {
        match self {
            WritesPerKey::Exactly(writes) => (writes, writes),
            WritesPerKey::Between([least, most]) => (least, most),
        }
    }
}

/// How operations are distributed over the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Spread {
    /// All keys are equally likely.
    Uniform,
    /// The n-th key has a weight of 1/n.
    Zipf,
    /// Half of all operations use the first key.
    Hot,
}
