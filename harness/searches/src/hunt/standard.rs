//! The search of a hunt that has only a system file: its stages, or scenarios by name.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, bail};
use ordeal_launch::launcher::Place;
use ordeal_runner::Plan;
use ordeal_store::verdict::Gap;
use ordeal_yaml::source::Source;
use serde_json::Value;

use super::basics::Basics;
use super::episodes::Episodes;
use super::grammar::{self, Grammar, Situation};
use super::scenes::{SceneStage, Scenes};
use super::stage::Stage;
use super::subject::Subject;
use super::sweeps::Sweeps;
use super::variations::Variations;
use super::{Options, scenarios};
use crate::call_coverage::CallCoverage;
use crate::sweep::playbooks;

/// The stages that `--scenario` can name, in the order of their yield.
const STAGES: [&str; 4] = ["basics", "sweep", "scenes", "episodes"];

/// What a hunt tries, and what was left out.
pub struct Search {
    /// The playbooks that it varies. With a grammar, there is one, which only says what the episodes need.
    pub plans: Vec<Plan>,
    pub(crate) grammar: Option<Grammar>,
    pub(crate) dropped: Vec<Gap>,
    /// Some of [`STAGES`], or none if it varies playbooks.
    stages: Vec<&'static str>,
    pub(super) scenes: Scenes,
    /// The runs to record, one for each variant of the settings.
    pub(super) sweeps: Vec<Plan>,
}

impl Search {
    /// False if it has only random runs.
    pub fn has_passes(&self) -> bool {
        self.stages.iter().any(|name| *name != "episodes")
    }

    pub(super) fn situations(&self) -> Vec<Situation> {
        let grammar = self.grammar.iter();
        grammar.flat_map(|it| it.situations.clone()).collect()
    }

    /// Its stages, in the order of [`STAGES`].
    pub(super) fn into_stages(
        mut self,
        options: &Options,
        calls: &CallCoverage,
    ) -> Vec<Box<dyn Stage>> {
        let Options {
            seed,
            shard,
            last_pass,
            ..
        } = *options;
        let (own_shard, _) = shard;
        let Some(grammar) = self.grammar.map(Arc::new) else {
            return vec![Box::new(Variations::new(&self.plans, seed, own_shard))];
        };

        let mut stages: Vec<Box<dyn Stage>> = Vec::new();
        if self.stages.contains(&"basics") {
            stages.push(Box::new(Basics::new(Arc::clone(&grammar), seed, shard)));
        }
        if !self.sweeps.is_empty() {
            stages.push(Box::new(Sweeps::new(
                self.sweeps,
                shard,
                last_pass,
                calls.clone(),
            )));
        }
        if self.stages.contains(&"scenes") {
            self.scenes.shard = shard;
            self.scenes.last_pass = last_pass;
            self.scenes.calls = calls.clone();
            stages.push(Box::new(SceneStage::new(self.scenes)));
        }
        // They belong to no pass.
        if self.stages.contains(&"episodes") && last_pass.is_none() {
            stages.push(Box::new(Episodes::new(
                grammar,
                seed,
                own_shard,
                options.episodes,
            )));
        }
        stages
    }

    /// What it leaves out whatever its runs show, each with the reason.
    pub(crate) fn omissions(&self) -> Vec<(String, String)> {
        let is_used = |fault: &str| {
            self.grammar
                .iter()
                .flat_map(Grammar::fault_kinds)
                .any(|it| it == fault)
        };
        let dropped = self.dropped.iter().map(|dropped| match &dropped.fault {
            Some(fault) if is_used(fault) => {
                (format!("some forms of {fault}"), dropped.cause.clone())
            }
            Some(fault) => (format!("the fault {fault}"), dropped.cause.clone()),
            None => (dropped.subject.clone(), dropped.cause.clone()),
        });
        dropped.chain(self.scenes.omissions()).collect()
    }

    pub fn of_playbooks(plans: Vec<Plan>, dropped: Vec<Gap>) -> Search {
        Search {
            plans,
            grammar: None,
            dropped,
            stages: Vec::new(),
            scenes: Scenes::default(),
            sweeps: Vec::new(),
        }
    }
}

