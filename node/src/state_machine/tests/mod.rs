//! Tests of the state machine, partly against a plain map as reference implementation.

mod sessions;

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::session::TTL_MS;
use super::snapshot::SnapshotError;
use super::*;

/// Applies operations to a state one after another.
#[derive(Default)]
struct Driver {
    state: State,
}

impl Driver {
    fn apply(
        &mut self,
        now_ms: u64,
        request_id: Option<RequestId>,
        operation: Operation,
    ) -> Answer {
        let mut bytes = Command {
            request_id,
            operation,
        }
        .encode();
        assert!(set_time(&mut bytes, now_ms));
        self.state
            .apply(self.state.applied() + 1, 1, &bytes.freeze())
            .unwrap()
    }

    fn run(&mut self, operation: Operation) -> Outcome {
        self.at(0, operation)
    }

    fn at(&mut self, now_ms: u64, operation: Operation) -> Outcome {
        self.apply(now_ms, None, operation).outcome
    }

    /// Applies an operation that must be refused.
    #[track_caller]
    fn refusal(&mut self, now_ms: u64, operation: Operation) -> Refusal {
        match self.at(now_ms, operation) {
            Outcome::Refused(refusal) => refusal,
            other => panic!("not refused: {other:?}"),
        }
    }

    fn in_session(&mut self, now_ms: u64, id: (u64, u64), operation: Operation) -> Answer {
        let (session, sequence) = id;
        self.apply(now_ms, Some(RequestId { session, sequence }), operation)
    }
}

fn json(text: &str) -> Value {
    Value::parse_json(text.as_bytes()).unwrap()
}

fn put(key: &'static str, value: &str) -> Operation {
    Operation::Put {
        key: key.into(),
        value: json(value),
    }
}

fn op(key: &'static str, action: Action) -> MicroOp {
    MicroOp {
        key: key.into(),
        action,
    }
}

fn acquire(owner: &str, ttl_ms: u64) -> Operation {
    Operation::Acquire {
        name: "l".into(),
        owner: owner.into(),
        ttl_ms,
    }
}

fn mismatch(key: &'static str, actual: &str, revision: u64) -> Refusal {
    Refusal::Mismatch {
        key: key.into(),
        actual: Some(json(actual)),
        revision,
    }
}

fn round_trip(state: &State) -> State {
    let mut bytes = Vec::new();
    state.write_to(&mut bytes).unwrap();
    State::read_from(&mut bytes.as_slice()).unwrap()
}

#[test]
fn a_cas_changes_the_key_only_if_the_condition_holds() {
    let mut driver = Driver::default();
    let cas = |expect, value: Option<&str>| Operation::Cas {
        key: "k".into(),
        expect,
        value: value.map(json),
    };
    assert_eq!(
        driver.run(cas(Expect::Absent, Some("1"))),
        Outcome::Written { revision: 1 }
    );
    let refusal = driver.refusal(0, cas(Expect::Absent, Some("2")));
    assert_eq!(refusal, mismatch("k", "1", 1));
    assert_eq!(
        driver.run(cas(Expect::Value(json("1")), None)),
        Outcome::Written { revision: 2 }
    );
    assert_eq!(driver.state.get(b"k"), None);
    driver.refusal(0, cas(Expect::Revision(1), None));
    assert_eq!(
        driver.run(cas(Expect::Revision(0), Some("3"))),
        Outcome::Written { revision: 3 }
    );
}

#[test]
fn a_transaction_is_all_or_nothing_and_sees_its_own_writes() {
    let mut driver = Driver::default();
    driver.run(put("a", "1"));
    let outcome = driver.run(Operation::Txn(vec![
        op("a", Action::Add(4)),
        op("l", Action::Append(json("7"))),
        op("l", Action::Append(json("8"))),
        op("a", Action::Read),
        op("l", Action::Read),
    ]));
    let seen = [Some("5"), None, None, Some("5"), Some("[7,8]")];
    assert_eq!(
        outcome,
        Outcome::Committed(seen.map(|text| text.map(json)).to_vec())
    );

    let before = driver.state.clone();
    // A mismatch reports the stored value, even if the transaction has changed it.
    for (key, expected, stored) in [("l", "[]", "[7,8]"), ("a", "5", "5")] {
        let compare = op(key, Action::Compare(Some(json(expected))));
        let txn = Operation::Txn(vec![op("a", Action::Write(None)), compare]);
        assert_eq!(driver.refusal(0, txn), mismatch(key, stored, 2));
        assert_eq!(driver.state.records, before.records);
    }
    let refusal = driver.refusal(0, Operation::Txn(vec![op("l", Action::Add(1))]));
    let (key, wanted) = ("l".into(), Kind::Integer);
    assert_eq!(refusal, Refusal::WrongKind { key, wanted });
}

