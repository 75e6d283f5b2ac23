//! Invocations and returns in order of time.

use crate::linearizability::state_space::TimedOp;

/// The invocation or the return of an operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Event(u32);

impl Event {
    pub(crate) fn operation(self) -> u32 {
        self.0 >> 1
    }

    pub(crate) fn is_return(self) -> bool {
        self.0 & 1 == 1
    }
}

#[derive(Debug)]
pub(crate) struct Timeline {
    /// All events up to the last return.
    pub(crate) events: Vec<Event>,
    /// A small number for each operation that returns. Operations that overlap have different ones.
    pub(crate) slots: Vec<u16>,
    /// The number of slots: the largest number of operations that overlap.
    pub(crate) width: usize,
}

impl Timeline {
    /// The operations are sorted by invocation.
    pub(crate) fn new(operations: &[TimedOp]) -> Self {
        let numbered = operations.iter().zip(0_u64..);
        let returning = numbered.filter(|(it, _)| !it.is_open());
        let mut returns: Vec<u64> = Vec::with_capacity(operations.len());
        returns.extend(returning.map(|(it, number)| u64::from(it.ret) << 32 | number));
        returns.sort_unstable();
        let mut events = Vec::with_capacity(operations.len() + returns.len());
        let mut slots = vec![0_u16; operations.len()];
        let mut free: Vec<u16> = Vec::new();
        let mut width = 0;
        let mut invoked = 0;
        for packed in returns {
            let (ret, number) = ((packed >> 32) as u32, packed as u32);
            while invoked < operations.len() && operations[invoked].invoke < ret {
                events.push(Event((invoked as u32) << 1));
                if !operations[invoked].is_open() {
                    slots[invoked] = free.pop().unwrap_or_else(|| {
                        width += 1;
                        (width - 1) as u16
                    });
                }
                invoked += 1;
            }
            events.push(Event(number << 1 | 1));
            free.push(slots[number as usize]);
        }
        Timeline {
            events,
            slots,
            width,
        }
    }
}
