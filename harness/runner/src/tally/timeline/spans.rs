//! A set of periods that stays small, however many events it is made of.
//!
//! Events that are closer to each other than the *resolution* form one span. So the first and the last event of a span are
//! exact, and so is each pause that is at least as long as the resolution.

use std::ops::Range;

/// A shorter wait for an answer is latency.
pub(super) const RESOLUTION_NS: u64 = 100_000_000;

/// With more spans than this, the resolution doubles.
const SPANS_MAX: usize = 1_024;

/// It doubles at most this often, so that a pause of a second is never lost.
const DOUBLINGS_MAX: u32 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) start_ns: u64,
    pub(super) end_ns: u64,
    /// The number of its events.
    pub(super) count: u64,
}

impl Span {
    fn absorb(&mut self, later: &Span) {
        self.end_ns = self.end_ns.max(later.end_ns);
        self.count += later.count;
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Spans {
    /// In order of time. They do not touch each other.
    spans: Vec<Span>,
    doublings: u32,
}

impl Spans {
    /// Adds an event, which may be earlier than others. No pause is closed that contains one of the `marks`, which are in
    /// order of time.
    pub(super) fn add(&mut self, event: Range<u64>, marks: &[u64]) {
        let span = Span {
            start_ns: event.start,
            end_ns: event.end,
            count: 1,
        };
        let mut index = self.spans.partition_point(|it| it.start_ns <= event.start);
        if index > 0 && self.are_close(&self.spans[index - 1], &span, marks) {
            index -= 1;
            self.spans[index].absorb(&span);
        } else {
            self.spans.insert(index, span);
        }

        // A long event can reach many later spans.
        while let Some(next) = self.spans.get(index + 1)
            && self.are_close(&self.spans[index], next, marks)
        {
            let next = self.spans.remove(index + 1);
            self.spans[index].absorb(&next);
        }

        if self.spans.len() > SPANS_MAX && self.doublings < DOUBLINGS_MAX {
            self.coarsen(marks);
        }
    }

    fn are_close(&self, earlier: &Span, later: &Span, marks: &[u64]) -> bool {
        let pause_ns = later.start_ns.saturating_sub(earlier.end_ns);
        let next_mark = marks.get(marks.partition_point(|mark| *mark <= earlier.end_ns));
        pause_ns < RESOLUTION_NS << self.doublings
            && next_mark.is_none_or(|mark| *mark > later.start_ns)
    }

    fn coarsen(&mut self, marks: &[u64]) {
        self.doublings += 1;

        let mut joined: Vec<Span> = Vec::new();
        for span in std::mem::take(&mut self.spans) {
            match joined.last_mut() {
                Some(last) if self.are_close(last, &span, marks) => last.absorb(&span),
                _ => joined.push(span),
            }
        }
        self.spans = joined;
    }

    /// The spans that end at a time or later.
    pub(super) fn since(&self, time_ns: u64) -> &[Span] {
        &self.spans[self.spans.partition_point(|it| it.end_ns < time_ns)..]
    }

    /// The spans that touch a period, cut to that period.
    pub(super) fn within(&self, period: &Range<u64>) -> impl Iterator<Item = Range<u64>> + use<'_> {
        let Range { start, end } = *period;
        self.since(start)
            .iter()
            .take_while(move |span| span.start_ns <= end)
            .map(move |span| span.start_ns.max(start)..span.end_ns.min(end))
    }

    pub(super) fn last_ns(&self) -> Option<u64> {
        self.spans.last().map(|span| span.end_ns)
    }
}

/// Sorts periods, and joins those with at most `pause_ns` between them.
pub(super) fn join(
    periods: impl IntoIterator<Item = Range<u64>>,
    pause_ns: u64,
) -> Vec<Range<u64>> {
    let mut periods = Vec::from_iter(periods);
    periods.sort_by_key(|period| period.start);
    periods.dedup_by(|next, last| {
        let continues = next.start <= last.end.saturating_add(pause_ns);
        if continues {
            last.end = last.end.max(next.end);
        }
        continues
    });
    periods
}

/// The shortest period that contains some others.
pub(super) fn hull(periods: impl IntoIterator<Item = Range<u64>>) -> Option<Range<u64>> {
    periods
        .into_iter()
        .reduce(|one, other| one.start.min(other.start)..one.end.max(other.end))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    #[test]
    fn a_day_of_events_needs_few_spans_and_keeps_each_long_pause() {
        let mut spans = Spans::default();
        let pause = 3_000 * SECOND_NS..3_001 * SECOND_NS;
        let times = (0..86_400 * SECOND_NS).step_by(SECOND_NS as usize / 4);
        for time_ns in times.filter(|it| *it <= pause.start || *it >= pause.end) {
            spans.add(time_ns..time_ns, &[]);
        }

        let [before, after] = spans.since(0) else {
            panic!("{} spans", spans.since(0).len());
        };
        assert_eq!(before.end_ns..after.start_ns, pause);
        assert_eq!(before.count + after.count, 4 * 86_400 - 3);
    }

    #[test]
    fn events_are_counted_exactly_since_a_mark() {
        let mut spans = Spans::default();
        for time_ns in [1, 7, 5, 4, 9] {
            spans.add(time_ns..time_ns, &[5]);
        }

        let expected = Span {
            start_ns: 5,
            end_ns: 9,
            count: 3,
        };
        assert_eq!(spans.since(5), [expected]);
    }
}
