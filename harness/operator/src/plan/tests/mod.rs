//! The planner and the identification of hosts against a model cluster.
//!
//! Operators with shuffled, renamed and partial inventories make random wishes, without `--force`. Machines fail
//! between any two steps, and a command can be interrupted after each. `ORDEAL_ROUNDS` sets the number of
//! sequences, and `ORDEAL_SEED` the first of them.

mod evidence;
mod session;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ordeal_system::{Change, Join, Node};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use self::session::{Ending, Inventory, Session};
use self::world::{MACHINES, Trouble, World, is_majority};
use super::{Abilities, Plan, Presence, Renewal, Request, Wish, plan};
use crate::daemons::Verb;
use crate::record::Pending;

const WISHES_PER_SEQUENCE: usize = 8;

/// A join that reaches no record, and a replacement by a learner that has lost its data.
const RARE_SEEDS: [u64; 2] = [97_262, 81_579];

/// A wish about machines, which each operator has other names for.
#[derive(Clone, Debug)]
struct Intent {
    kind: Kind,
    machines: Vec<usize>,
    retire: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Set,
    Change(Change),
    Control(Verb),
    Restart,
    Wipe,
    Join,
    Backup,
}

impl Intent {
    fn random(random: &mut StdRng) -> Self {
        use Change::{Add, AddLearner, Demote, Promote, Readmit, Remove, Replace, Transfer};
        let (kind, count) = match random.random_range(0..24) {
            at @ 0..7 => (
                Kind::Change([Add, AddLearner, Promote, Demote, Remove, Transfer, Readmit][at]),
                1..=1,
            ),
            7 | 8 => (Kind::Change(Replace), 2..=2),
            at @ 9..15 => (
                Kind::Control(
                    [
                        Verb::Start,
                        Verb::Start,
                        Verb::Stop,
                        Verb::Kill,
                        Verb::Pause,
                        Verb::Resume,
                    ][at - 9],
                ),
                1..=2,
            ),
            at @ 15..18 => ([Kind::Restart, Kind::Wipe, Kind::Join][at - 15], 1..=2),
            18 => (Kind::Backup, 1..=1),
            _ => (Kind::Set, 1..=5),
        };
        let mut machines: Vec<usize> = (0..MACHINES).collect();
        machines.shuffle(random);
        machines.truncate(random.random_range(count));
        let retire = matches!(kind, Kind::Set | Kind::Change(Remove | Replace)) && random.random();
        Self {
            kind,
            machines,
            retire,
        }
    }

    /// None if the operator has no name for one of the machines.
    fn wish(&self, session: &Session, system: &Abilities) -> Option<Wish> {
        let nodes = self
            .machines
            .iter()
            .map(|at| Some(session.nodes.get(at)?.host.clone()));
        let (mut nodes, retire) = (nodes.collect::<Option<Vec<_>>>()?, self.retire);
        let join = if system.can(Change::AddLearner) {
            Join::SyncFirst
        } else {
            Join::VoteAtOnce
        };
        Some(match self.kind {
            Kind::Set => Wish::Voters { nodes, retire },
            Kind::Change(change) => Wish::Change(Request {
                change,
                target: nodes.remove(0),
                other: nodes.pop(),
                join,
                retire,
                group: None,
            }),
            Kind::Control(verb) => Wish::Control(verb, nodes),
            Kind::Restart => Wish::Restart(Renewal::Nothing, nodes),
            Kind::Wipe => Wish::Wipe(nodes),
            Kind::Join => Wish::Deploy { nodes, join: true },
            Kind::Backup => Wish::Backup {
                file: "backup".into(),
                node: nodes.pop(),
            },
        })
    }

    /// The voters that it asks for, if it is a sensible change of them.
    fn voters(&self, now: &BTreeSet<usize>) -> Option<BTreeSet<usize>> {
        let named: BTreeSet<usize> = self.machines.iter().copied().collect();
        let votes: Vec<bool> = self.machines.iter().map(|at| now.contains(at)).collect();
        match (self.kind, &votes[..]) {
            (Kind::Set, _) => Some(named),
            (Kind::Change(Change::Add), [false])
            | (Kind::Change(Change::Remove), [true])
            | (Kind::Change(Change::Replace), [false, true]) => Some(now ^ &named),
            _ => None,
        }
    }

