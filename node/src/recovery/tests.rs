//! A simulation of clients that outlive restores and recoveries. They keep their sessions, fencing
//! tokens and revisions, and are never told that the history has changed. `ORDEAL_SEED` repeats a seed.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::state_machine::{
    Command, Expect, Operation, Outcome, Refusal, RequestId, Value, set_time,
};

const KEYS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: usize = 4;
const STEPS: usize = 400;

/// How a history continues from a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Numbering {
    Sound,
    /// A mistake: it goes on at the next index.
    Continued,
    /// A mistake: it skips a fixed number of indexes.
    FixedGap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Violation {
    RepeatedSession,
    OldSessionAccepted,
    WriteNotStored,
    RepeatedRevision,
    TokenNotIncreased,
    OldTokenAccepted,
    /// A revision has stood for two values of a key, or has gone back.
    AmbiguousRevision,
    StaleCasAccepted,
}

/// A node's snapshot and the entries after it.
#[derive(Clone, Default)]
struct Disk {
    snapshot: State,
    log: Vec<Entry>,
}

#[derive(Default)]
struct Client {
    /// Like the token, with the number of the history that has issued it.
    session: Option<(RequestId, u32)>,
    token: Option<(u64, u32)>,
    /// The latest revision and value that it has read of each key.
    read: BTreeMap<&'static str, (u64, Value)>,
}

struct Simulation {
    random: StdRng,
    numbering: Numbering,
    now_us: u64,
    history: u32,
    state: State,
    disk: Disk,
    backups: Vec<Disk>,
    clients: [Client; CLIENTS],
    sessions: BTreeSet<u64>,
    revision: u64,
    /// The latest fencing token, and its owner.
    token: (u64, usize),
    violations: BTreeSet<Violation>,
}

impl Simulation {
    fn require(&mut self, holds: bool, violation: Violation) {
        self.violations.extend((!holds).then_some(violation));
    }

    fn entry(&self, index: Index, request_id: Option<RequestId>, operation: Operation) -> Entry {
        let command = Command {
            request_id,
            operation,
        };
        let mut bytes = command.encode();
        assert!(set_time(&mut bytes, self.state.clock_ms() + 1));
        Entry {
            index,
            term: 1,
            payload: Payload::Command(bytes.freeze()),
        }
    }

    fn commit(&mut self, request_id: Option<RequestId>, operation: Operation) -> Outcome {
        // Nearly the highest rate that the clock allows.
        self.now_us += 2;
        let entry = self.entry(self.state.applied() + 1, request_id, operation);
        let outcome = apply_entry(&mut self.state, &entry, 0).unwrap().outcome;
        self.disk.log.push(entry);
        outcome
    }

    fn key_and_new_value(&mut self) -> (&'static str, Value) {
        let value = Value::Raw(self.random.random::<u64>().to_string().into());
        (KEYS[self.random.random_range(0..KEYS.len())], value)
    }

    fn written(&mut self, revision: u64, key: &str, value: &Value) {
        let stored = self.state.get(key.as_bytes()).map(|record| &record.value);
        self.require(stored == Some(value), Violation::WriteNotStored);
        self.require(revision > self.revision, Violation::RepeatedRevision);
        self.revision = revision;
    }

    fn write_in_session(&mut self, client: usize) {
        let Some((id, history)) = &mut self.clients[client].session else {
            let Outcome::Session { id } = self.commit(None, Operation::OpenSession { id: None })
            else {
                panic!("no session was opened");
            };
            let is_new = self.sessions.insert(id);
            self.require(is_new, Violation::RepeatedSession);
            let id = RequestId {
                session: id,
                sequence: 0,
            };
            self.clients[client].session = Some((id, self.history));
            return;
        };
        id.sequence += 1;
        let (id, is_current) = (*id, *history == self.history);
        let (key, value) = self.key_and_new_value();
        let put = Operation::Put {
            key: key.into(),
            value: value.clone(),
        };
        match self.commit(Some(id), put) {
            Outcome::Written { revision } => {
                self.require(is_current, Violation::OldSessionAccepted);
                self.written(revision, key, &value);
            }
            outcome => {
                if self.numbering == Numbering::Sound {
                    assert_eq!(outcome, Outcome::Refused(Refusal::SessionExpired));
                    assert!(!is_current, "a session of this history was refused");
                }
                self.clients[client].session = None;
            }
        }
    }

    fn use_lease(&mut self, client: usize) {
        let (name, owner) = ("lease".into(), client.to_string());
        if let Some((token, history)) = self.clients[client].token {
            match self.commit(None, Operation::Renew { name, owner, token }) {
                Outcome::Held { .. } => {
                    self.require(history == self.history, Violation::OldTokenAccepted);
                }
                _ => self.clients[client].token = None,
            }
            return;
        }
        let acquire = Operation::Acquire {
            name,
            owner,
            ttl_ms: 8,
        };
        if let Outcome::Held { token, .. } = self.commit(None, acquire) {
            let is_extended = self.token == (token, client);
            let has_increased = token > self.token.0;
            self.require(is_extended || has_increased, Violation::TokenNotIncreased);
            self.token = (token, client);
            self.clients[client].token = Some((token, self.history));
        }
    }

