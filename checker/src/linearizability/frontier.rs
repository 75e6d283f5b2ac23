//! The second search: breadth-first, and kept simple so that it can confirm the results of the
//! others.
//!
//! The search walks through the history and keeps every possible configuration of the object: its
//! state, and the set of open operations that have taken effect. When an operation returns,
//! configurations in which it has not taken effect are dropped. If none is left, the history is not
//! linearizable. This relies only on the definition of linearizability, and prunes only duplicates.

use foldhash::fast::FixedState;
use hashbrown::{HashMap, HashSet};
use smallvec::SmallVec;

use super::state_space::{Answer, StateSpace, TimedOp};
use crate::budget::{Exhausted, Meter, heap_bytes, table_bytes, vec_bytes};
use crate::sort::Sort;

/// A state, and the open operations that have taken effect, sorted.
type Configuration = (u32, SmallVec<[u32; 6]>);

/// A step that led to a configuration: the number of the step before it, and the operation that
/// took effect.
type Step = (u32, u32);

/// The predecessor of the first step.
const START: u32 = u32::MAX;

/// Decides whether the operations, which are sorted by invocation, are linearizable.
pub(crate) fn search(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    meter: &mut Meter<'_>,
) -> Result<Answer, Exhausted> {
    let mut returns: Vec<u32> = (0..operations.len() as u32).collect();
    returns.retain(|&number| !operations[number as usize].is_open());
    returns.order_by_number(|&number| operations[number as usize].ret);
    let mut search = Search {
        space,
        operations,
        open: Vec::new(),
        steps: Vec::new(),
    };
    // Each configuration with the step that led to it first.
    let mut frontier = vec![((search.space.initial(), SmallVec::new()), START)];
    let mut invoked = 0;
    for &returning in &returns {
        let ret = operations[returning as usize].ret;
        while invoked < operations.len() && operations[invoked].invoke < ret {
            search.open.push(invoked as u32);
            invoked += 1;
        }
        frontier = search.advance(frontier, returning, meter)?;
        if frontier.is_empty() {
            return Ok(Answer::Stuck(returning));
        }
        search.open.retain(|&number| number != returning);
    }
    Ok(Answer::Linearizable(search.order(frontier[0].1)))
}

struct Search<'a> {
    space: &'a mut dyn StateSpace,
    operations: &'a [TimedOp],
    open: Vec<u32>,
    steps: Vec<Step>,
}

impl Search<'_> {
    /// All configurations after the return of this operation.
    fn advance(
        &mut self,
        frontier: Vec<(Configuration, u32)>,
        returning: u32,
        meter: &mut Meter<'_>,
    ) -> Result<Vec<(Configuration, u32)>, Exhausted> {
        let mut seen: HashSet<Configuration, FixedState> = HashSet::default();
        let mut next: HashMap<Configuration, u32, FixedState> = HashMap::default();
        let mut work = frontier;
        // Memory that the sets hold on the heap.
        let mut sets_bytes: usize = work.iter().map(|((_, taken), _)| heap_bytes(taken)).sum();
        while let Some(((state, mut taken), last_step)) = work.pop() {
            meter.step()?;
            sets_bytes -= heap_bytes(&taken);
            if let Ok(at) = taken.binary_search(&returning) {
                taken.remove(at);
                sets_bytes += heap_bytes(&taken);
                next.entry((state, taken)).or_insert(last_step);
                continue;
            }
            for &number in &self.open {
                let Err(at) = taken.binary_search(&number) else {
                    continue;
                };
                let class = self.operations[number as usize].class;
                let Some(state) = self.space.step(state, class) else {
                    continue;
                };
                let mut taken = taken.clone();
                taken.insert(at, number);
                let configuration = (state, taken);
                if !seen.contains(&configuration) {
                    if self.steps.len() == START as usize {
                        return Err(Exhausted::Memory);
                    }
                    sets_bytes += 2 * heap_bytes(&configuration.1);
                    seen.insert(configuration.clone());
                    work.push((configuration, self.steps.len() as u32));
                    self.steps.push((last_step, number));
                }
            }
            // The next configuration leads to at most this many others.
            let more = self.open.len();
            let bytes = table_bytes(seen.len() + more, seen.capacity(), seen.allocation_size())
                + table_bytes(next.len() + 1, next.capacity(), next.allocation_size())
                + vec_bytes(&work, more)
                + vec_bytes(&self.steps, more)
                + sets_bytes;
            meter.hold(bytes + self.space.memory_bytes())?;
        }
        Ok(next.into_iter().collect())
    }

    /// The operations in the order of the steps up to this one.
    fn order(&self, mut last_step: u32) -> Vec<u32> {
        let mut order = Vec::new();
        while let Some(&(before, number)) = self.steps.get(last_step as usize) {
            order.push(number);
            last_step = before;
        }
        order.reverse();
        order
    }
}