#[test]
fn a_transaction_that_reads_too_much_is_refused_before_it_has_an_effect() {
    let mut driver = Driver::default();
    let value = Value::Raw(vec![0; ANSWER_LEN_MAX / 4].into());
    driver.run(Operation::Put {
        key: "large".into(),
        value,
    });
    let transaction = |reads| {
        let mut ops = vec![op("a", Action::Add(1))];
        ops.extend(std::iter::repeat_n(op("large", Action::Read), reads));
        Operation::Txn(ops)
    };
    let outcome = driver.run(transaction(5));
    assert_eq!(outcome, Outcome::Refused(Refusal::TransactionTooLarge));
    assert_eq!(driver.state.get(b"a"), None);
    assert!(matches!(driver.run(transaction(4)), Outcome::Committed(_)));
}

#[test]
fn a_list_cannot_grow_beyond_its_limit() {
    let mut driver = Driver::default();
    let element = json(&format!("{:?}", "x".repeat(LIST_LEN_MAX / 4)));
    let append = || op("l", Action::Append(element.clone()));
    let three = Operation::Txn(vec![append(), append(), append()]);
    assert!(matches!(driver.run(three), Outcome::Committed(_)));
    let outcome = driver.run(Operation::Txn(vec![append()]));
    let key = "l".into();
    assert_eq!(outcome, Outcome::Refused(Refusal::ListTooLong { key }));
}

#[test]
fn appends_to_a_long_list_do_not_copy_it() {
    let mut driver = Driver::default();
    driver.run(put("l", &format!("[{:?}]", "x".repeat(100_000))));
    let mut places = Vec::new();
    for _ in 0..100 {
        driver.run(Operation::Txn(vec![op("l", Action::Append(json("1")))]));
        places.push(driver.state.get(b"l").unwrap().value.bytes().as_ptr());
    }
    // It moves out of its log entry, and once more when its buffer doubles.
    places.dedup();
    assert!(places.len() <= 2, "{places:?}");
    assert_eq!(
        driver.state.size_bytes(),
        round_trip(&driver.state).size_bytes()
    );
}

#[test]
fn pages_of_several_groups_leave_out_no_key() {
    let mut groups = [Driver::default(), Driver::default()];
    let keys: Vec<Bytes> = (0..30).map(|key| format!("{key:02}").into()).collect();
    for (at, key) in keys.iter().enumerate() {
        // The values of the first group are long, so that its pages end early.
        let len = [ANSWER_LEN_MAX / 3, 1][at % 2];
        groups[at % 2].run(Operation::Put {
            key: key.clone(),
            value: Value::Raw(vec![b'x'; len].into()),
        });
    }
    let states = groups.map(|group| group.state);
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let page = Page::of(&states, b"", after.as_deref(), 10);
        assert!(page.len <= ANSWER_LEN_MAX);
        found.extend(page.items.into_iter().map(|(key, _)| key));
        after = found.last().cloned();
        if !page.more {
            break;
        }
    }
    assert_eq!(found, keys);
}

#[test]
fn a_lease_has_one_owner_until_it_expires_and_its_token_increases() {
    let mut driver = Driver::default();
    let Outcome::Held { token: first, .. } = driver.at(0, acquire("a", 100)) else {
        panic!("the lease is free")
    };
    assert!(matches!(
        driver.at(99, acquire("b", 100)),
        Outcome::Refused(Refusal::LeaseHeld {
            remaining_ms: 1,
            ..
        })
    ));
    let Outcome::Held { token: second, .. } = driver.at(100, acquire("b", 100)) else {
        panic!("the lease has expired")
    };
    assert!(second > first);
    let renew = Operation::Renew {
        name: "l".into(),
        owner: "a".into(),
        token: first,
    };
    assert_eq!(driver.refusal(101, renew), Refusal::LeaseLost);
    let release = Operation::Release {
        name: "l".into(),
        owner: "b".into(),
        token: second,
    };
    assert_eq!(driver.at(102, release.clone()), Outcome::Released);
    assert_eq!(driver.refusal(103, release), Refusal::LeaseLost);
}

