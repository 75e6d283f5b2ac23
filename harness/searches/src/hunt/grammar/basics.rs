//! The first runs of a hunt. Between them, they have each fault and each other mechanism of the episodes once.

use anyhow::Result;
use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Cast, Cue, FaultEntry, Until, When};
use ordeal_runner::Plan;
use ordeal_system::workload::Kind;
use ordeal_system::{Change, Join};
use ordeal_yaml::units::{Count, Span};
use rand::Rng;

use super::acts::{Act, Sequel};
use super::templates::{Role, Template};
use super::{Grammar, Guide, node_names};
use crate::hunt::subject::mostly_writing;
use crate::promises::Draft;

const NAME: &str = "hunt-basics";

/// How long the nodes stay down in a restart.
const DOWN: Span = Span::millis(50);

const FAULTS_PER_RUN: usize = 3;

/// Most flipped bits are harmless, so each kind of damage gets this many runs, with this many turns.
const DAMAGE: (usize, u32) = (2, 4);

/// This many runs come before the early combinations: one without faults, and one with the harshest.
const EARLY: usize = 2;

/// A run of acts that each combine several faults.
struct Combination {
    /// Most of them are races, and so come several times, with other lengths and nodes.
    acts: &'static [Act],
    /// The kind of the absence.
    absence: &'static str,
    /// The system must also support faults with these roles.
    needs: &'static [Role],
    /// It comes before most single faults, because few other runs have it.
    is_early: bool,
}

static COMBINATIONS: [Combination; 5] = [
    Combination {
        acts: &[Act::Meddling; 5],
        absence: "partition",
        needs: &[Role::Blind],
        is_early: true,
    },
    Combination {
        acts: &[Act::Interrupted; 5],
        absence: "partition",
        needs: &[Role::Burst],
        is_early: true,
    },
    Combination {
        acts: &[Act::Overtaken; 5],
        absence: "pause",
        needs: &[Role::Crash],
        is_early: false,
    },
    Combination {
        acts: &[Act::LateAnswers; 3],
        absence: "pause",
        needs: &[Role::Late],
        is_early: false,
    },
    Combination {
        acts: &[
            Act::Aftermath(Sequel::ReturnsAlone),
            Act::Aftermath(Sequel::LeaderGoes),
            Act::Aftermath(Sequel::VictimLeads),
        ],
        absence: "partition",
        needs: &[Role::Crash],
        is_early: false,
    },
];

/// Each variant of the settings has these runs, because it decides how large a value may be, and how often a snapshot is taken.
static SIZES: [Combination; 2] = [
    Combination {
        acts: &[Act::LargeWrites],
        absence: "partition",
        needs: &[Role::Narrow, Role::Bulk],
        is_early: false,
    },
    Combination {
        acts: &[Act::SlowReturn],
        absence: "partition",
        needs: &[Role::Narrow, Role::Bulk, Role::Crash],
        is_early: false,
    },
];