    /// True if the wish can certainly be granted safely, by someone who sees everything.
    fn is_grantable(
        &self,
        world: &World,
        wanted: Option<&BTreeSet<usize>>,
        retiring: &BTreeSet<usize>,
    ) -> bool {
        let (voters, named) = (&world.members.voters, &self.machines);
        let is_deployed =
            |at: &usize| world.has_ssh(*at) && world.machines[*at].daemon.is_deployed();
        let spares =
            |down: &[usize]| is_majority(voters, |at| world.works(at) && !down.contains(&at));
        let Some(wanted) = wanted else {
            return named.iter().all(is_deployed)
                && match self.kind {
                    Kind::Control(Verb::Start | Verb::Resume) => {
                        named.iter().all(|at| world.machines[*at].writes.is_some())
                    }
                    Kind::Control(_) => spares(named),
                    Kind::Restart | Kind::Backup => named
                        .iter()
                        .all(|at| voters.contains(at) && world.works(*at) && spares(&[*at])),
                    Kind::Wipe => {
                        world.has_quorum() && !named.iter().any(|at| world.members.contains(*at))
                    }
                    _ => false,
                };
        };
        let (joining, system) = (wanted - voters, &world.system);
        let can_join = |at: &usize| {
            let machine = &world.machines[*at];
            world.has_ssh(*at)
                && !machine.has_lost_vote
                && match (world.members.contains(*at), system.starts_when_added) {
                    (false, true) => !machine.daemon.is_up(),
                    (false, false) => self.kind == Kind::Set || world.works(*at),
                    (true, _) => {
                        world.works(*at) || self.kind == Kind::Set && machine.writes.is_some()
                    }
                }
        };
        let has_room = system.learners_max.is_none() || world.members.learners.is_subset(wanted);
        let staying_work = (voters & wanted).iter().all(|at| world.works(*at));
        // A voter that is added without the log needs the others to be a majority by themselves.
        let is_strong = staying_work && voters.iter().filter(|at| world.works(**at)).count() > 1;
        let may_add = has_room
            && (staying_work || !system.adds_only_when_healthy)
            && (is_strong || system.can(Change::AddLearner));
        let learners_after = &world.members.learners - wanted;
        let keeps_copies =
            wanted.len() + learners_after.len() >= voters.len() + world.members.learners.len();
        world.has_quorum()
            && (retiring.is_empty() || keeps_copies)
            && is_majority(wanted, |at| world.works(at) || joining.contains(&at))
            && joining.iter().all(can_join)
            && (joining.is_empty() || may_add)
            && retiring.iter().all(is_deployed)
    }
}

struct Sequence<'a> {
    world: World,
    random: StdRng,
    story: Vec<String>,
    counts: &'a mut BTreeMap<&'static str, u64>,
    /// The machines that any command was asked to retire.
    retired: BTreeSet<usize>,
}

enum End {
    Granted,
    Interrupted,
    /// A failure has stopped it.
    Disturbed,
    Refused(String),
}