/// `set` has values for the system's parameters. Without `scenarios`, it has all stages.
pub fn search(
    name: &str,
    set: &BTreeMap<String, String>,
    seed: u64,
    scenarios: &[String],
    place: &Place,
) -> Result<Search> {
    let mut search = search_of(&Subject::find(name, set, seed)?.at(place)?, scenarios)?;
    if let Some(grammar) = search
        .grammar
        .as_ref()
        .filter(|_| search.stages.contains(&"sweep"))
    {
        let recordings = grammar.variants.iter().map(|variant| {
            let with = variant.playbook.system.with.clone();
            playbooks::recording(playbooks::of_system(name, with, None, seed)?, place)
        });
        match recordings.collect::<Result<_>>() {
            Ok(sweeps) => search.sweeps = sweeps,
            Err(why) => search
                .dropped
                .push(Gap::left_out("the sweep", None, format!("{why:#}"))),
        }
    }
    Ok(search)
}

/// Finds the mistakes in what a system file promises. Those that it only inherits matter to nobody until a hunt.
pub fn lint(source: &Source, set: &BTreeMap<String, String>) -> Result<()> {
    let keys: Value = source.parse().unwrap_or_default();
    let checked = [
        "faults",
        "checks",
        "settings",
        "situations",
        "scenes",
        "except",
    ];
    if checked.iter().any(|key| !keys["promises"][key].is_null()) {
        search_of(&Subject::of(source.clone(), set, 1)?, &[])?;
    }
    Ok(())
}

