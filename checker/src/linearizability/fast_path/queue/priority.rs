//! Priority queues whose elements are unique and have different priorities, in O(n log n).
//!
//! # Method
//!
//! The presence of an element matters only to elements of lower priority: they cannot be taken
//! meanwhile. So the elements are placed by priority, the least first. Each is put as late as
//! possible and taken in the first gap in which no lesser element is present, which makes its
//! presence as short as possible. If there is no such gap, there is no order.

use super::super::{FreeGaps, Gaps, minimize};
use super::elements::Element;
use crate::objects::queue::Priority;
use crate::sort::Sort;

/// Places the elements, the least first. If there is no order, returns elements that contradict
/// each other.
pub(super) fn place<'a>(
    gaps: &Gaps,
    elements: &[Element<'a>],
) -> Result<Vec<Element<'a>>, Vec<Element<'a>>> {
    let mut elements = elements.to_vec();
    elements.order_by(|it| Priority(it.value).sort_key());
    place_sorted(gaps, &elements).map_err(|impossible| {
        let last = elements[impossible];
        let with_last = |lesser: &[Element<'a>]| [lesser, &[last]].concat();
        let lesser = elements[..impossible].to_vec();
        let lesser = minimize(lesser, |it| place_sorted(gaps, &with_last(it)).is_err());
        with_last(&lesser)
    })
}

/// If an element has no place, returns its number.
fn place_sorted<'a>(gaps: &Gaps, elements: &[Element<'a>]) -> Result<Vec<Element<'a>>, usize> {
    let mut elements = elements.to_vec();
    let mut free = FreeGaps::new(gaps.len);
    for (number, it) in elements.iter_mut().enumerate() {
        let last_put = gaps.last[it.put as usize];
        if let Some(take) = it.take {
            let (put, take) = (it.put as usize, take as usize);
            it.take_gap = free.find(gaps.first[take].max(gaps.first[put]));
            if it.take_gap > gaps.last[take] {
                return Err(number);
            }
        }
        it.put_gap = last_put.min(it.take_gap);
        free.occupy(it.put_gap + 1, it.take_gap.min(gaps.len));
    }
    Ok(elements)
}
