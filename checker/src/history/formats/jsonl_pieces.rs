//! Reads a long JSONL recording on several threads.
//!
//! Each thread scans a piece into a history of its own, up to the first line that is not ordinary.
//! The reader appends these histories and reads what is left, so the result and the errors are those
//! of one thread.

use std::io::{BufRead, Read};

use super::fields::Records;
use super::jsonl::{Reader, scan_lines};
use super::pieces::{self, PIECE_BYTES};
use crate::history::{History, Mapping, ReadError};

/// A shorter history is not worth a thread.
const OPS_MIN: u64 = 20_000;

#[derive(Default)]
pub(crate) struct Pieces {
    reader: Reader,
    batch_bytes: Option<usize>,
    bytes: Vec<u8>,
}

impl Pieces {
    pub(crate) fn new(mapping: &Mapping) -> Self {
        let mut pieces = Pieces::default();
        pieces.reader.records = Records::new(mapping);
        pieces
    }

    /// True if the history cannot be taken in parts.
    pub(crate) fn are_mapped(&self) -> bool {
        self.reader.records.are_mapped()
    }

    /// Appends some lines to a history. Returns false at the end of the input.
    pub(crate) fn advance(
        &mut self,
        input: &mut dyn BufRead,
        history: &mut History,
    ) -> Result<bool, ReadError> {
        self.bytes.clear();
        if self.reader.ops() >= OPS_MIN && !self.are_mapped() {
            let length = *self.batch_bytes.get_or_insert_with(pieces::batch_bytes);
            Read::take(&mut *input, length as u64).read_to_end(&mut self.bytes)?;
        }
        if self.bytes.is_empty() {
            return self.reader.advance(input, history);
        }
        read(&mut self.reader, &self.bytes, PIECE_BYTES, history).map(|()| true)
    }

    /// Completes the ops since the last call, which are all that the history has.
    pub(crate) fn finish_part(
        &mut self,
        history: &mut History,
        is_whole: bool,
    ) -> Result<(), ReadError> {
        self.reader.records.finish_part(history, is_whole)
    }
}

fn read(
    reader: &mut Reader,
    bytes: &[u8],
    piece_bytes: usize,
    history: &mut History,
) -> Result<(), ReadError> {
    // The first piece may continue a line.
    pieces::read(bytes, piece_bytes, scan_lines, |mut rest, scanned| {
        if let Some((part, length)) = scanned
            && history.append(&part).is_some()
        {
            reader.skip(part.len() as u64, history);
            rest = &rest[length..];
        }
        if !rest.is_empty() {
            reader.advance(&mut rest, history)?;
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn line(number: u32, random: &mut ChaCha8Rng) -> String {
        let (key, value) = (random.random_range(0..4), random.random_range(0..9));
        let index = if random.random_ratio(1, 9) { 0 } else { number };
        let head = format!(r#""index":{index},"time":{number},"#);
        let (head, rest) = match random.random_range(0..200) {
            0 => return "{".into(),
            1..5 => return String::new(),
            5..10 => ("", r#""f":"read""#.into()),
            10..15 => (&*head, r#""f":"write","value":{"a":1},"other":2"#.into()),
            15..50 => (&*head, format!(r#""f":"txn","value":[["r",{key},null]]"#)),
            50..90 => (&*head, format!(r#""f":"f{key}","error":"e{value}""#)),
            90..130 => (
                &*head,
                format!(r#""f":"f","node":"n{key}","revision":{value}"#),
            ),
            _ => (
                &*head,
                format!(r#""f":"f","key":"k{key}","value":[{value}]"#),
            ),
        };
        format!(r#"{{{head}"process":{key},"type":"ok",{rest}}}"#)
    }

    #[test]
    fn pieces_give_the_ops_and_the_errors_of_one_thread() {
        let mut outcomes = [0, 0];
        for seed in 0..200 {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            let lines: Vec<String> = (0..60).map(|it| line(it, &mut random)).collect();
            let text = lines.join("\n");
            let whole = |piece_bytes| {
                let (mut reader, mut history) = (Reader::default(), History::new());
                let mut chunks = text.as_bytes().chunks(2_000);
                chunks
                    .try_for_each(|it| read(&mut reader, it, piece_bytes, &mut history))
                    .and_then(|()| reader.advance(&mut &[][..], &mut history))
                    .map_err(|error| error.to_string())?;
                let ids = [history.key_column(), history.value_column()].concat();
                Ok::<_, String>((history.ops().collect::<Vec<_>>(), ids))
            };
            let expected = whole(text.len());
            assert_eq!(whole(random.random_range(0..900)), expected, "seed {seed}");
            outcomes[usize::from(expected.is_ok())] += 1;
        }
        assert!(outcomes.iter().all(|count| *count > 20), "{outcomes:?}");
    }
}
