//! A column in which most rows are empty.

#[derive(Clone, Debug, Default)]
pub(super) struct Sparse<T> {
    pub(super) rows: Vec<u32>,
    pub(super) values: Vec<T>,
}

impl<T: Copy> Sparse<T> {
    pub(super) fn push(&mut self, row: usize, value: T) {
        self.rows.push(row as u32);
        self.values.push(value);
    }

    pub(super) fn get(&self, row: usize) -> Option<T> {
        self.rows
            .binary_search(&(row as u32))
            .ok()
            .map(|at| self.values[at])
    }

    /// The column for these of `len` rows, in their order.
    pub(super) fn selected(&self, rows: &[u32], len: usize) -> Self {
        let mut selected = Sparse {
            rows: Vec::new(),
            values: Vec::new(),
        };
        if self.rows.is_empty() {
            return selected;
        }
        let mut places = vec![u32::MAX; len];
        for (&row, place) in self.rows.iter().zip(0..) {
            places[row as usize] = place;
        }
        for (new, &old) in rows.iter().enumerate() {
            if let Some(&value) = self.values.get(places[old as usize] as usize) {
                selected.push(new, value);
            }
        }
        selected
    }

    pub(super) fn append(&mut self, other: &Sparse<T>, first_row: usize, map: impl Fn(&T) -> T) {
        let rows = other.rows.iter().map(|row| row + first_row as u32);
        self.rows.extend(rows);
        self.values.extend(other.values.iter().map(map));
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.rows.capacity() * 4 + self.values.capacity() * size_of::<T>()
    }
}
