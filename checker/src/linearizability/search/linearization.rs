//! Turns the moves of a search into an order of operations.

use super::{Move, Search, StateSpace};
use crate::objects::Effect;

impl<S: StateSpace + ?Sized, const N: usize> Search<'_, S, N> {
    /// Puts hidden writes before the write that hides them. Of the operations of unknown outcome in
    /// a class, those that were invoked first are used first.
    pub(super) fn linearization(&self) -> Vec<u32> {
        let mut unknown: Vec<Vec<u32>> = vec![Vec::new(); self.used.len()];
        for (number, operation) in self.operations.iter().enumerate().rev() {
            if operation.is_open() && self.used[operation.class as usize] > 0 {
                unknown[operation.class as usize].push(number as u32);
            }
        }
        let mut order = Vec::with_capacity(self.moves.len());
        // Each with the place of the write that hides it.
        let mut hidden: Vec<(usize, u32)> = Vec::new();
        let mut last_write = 0;
        for &it in &self.moves {
            let number = match it {
                Move::Hide(number) => {
                    hidden.push((last_write, number));
                    continue;
                }
                Move::Take(number) => number,
                Move::TakeUnknown(class) => {
                    let next = unknown[class as usize].pop();
                    next.expect("no more are used than were invoked")
                }
            };
            if self.effect(self.class(number)) == Effect::Overwrites {
                last_write = order.len();
            }
            order.push(number);
        }
        let mut merged = Vec::with_capacity(order.len() + hidden.len());
        let mut hidden = hidden.into_iter().peekable();
        for (at, number) in order.into_iter().enumerate() {
            while let Some((_, write)) = hidden.next_if(|&(before, _)| before == at) {
                merged.push(write);
            }
            merged.push(number);
        }
        merged
    }
}
