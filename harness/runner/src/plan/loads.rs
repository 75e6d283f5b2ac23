//! The clients of a workload, and the share of each.

use ordeal_system::generator::{self, Pace, Slot};
use ordeal_system::workload::{GeneratorContext, Load, Shared};

/// A workload and its slots. Each client of a run has a slot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PlannedLoad<'a> {
    pub load: &'a Load,
    pub number: usize,
    pub(super) first_slot: usize,
    pub(super) clients: usize,
    /// Number of clients of all workloads.
    pub(super) all_clients: usize,
    /// Number of clients that only read. They have the last slots.
    pub(super) readers: usize,
    pub(super) seed: u64,
}

impl<'a> PlannedLoad<'a> {
    pub(crate) fn slots(self) -> impl Iterator<Item = Slot> {
        (self.first_slot..self.first_slot + self.clients).map(move |number| Slot {
            number,
            of: self.all_clients,
        })
    }

    /// A slot's position among those of its workload.
    pub(crate) fn own_slot(self, slot: Slot) -> Slot {
        Slot {
            number: slot.number - self.first_slot,
            of: self.clients,
        }
    }

    /// The context of a slot's generator.
    pub(crate) fn context(self, slot: Slot, shared: &'a Shared) -> GeneratorContext<'a> {
        let slot = self.own_slot(slot);
        GeneratorContext {
            load: self.load,
            number: self.number,
            slot,
            seed: self.seed,
            read_only: slot.number + self.readers >= self.clients,
            shared,
        }
    }

    /// The schedule of a slot's operations, if the workload has a rate.
    pub(crate) fn pace(self, slot: Slot) -> Option<Pace> {
        let rate = self.load.rate?;
        let random = generator::random(self.seed, "pace", slot.number as u64);
        Some(Pace::new(rate.0, self.own_slot(slot), random))
    }

    /// The slot's share of the workload's operations.
    pub(crate) fn operations(self, slot: Slot) -> u64 {
        let Slot { number, of } = self.own_slot(slot);
        let share = |all: u64| all / of as u64 + u64::from((number as u64) < all % of as u64);
        self.load.operations.map_or(u64::MAX, share)
    }
}
