//! Sets.

mod by_element;
mod grow_only;
mod guessed;

use serde_json::Value;

use super::{FastPath, Outcome};
use crate::budget::Meter;
use crate::linearizability::evidence::Contradiction;
use crate::linearizability::state_space::TimedOp;
use crate::objects::set::{Set, SetOp};

impl FastPath<SetOp> for Set {
    fn decide(&self, operations: &[TimedOp], ops: &[SetOp], meter: &mut Meter<'_>) -> Outcome {
        if ops.iter().any(|op| matches!(op, SetOp::Remove(..))) {
            by_element::decide(self, operations, ops, meter)
        } else {
            grow_only::decide(self, operations, ops, meter)
        }
    }

    fn decode_list(&self, f: &str, text: &[u8], buffer: &mut Vec<u32>) -> Option<SetOp> {
        let is_read = f == "read" && self.members.number_list(text, buffer);
        is_read.then(|| Set::read(buffer))
    }

    fn reduce(&self, op: &SetOp, elements: &[Value]) -> SetOp {
        let SetOp::Read(members) = op else {
            return op.clone();
        };
        let elements = self.members.numbers(elements);
        let members = members.iter().copied();
        SetOp::Read(members.filter(|it| elements.contains(it)).collect())
    }
}

/// The contradiction if a read returned an element twice, or one that nobody can have added.
fn impossible_read(
    set: &Set,
    number: u32,
    read: &[u32],
    is_added: impl Fn(u32) -> bool,
) -> Option<Contradiction> {
    let repeated = read.windows(2).filter(|pair| pair[0] == pair[1]);
    if let Some(element) = set.members.least(repeated.map(|pair| pair[0])) {
        return Some(contradiction(
            set,
            vec![number],
            element,
            "is in a read twice",
        ));
    }
    let never_added = read.iter().copied().filter(|&it| !is_added(it));
    let element = set.members.least(never_added)?;
    Some(contradiction(set, vec![number], element, "was never added"))
}

/// A contradiction about one element.
fn contradiction(set: &Set, operations: Vec<u32>, element: u32, problem: &str) -> Contradiction {
    let element = set.members.value(element);
    Contradiction::new(operations, format!("{element} {problem}")).about(vec![element])
}
