//! Checks in one pass that an order of operations is a linearization. This is the proof of a valid
//! verdict, and independent of how the order was found.

use super::state_space::TimedOp;

/// Why an order is not a linearization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error("operation {0} takes effect twice")]
    Repeated(u32),
    #[error("operation {0} returned but does not take effect")]
    Missing(u32),
    #[error("operation {0} takes effect after an operation that was invoked after it had returned")]
    OutOfOrder(u32),
    #[error("operation {0} cannot return its answer at this position")]
    Impossible(u32),
}

/// Applies the operations in this order. `apply` applies one of a class to the object, and returns
/// false if that is impossible.
pub(crate) fn replay(
    operations: &[TimedOp],
    order: &[u32],
    mut apply: impl FnMut(u32) -> bool,
) -> Result<(), ReplayError> {
    let mut is_applied = vec![false; operations.len()];
    let mut latest_invoke = 0;
    for &number in order {
        let operation = operations[number as usize];
        if std::mem::replace(&mut is_applied[number as usize], true) {
            return Err(ReplayError::Repeated(number));
        }
        if operation.ret < latest_invoke {
            return Err(ReplayError::OutOfOrder(number));
        }
        latest_invoke = latest_invoke.max(operation.invoke);
        if !apply(operation.class) {
            return Err(ReplayError::Impossible(number));
        }
    }
    let mut operations = operations.iter().zip(is_applied);
    match operations.position(|(operation, is_applied)| !is_applied && !operation.is_open()) {
        Some(number) => Err(ReplayError::Missing(number as u32)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{ReplayError, replay};
    use crate::linearizability::state_space::{RegisterStates, StateSpace};
    use crate::objects::register::{Action, Operation};

    #[test]
    fn an_order_that_is_not_a_linearization_is_rejected() {
        let operation = |invoke, ret, action| Operation {
            invoke,
            ret,
            action,
        };
        let operations = [
            operation(0, 1, Action::Write(1)),
            operation(2, 4, Action::Write(2)),
            operation(3, 5, Action::Read(2)),
        ];
        let (space, timed) = RegisterStates::new(&operations, 0);
        let result = |order: &[u32]| replay(&timed, order, space.replayer());
        assert_eq!(result(&[0, 1, 2]), Ok(()));
        assert_eq!(result(&[0, 1, 1, 2]), Err(ReplayError::Repeated(1)));
        assert_eq!(result(&[0, 1]), Err(ReplayError::Missing(2)));
        assert_eq!(result(&[1, 0, 2]), Err(ReplayError::OutOfOrder(0)));
        assert_eq!(result(&[0, 2, 1]), Err(ReplayError::Impossible(2)));
    }
}
