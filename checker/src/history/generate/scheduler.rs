//! Interleaves the operations of simulated clients.

use rand::RngExt;

/// A client's next step. `C` is a call, `R` its response.
#[derive(Debug)]
pub enum Turn<C, R> {
    /// The client is idle, and may [invoke](Scheduler::invoke) an operation.
    Invoke,
    /// The call takes effect. It ends here unless it gets a [response](Scheduler::respond).
    TakeEffect(C),
    /// The response arrives.
    Complete(R),
    /// The client is idle, and all operations were invoked.
    Wait,
}

/// Gives turns to clients at random. Each has one operation at a time.
#[derive(Debug)]
pub struct Scheduler<C, R = C> {
    /// The process of each client, and its next turn if it is busy.
    clients: Vec<(u32, Option<Turn<C, R>>)>,
    current: usize,
    busy: usize,
    operations_left: usize,
}

impl<C, R> Scheduler<C, R> {
    /// A scheduler for this many operations, with at least one client.
    pub fn new(clients: usize, operations: usize) -> Self {
        Self {
            clients: (0..clients.max(1) as u32).map(|it| (it, None)).collect(),
            current: 0,
            busy: 0,
            operations_left: operations,
        }
    }

    /// Chooses the current client. None once all operations have ended.
    pub fn turn(&mut self, rng: &mut impl RngExt) -> Option<Turn<C, R>> {
        let idle = match (self.operations_left, self.busy) {
            (0, 0) => return None,
            (0, _) => Turn::Wait,
            _ => Turn::Invoke,
        };
        self.current = rng.random_range(0..self.clients.len());
        let turn = self.clients[self.current].1.take();
        self.busy -= usize::from(turn.is_some());
        Some(turn.unwrap_or(idle))
    }

    /// The process of the current client.
    pub fn process(&self) -> u32 {
        self.clients[self.current].0
    }

    /// Begins a call, which takes effect on the current client's next turn.
    pub fn invoke(&mut self, call: C) {
        self.clients[self.current].1 = Some(Turn::TakeEffect(call));
        self.busy += 1;
        self.operations_left -= 1;
    }

    /// Sends a response, which arrives on the current client's next turn.
    pub fn respond(&mut self, response: R) {
        self.clients[self.current].1 = Some(Turn::Complete(response));
        self.busy += 1;
    }

    /// Replaces the process of the current client by a new one.
    pub fn crash(&mut self) {
        let count = self.clients.len() as u32;
        self.clients[self.current].0 += count;
    }
}