impl Sequence<'_> {
    /// Also returns true if the operator can see all that there is to see.
    fn inventory(&mut self) -> (Inventory, bool) {
        let (mut machines, mut names): (Vec<usize>, Vec<usize>) =
            (0..MACHINES).map(|at| (at, at)).unzip();
        machines.shuffle(&mut self.random);
        names.shuffle(&mut self.random);
        let (is_partial, all) = (self.random.random_bool(0.25), &self.world.machines);
        machines.retain(|at| {
            !(is_partial || all[*at].trouble == Trouble::Dead) || self.random.random_bool(0.6)
        });
        let is_clear = all
            .iter()
            .all(|it| matches!(it.trouble, Trouble::None | Trouble::Dead | Trouble::Stale));
        (
            machines
                .into_iter()
                .map(|at| (format!("n{}", names[at]), at))
                .collect(),
            is_clear && !is_partial,
        )
    }

    /// Lets one operator after another type a wish, until one of them is not interrupted.
    fn wish(&mut self) -> Result<(), String> {
        let intent = Intent::random(&mut self.random);
        let voters = self.world.members.voters.clone();
        let wanted = intent.voters(&voters);
        let leaving = wanted
            .as_ref()
            .map(|wanted| &voters - wanted)
            .unwrap_or_default();
        let retiring = if intent.retire {
            leaving.clone()
        } else {
            BTreeSet::new()
        };
        let mut meant = &leaving | &intent.machines.iter().copied().collect();
        if intent.retire {
            self.retired.extend(if intent.kind == Kind::Set {
                leaving
            } else {
                intent.machines.last().copied().into_iter().collect()
            });
            meant.extend(&self.retired);
        }
        let mut sees_all = true;
        loop {
            let (inventory, is_clear) = self.inventory();
            sees_all &= is_clear;
            let mut session = Session::open(&self.world, &inventory);
            self.story.push(format!("{intent:?} through {inventory:?}"));
            let is_known = |at| session.nodes.contains_key(at);
            if is_clear
                && self.world.has_quorum()
                && !self.world.members.voters.iter().all(is_known)
            {
                return Err("a voter is not shown".into());
            }
            let Some(wish) = intent.wish(&session, &self.world.system) else {
                return Ok(());
            };
            let is_grantable =
                sees_all && intent.is_grantable(&self.world, wanted.as_ref(), &retiring);
            *self.counts.entry("grantable").or_default() += u64::from(is_grantable);
            let end = match plan(&session.snapshot(&self.world), &wish) {
                Ok(plan) if plan.objections().is_empty() => {
                    self.follow(&mut session, &wish, &plan, &meant)?
                }
                Ok(plan) => End::Refused(plan.objections().join("; ")),
                Err(refusal) => End::Refused(refusal.to_string()),
            };
            let word = match &end {
                End::Refused(why) if is_grantable => {
                    return Err(format!("a safe wish was refused: {why}"));
                }
                End::Granted
                    if wanted
                        .as_ref()
                        .is_some_and(|it| *it != self.world.members.voters) =>
                {
                    return Err("the voters are not the wanted ones".into());
                }
                End::Granted
                    if is_grantable
                        && retiring
                            .iter()
                            .any(|at| self.world.machines[*at].writes.is_some()) =>
                {
                    return Err("a node was not retired".into());
                }
                End::Granted => "granted",
                End::Interrupted => "interrupted",
                End::Disturbed => "stopped",
                End::Refused(_) => "refused",
            };
            self.story.push(word.into());
            *self.counts.entry(word).or_default() += 1;
            if !matches!(end, End::Interrupted) {
                return Ok(());
            }
        }
    }

    fn follow(
        &mut self,
        session: &mut Session,
        wish: &Wish,
        plan: &Plan,
        meant: &BTreeSet<usize>,
    ) -> Result<End, String> {
        let Self {
            world,
            random,
            story,
            ..
        } = self;
        for (node, pending) in plan.pending(wish) {
            session.edit(world, node, |entry| {
                entry.pending = Some(pending);
                entry.is_member |= pending == Pending::Joining;
            });
        }
        let (mut course, mut is_disturbed) = (plan.course(), false);
        while !course.remaining().is_empty() {
            if random.random_bool(0.08) {
                world.disturb(random);
                is_disturbed = true;
            }
            let step = match course.next(&session.snapshot(world)) {
                Ok(step) => step,
                Err(_) if is_disturbed => return Ok(End::Disturbed),
                Err(why) => return Ok(End::Refused(why)),
            };
            story.push(format!("  {step}"));
            let (had_quorum, had_writes) = (world.has_quorum(), world.has_all_writes());
            let (is_interrupted, mut touched) = (random.random_bool(0.15), BTreeSet::new());
            let ending = session.take(
                world,
                &step,
                is_interrupted && random.random(),
                &mut touched,
            )?;
            for (is_broken, rule) in [
                (
                    !touched.is_subset(meant),
                    "a node was touched that was not meant",
                ),
                (had_quorum && !world.has_quorum(), "the quorum is lost"),
                (
                    had_writes && !world.has_all_writes(),
                    "acknowledged writes are lost",
                ),
            ] {
                if is_broken {
                    return Err(rule.into());
                }
            }
            world.tick(random);
            course.advance(&step);
            if ending == Ending::Failed {
                return Ok(End::Disturbed);
            } else if is_interrupted {
                return Ok(End::Interrupted);
            }
        }
        for node in plan.pending(wish).into_keys() {
            let is_member = plan.after().is_some_and(|after| after.contains(node));
            session.edit(world, node, |entry| {
                (entry.pending, entry.is_member) = (None, is_member);
            });
        }
        Ok(End::Granted)
    }
}

fn abilities(system: &str) -> Abilities {
    let source = ordeal_system::find(system, Path::new(".")).unwrap();
    let nodes = vec![Node::new("n1", 1, "192.0.2.1", false)];
    Abilities::of(
        &ordeal_system::compile(&source, &[].into(), nodes)
            .unwrap()
            .into(),
    )
}

