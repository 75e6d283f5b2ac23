//! Tests of sessions.

use super::*;

#[test]
fn a_retry_in_a_session_takes_effect_once_even_across_a_snapshot() {
    let mut driver = Driver::default();
    let opened = driver.run(Operation::OpenSession { id: None });
    assert_eq!(opened, Outcome::Session { id: 1 });
    let add = || Operation::Txn(vec![op("n", Action::Add(1))]);
    let first = driver.in_session(5, (1, 1), add());
    driver.state = round_trip(&driver.state);
    assert_eq!(
        driver.in_session(6, (1, 1), add()),
        first,
        "the retry gets the first answer"
    );
    assert_eq!(driver.state.get(b"n").unwrap().value, json("1"));
    let later = driver.in_session(7, (1, 2), add());
    assert_eq!(later.outcome, Outcome::Committed(vec![Some(json("2"))]));
}

#[test]
fn an_expired_session_refuses_retries() {
    let mut driver = Driver::default();
    driver.run(Operation::OpenSession { id: Some(9) });
    driver.in_session(10, (9, 1), put("k", "1"));
    let late = driver.in_session(10 + TTL_MS, (9, 1), put("k", "2"));
    assert_eq!(late.outcome, Outcome::Refused(Refusal::SessionExpired));
    assert_eq!(driver.state.get(b"k").unwrap().value, json("1"));
}

#[test]
fn a_retry_whose_answer_was_dropped_is_refused() {
    let mut driver = Driver::default();
    driver.run(Operation::OpenSession { id: Some(9) });
    for sequence in 1..=40 {
        driver.in_session(1, (9, sequence), put("k", "1"));
    }
    let old = driver.in_session(1, (9, 3), put("k", "2"));
    assert_eq!(old.outcome, Outcome::Refused(Refusal::SequenceForgotten));
}

#[test]
fn a_retry_whose_answer_was_long_is_refused() {
    let mut driver = Driver::default();
    driver.run(Operation::OpenSession { id: Some(9) });
    driver.run(put("long", &format!("\"{}\"", "x".repeat(100_000))));
    let read = || Operation::Txn(vec![op("n", Action::Add(1)), op("long", Action::Read)]);
    let first = driver.in_session(1, (9, 1), read());
    assert!(matches!(first.outcome, Outcome::Committed(_)));
    let retry = driver.in_session(2, (9, 1), read());
    assert_eq!(retry.outcome, Outcome::Refused(Refusal::SequenceForgotten));
    assert_eq!(driver.state.get(b"n").unwrap().value, json("1"));
}

/// A state in which session 9 has a short answer, and session 8 has twenty long ones.
fn with_long_answers() -> Driver {
    let mut driver = Driver::default();
    driver.run(Operation::OpenSession { id: Some(8) });
    driver.run(Operation::OpenSession { id: Some(9) });
    driver.run(put("long", &format!("{:?}", "x".repeat(10_000))));
    driver.in_session(1, (9, 1), count());
    for sequence in 1..=20 {
        driver.in_session(1, (8, sequence), count_and_read());
    }
    driver
}

fn count() -> Operation {
    Operation::Txn(vec![op("n", Action::Add(1))])
}

fn count_and_read() -> Operation {
    Operation::Txn(vec![op("n", Action::Add(1)), op("long", Action::Read)])
}

#[test]
fn trimming_forgets_the_longest_answers_and_executes_nothing_twice() {
    let mut driver = with_long_answers();
    assert!(driver.state.session_bytes() > 200_000);
    let mut restored = Driver {
        state: round_trip(&driver.state),
    };
    for replica in [&mut driver, &mut restored] {
        replica.run(Operation::TrimSessions { bytes_max: 50_000 });
    }
    assert_eq!(driver.state.hash(), restored.state.hash());
    assert!((40_000..=50_000).contains(&driver.state.session_bytes()));

    let oldest = driver.in_session(2, (8, 1), count_and_read());
    assert_eq!(oldest.outcome, Outcome::Refused(Refusal::SequenceForgotten));
    let latest = driver.in_session(2, (8, 20), count_and_read());
    assert!(matches!(latest.outcome, Outcome::Committed(_)));
    let short = driver.in_session(2, (9, 1), count());
    assert_eq!(short.outcome, Outcome::Committed(vec![Some(json("1"))]));
    assert_eq!(driver.state.get(b"n").unwrap().value, json("21"));
}

#[test]
fn the_size_of_sessions_follows_dropped_answers_and_expired_sessions() {
    let mut driver = with_long_answers();
    for sequence in 21..=40 {
        driver.in_session(1, (8, sequence), put("k", "1"));
    }
    driver.run(Operation::OpenSession { id: Some(9) });
    assert_eq!(
        driver.state.session_bytes(),
        round_trip(&driver.state).session_bytes()
    );
    driver.at(2 * TTL_MS, put("k", "1"));
    assert_eq!(driver.state.session_bytes(), 0);
}

#[test]
fn equal_answers_share_their_memory_after_a_snapshot() {
    let mut driver = with_long_answers();
    driver.state = round_trip(&driver.state);
    let [first, second] = [1, 2].map(|sequence| {
        let mut answer = driver.in_session(2, (8, sequence), count_and_read());
        let long = answer.outcome.values_mut().last().unwrap();
        long.bytes().as_ptr()
    });
    assert_eq!(first, second);
}