enum Basic<'a> {
    /// Some faults, one after the other, on the leader and on a follower. The first run has none.
    Faults(usize),
    Combined(&'static Combination),
    /// Has one of the variants.
    Size(&'static Combination, &'a Draft),
    Growth(&'a Plan),
    SingleNode,
    Damage(&'a Template),
}

impl Grammar {
    fn usual_size(&self) -> usize {
        self.variants[0].playbook.nodes
    }

    /// The harshest first. Scenes have the changes of members.
    fn basic_templates(&self) -> Vec<&Template> {
        let mut templates: Vec<&Template> = self.sizes[&self.usual_size()].iter().collect();
        templates.retain(|it| {
            it.role != Role::Background
                && !Role::TRAFFIC.contains(&it.role)
                && it.kind() != "membership"
        });
        templates.sort_by_key(|it| (it.role == Role::Own, it.role == Role::Strain));
        templates
    }

    /// In the order of their yield, because a short hunt on a slow system does not get to the end.
    fn all_basics(&self) -> Vec<Basic<'_>> {
        let mut all: Vec<Basic> = (0..self.single_faults()).map(Basic::Faults).collect();
        let templates = self.basic_templates().into_iter();
        let harsh = templates.take_while(|template| template.role != Role::Strain);
        let mild = all.split_off(all.len().min(1 + harsh.count().div_ceil(FAULTS_PER_RUN)));

        let possible = COMBINATIONS.iter().filter(|it| self.supports(it));
        let (early, late): (Vec<_>, Vec<_>) = possible.partition(|it| it.is_early);
        let position = all.len().min(EARLY);
        all.splice(position..position, early.into_iter().map(Basic::Combined));

        all.extend(self.growth.iter().map(Basic::Growth));
        all.extend(self.crashes_alone().take(1).map(|_| Basic::SingleNode));
        all.extend(self.damages().map(Basic::Damage));
        all.extend(late.into_iter().map(Basic::Combined));
        for size in SIZES.iter().filter(|it| self.supports(it)) {
            all.extend(
                self.variants
                    .iter()
                    .map(|variant| Basic::Size(size, variant)),
            );
        }

        all.extend(mild);
        all
    }

    fn supports(&self, combination: &Combination) -> bool {
        let usable = &self.sizes[&self.usual_size()];
        let has_fault = |role: &Role| usable.iter().any(|template| template.role == *role);
        self.usual_size() > 2
            && self.absence_of(combination).is_some()
            && combination.needs.iter().all(has_fault)
    }

    /// The absence of a combination, or any other if the system's promises leave that kind out.
    fn absence_of(&self, combination: &Combination) -> Option<&Template> {
        let usable = self.sizes[&self.usual_size()].iter();
        let absences = usable.filter(|it| it.role == Role::Absence);
        absences.min_by_key(|it| it.kind() != combination.absence)
    }

    /// The number of these runs.
    pub(in super::super) fn basics(&self) -> usize {
        self.all_basics().len()
    }

    pub(in super::super) fn basic(
        &self,
        number: usize,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<Plan> {
        match self.all_basics()[number] {
            Basic::Faults(index) => self.with_single_faults(index, random),
            Basic::Combined(combination) => {
                self.combined(&self.variants[0], combination, guide, random)
            }
            Basic::Size(size, variant) => {
                let load = mostly_writing(variant.playbook.workloads[0].clone());
                self.combined(&variant.with_workloads(vec![load]), size, guide, random)
            }
            Basic::Growth(plan) => Ok(plan.clone()),
            Basic::SingleNode => self.alone(random),
            Basic::Damage(template) => self.damaged(template, number, random),
        }
    }

    /// It has no final restart, which would free a node that is only stuck in memory.
    fn combined(
        &self,
        draft: &Draft,
        combination: &Combination,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<Plan> {
        let draft = draft.with_name(NAME);
        let names = node_names(self.usual_size(), &self.hosts);
        let usable = &self.sizes[&self.usual_size()];
        // The first of each role is its plainest form, such as a kill.
        let first_of = |role| usable.iter().find(|template| template.role == role);

        let mut acts = self.acts(&names, guide, random);
        acts.templates = [first_of(Role::Crash), self.absence_of(combination)]
            .into_iter()
            .flatten()
            .collect();
        acts.background = first_of(Role::Background);
        acts.traffic = Role::TRAFFIC.into_iter().filter_map(first_of).collect();
        for act in combination.acts {
            acts.play(*act);
        }
        let entries = acts.entries.into_iter().collect::<Result<_>>()?;
        let workloads = draft.playbook.workloads[..1].to_vec();
        Ok(draft
            .with_workloads(workloads)
            .with_faults(entries)
            .plan()?)
    }

    fn crashes_alone(&self) -> impl Iterator<Item = &Template> {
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
        for template in self.crashes_alone().flat_map(|it| [it; 2]) {
            let mut when = When::after_previous(Span::millis(500)).lasting(DOWN);
            if can_stall {
                let until_written = When {
                    until: Some(Until::Writes(150)),
                    ..When::after_recovery().lasting(Span::seconds(10))
                };
                let stall = Fault::stall_fsync(Target::All, Span::millis(50));
                entries.push(FaultEntry::new(stall, until_written));
            } else {
                when.from = Some(Cue::Recovery);
            }
            let crash = template.on(&Target::All, &node_names(1, &self.hosts), random)?;
            entries.push(FaultEntry::new(crash, when));
        }
        let mut draft = self.variants[0].with_name(NAME);
        // Too few clients would have no writes in flight.
        let loads = draft.playbook.workloads.iter_mut();
        for load in loads.filter(|it| it.kind == Kind::REGISTER) {
            load.clients = Count::of(10);
            load.readers = Some(Count::of(5));
            load.keys = Some(1);
        }
        Ok(draft.with_nodes(1).with_faults(entries).plan()?)
    }

    fn damages(&self) -> impl Iterator<Item = &Template> {
        let templates = self.sizes[&self.usual_size()]
            .iter()
            .filter(|it| it.kind() == "damage");
        std::iter::repeat_n(templates, DAMAGE.0).flatten()
    }

    /// A clean stop comes first. Many systems then drop the log from which they would repair their files.
    fn damaged(&self, template: &Template, number: usize, random: &mut impl Rng) -> Result<Plan> {
        let mut draft = self.variants[0].with_name(NAME);
        draft.seed = draft.seed.wrapping_add(number as u64);
        draft.playbook.time.before = Span::seconds(6);
        let mut fault = template.on(
            &Target::One,
            &node_names(self.usual_size(), &self.hosts),
            random,
        )?;
        // No system survives damage to all its nodes in turn.
        if let Fault::Damage(damage) = &mut fault
            && matches!(damage.on, Target::One | Target::Leader)
        {
            damage.on = Target::node(Cast::FOLLOWER);
        }
        let mut entries = Vec::new();
        if self.fault_kinds().any(|it| it == "stop") {
            let when = When::after_recovery().lasting(DOWN);
            entries.push(FaultEntry::new(Fault::stop(Target::All), when));
        }
        let mut when = When::after_recovery().lasting(Span::millis(500));
        when.times = Some(DAMAGE.1);
        entries.push(FaultEntry::new(fault, when));
        Ok(draft.with_faults(entries).plan()?)
    }

    fn single_faults(&self) -> usize {
        (1 + self.basic_templates().len().div_ceil(FAULTS_PER_RUN)).max(self.variants.len())
    }

    /// A node joins that no member has heard of. In all other runs, each node is a founder.
    pub(super) fn plan_growth(&self) -> Result<Option<Plan>> {
        let nodes = self.usual_size();
        if self.sizes[&nodes]
            .iter()
            .all(|it| it.kind() != "membership")
        {
            return Ok(None);
        }
        let mut draft = self.variants[0].with_name(NAME);
        draft.playbook.founders = Some(nodes - 1);
        for join in [Join::VoteAtOnce, Join::SyncFirst] {
            let add = Fault::membership(Change::Add, None, join);
            let entry = FaultEntry::new(add, When::after_recovery());
            if let Ok(plan) = draft.with_faults(vec![entry]).probe()? {
                return Ok(Some(plan));
            }
        }
        Ok(None)
    }

    fn with_single_faults(&self, number: usize, random: &mut impl Rng) -> Result<Plan> {
        let mut draft = self.variants[number % self.variants.len()].with_name(NAME);
        let (all, nodes, mut entries) = (self.basic_templates(), self.usual_size(), Vec::new());
        let templates = number
            .checked_sub(1)
            .and_then(|it| all.chunks(FAULTS_PER_RUN).nth(it))
            .unwrap_or_default();
        for template in templates {
            let parts = [
                [Cast::LEADER, Cast::FOLLOWER],
                [Cast::FOLLOWER, Cast::LEADER],
            ];
            for [part, other] in parts.into_iter().take(nodes) {
                let mut fault =
                    template.on(&Target::node(part), &node_names(nodes, &self.hosts), random)?;
                if let (Role::Absence, Fault::Partition(partition)) = (template.role, &mut fault) {
                    partition.groups =
                        vec![vec![part.into()], vec![other.into(), Cast::REST.into()]];
                }
                let mut when = When::after_recovery();
                when.recast = true;
                when = match (template.role, part) {
                    (Role::Step, _) => when,
                    // Sessions and leases outlast several elections.
                    (Role::Absence, Cast::LEADER) => when.lasting(Span::seconds(6)),
                    (Role::Absence, _) => when.lasting(Span::seconds(2)),
                    _ => when.lasting(Span::seconds(1)),
                };
                entries.push(FaultEntry::new(fault, when));
                if template.role == Role::Fatal {
                    let when = When::after_previous(Span::seconds(2)).lasting(DOWN);
                    entries.push(FaultEntry::new(Fault::kill(Target::All), when));
                }
            }
        }
        let mut workloads = self.workloads(&draft, false, random)?;
        if templates.is_empty() {
            draft.playbook.time.before = Span::seconds(5);
            return Ok(draft.plan()?);
        } else if templates.iter().any(|it| it.kind() == "chore")
            && workloads.iter().any(|it| it.kind == Kind::WATCH)
        {
            // A compaction may end a watch.
            workloads = vec![draft.playbook.workloads[0].clone()];
        }
        Ok(draft
            .with_workloads(workloads)
            .with_faults(entries)
            .plan()?)
    }
}