fn search_of(subject: &Subject, names: &[String]) -> Result<Search> {
    let mut kinds = grammar::kinds();
    kinds.sort_unstable();
    kinds.dedup();
    let mut except = subject.system.definition.promises.except.iter();
    if let Some(kind) = except.find(|it| !kinds.contains(it)) {
        let why = format!(
            "a hunt has no fault `{kind}`; expected one of {}",
            kinds.join(", ")
        );
        return Err(subject
            .source
            .error(&["promises".into(), "except".into()], why)
            .into());
    }
    let (chosen, others): (Vec<&String>, Vec<&String>) =
        names.iter().partition(|it| it.starts_with("scene:"));
    if others.iter().all(|name| STAGES.contains(&name.as_str())) {
        let is_wanted = |stage: &&str| {
            names.is_empty()
                || others.iter().any(|name| name == stage)
                || (*stage == "scenes" && !chosen.is_empty())
        };
        let stages: Vec<&str> = STAGES.into_iter().filter(is_wanted).collect();
        let (grammar, dropped) = Grammar::new(subject)?;
        let chosen: Vec<&str> = chosen.iter().map(|it| &it["scene:".len()..]).collect();
        let scenes = stages
            .contains(&"scenes")
            .then(|| Scenes::new(subject, &grammar, &chosen));
        return Ok(Search {
            plans: vec![grammar.largest()?],
            scenes: scenes.transpose()?.unwrap_or_default(),
            grammar: Some(grammar),
            dropped,
            stages,
            sweeps: Vec::new(),
        });
    }
    let (mut plans, mut dropped) = scenarios::plans(subject)?;
    let short = |name: &str| name.trim_start_matches("hunt-").to_owned();
    let names: Vec<String> = names.iter().map(|it| short(it)).collect();
    let known: Vec<String> = plans
        .iter()
        .map(|it| short(&it.loaded.playbook.name))
        .collect();
    if let Some(name) = names.iter().find(|it| *it != "all" && !known.contains(it)) {
        bail!(
            "this system has no scenario `{name}`; expected all, one of {}, or else only stages: basics, sweep, scenes, scene:NAME, episodes",
            known.join(", ")
        );
    }
    let is_chosen = |name: &str| names.iter().any(|it| it == "all" || *it == short(name));
    plans.retain(|it| is_chosen(&it.loaded.playbook.name));
    dropped.retain(|it| is_chosen(&it.subject));
    Ok(Search::of_playbooks(plans, dropped))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lab() -> Place {
        Place {
            selector: "lab".into(),
            store: "store".into(),
        }
    }

    fn standard(system: &str) -> Vec<Plan> {
        let found = search(system, &BTreeMap::new(), 1, &["all".into()], &lab());
        found
            .unwrap_or_else(|error| panic!("{system}: {error:#}"))
            .plans
    }

    #[test]
    fn what_does_not_apply_to_a_system_is_listed_with_the_reason() {
        let dropped = |system| {
            search(system, &BTreeMap::new(), 1, &["all".into()], &lab())
                .unwrap()
                .dropped
        };
        let is_cut =
            |it: &Gap| it.fault.as_deref() == Some("power-cut") && it.cause.contains("except");
        assert!(dropped("patroni").iter().any(is_cut));
        assert!(
            dropped("postgresql")
                .iter()
                .any(|it| it.subject == "hunt-partitions")
        );
    }

    #[test]
    fn scenarios_are_chosen_by_their_names() {
        let chosen = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|it| (*it).into()).collect();
            search("etcd", &BTreeMap::new(), 1, &names, &lab()).map(|it| it.plans.len())
        };
        assert_eq!(chosen(&["crashes", "hunt-members"]).unwrap(), 2);
        assert!(
            chosen(&["crash"])
                .unwrap_err()
                .to_string()
                .contains("crashes")
        );
    }

    #[test]
    fn every_shipped_system_can_be_hunted() {
        for (name, _) in &ordeal_system::shipped::systems(|_| true) {
            // That one only has the operations of the example programs.
            assert!(
                name == "example-objects" || !standard(name).is_empty(),
                "{name}"
            );
        }
    }

    #[test]
    fn a_mistake_in_the_promises_is_shown_at_its_line() {
        let with = |promises: &str| {
            let text = format!("extends: etcd\npromises:\n{promises}");
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("mine.yaml");
            std::fs::write(&file, &text).unwrap();
            lint(&Source { file, text }, &BTreeMap::new()).map_err(|error| error.to_string())
        };
        let unused = "  checks: {watch: watch-latest}\n  workloads: [register]";
        assert_eq!(with(unused), Ok(()));
        assert_eq!(with("  except: []\n  nodes: [0, 3]"), Ok(()));
        for (promises, line) in [
            ("  checks: {watch: watch-lastest}", 3),
            ("  settings: {snapshot_cuont: [1, 2]}", 3),
            ("  settings:\n    snapshot_count: {from: 9, to: 1}", 4),
            ("  situations: {backup: '('}", 3),
            ("  except: [kills]", 3),
            ("  checks: {wach: watch-latest}", 3),
            (
                "  faults:\n  - {kill: one, at: 1s}\n  - {kill: n9, at: 9s}",
                5,
            ),
        ] {
            let error = with(promises).unwrap_err();
            assert!(error.contains(&format!("mine.yaml:{line}:")), "{error}");
        }
    }

    #[test]
    fn a_hunt_asks_for_no_more_than_the_system_promises() {
        let has = |plans: &[Plan], kind: &str| {
            let mut entries = plans.iter().flat_map(|it| it.loaded.playbook.faults.iter());
            entries.any(|entry| entry.fault.kind() == kind)
        };
        assert!(has(&standard("etcd"), "power-cut") && has(&standard("etcd"), "partition"));
        assert!(!has(&standard("patroni"), "power-cut"));
        assert!(has(&standard("etcd"), "membership") && !has(&standard("pysyncobj"), "membership"));
        assert!(has(&standard("nats"), "damage") && !has(&standard("etcd"), "damage"));
        for plan in standard("zookeeper") {
            let loads = serde_json::to_string(&plan.loaded.playbook.workloads).unwrap();
            assert!(loads.contains("watch-latest"), "{loads}");
        }
        for plan in standard("postgresql") {
            let playbook = plan.loaded.playbook;
            assert_eq!(playbook.nodes, 1);
            let mut levels = playbook.workloads.iter().map(|it| it.level.as_deref());
            assert!(levels.any(|level| level == Some("serializable")));
        }
    }
}
