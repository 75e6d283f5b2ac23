//! Finds the faults that a failure does not need, by delta debugging: it leaves out all of them, then halves, and so on down to
//! single ones. It only knows how many there are, and asks a predicate about the rest.

use std::ops::Range;

use anyhow::Result;

/// A failing run with a list of faults.
pub(super) trait Shrinkable {
    fn faults(&self) -> usize;

    /// Tries the run without each of these ranges of its faults, and keeps the first form that still fails. Returns the index of
    /// that range.
    fn remove_any(&mut self, gaps: &[Range<usize>]) -> Result<Option<usize>>;
}

/// Some neighbouring faults to leave out.
struct Gap {
    /// That of its round. The gap at the start of the list can be shorter.
    size: usize,
    range: Range<usize>,
}

pub(super) fn remove_faults(run: &mut impl Shrinkable) -> Result<()> {
    let mut removed = None;
    loop {
        let mut gaps = gaps_after(removed.as_ref(), run.faults());
        let ranges: Vec<_> = gaps.iter().map(|gap| gap.range.clone()).collect();
        match run.remove_any(&ranges)? {
            Some(index) => removed = Some(gaps.swap_remove(index)),
            None => return Ok(()),
        }
    }
}

/// The gaps that are still worth a run: the larger first, and the later first. Those before `removed` in this order have not failed.
fn gaps_after(removed: Option<&Gap>, faults: usize) -> Vec<Gap> {
    let mut gaps = Vec::new();
    let mut size = removed.map_or(faults, |gap| gap.size.min(faults));
    while size > 0 {
        let last_end = match removed {
            Some(gap) if gap.size == size => gap.range.start.min(faults),
            _ => faults,
        };
        for end in (1..=last_end).rev().step_by(size) {
            let range = end.saturating_sub(size)..end;
            // A run without any fault is only tried in the first round.
            if range.len() < faults || removed.is_none() {
                gaps.push(Gap { size, range });
            }
        }
        size /= 2;
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It fails while it has all the faults that it needs.
    struct Model {
        faults: Vec<usize>,
        needed: Vec<usize>,
    }

    impl Shrinkable for Model {
        fn faults(&self) -> usize {
            self.faults.len()
        }

        fn remove_any(&mut self, gaps: &[Range<usize>]) -> Result<Option<usize>> {
            let is_needless = |gap: &Range<usize>| {
                let mut removed = self.faults[gap.clone()].iter();
                removed.all(|fault| !self.needed.contains(fault))
            };
            let index = gaps.iter().position(is_needless);
            if let Some(index) = index {
                self.faults.drain(gaps[index].clone());
            }
            Ok(index)
        }
    }

    #[test]
    fn exactly_the_needed_faults_are_left_whichever_they_are() {
        for count in 0..=9 {
            for choice in 0..1_usize << count {
                let needed: Vec<usize> = (0..count).filter(|at| choice >> at & 1 == 1).collect();
                let mut run = Model {
                    faults: (0..count).collect(),
                    needed,
                };
                remove_faults(&mut run).unwrap();
                assert_eq!(run.faults, run.needed, "of {count}");
            }
        }
    }
}
