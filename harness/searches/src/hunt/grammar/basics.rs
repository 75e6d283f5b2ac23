//! The first runs of a hunt. Between them, they have each fault and each other mechanism of the episodes once.

use anyhow::Result;
use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Cast, Cue, FaultEntry, Until, When};
use ordeal_runner::Plan;
use ordeal_system::workload::Kind;
use ordeal_system::{Change, Join};
use ordeal_yaml::units::{Count, Rate, Span};
use rand::Rng;

use super::acts::{Act, Acts, Sequel};
use super::templates::{Role, Template};
use super::{Grammar, Guide, node_names, sample};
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

/// The operations in a second under a combination. The processors limit a hunt, and most of their time goes to operations.
const LIGHT_RATE: Rate = Rate(75.0);

/// A run of acts that each combine several faults.
struct Combination {
    /// Most of them are races, and so come several times, with other lengths and nodes.
    acts: &'static [Act],
    /// The kind of the absence.
    absence: &'static str,
    /// The system must also support faults with these roles.
    needs: &'static [Role],
    load: Demand,
    place: Place,
}

/// What a combination needs of the first workload.
#[derive(Clone, Copy)]
enum Demand {
    /// It only has to show whether the system serves.
    Light,
    /// Its operations take part in the race.
    Full,
    Writes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// Before most single faults, because few other runs have it.
    Early,
    Late,
    /// After these, with each variant of the settings. They decide the timeouts, how reads are served, how large a value
    /// may be, and how often a snapshot is taken.
    EachVariant,
}

static COMBINATIONS: [Combination; 7] = [
    Combination {
        acts: &[Act::Meddling; 5],
        absence: "partition",
        needs: &[Role::Blind],
        load: Demand::Light,
        place: Place::Early,
    },
    Combination {
        acts: &[Act::Interrupted; 5],
        absence: "partition",
        needs: &[Role::Burst],
        load: Demand::Full,
        place: Place::Early,
    },
    Combination {
        acts: &[Act::Overtaken; 5],
        absence: "pause",
        needs: &[Role::Crash],
        load: Demand::Full,
        place: Place::Late,
    },
    Combination {
        acts: &[
            Act::Aftermath(Sequel::ReturnsAlone),
            Act::Aftermath(Sequel::LeaderGoes),
            Act::Aftermath(Sequel::VictimLeads),
        ],
        absence: "partition",
        needs: &[Role::Crash],
        load: Demand::Light,
        place: Place::Late,
    },
    Combination {
        acts: &[Act::LateAnswers; 9],
        absence: "pause",
        needs: &[Role::Late],
        load: Demand::Full,
        place: Place::EachVariant,
    },
    Combination {
        acts: &[Act::LargeWrites],
        absence: "partition",
        needs: &[Role::Narrow, Role::Bulk],
        load: Demand::Writes,
        place: Place::EachVariant,
    },
    Combination {
        acts: &[Act::SlowReturn],
        absence: "partition",
        needs: &[Role::Narrow, Role::Filling, Role::Crash],
        load: Demand::Writes,
        place: Place::EachVariant,
    },
];

