//! The elements of sets and logs, and the keys of multi-registers, as numbers.
//!
//! A history may contain thousands of reads with thousands of elements each. Every distinct element
//! is kept once, so that a read takes four bytes for each of its elements.

use std::sync::{Mutex, MutexGuard, PoisonError};

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use serde_json::Value;

/// Distinct elements, numbered. Threads share them, so the numbers depend on timing: reports must
/// not depend on the order of the numbers.
#[derive(Debug, Default)]
pub(crate) struct Elements(Mutex<Interned>);

#[derive(Debug, Default)]
struct Interned {
    numbers: HashMap<Value, u32, FixedState>,
    values: Vec<Value>,
    /// A cache of the numbers of small integers, which is faster than hashing them.
    small: Vec<Option<u32>>,
}

impl Interned {
    fn integer(&mut self, integer: u64) -> u32 {
        const SMALL_MAX: u64 = 1 << 18;
        if integer >= SMALL_MAX {
            return self.number(&integer.into());
        }
        let at = integer as usize;
        if at >= self.small.len() {
            self.small.resize(at + 1, None);
        }
        let number = self.small[at].unwrap_or_else(|| self.number(&integer.into()));
        *self.small[at].insert(number)
    }

    fn number(&mut self, value: &Value) -> u32 {
        if let Some(&number) = self.numbers.get(value) {
            return number;
        }
        let number = u32::try_from(self.values.len()).expect("fewer than 2^32 elements");
        self.numbers.insert(value.clone(), number);
        self.values.push(value.clone());
        number
    }
}

impl Elements {
    pub(crate) fn number(&self, value: &Value) -> u32 {
        self.lock().number(value)
    }

    pub(crate) fn numbers(&self, values: &[Value]) -> Vec<u32> {
        let mut interned = self.lock();
        values.iter().map(|it| interned.number(it)).collect()
    }

    /// Reads the JSON text of a list into a buffer of numbers, without allocating its elements.
    /// Returns false if the text is not a list of integers.
    pub(crate) fn number_list(&self, text: &[u8], numbers: &mut Vec<u32>) -> bool {
        numbers.clear();
        let mut interned = self.lock();
        each_integer(text, |it| numbers.push(interned.integer(it))).is_some()
    }

    pub(crate) fn value(&self, number: u32) -> Value {
        self.lock().values[number as usize].clone()
    }

    /// The JSON text of an element.
    pub(crate) fn text(&self, number: u32) -> String {
        self.lock().values[number as usize].to_string()
    }

    /// The element with the least JSON text.
    pub(crate) fn least(&self, numbers: impl Iterator<Item = u32>) -> Option<u32> {
        numbers.min_by_key(|&it| self.text(it))
    }

    fn lock(&self) -> MutexGuard<'_, Interned> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A fast path for lists of small non-negative integers. None if the list has another element.
fn each_integer(text: &[u8], mut each: impl FnMut(u64)) -> Option<()> {
    const DIGITS_MAX: usize = 18;
    let inside = text.strip_prefix(b"[")?.strip_suffix(b"]")?;
    for item in inside.split(|&byte| byte == b',') {
        if !(1..=DIGITS_MAX).contains(&item.len()) || !item.iter().all(u8::is_ascii_digit) {
            return None;
        }
        each(
            item.iter()
                .fold(0, |it, digit| 10 * it + u64::from(digit - b'0')),
        );
    }
    Some(())
}

#[test]
fn the_text_of_a_list_gives_the_same_numbers_as_its_values() {
    let (elements, mut numbers) = (Elements::default(), Vec::new());
    let expected = elements.numbers(&[7, 0, 1 << 30, 7].map(Value::from));
    assert!(elements.number_list(b"[7,0,1073741824,7]", &mut numbers));
    assert_eq!(numbers, expected);
    for other in ["null", "3", "[1,-1]", "[1.0]", "[[1]]"] {
        assert!(
            !elements.number_list(other.as_bytes(), &mut numbers),
            "{other}"
        );
    }
}
