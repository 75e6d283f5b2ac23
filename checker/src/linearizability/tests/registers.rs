//! Compares zones, and the searches on registers, with the reference.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::random::{Generator, Shape, any};
use super::{compare_searches, is_linearizable, meter, tracker};
use crate::history::Outcome;
use crate::linearizability::replay::replay;
use crate::linearizability::shrink::{is_confirmed, shrink};
use crate::linearizability::state_space::{RegisterStates, StateSpace, TimedOp};
use crate::linearizability::zones;
use crate::objects::register::{Action, NEVER, Operation};
use crate::objects::{Effect, Observed, Specification};
use crate::random::{rounds, seed};

/// Registers are decoded by the column. For the generator they are a specification like all others.
struct Register;

impl Specification for Register {
    type State = u32;
    type Op = Action;

    fn initial(&self) -> u32 {
        0
    }

    fn decode(&self, _call: &Observed<'_>) -> Result<Option<Action>, String> {
        unreachable!("there are no calls")
    }

    fn apply(&self, state: &mut u32, action: &Action) -> bool {
        let next = action.apply(*state);
        *state = next.unwrap_or(*state);
        next.is_some()
    }

    fn effect(&self, action: &Action) -> Effect {
        match action {
            Action::Read(_) | Action::Differs(_) => Effect::Observes,
            _ => Effect::Updates,
        }
    }
}

/// Writes values below `values`. `writes` out of ten operations are writes.
fn register(values: u32, writes: u32, has_mismatches: bool) -> Generator<Register> {
    Box::new(move |rng, &state, is_unknown| {
        let value = rng.random_range(0..values);
        match rng.random_range(0..10) {
            it if it < writes => Some(Action::Write(value)),
            it if it % 3 == 0 => Some(Action::Cas(state, value)),
            _ if is_unknown => None,
            it if it % 3 == 1 && has_mismatches && value != state => Some(Action::Differs(value)),
            _ => Some(Action::Read(state)),
        }
    })
}

#[test]
fn registers_agree_with_the_reference() {
    let (seed, rounds) = (seed(), rounds(50_000));
    let tracker = tracker();
    let (mut valid, mut decided) = (0, 0);
    for round in 0..rounds {
        let mut rng = StdRng::seed_from_u64(seed.wrapping_add(round));
        let shape = Shape::small(&mut rng);
        let values = [1_000, 1_000, 3][round as usize % 3];
        let generate = register(values, rng.random_range(2..7), round % 7 == 0);
        let random = any(&Register, &mut rng, shape, &generate);
        let operation = |it: &TimedOp| it.with_action(random.ops[it.class as usize]);
        let operations: Vec<Operation> = random.timed.iter().map(operation).collect();
        let (mut space, timed) = RegisterStates::new(&operations, 0);
        let expected = compare_searches(&mut space, &timed);
        valid += u64::from(expected);
        match zones::check(&operations, 0, true, &mut meter(&tracker)) {
            zones::Outcome::Exhausted(exhausted) => panic!("{exhausted}"),
            zones::Outcome::Ambiguous => continue,
            zones::Outcome::Valid(order) => {
                let order = order.expect("an order was asked for");
                let replayed = replay(&timed, &order, space.replayer());
                assert_eq!(
                    replayed,
                    Ok(()),
                    "round {round}: {order:?} of {operations:?}"
                );
            }
            zones::Outcome::Invalid(near) => {
                assert!(!expected, "round {round}: {near:?} of {operations:?}");
                check_core(&mut space, &timed, &near);
            }
        }
        decided += 1;
    }
    let [valid, decided] = [valid, decided].map(|count| count as f64 / rounds as f64);
    println!("{valid:.2} valid, {decided:.2} decided by zones");
    assert!((0.2..0.9).contains(&valid), "lopsided: {valid}");
    assert!(decided > 0.4, "{decided}");
}

/// The core is invalid, and would be valid if any operation in it were weaker.
fn check_core(space: &mut RegisterStates, timed: &[TimedOp], near: &[u32]) {
    let core = shrink(space, timed, near, &tracker());
    assert_eq!(is_confirmed(space, &core, &tracker()), Some(true));
    let core: Vec<TimedOp> = core.into_iter().map(|(_, it)| it).collect();
    assert!(!is_linearizable(space, &core));
    for at in 0..core.len() {
        let mut weaker = core.clone();
        if space.effect(core[at].class) == Effect::Observes {
            weaker.remove(at);
        } else if core[at].is_open() {
            continue;
        } else {
            weaker[at].ret = NEVER;
        }
        assert!(
            is_linearizable(space, &weaker),
            "{core:?} does not need {at}"
        );
    }
}

#[test]
fn decoding_depends_on_the_outcome() {
    // A read without an answer says nothing, and a failed write did not happen.
    use crate::history::{History, Op, Type};
    use crate::objects::register::Decoder;

    let cases = [
        ("read", Type::Info, Outcome::Info, None),
        ("write", Type::Fail, Outcome::Fail, None),
        ("write", Type::Info, Outcome::Info, Some(NEVER)),
        ("write", Type::Ok, Outcome::Ok, Some(1)),
    ];
    for (f, type_, outcome, ret) in cases {
        let ops = [Op::new(0, Type::Invoke, f, 1), Op::new(0, type_, f, 1)];
        let history: History = ops.into_iter().collect();
        let calls = history.calls().expect("it is well-formed");
        let call = *calls.iter().next().expect("there is a call");
        assert_eq!(call.outcome(&history), outcome);
        let decoded = Decoder::new(&history, false).decode(call);
        let decoded = decoded.expect("it is understood");
        assert_eq!(decoded.map(|it| it.ret), ret, "{f} {type_:?}");
    }
}