#[test]
fn a_lease_is_removed_once_it_has_expired_and_its_token_is_not_reused() {
    let mut driver = Driver::default();
    driver.run(acquire("a", TTL_MS + 1));
    driver.at(TTL_MS, put("k", "1"));
    assert_eq!(driver.state.leases.len(), 1);
    driver.at(2 * TTL_MS, put("k", "1"));
    assert!(driver.state.leases.is_empty());
    let again = driver.run(acquire("a", 1));
    assert!(matches!(again, Outcome::Held { token: 4, .. }));
}

#[test]
fn the_hash_covers_a_lease_until_it_expires() {
    let hash = |owner: &str, now_ms| {
        let mut driver = Driver::default();
        driver.run(acquire(owner, 100));
        driver.at(now_ms, put("k", "1"));
        driver.state.hash()
    };
    assert_ne!(hash("a", 99), hash("b", 99));
    assert_eq!(hash("a", 100), hash("b", 100));
}

#[test]
fn a_long_value_shares_its_memory_with_the_log() {
    let text = format!("{:?}", "x".repeat(SHARED_LEN_MIN));
    let command = Command {
        request_id: None,
        operation: put("k", &text),
    };
    let (mut state, entry) = (State::default(), command.encode().freeze());
    state.apply(1, 1, &entry).unwrap();
    let value = &state.get(b"k").unwrap().value;
    assert_eq!(*value, json(&text));
    assert!(entry.as_ptr_range().contains(&value.bytes().as_ptr()));
}

#[test]
fn a_member_with_another_incarnation_is_refused_until_readmitted_or_removed() {
    let register = |incarnation, readmit| Operation::Register {
        node: 3,
        incarnation,
        readmit,
    };
    let mut driver = Driver::default();
    assert_eq!(driver.run(register(7, false)), Outcome::Registered);
    driver.state = round_trip(&driver.state);
    assert_eq!(driver.refusal(0, register(8, false)), Refusal::Wiped);
    assert_eq!(driver.run(register(8, true)), Outcome::Registered);
    assert_eq!(driver.refusal(0, register(7, false)), Refusal::Wiped);
    driver
        .state
        .configure(driver.state.applied() + 1, |node| node != 3);
    assert_eq!(driver.run(register(9, false)), Outcome::Registered);
}

#[test]
fn replicated_time_does_not_go_backwards() {
    let mut driver = Driver::default();
    driver.at(100, acquire("a", 50));
    driver.refusal(10, acquire("b", 50));
    assert_eq!(driver.state.clock_ms(), 100);
}

#[test]
fn a_clone_does_not_change_with_the_original() {
    let mut driver = Driver::default();
    driver.run(put("a", "1"));
    let frozen = driver.state.clone();
    driver.run(put("a", "2"));
    assert_eq!(frozen.get(b"a").unwrap().value, json("1"));
}

#[test]
fn a_newer_snapshot_format_is_rejected() {
    let mut bytes = Vec::new();
    State::default().write_to(&mut bytes).unwrap();
    bytes[0] = 9;
    assert!(matches!(
        State::read_from(&mut bytes.as_slice()),
        Err(SnapshotError::Newer(9))
    ));
}

#[test]
fn a_snapshot_of_many_batches_is_read_whole_or_not_at_all() {
    let mut driver = Driver::default();
    for number in 0..400 {
        let value = format!("\"{}\"", "x".repeat(100 * number));
        driver.run(put(number.to_string().leak(), &value));
    }
    let mut bytes = Vec::new();
    driver.state.write_to(&mut bytes).unwrap();
    assert_eq!(round_trip(&driver.state).hash(), driver.state.hash());
    assert!(State::read_from(&mut &bytes[..bytes.len() / 2]).is_err());
}

#[test]
fn a_damaged_snapshot_causes_no_panic() {
    let mut driver = Driver::default();
    driver.run(Operation::OpenSession { id: Some(9) });
    driver.in_session(1, (9, 1), put("k", "1"));
    driver.run(acquire("a", 100));
    let mut bytes = Vec::new();
    driver.state.write_to(&mut bytes).unwrap();
    for at in 0..bytes.len() {
        assert!(State::read_from(&mut &bytes[..at]).is_err(), "cut at {at}");
        let mut damaged = bytes.clone();
        damaged[at] ^= 0xff;
        let _ = State::read_from(&mut damaged.as_slice());
    }
}

