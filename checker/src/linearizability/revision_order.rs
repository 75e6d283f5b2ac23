//! The order that the system itself reported, by revisions or log indices.
//!
//! If this order is a linearization, no search is needed. Otherwise it says nothing: the revisions
//! may be wrong and the answers right.

use super::replay::replay;
use super::state_space::{StateSpace, TimedOp};
use crate::history::History;
use crate::objects::Effect;
use crate::sort::Sort;

/// The order of the revisions, if every completion has one and it is a linearization.
pub(crate) fn linearization(
    history: &History,
    space: &dyn StateSpace,
    operations: &[TimedOp],
) -> Option<Vec<u32>> {
    if !history.has_revisions() {
        return None;
    }
    let mut by_revision = Vec::with_capacity(operations.len());
    for (number, operation) in (0_u32..).zip(operations) {
        // The revision of an operation of unknown outcome is unknown too.
        if !operation.is_open() {
            let revision = history.revision(operation.ret as usize)?;
            // A read at a revision observes what was written with that revision.
            let observes = space.effect(operation.class) == Effect::Observes;
            by_revision.push((revision, observes, operation.invoke, number));
        }
    }
    by_revision.order_by(|it| *it);
    let order: Vec<u32> = by_revision.into_iter().map(|(.., number)| number).collect();
    replay(operations, &order, space.replayer()).ok()?;
    Some(order)
}
