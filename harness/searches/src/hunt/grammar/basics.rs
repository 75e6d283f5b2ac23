//! The first runs of a hunt: one without faults, then each fault alone, on the leader and on a follower, then
//! one in which the cluster grows, one with a single node, and some for each promised kind of damage.

use anyhow::Result;
use ordeal_runner::Plan;
use rand::Rng;
use serde_json::{Value, json};

use super::Grammar;
use super::words::{Role, Word};

const FAULTS_PER_RUN: usize = 3;

/// Most flipped bits are harmless, so each kind of damage gets this many runs, with this many turns.
const DAMAGE: (usize, u32) = (2, 4);

impl Grammar {
    fn usual_size(&self) -> usize {
        self.variants[0].keys["nodes"].as_u64().expect("a size") as usize
    }

    /// The harshest first. Scenes have the changes of members.
    fn basic_words(&self) -> Vec<&Word> {
        let mut words: Vec<&Word> = self.sizes[&self.usual_size()].iter().collect();
        words.retain(|it| it.role != Role::Weather && it.kind() != "membership");
        words.sort_by_key(|it| (it.role == Role::Own, it.role == Role::Strain));
        words
    }

    /// The number of these runs.
    pub(in super::super) fn basics(&self) -> usize {
        self.single_faults()
            + usize::from(self.growth().is_some())
            + usize::from(self.crashes_alone().next().is_some())
            + self.damages().count()
    }

    fn crashes_alone(&self) -> impl Iterator<Item = &Word> {
        self.sizes
            .get(&1)
            .into_iter()
            .flatten()
            .filter(|it| it.role == Role::Crash)
    }

    /// A single node is its own quorum, for which systems take shortcuts. A slow disk widens their races.
    fn alone(&self, random: &mut impl Rng) -> Result<Plan> {
        let can_stall = self.sizes[&1].iter().any(|it| it.kind() == "disk");
        let mut entries = Vec::new();
        for word in self.crashes_alone().flat_map(|it| [it; 2]) {
            let stall = json!({"disk": {"on": "all", "stall-fsync": "50ms"}, "from": "recovery", "until": {"writes": 150}, "for": "10s"});
            let mut crash = word.on(&json!("all"), 1, random);
            crash["from"] = if can_stall { "previous" } else { "recovery" }.into();
            (crash["at"], crash["for"]) = ("500ms".into(), "50ms".into());
            entries.extend(can_stall.then_some(stall).into_iter().chain([crash]));
        }
        let mut draft = self.variants[0].with("name", "hunt-basics");
        // Too few clients would have no writes in flight.
        for load in draft.keys["workloads"]
            .as_array_mut()
            .into_iter()
            .flatten()
            .filter(|it| it["kind"] == "register")
        {
            (load["clients"], load["readers"], load["keys"]) = (10.into(), 5.into(), 1.into());
        }
        Ok(draft.with("nodes", 1).with("faults", entries).plan()?)
    }

    fn damages(&self) -> impl Iterator<Item = &Word> {
        let words = self.sizes[&self.usual_size()]
            .iter()
            .filter(|it| it.kind() == "damage");
        std::iter::repeat_n(words, DAMAGE.0).flatten()
    }

    /// A clean stop comes first. Many systems then drop the log from which they would repair their files.
    fn damaged(&self, word: &Word, number: usize, random: &mut impl Rng) -> Result<Plan> {
        let mut draft = self.variants[0].with("name", "hunt-basics");
        draft.seed = draft.seed.wrapping_add(number as u64);
        draft.keys["time"]["before"] = "6s".into();
        let mut damage = word.on(&json!("one"), self.usual_size(), random);
        (damage["from"], damage["for"], damage["times"]) =
            ("recovery".into(), "500ms".into(), DAMAGE.1.into());
        // No system survives damage to all its nodes in turn.
        if matches!(
            damage["damage"]["on"].as_str(),
            Some("one" | "leader" | "follower")
        ) || damage["damage"]["on"].is_null()
        {
            damage["damage"]["on"] = "the-follower".into();
        }
        let can_stop = self.fault_kinds().any(|it| it == "stop");
        let stop = can_stop.then(|| json!({"stop": "all", "from": "recovery", "for": "50ms"}));
        Ok(draft
            .with(
                "faults",
                stop.into_iter().chain([damage]).collect::<Value>(),
            )
            .plan()?)
    }

    fn single_faults(&self) -> usize {
        (1 + self.basic_words().len().div_ceil(FAULTS_PER_RUN)).max(self.variants.len())
    }

    /// A node joins that no member has heard of. In all other runs, each node is a founder.
    fn growth(&self) -> Option<Plan> {
        let draft = self.variants[0].with("name", "hunt-basics");
        let draft = draft.with("founders", self.usual_size() - 1);
        let words = self.sizes[&self.usual_size()].iter();
        let mut joins = [json!({"do": "add", "join": "vote-at-once"}), json!("add")].into_iter();
        let plan = joins.find_map(|join| {
            let faults = json!([{"membership": join, "from": "recovery"}]);
            draft.with("faults", faults).plan().ok()
        });
        plan.filter(|_| words.map(Word::kind).any(|it| it == "membership"))
    }

    pub(in super::super) fn basic(&self, number: usize, random: &mut impl Rng) -> Result<Plan> {
        if let Some(plan) = self.growth().filter(|_| number == self.single_faults()) {
            return Ok(plan);
        } else if let Some(word) = self.damages().nth(self.basics() - 1 - number) {
            return self.damaged(word, number, random);
        } else if number >= self.single_faults() {
            return self.alone(random);
        }
        let mut draft = self.variants[number % self.variants.len()].with("name", "hunt-basics");
        let (all, nodes, mut entries) = (self.basic_words(), self.usual_size(), Vec::new());
        let words = number
            .checked_sub(1)
            .and_then(|it| all.chunks(FAULTS_PER_RUN).nth(it))
            .unwrap_or_default();
        for word in words {
            let parts = [
                ["the-leader", "the-follower"],
                ["the-follower", "the-leader"],
            ];
            for [part, other] in parts.into_iter().take(nodes) {
                let mut entry = word.on(&json!([part]), nodes, random);
                if word.role == Role::Absence && word.kind() == "partition" {
                    entry["partition"]["groups"] = json!([[part], [other, "the-rest"]]);
                }
                (entry["from"], entry["recast"]) = ("recovery".into(), true.into());
                if word.role != Role::Step {
                    entry["for"] = match (word.role, part) {
                        // Sessions and leases outlast several elections.
                        (Role::Absence, "the-leader") => "6s",
                        (Role::Absence, _) => "2s",
                        _ => "1s",
                    }
                    .into();
                }
                entries.push(entry);
                entries.extend((word.role == Role::Fatal).then(
                    || json!({"kill": "all", "from": "previous", "at": "2s", "for": "50ms"}),
                ));
            }
        }
        let mut workloads: Vec<Value> = self.workloads(&draft, false, random);
        if words.is_empty() {
            draft.keys["time"]["before"] = "5s".into();
            return Ok(draft.plan()?);
        } else if words.iter().any(|it| it.kind() == "chore")
            && workloads.iter().any(|it| it["kind"] == "watch")
        {
            // A compaction may end a watch.
            workloads = vec![draft.keys["workloads"][0].clone()];
        }
        Ok(draft
            .with("workloads", workloads)
            .with("faults", entries)
            .plan()?)
    }
}