#[derive(Clone, Debug)]
enum Plain {
    Put(u8, u8),
    Delete(u8),
    Cas(u8, Option<u8>, Option<u8>),
    Add(u8, u8),
    Range(u8, usize),
}

fn plain() -> impl Strategy<Value = Plain> {
    let key = 0..12u8;
    let small = 0..4u8;
    prop_oneof![
        (key.clone(), small.clone()).prop_map(|(key, value)| Plain::Put(key, value)),
        key.clone().prop_map(Plain::Delete),
        (
            key.clone(),
            proptest::option::of(small.clone()),
            proptest::option::of(small.clone())
        )
            .prop_map(|(key, old, new)| Plain::Cas(key, old, new)),
        (key.clone(), small).prop_map(|(key, amount)| Plain::Add(key, amount)),
        (key, 0..5usize).prop_map(|(after, limit)| Plain::Range(after, limit)),
    ]
}

fn name(key: u8) -> Bytes {
    format!(
        "{}/{key}",
        if key.is_multiple_of(2) { "even" } else { "odd" }
    )
    .into()
}

fn number(value: u8) -> Value {
    json(&value.to_string())
}

proptest! {
    #[test]
    fn behaves_like_a_plain_map_and_survives_a_snapshot(
        operations in proptest::collection::vec(plain(), 1..80),
        cut in 0..80usize,
    ) {
        let mut driver = Driver::default();
        let mut reference: BTreeMap<Bytes, i64> = BTreeMap::new();
        for (at, operation) in operations.into_iter().enumerate() {
            if at == cut {
                let restored = round_trip(&driver.state);
                prop_assert_eq!(restored.size_bytes(), driver.state.size_bytes());
                driver.state = restored;
            }
            match operation {
                Plain::Put(key, value) => {
                    driver.run(Operation::Put { key: name(key), value: number(value) });
                    reference.insert(name(key), i64::from(value));
                }
                Plain::Delete(key) => {
                    let outcome = driver.run(Operation::Delete { key: name(key) });
                    let existed = reference.remove(&name(key)).is_some();
                    prop_assert_eq!(outcome, Outcome::Deleted { existed });
                }
                Plain::Cas(key, old, new) => {
                    let expect = old.map_or(Expect::Absent, |old| Expect::Value(number(old)));
                    let outcome = driver.run(Operation::Cas {
                        key: name(key), expect, value: new.map(number),
                    });
                    let holds = reference.get(&name(key)).copied() == old.map(i64::from);
                    prop_assert_eq!(matches!(outcome, Outcome::Written { .. }), holds);
                    if holds {
                        match new {
                            Some(new) => reference.insert(name(key), i64::from(new)),
                            None => reference.remove(&name(key)),
                        };
                    }
                }
                Plain::Add(key, amount) => {
                    let action = Action::Add(i64::from(amount));
                    driver.run(Operation::Txn(vec![MicroOp { key: name(key), action }]));
                    *reference.entry(name(key)).or_default() += i64::from(amount);
                }
                Plain::Range(after, limit) => {
                    let after = name(after);
                    let page = Page::of(&[driver.state.clone()], b"even/", Some(&after), limit);
                    let mut all = reference.keys()
                        .filter(|key| key.starts_with(b"even/") && **key > after);
                    let wanted: Vec<_> = all.by_ref().take(limit).cloned().collect();
                    let found: Vec<_> = page.items.into_iter().map(|(key, _)| key).collect();
                    prop_assert_eq!(found, wanted);
                    prop_assert_eq!(page.more, all.next().is_some());
                }
            }
            for (key, value) in &reference {
                prop_assert_eq!(driver.state.get(key).unwrap().value.as_integer(), Some(*value));
            }
            prop_assert_eq!(driver.state.keys(), reference.len());
        }
    }

    #[test]
    fn invalid_commands_are_rejected_without_a_panic(
        bytes in proptest::collection::vec(any::<u8>(), 0..64),
    ) {
        let mut state = State::default();
        let _ = state.apply(1, 1, &Bytes::copy_from_slice(&bytes));
        prop_assert_eq!(state.applied(), 1);
    }
}

#[test]
fn planted_bugs_stay_on_when_a_snapshot_is_installed() {
    let mut leader = Driver::default();
    leader.run(put("k", "1"));
    let mut state = State::default();
    state.disable_deduplication();
    state.skew_clock(3);
    state.install(round_trip(&leader.state));
    assert!(state.deduplication_disabled);
    assert_eq!((state.keys(), state.skew_ms), (1, 3));
}
