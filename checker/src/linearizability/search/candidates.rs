//! The moves that a search tries when an operation returns, the most promising first.

use super::{Care, Move, Search, StateSpace};
use crate::objects::Effect;

/// The ranks of moves that let the returning operation itself take effect, above all others.
const TAKE_LATE: u8 = 19;
const HIDE: u8 = 20;
const TAKE: u8 = 21;

impl<S: StateSpace + ?Sized, const N: usize> Search<'_, S, N> {
    /// Adds the candidates for letting `returning` take effect, the best last.
    pub(super) fn add_candidates(&mut self, returning: u32) {
        let start = self.candidates.len();
        self.list_open();
        let target = self.class(returning);
        for at in 0..self.open.classes.len() {
            let class = self.open.classes[at];
            if class == target {
                continue;
            }
            let Some(after) = self.space.step(self.now.state, class) else {
                continue;
            };
            let effect = self.effect(class);
            let is_useful = match effect {
                Effect::Observes => false,
                Effect::Overwrites => !self.now.must_use_state && self.is_needed(after),
                Effect::Updates => true,
            };
            if is_useful && !self.strands_another(after, Some(class)) {
                let rank = self.rank(after, target) + 3 + u8::from(effect == Effect::Updates);
                let operation = self.open.first[class as usize];
                self.candidates.push((rank, Move::Take(operation)));
            }
        }
        for at in 0..self.unknown_classes.len() {
            let class = self.unknown_classes[at];
            let overwrites = self.effect(class) == Effect::Overwrites;
            if self.used[class as usize] == self.invoked[class as usize]
                || (self.now.must_use_state && self.effect(class) != Effect::Updates)
            {
                continue;
            }
            let Some(after) = self.space.step(self.now.state, class) else {
                continue;
            };
            // A write of the same value may still hide others.
            let matters = after != self.now.state || (self.open.has_unhidden && overwrites);
            if matters && self.is_needed(after) && !self.strands_another(after, None) {
                // A hasty search cannot give an operation of unknown outcome back, so it tries all others first.
                let rank = self.rank(after, target) / if self.care == Care::Hasty { 2 } else { 1 };
                self.candidates.push((rank, Move::TakeUnknown(class)));
            }
        }
        self.add_returning(returning);
        self.candidates[start..].sort_by_key(|&(rank, _)| rank);
    }

    /// True if an open operation can never take effect after a move that leaves this state. `taken` is the class of
    /// the open operation that makes the move.
    fn strands_another(&self, state: u32, taken: Option<u32>) -> bool {
        let mut others = self
            .open
            .classes
            .iter()
            .filter(|class| Some(**class) != taken);
        others.any(|&class| self.space.is_too_late(state, class))
    }

    /// Prefers states in which the returning operation can take effect because of the state.
    fn rank(&mut self, after: u32, target: u32) -> u8 {
        let depends = self.effect(target) != Effect::Overwrites;
        u8::from(depends && self.space.step(after, target).is_some()) * 6
    }

    fn add_returning(&mut self, returning: u32) {
        let class = self.class(returning);
        match self.effect(class) {
            Effect::Updates => {
                let after = self.space.step(self.now.state, class);
                if after.is_some_and(|after| !self.strands_another(after, Some(class))) {
                    self.candidates.push((TAKE, Move::Take(returning)));
                }
            }
            Effect::Overwrites if !self.now.must_use_state => {
                let can_hide = self.operations[returning as usize].invoke < self.now.overwritten;
                let rank = if can_hide && !self.is_used_next(class) {
                    TAKE_LATE
                } else {
                    TAKE
                };
                self.candidates.push((rank, Move::Take(returning)));
                if can_hide {
                    self.candidates.push((HIDE, Move::Hide(returning)));
                }
            }
            _ => {}
        }
    }

    /// True if the next operation that needs a certain state needs the one after this write, not
    /// the current one.
    fn is_used_next(&mut self, write: u32) -> bool {
        const LOOK_AHEAD: usize = 256;
        let Some(after) = self.space.step(self.now.state, write) else {
            return false;
        };
        let next = self.now.event as usize + 1;
        for event in self.timeline.events.iter().skip(next).take(LOOK_AHEAD) {
            let number = event.operation();
            let (class, slot) = (self.class(number), self.slot(number));
            let is_taken =
                self.now.taken.contains(slot) && self.slot_operation[slot as usize] == number;
            if !event.is_return() || is_taken || self.effect(class) == Effect::Overwrites {
                continue;
            }
            if self.space.step(self.now.state, class).is_some() {
                return false;
            }
            if self.space.step(after, class).is_some() {
                return true;
            }
        }
        false
    }

    /// Lists the operations that are open and have not taken effect, by class.
    fn list_open(&mut self) {
        let open = &mut self.open;
        open.now += 1;
        open.classes.clear();
        (open.hidden, open.has_unhidden) = (0, false);
        for slot in self.changers.without(&self.now.taken).iter() {
            let number = self.slot_operation[slot as usize];
            let operation = self.operations[number as usize];
            let class = operation.class as usize;
            if open.listed_at[class] != open.now {
                open.listed_at[class] = open.now;
                open.classes.push(operation.class);
                open.first[class] = number;
            } else if operation.ret < self.operations[open.first[class] as usize].ret {
                open.first[class] = number;
            }
            if self.effects[class] == Effect::Overwrites {
                if operation.invoke < self.now.overwritten {
                    open.hidden = open.hidden.max(operation.invoke + 1);
                } else {
                    open.has_unhidden = true;
                }
            }
        }
        for slot in self.observers.without(&self.now.taken).iter() {
            let class = self.operations[self.slot_operation[slot as usize] as usize].class;
            if open.listed_at[class as usize] != open.now {
                open.listed_at[class as usize] = open.now;
                open.classes.push(class);
            }
        }
    }

    /// True if an open operation can take effect in this state because of the state.
    fn is_needed(&mut self, state: u32) -> bool {
        for &class in &self.open.classes {
            if self.effects[class as usize] != Effect::Overwrites
                && self.space.step(state, class).is_some()
            {
                return true;
            }
        }
        for &class in &self.unknown_classes {
            let is_left = self.used[class as usize] < self.invoked[class as usize];
            if is_left
                && self.effects[class as usize] == Effect::Updates
                && (self.space.step(state, class)).is_some_and(|after| after != state)
            {
                return true;
            }
        }
        false
    }
}
