//! Decides which source gets the next lab, and when. It has no clock and no threads.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::room::Load;

/// A trial costs its source this much when it begins, so that sources take turns from the start.
const DEPLOYMENT: Duration = Duration::from_secs(5);

/// Who asks for a lab, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A run that needs the machine to itself.
    Alone,
    /// Repetitions of a plan that has failed: to confirm, explain or retest it.
    Repeat,
    Shrink,
    Campaign,
    Basics,
    Sweep,
    Scenes,
    Episodes,
}

impl Source {
    /// True if it looks for new failures.
    pub(super) fn is_search(self) -> bool {
        !matches!(self, Source::Repeat | Source::Shrink | Source::Campaign)
    }

    /// The weight with which it shares the labs. Sources without one go first. The searches' weights follow the number of
    /// bugs that each finds first, which `.ci/series` counts.
    fn share(self) -> Option<u32> {
        match self {
            Source::Shrink | Source::Basics => Some(8),
            Source::Scenes => Some(6),
            Source::Episodes => Some(4),
            Source::Sweep => Some(2),
            Source::Alone | Source::Repeat | Source::Campaign => None,
        }
    }
}

#[derive(Debug)]
pub(super) struct Queue {
    labs: RangeInclusive<usize>,
    /// The most labs that may work now.
    width: usize,
    /// By their tickets, which count up.
    waiting: BTreeMap<u64, Source>,
    tickets: u64,
    /// By the number of their lab.
    working: BTreeMap<usize, Source>,
    spent: BTreeMap<Source, Duration>,
}

impl Queue {
    pub(super) fn new(labs: RangeInclusive<usize>) -> Queue {
        Queue {
            width: *labs.start(),
            labs,
            waiting: BTreeMap::new(),
            tickets: 0,
            working: BTreeMap::new(),
            spent: BTreeMap::new(),
        }
    }

    pub(super) fn join(&mut self, source: Source) -> u64 {
        self.tickets += 1;
        self.waiting.insert(self.tickets, source);
        self.tickets
    }

    pub(super) fn leave(&mut self, ticket: u64) {
        self.waiting.remove(&ticket);
    }

    fn rank(&self, source: Source) -> (Option<Duration>, Source) {
        let spent = self.spent.get(&source).copied().unwrap_or_default();
        (source.share().map(|share| spent / share), source)
    }

    /// The number of a free lab, if it is the turn of this ticket and there is room.
    pub(super) fn admit(&mut self, ticket: u64) -> Option<usize> {
        let (&first, &source) = self.waiting.iter().min_by_key(|it| self.rank(*it.1))?;
        let is_alone = self
            .working
            .values()
            .chain([&source])
            .any(|it| *it == Source::Alone);
        if first != ticket || self.working.len() >= if is_alone { 1 } else { self.width } {
            return None;
        }
        let lab = (0..self.width).find(|it| !self.working.contains_key(it))?;
        self.leave(ticket);
        self.working.insert(lab, source);
        *self.spent.entry(source).or_default() += DEPLOYMENT;
        Some(lab)
    }

    pub(super) fn release(&mut self, lab: usize, was_used: bool) {
        if let Some(source) = self.working.remove(&lab).filter(|_| !was_used) {
            *self.spent.entry(source).or_default() -= DEPLOYMENT;
        }
    }

    /// True if a source that has a lab should give it up.
    pub(super) fn should_yield(&self, source: Source) -> bool {
        self.working.len() > self.width
            || self
                .waiting
                .values()
                .any(|it| self.rank(*it) < self.rank(source))
    }

    /// Accounts for some time with a load.
    pub(super) fn pass(&mut self, time: Duration, load: Load) {
        for source in self.working.values() {
            *self.spent.entry(*source).or_default() += time;
        }
        let width = match load {
            Load::Light => self.width.max(self.working.len() + 1),
            Load::Right => self.width,
            Load::Full => self.working.len().saturating_sub(1),
        };
        self.width = width.clamp(*self.labs.start(), *self.labs.end());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labs_follow_the_load_and_go_to_the_most_urgent_source() {
        let mut queue = Queue::new(1..=3);
        let [search, shrink] = [Source::Episodes, Source::Shrink].map(|it| queue.join(it));
        assert_eq!(
            [search, shrink, search].map(|it| queue.admit(it)),
            [None, Some(0), None]
        );
        queue.pass(Duration::ZERO, Load::Light);
        assert_eq!(queue.admit(search), Some(1));
        assert!(!queue.should_yield(Source::Episodes));
        queue.pass(Duration::ZERO, Load::Full);
        assert!(queue.should_yield(Source::Episodes));
    }

    #[test]
    fn a_run_alone_waits_for_the_others_and_holds_them_up() {
        let mut queue = Queue::new(3..=3);
        let [first, second] = [(); 2].map(|()| queue.join(Source::Sweep));
        queue.admit(first);
        let alone = queue.join(Source::Alone);
        assert_eq!([alone, second].map(|it| queue.admit(it)), [None; 2]);
        queue.release(0, true);
        assert_eq!([alone, second].map(|it| queue.admit(it)), [Some(0), None]);
    }

    #[test]
    fn searches_share_one_lab_by_their_weights() {
        let (mut queue, sources) = (Queue::new(1..=1), [Source::Scenes, Source::Episodes]);
        let (mut tickets, mut turns) = (sources.map(|it| queue.join(it)), [0; 2]);
        for _ in 0..30 {
            let at = tickets
                .iter()
                .position(|it| queue.admit(*it).is_some())
                .unwrap();
            (tickets[at], turns[at]) = (queue.join(sources[at]), turns[at] + 1);
            queue.pass(Duration::from_secs(25), Load::Right);
            queue.release(0, true);
        }
        assert_eq!(turns, [18, 12]);
    }
}
