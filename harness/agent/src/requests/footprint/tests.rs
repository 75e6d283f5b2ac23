//! Takes over and gives back paths in a temporary folder.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::ledger::{Ledger, before_ordeal};
use super::obstacles::is_shared;
use super::{Footprint, PathAction, RemovalStage, SystemPaths};
use crate::requests::host::paths;

struct Site {
    top: tempfile::TempDir,
    ledger: Ledger,
    data: PathBuf,
    file: PathBuf,
}

impl Site {
    fn new() -> Self {
        let top = tempfile::tempdir().unwrap();
        let [home, data, file] = ["ordeal", "srv/my data", "etc/db.conf"]
            .map(|it| paths::resolve(top.path()).unwrap().join(it));
        Self {
            top,
            ledger: Ledger::open(home).unwrap(),
            data,
            file,
        }
    }

    /// Waits until the clock of the file system has moved on, as it has between two commands of a user.
    fn tick(&self) {
        let now = || {
            tempfile::tempfile_in(&self.top)
                .unwrap()
                .metadata()
                .unwrap()
                .modified()
                .unwrap()
        };
        let first = now();
        while now() == first {}
    }

    fn run(&self, action: PathAction) {
        let all = SystemPaths {
            folders: [paths::text(&self.data)].into(),
            files: [paths::text(&self.file)].into(),
            ..SystemPaths::default()
        };
        self.tick();
        if self
            .ledger
            .act(&all, PathAction::Claim)
            .unwrap()
            .refused
            .is_empty()
        {
            self.ledger.act(&all, action).unwrap();
            assert!(paths::entries(&self.data).unwrap().is_empty());
            for file in [&self.data.join("log"), &self.file] {
                paths::replace(file, 0o644, "ours").unwrap();
            }
            self.ledger.act(&all, PathAction::Adopt).unwrap();
        }
        self.tick();
    }

    fn uninstall(&self) -> Footprint {
        let mut done = self.ledger.remove(RemovalStage::Recorded).unwrap();
        assert!(done.blocked.is_empty());
        self.ledger
            .delete_own(&self.ledger.home, &mut done)
            .unwrap();
        done
    }

    fn contents(&self) -> BTreeSet<String> {
        paths::walk(self.top.path())
            .unwrap()
            .iter()
            .flat_map(|it| fs::read_to_string(&it.0))
            .collect()
    }
}

#[test]
fn uninstalling_does_what_the_list_says_and_restores_what_was_there() {
    let site = Site::new();
    paths::append(&site.data.join("table"), "rows").unwrap();
    paths::append(&site.file, "settings").unwrap();
    site.run(PathAction::Empty);
    site.run(PathAction::Empty);
    let (listed, done) = (site.ledger.list(&[]).unwrap(), site.uninstall());
    assert_eq!(
        listed.paths,
        [&site.file, &site.data].map(|it| paths::text(it))
    );
    assert_eq!((&done.restored, done.kept.len()), (&listed.paths, 0));
    assert_eq!(
        [site.data.join("table"), site.file.clone()].map(|it| paths::read(&it).unwrap()),
        ["rows", "settings"]
    );
    assert_eq!(site.contents().len(), 2);
}

#[test]
fn no_series_of_runs_and_uninstalls_loses_a_file_of_the_user() {
    let first = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
    for seed in first..first + 20 {
        let (site, mut random, mut theirs) =
            (Site::new(), StdRng::seed_from_u64(seed), BTreeSet::new());
        for step in 0..20 {
            let (text, away) = (
                format!("theirs {step}"),
                site.top.path().join(step.to_string()),
            );
            let mut replace = |old: &Path, new: &Path| {
                let _ = fs::rename(old, &away);
                paths::append(new, &text).unwrap();
                theirs.insert(text.clone());
            };
            match random.random_range(0..7) {
                0 => replace(&site.file, &site.file),
                1 => replace(&site.data, &site.data.join("table")),
                2 => {
                    _ = fs::rename(&site.data, &away)
                        .and(fs::rename(before_ordeal(&site.data), &site.data));
                }
                3 => _ = site.uninstall(),
                4 => site.run(PathAction::Keep),
                _ => site.run(PathAction::Empty),
            }
            assert!(
                theirs.is_subset(&site.contents()),
                "ORDEAL_SEED={seed}, step {step}"
            );
        }
    }
}

#[test]
fn folders_that_other_programs_need_are_shared() {
    for folder in "/ /data /usr/local /usr/lib /var/lib /dev/shm /proc/1 /srv/.ssh/db /var/lib/docker/x /run/ordeal /run/user".split(' ') {
        assert!(is_shared(Path::new(folder)), "{folder}");
    }
    for folder in
        "/data/db /usr/local/db /var/lib/db /dev/shm/db /var/lib/dockerish /var/lib/ordeal/etcd"
            .split(' ')
    {
        assert!(!is_shared(Path::new(folder)), "{folder}");
    }
}
