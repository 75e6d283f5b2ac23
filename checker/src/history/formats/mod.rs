//! One module for each file format. [`binary`], [`fields`], [`pieces`], [`scan`], [`sessions`] and
//! [`tuples`] are shared by several formats.

mod binary;
pub(super) mod bincode;
pub(crate) mod blocks;
pub(super) mod cobra;
mod dbcop;
pub(super) mod edn;
mod edn_lines;
pub(super) mod etcd;
mod fields;
mod fressian;
pub(super) mod jepsen;
pub(super) mod json;
pub mod jsonl;
pub(super) mod jsonl_pieces;
mod pieces;
pub(super) mod polysi;
mod scan;
mod sessions;
pub(super) mod table;
pub(super) mod text;
pub(super) mod tuples;

use std::io::{self, BufRead, Read};

/// The maximum size of unpacked text that is read into memory as a whole.
pub(super) const WHOLE_MAX: u64 = 4 << 30;

pub(super) fn whole(input: &mut dyn BufRead) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(WHOLE_MAX + 1).read_to_end(&mut bytes)? as u64 > WHOLE_MAX {
        let large = "only JSONL, EDN and blocks may be larger than 4 GiB";
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, large));
    }
    Ok(bytes)
}
