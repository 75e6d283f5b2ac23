//! A copy of the applied state of all groups, from which a backup is written.

use std::io::{self, Write};

use raft::SnapshotMeta;

use crate::state_machine::State;
use crate::storage::{BackupLayout, Identity};

/// It shares its memory with the originals, until those change.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    pub(super) identity: Identity,
    pub(super) groups: Vec<(SnapshotMeta, State)>,
}

impl Checkpoint {
    /// Announces the length of the archive, writes the archive, and returns its length.
    pub(crate) fn write_backup(
        &self,
        announce: impl FnOnce(u64) -> io::Result<()>,
        out: &mut impl Write,
    ) -> io::Result<u64> {
        let states = self.groups.iter();
        let states = states.map(|(meta, state)| (meta.clone(), state.encoded_len()));
        let layout = BackupLayout::new(&self.identity, states.collect());
        announce(layout.archive_len())?;
        layout.write(out, |group, mut out| {
            let (_, state) = &self.groups[group as usize];
            state.write_to(&mut out).map_err(io::Error::other)
        })?;
        Ok(layout.archive_len())
    }
}
