//! The messages of one direction of a connection that wait for their time.
//!
//! The relay goes on reading meanwhile, so the sender notices nothing, and delayed messages keep their distances.

use std::collections::VecDeque;
use std::time::Instant;

/// Beyond this size, the relay stops reading until some messages are due.
const BYTES_MAX: usize = 16 << 20;

/// Why a message waits.
pub(super) struct Delay {
    /// The ID of the rule. Its removal ends the delay.
    pub(super) rule: String,
    pub(super) until: Instant,
}

struct Waiting {
    message: Vec<u8>,
    /// None if it only waits behind others.
    delay: Option<Delay>,
}

#[derive(Default)]
pub(super) struct Backlog {
    waiting: VecDeque<Waiting>,
    bytes: usize,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes > BYTES_MAX
    }

    pub(super) fn push(&mut self, message: &[u8], delay: Option<Delay>) {
        self.bytes += message.len();
        let message = message.to_vec();
        self.waiting.push_back(Waiting { message, delay });
    }

    /// Takes the first message, unless it has to wait longer.
    pub(super) fn pop(&mut self, has_ended: impl Fn(&Delay) -> bool) -> Option<Vec<u8>> {
        if !self.waiting.front()?.delay.as_ref().is_none_or(has_ended) {
            return None;
        }
        let first = self.waiting.pop_front()?;
        self.bytes -= first.message.len();
        Some(first.message)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn messages_leave_in_their_order_and_each_at_its_own_time() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let delay = |seconds| Delay {
            rule: "late".into(),
            until: at(seconds),
        };
        let mut backlog = Backlog::default();
        backlog.push(b"a", Some(delay(2)));
        backlog.push(b"b", None);
        backlog.push(b"c", Some(delay(4)));

        let mut due_at = |seconds| {
            let due = std::iter::from_fn(|| backlog.pop(|delay| delay.until <= at(seconds)));
            String::from_utf8(due.flatten().collect()).unwrap()
        };
        assert_eq!([1, 2, 3, 4].map(&mut due_at), ["", "ab", "", "c"]);
        assert!(backlog.is_empty() && backlog.bytes == 0);
    }
}