    /// A watcher notices a change only by a higher revision.
    fn watch(&mut self, client: usize) {
        let key = *KEYS.choose(&mut self.random).unwrap();
        let Some(record) = self.state.get(key.as_bytes()).cloned() else {
            return;
        };
        let now = (record.revision, record.value);
        if let Some(known) = self.clients[client].read.insert(key, now.clone()) {
            let is_clear = now == known || now.0 > known.0;
            self.require(is_clear, Violation::AmbiguousRevision);
        }
    }

    fn compare_and_set(&mut self, client: usize) {
        let (key, value) = self.key_and_new_value();
        let Some((revision, expected)) = self.clients[client].read.get(key).cloned() else {
            return;
        };
        let before = self.state.get(key.as_bytes()).cloned();
        let cas = Operation::Cas {
            key: key.into(),
            expect: Expect::Revision(revision),
            value: Some(value.clone()),
        };
        if let Outcome::Written { revision } = self.commit(None, cas) {
            let was_expected = before.is_some_and(|record| record.value == expected);
            self.require(was_expected, Violation::StaleCasAccepted);
            self.written(revision, key, &value);
        }
    }

    /// The disk of a node that lags, and has an entry that another leader has overwritten.
    fn survivor(&mut self) -> Disk {
        let mut disk = self.disk.clone();
        let lag = self.random.random_range(0..10);
        disk.log.truncate(disk.log.len().saturating_sub(lag));
        let (key, value) = self.key_and_new_value();
        let index = disk.snapshot.applied() + disk.log.len() as u64 + 1;
        let key = key.into();
        disk.log
            .push(self.entry(index, None, Operation::Put { key, value }));
        disk
    }

    fn continue_from(&mut self, disk: &Disk) {
        self.now_us += self.random.random_range(2..50);
        self.history += 1;
        let last = disk.snapshot.applied() + disk.log.len() as u64;
        let begin_at = |index| {
            let meta = SnapshotMeta {
                index,
                ..SnapshotMeta::default()
            };
            first_state(disk.snapshot.clone(), &disk.log, 0, &meta)
        };
        self.state = match self.numbering {
            Numbering::Sound => begin_at(Start::choose(self.now_us, last).unwrap().index()),
            Numbering::FixedGap => begin_at(last + GAP),
            Numbering::Continued => {
                let mut state = disk.snapshot.clone();
                for entry in &disk.log {
                    apply_entry(&mut state, entry, 0).unwrap();
                }
                state
            }
        };
        self.disk = Disk {
            snapshot: self.state.clone(),
            log: Vec::new(),
        };
    }

    fn step(&mut self) {
        let client = self.random.random_range(0..CLIENTS);
        match self.random.random_range(0..100) {
            0 => self.backups.push(self.disk.clone()),
            1 | 2 => {
                let backup = self.backups.choose(&mut self.random).unwrap().clone();
                self.continue_from(&backup);
            }
            3 => {
                let survivor = self.survivor();
                self.continue_from(&survivor);
            }
            4..40 => self.write_in_session(client),
            40..60 => self.use_lease(client),
            60..85 => self.watch(client),
            _ => self.compare_and_set(client),
        }
    }
}

fn violations(seed: u64, numbering: Numbering) -> BTreeSet<Violation> {
    let mut simulation = Simulation {
        random: StdRng::seed_from_u64(seed),
        numbering,
        now_us: CLOCK_MIN_US,
        history: 0,
        state: State::default(),
        disk: Disk::default(),
        backups: vec![Disk::default()],
        clients: Default::default(),
        sessions: BTreeSet::new(),
        revision: 0,
        token: (0, CLIENTS),
        violations: BTreeSet::new(),
    };
    (0..STEPS).for_each(|_| simulation.step());
    simulation.violations
}

#[test]
fn clients_that_outlive_a_restore_never_take_the_new_history_for_the_old() {
    let chosen = std::env::var("ORDEAL_SEED").map(|seed| seed.parse().unwrap());
    for seed in chosen.map_or(0..=99, |seed| seed..=seed) {
        let found = violations(seed, Numbering::Sound);
        assert!(found.is_empty(), "ORDEAL_SEED={seed}: {found:?}");
    }
}

#[test]
fn the_simulation_finds_the_violations_of_simpler_numberings() {
    let found = |numbering| -> BTreeSet<Violation> {
        let seeds = 0..40;
        seeds.flat_map(|seed| violations(seed, numbering)).collect()
    };
    let continued = found(Numbering::Continued);
    assert_eq!(continued.len(), 8, "it finds every kind: {continued:?}");
    // It fails when a backup is restored twice.
    assert!(found(Numbering::FixedGap).contains(&Violation::RepeatedRevision));
}

#[test]
fn a_clock_that_is_behind_gives_a_gap_and_one_that_was_never_set_is_refused() {
    let now = CLOCK_MIN_US + 5;
    assert_eq!(Start::choose(now, now - 1).unwrap(), Start::Clock(now));
    assert_eq!(Start::choose(now, now).unwrap(), Start::AfterGap(now + GAP));
    assert!(Start::choose(60_000_000, 7).is_err());
    assert!(Start::choose(now, u64::MAX).is_err());
}
