//! Compressed sparse rows: a short list of numbers for each row, in two flat arrays.

/// Pairs of a row and an item, not grouped yet.
pub(crate) type Pairs = Vec<(u32, u32)>;

#[derive(Debug, Default)]
pub(crate) struct Rows {
    /// By row: the start of its items. One more entry marks the end of the last row.
    starts: Vec<u32>,
    items: Vec<u32>,
}

impl Rows {
    /// Groups pairs of a row and an item by row. The items of a row keep their order.
    pub(crate) fn new(rows: usize, pairs: &[(u32, u32)]) -> Self {
        Self::from_parts(rows, &[pairs])
    }

    /// Groups the pairs of several slices.
    pub(crate) fn from_parts(rows: usize, parts: &[impl AsRef<[(u32, u32)]>]) -> Self {
        Self::grouped(rows, || parts.iter().flat_map(AsRef::as_ref).copied())
    }

    /// Groups pairs of an item and a row.
    pub(crate) fn transposed(rows: usize, pairs: &[(u32, u32)]) -> Self {
        Self::grouped(rows, || pairs.iter().map(|&(item, row)| (row, item)))
    }

    fn grouped<I: Iterator<Item = (u32, u32)>>(rows: usize, pairs: impl Fn() -> I) -> Self {
        // While items are inserted, `starts[row + 1]` is the position of the row's next item.
        let mut starts = vec![0_u32; rows + 2];
        for (row, _) in pairs() {
            starts[row as usize + 2] += 1;
        }
        for row in 2..rows + 2 {
            starts[row] += starts[row - 1];
        }
        let mut items = vec![0; starts[rows + 1] as usize];
        for (row, item) in pairs() {
            let at = &mut starts[row as usize + 1];
            items[*at as usize] = item;
            *at += 1;
        }
        starts.pop();
        Self { starts, items }
    }

    /// Sorts the items of each row.
    pub(crate) fn sorted(mut self) -> Self {
        for row in self.starts.windows(2) {
            self.items[row[0] as usize..row[1] as usize].sort_unstable();
        }
        self
    }

    /// Bytes of memory for this many rows and items.
    pub(crate) fn bytes(rows: usize, items: usize) -> usize {
        size_of::<u32>() * (rows + 2 + items)
    }

    /// The number of rows.
    pub(crate) fn len(&self) -> usize {
        self.starts.len().saturating_sub(1)
    }

    pub(crate) fn item_count(&self) -> usize {
        self.items.len()
    }

    /// The items of a row.
    pub(crate) fn row(&self, row: u32) -> &[u32] {
        let (start, end) = (self.starts[row as usize], self.starts[row as usize + 1]);
        &self.items[start as usize..end as usize]
    }

    /// True if any row has more than one item.
    pub(crate) fn branches(&self) -> bool {
        self.starts.windows(2).any(|pair| pair[1] - pair[0] > 1)
    }

    /// Bytes of memory held.
    pub(crate) fn memory(&self) -> usize {
        4 * (self.starts.capacity() + self.items.capacity())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_keep_their_order_within_a_row() {
        let parts = [vec![(2, 7), (0, 1)], vec![], vec![(2, 5), (3, 9), (2, 7)]];
        let rows = Rows::from_parts(4, &parts);
        let all: Vec<&[u32]> = (0..4).map(|row| rows.row(row)).collect();
        assert_eq!(all, [&[1][..], &[], &[7, 5, 7], &[9]]);
        assert_eq!((rows.len(), rows.item_count()), (4, 5));
        assert!(rows.branches() && !Rows::new(2, &[(0, 1), (1, 1)]).branches());
        assert_eq!(Rows::new(0, &[]).len(), 0);
    }
}
