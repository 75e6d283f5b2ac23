//! What the peers of a node had committed when its data directory was new. See [`raft::Raft::set_floor`].

use std::path::Path;
use std::{fs, io};

use raft::{Index, Position, Term};
use serde::{Deserialize, Serialize};

use super::error::StorageError;
use super::identity::replace;
use crate::encoding::GroupId;
use crate::lineage::Lineage;

pub(super) const FILE: &str = "floors";

/// The last committed entry of each group.
pub(crate) type Commits = Vec<(Term, Index)>;

/// The answer of each peer. A new node may hear from several clusters, and only those of the one that it joins count.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Floors(Vec<(Lineage, Commits)>);

impl Floors {
    /// Clusters that have not chosen a lineage cannot be told apart, so they set no floor.
    pub(crate) fn add(&mut self, lineage: Option<Lineage>, commits: Commits) {
        if let Some(lineage) = lineage.filter(|it| *it != Lineage::FIRST) {
            self.0.push((lineage, commits));
        }
    }

    pub(crate) fn of(&self, lineage: Option<Lineage>, group: GroupId) -> Position {
        let answers = self.0.iter().filter(|it| Some(it.0) == lineage);
        let latest = answers.filter_map(|it| it.1.get(group as usize)).max();
        latest.map_or_else(Position::default, |&(term, index)| Position { index, term })
    }

    pub(crate) fn read(dir: &Path) -> Result<Self, StorageError> {
        let path = dir.join(FILE);
        match fs::read(&path).map(|text| serde_json::from_slice::<(Self, u32)>(&text)) {
            Ok(Ok((floors, checksum))) if floors.checksum() == checksum => Ok(floors),
            Ok(_) => Err(StorageError::damaged(&path, 0, "wrong checksum")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(StorageError::io("read", &path, error)),
        }
    }

    pub(crate) fn write(&self, dir: &Path) -> Result<(), StorageError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let text = serde_json::to_vec(&(self, self.checksum())).expect("floors have a JSON form");
        replace(&dir.join(FILE), &text)
    }

    fn checksum(&self) -> u32 {
        crc32c::crc32c(&serde_json::to_vec(self).expect("floors have a JSON form"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_answer_of_the_own_cluster_counts_and_damage_is_noticed() {
        let (dir, own) = (tempfile::tempdir().unwrap(), Some(Lineage::random()));
        let mut floors = Floors::read(dir.path()).unwrap();
        floors.add(own, vec![(3, 7)]);
        floors.add(own, vec![(2, 5)]);
        floors.add(Some(Lineage::random()), vec![(9, 9)]);
        floors.write(dir.path()).unwrap();
        assert_eq!(
            Floors::read(dir.path()).unwrap().of(own, 0),
            Position { index: 7, term: 3 }
        );

        let file = dir.path().join(FILE);
        fs::write(
            &file,
            fs::read_to_string(&file).unwrap().replace("[3,7]", "[3,6]"),
        )
        .unwrap();
        assert!(Floors::read(dir.path()).is_err());
    }
}