enum Basic<'a> {
    /// Some faults, one after the other, on the leader and on a follower. The first run has none.
    Faults(usize),
    /// Has one of the variants.
    Combined(&'static Combination, &'a Draft),
    /// Has the step that adds a member.
    Growth(&'a Template),
    /// Also has one of the variants.
    InterruptedGrowth(&'a Template, &'a Draft),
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

        let position = all.len().min(EARLY);
        all.splice(position..position, self.combinations(Place::Early));

        all.extend(self.growth.iter().map(Basic::Growth));
        all.extend(self.crashes_alone().take(1).map(|_| Basic::SingleNode));
        all.extend(self.damages().map(Basic::Damage));
        all.extend(self.combinations(Place::Late));
        if let Some(add) = &self.growth
            && self.has_roles(&[Role::Sluggish, Role::Crash])
        {
            let variants = self.variants.iter();
            all.extend(variants.map(|variant| Basic::InterruptedGrowth(add, variant)));
        }
        all.extend(self.combinations(Place::EachVariant));

        all.extend(mild);
        all
    }

    /// The runs of the combinations with this place that the system supports.
    fn combinations(&self, place: Place) -> Vec<Basic<'_>> {
        let variants = match place {
            Place::Early | Place::Late => &self.variants[..1],
            Place::EachVariant => &self.variants[..],
        };
        let placed = COMBINATIONS.iter().filter(|it| it.place == place);
        let mut runs = Vec::new();
        for combination in placed.filter(|it| self.supports(it)) {
            runs.extend(variants.iter().map(|it| Basic::Combined(combination, it)));
        }
        runs
    }

    fn supports(&self, combination: &Combination) -> bool {
        self.usual_size() > 2
            && self.absence_of(combination).is_some()
            && self.has_roles(combination.needs)
    }

    fn has_roles(&self, roles: &[Role]) -> bool {
        roles.iter().all(|role| self.plainest(*role).is_some())
    }

    /// The first fault with a role is its plainest form, such as a kill.
    fn plainest(&self, role: Role) -> Option<&Template> {
        let usable = &self.sizes[&self.usual_size()];
        usable.iter().find(|template| template.role == role)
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
            Basic::Combined(combination, variant) => {
                self.combined(variant, combination, guide, random)
            }
            Basic::Growth(add) => Ok(self.plain_growth(add)?.plan()?),
            Basic::InterruptedGrowth(add, variant) => {
                let names = node_names(self.usual_size(), &self.hosts);
                let mut acts = self.plain_acts(&names, guide, random);
                acts.interrupted_growth(add);
                let entries = acts.entries.into_iter().collect::<Result<_>>()?;
                let draft = with_first_workload(variant, Demand::Light);
                Ok(growing(&draft).with_faults(entries).plan()?)
            }
            Basic::SingleNode => self.alone(random),
            Basic::Damage(template) => self.damaged(template, number, random),
        }
    }

    /// A writer of acts that has the plainest crash and the plainest traffic.
    fn plain_acts<'a, R>(
        &'a self,
        names: &'a [String],
        guide: &'a dyn Guide,
        random: &'a mut R,
    ) -> Acts<'a, R> {
        let mut acts = self.acts(names, guide, random);
        acts.templates.extend(self.plainest(Role::Crash));
        acts.background = self.plainest(Role::Background);
        let traffic = Role::TRAFFIC.into_iter();
        acts.traffic = traffic.filter_map(|role| self.plainest(role)).collect();
        acts
    }

    /// It has no final restart, which would free a node that is only stuck in memory.
    fn combined(
        &self,
        variant: &Draft,
        combination: &Combination,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<Plan> {
        let names = node_names(self.usual_size(), &self.hosts);
        let mut acts = self.plain_acts(&names, guide, random);
        acts.templates.extend(self.absence_of(combination));
        for act in combination.acts {
            acts.play(*act);
        }
        let entries = acts.entries.into_iter().collect::<Result<_>>()?;

        let draft = with_first_workload(variant, combination.load).with_name(NAME);
        Ok(draft.with_faults(entries).plan()?)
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

    /// The step by which a node joins that no member has heard of, if the system can grow. In all other runs, each node is
    /// a founder.
    pub(super) fn find_growth(&self) -> Result<Option<Template>> {
        let usable = &self.sizes[&self.usual_size()];
        if usable.iter().all(|it| it.kind() != "membership") {
            return Ok(None);
        }
        for join in [Join::VoteAtOnce, Join::SyncFirst] {
            let fault = Fault::membership(Change::Add, None, join);
            let add = Template::new(Role::Step, serde_json::to_value(fault)?);
            if self.plain_growth(&add)?.probe()?.is_ok() {
                return Ok(Some(add));
            }
        }
        Ok(None)
    }

    fn plain_growth(&self, add: &Template) -> Result<Draft> {
        let entries = sample(add, &node_names(self.usual_size(), &self.hosts))?;
        Ok(growing(&self.variants[0]).with_faults(entries))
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

fn with_first_workload(variant: &Draft, demand: Demand) -> Draft {
    let mut load = variant.playbook.workloads[0].clone();
    match demand {
        Demand::Light if load.rate.is_none_or(|rate| rate.0 > LIGHT_RATE.0) => {
            load.rate = Some(LIGHT_RATE);
        }
        Demand::Light | Demand::Full => {}
        Demand::Writes => load = mostly_writing(load),
    }
    variant.with_workloads(vec![load])
}

/// A basic run whose last node is no founder.
fn growing(variant: &Draft) -> Draft {
    let mut draft = variant.with_name(NAME);
    draft.playbook.founders = Some(draft.playbook.nodes - 1);
    draft
}