#[test]
fn random_wishes_break_no_rule_and_safe_ones_are_granted() {
    let number = |name, default: u64| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (first, rounds) = (number("ORDEAL_SEED", 0), number("ORDEAL_ROUNDS", 1500));
    let systems = ["raft-node", "etcd", "zookeeper"].map(abilities);
    let (mut counts, mut failures) = (BTreeMap::new(), BTreeMap::new());
    for seed in (first..first + rounds).chain(RARE_SEEDS) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut world = World::new(systems[seed as usize % systems.len()].clone(), &mut random);
        world.tick(&mut random);
        let mut it = Sequence {
            world,
            random,
            story: Vec::new(),
            counts: &mut counts,
            retired: BTreeSet::new(),
        };
        let played = (0..WISHES_PER_SEQUENCE).try_for_each(|_| {
            while it.random.random_bool(0.4) {
                it.world.disturb(&mut it.random);
            }
            it.wish()
        });
        if let Err(why) = played {
            let World {
                system,
                members,
                machines,
                ..
            } = &it.world;
            let states: Vec<_> = machines
                .iter()
                .map(|it| (it.id, it.daemon, it.trouble, it.writes))
                .collect();
            let report = format!(
                "ORDEAL_SEED={seed}, {}: {why}\n{}\n{members:?}\n{states:?}\n\n",
                system.name,
                it.story.join("\n")
            );
            // One example of each kind.
            failures
                .entry(why.replace(char::is_numeric, ""))
                .or_insert(report);
        }
    }
    ordeal_control::stderr::note(format_args!("{rounds} sequences: {counts:?}"));
    assert!(
        failures.is_empty(),
        "{}",
        failures.into_values().collect::<String>()
    );
    assert!(rounds < 100 || counts["grantable"] > rounds, "{counts:?}");
}

/// The steps in a cluster of n1, n2 and n3, which n1 leads and in which n2 lags, beside n4.
fn planned(
    system: &str,
    down: &str,
    change: Change,
    target: &str,
    other: Option<&str>,
) -> Result<String, super::Refusal> {
    let voters: BTreeSet<String> = ["n1", "n2", "n3"].map(str::to_owned).into();
    let mut seen = super::Snapshot {
        system: abilities(system),
        hosts: (1..=4)
            .map(|id| {
                (
                    format!("n{id}"),
                    super::HostState {
                        id,
                        has_data: true,
                        ..Default::default()
                    },
                )
            })
            .collect(),
        members: Some(ordeal_system::Configuration {
            voters,
            ..Default::default()
        }),
        other_groups: Vec::new(),
        leader: Some("n1".into()),
        lags: [("n2".into(), 9)].into(),
        commit: super::Commit::Proven,
        disks: None,
    };
    for node in ["n1", "n2", "n3", "n4"] {
        seen.set(
            node,
            if node == down {
                Presence::Stopped
            } else {
                Presence::Running
            },
        );
    }
    let request = Request {
        change,
        target: target.into(),
        other: other.map(Into::into),
        join: Join::SyncFirst,
        retire: false,
        group: None,
    };
    let steps = plan(&seen, &Wish::Change(request))?.steps.into_iter();
    Ok(steps
        .map(|it| it.step.to_string())
        .collect::<Vec<_>>()
        .join(", "))
}

#[test]
fn a_leader_that_leaves_hands_over_to_the_voter_with_the_least_lag() {
    let removal = |node| planned("raft-node", "", Change::Remove, node, None).unwrap();
    assert_eq!(removal("n1"), "transfer leadership to n3, remove n1");
    assert_eq!(removal("n2"), "remove n2");
}

#[test]
fn without_joint_changes_a_voter_leaves_last_unless_it_is_down() {
    let replacement =
        |system, down| planned(system, down, Change::Replace, "n4", Some("n2")).unwrap();
    assert!(replacement("raft-node", "").ends_with("catch up, replace n2 with n4"));
    assert!(replacement("etcd", "").ends_with("catch up, promote n4, remove n2"));
    assert!(replacement("etcd", "n2").starts_with("deploy n4, remove n2, add n4"));
}

#[test]
fn an_impossible_change_is_a_usage_error_before_its_first_step() {
    for refusal in [
        planned("etcd", "", Change::Demote, "n1", None),
        planned("raft-node", "", Change::Replace, "n2", Some("n2")),
    ] {
        assert!(matches!(refusal, Err(super::Refusal::Unsupported(_))));
    }
}
