//! The kinds of log lines that the passing runs of a system have, so that a failed run's other lines stand out.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};

use ordeal_checker::Verdict;
use ordeal_store::RunFolder;
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::Results;

use crate::report::folder::Folder;

/// This many of the nearest runs in the store are looked at, and this many of them are compared.
const RUNS_MAX: (usize, usize) = (60, 6);
const LOG_BYTES_MAX: u64 = 1 << 20;
const WORDS_MAX: usize = 24;

/// The first words of a line, without its times, numbers, addresses and IDs.
pub fn words(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split(|c: char| !c.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric));
    words.take(WORDS_MAX)
}

#[derive(Default)]
pub(super) struct UsualLines {
    kinds: HashSet<String>,
    pub(super) runs: usize,
}

impl UsualLines {
    /// Has no runs unless this one is invalid.
    pub(super) fn beside(folder: &Folder) -> UsualLines {
        let (mut usual, own) = (UsualLines::default(), folder.absolute());
        let store = own
            .parent()
            .filter(|_| folder.results.verdict == Verdict::Invalid);
        let mut runs: Vec<_> = store
            .into_iter()
            .flat_map(ordeal_store::list)
            .flatten()
            .enumerate()
            .collect();
        let position = runs.partition_point(|it| it.1.path() < own.as_path());
        runs.sort_by_key(|it| it.0.abs_diff(position));
        let has_passed = |run: &&RunFolder| {
            run.read_json::<RunRecord>("run.json")
                .is_ok_and(|it| it.system["name"] == folder.run.system["name"])
                && run.read_json::<Results>("results.json").is_ok_and(|it| {
                    !it.properties.is_empty()
                        && it.properties.iter().all(|it| it.verdict == Verdict::Valid)
                })
        };
        for run in runs
            .iter()
            .take(RUNS_MAX.0)
            .map(|it| &it.1)
            .filter(has_passed)
            .take(RUNS_MAX.1)
        {
            let logs = fs::read_dir(run.file("logs"))
                .into_iter()
                .flatten()
                .flatten();
            for log in logs
                .filter(|it| it.file_type().is_ok_and(|it| it.is_file()))
                .flat_map(|it| File::open(it.path()))
            {
                let lines = BufReader::new(log.take(LOG_BYTES_MAX))
                    .split(b'\n')
                    .map_while(Result::ok);
                usual
                    .kinds
                    .extend(lines.map(|it| words(&String::from_utf8_lossy(&it)).collect()));
            }
            usual.runs += 1;
        }
        usual
    }

    pub(super) fn lacks(&self, line: &str) -> bool {
        self.runs > 0 && !self.kinds.contains(&words(line).collect::<String>())
    }
}
