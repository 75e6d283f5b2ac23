//! The stored runs of a campaign, and which one counts if a run was repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ordeal_checker::Verdict;
use ordeal_store::RunFolder;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::verdict::{Latency, Results};
use serde::Serialize;

/// The median and the 99th percentile of each function, in milliseconds.
pub type Quantiles = BTreeMap<String, (f64, f64)>;

/// The results of one run.
#[derive(Debug, Clone, Serialize)]
pub struct CampaignRun {
    pub number: usize,
    pub labels: BTreeMap<String, String>,
    pub seed: u64,
    pub run: String,
    pub verdict: Verdict,
    /// The verdict that the campaign expects.
    pub expected: Verdict,
    /// Whether a violation has the symptom that the campaign expects, if it names one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_symptom: Option<bool>,
    pub exit_code: u8,
    /// See [`known_in`](crate::findings::known_in). Only the command that runs the campaign sets it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<String>,
    /// False if the run has to be repeated: it was interrupted, or the harness failed.
    pub is_complete: bool,
    #[serde(skip)]
    pub plan: String,
    /// Digests of the uploaded files, without their paths, which can differ between shards.
    #[serde(skip)]
    pub build: BTreeSet<String>,
    pub ops: u64,
    /// Operations per second.
    pub rate: f64,
    /// The longest time without a successful operation, in seconds.
    pub outage: f64,
    /// With a `rate`, these count from the time at which an operation was due.
    pub latency: Quantiles,
    /// The same from request to answer, as in the run's report. Empty if the run did not store them.
    pub response_time: Quantiles,
    /// Seconds from the start of the clients until a violation was proven.
    pub caught_after: Option<f64>,
    /// The violation that was found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<String>,
    /// Versions of the system's packages.
    pub versions: BTreeMap<String, String>,
    /// The version that a server has reported.
    #[serde(skip)]
    pub server: Option<String>,
}

impl CampaignRun {
    pub fn is_as_expected(&self) -> bool {
        let is_excused = self.expected == Verdict::Valid && !self.known.is_empty();
        is_excused || (self.verdict == self.expected && self.has_symptom != Some(false))
    }

    /// Reads a finished run of a campaign. Returns `None` for any other run.
    pub fn read(folder: &RunFolder, mut record: RunRecord) -> Option<CampaignRun> {
        let mark = record.mark?;
        let results: Results = folder.read_json("results.json").ok()?;
        let figures = &results.figures;
        let quantiles = |by_function: &BTreeMap<String, Latency>| {
            let all = by_function.iter();
            all.map(|(f, it)| (f.clone(), (it.p50_ms, it.p99_ms)))
                .collect()
        };
        for own in ["ordeal", "ordeal-commit", "kernel"] {
            record.versions.remove(own);
        }
        let servers = Setup::read(folder.path()).and_then(|setup| setup.servers);
        Some(CampaignRun {
            number: mark.number,
            labels: mark.labels,
            seed: record.seed,
            run: folder.name(),
            verdict: results.verdict,
            expected: mark.expected,
            has_symptom: mark.symptom.map(|it| results.has_symptom(&it)),
            exit_code: results.exit_code,
            known: Vec::new(),
            is_complete: results.verdict == Verdict::Invalid
                || results.harness.ok && results.interrupted.is_none(),
            plan: mark.plan,
            build: record.digests.into_values().collect(),
            ops: figures.ops,
            rate: figures.rate,
            outage: figures.longest_outage_ms / 1e3,
            latency: quantiles(&figures.latency),
            response_time: quantiles(&figures.response_time),
            caught_after: results.first_proof_seconds(),
            found: results.finding(),
            versions: record.versions,
            server: servers.and_then(|it| it.deployed.into_values().next()),
        })
    }
}

/// The part of a campaign that is in a store.
#[derive(Default)]
pub struct Stored {
    pub runs: Vec<CampaignRun>,
    /// The number of planned runs.
    pub of: usize,
    pub other_campaigns: BTreeSet<String>,
}

impl Stored {
    pub fn read(store: &Path, name: &str) -> anyhow::Result<Stored> {
        let mut stored = Stored::default();
        for folder in ordeal_store::list(store)? {
            let Ok(record) = folder.read_json::<RunRecord>("run.json") else {
                continue;
            };
            let Some(mark) = &record.mark else { continue };
            if mark.campaign == name {
                stored.of = stored.of.max(mark.of);
                stored.runs.extend(CampaignRun::read(&folder, record));
            } else {
                stored.other_campaigns.insert(mark.campaign.clone());
            }
        }
        stored.runs = without_repeats(stored.runs);
        Ok(stored)
    }

    /// The number of planned runs without results.
    pub fn missing(&self) -> usize {
        let complete = self.runs.iter().filter(|run| run.is_complete);
        let numbers: BTreeSet<usize> = complete.map(|run| run.number).collect();
        self.of.saturating_sub(numbers.len())
    }
}

/// Keeps one run for each combination and seed. `runs` must be in the order of their start.
pub(crate) fn without_repeats(runs: Vec<CampaignRun>) -> Vec<CampaignRun> {
    let mut kept: Vec<CampaignRun> = Vec::new();
    let mut positions = BTreeMap::new();
    for run in runs {
        let at = *positions
            .entry((run.labels.clone(), run.seed))
            .or_insert(kept.len());
        match kept.get_mut(at) {
            None => kept.push(run),
            Some(earlier) if replaces(&run, earlier) => *earlier = run,
            Some(_) => {}
        }
    }
    kept
}

/// The first complete run counts until the test or the system changes, so that repeating a shard
/// cannot improve its results. An unexpected violation always counts.
fn replaces(later: &CampaignRun, earlier: &CampaignRun) -> bool {
    let has_changed = (&later.plan, &later.build, &later.versions)
        != (&earlier.plan, &earlier.build, &earlier.versions);
    let is_alarm = later.verdict == Verdict::Invalid && later.expected != Verdict::Invalid;
    !earlier.is_complete || later.is_complete && (has_changed || is_alarm)
}

/// A run with nothing but its outcome, for tests.
#[doc(hidden)]
pub fn finished(exit_code: u8, expected: Verdict) -> CampaignRun {
    CampaignRun {
        number: 1,
        labels: BTreeMap::new(),
        seed: 1,
        run: String::new(),
        verdict: match exit_code {
            0 => Verdict::Valid,
            1 => Verdict::Invalid,
            _ => Verdict::Unknown,
        },
        expected,
        has_symptom: None,
        exit_code,
        known: Vec::new(),
        is_complete: exit_code != 3,
        plan: String::new(),
        build: BTreeSet::new(),
        ops: 0,
        rate: 0.0,
        outage: 0.0,
        latency: BTreeMap::new(),
        response_time: BTreeMap::new(),
        caught_after: None,
        found: None,
        versions: BTreeMap::new(),
        server: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_run_counts_once_and_hides_no_violation() {
        for (codes, counted) in [
            ([0, 0], 0),
            ([3, 0], 0),
            ([0, 3], 0),
            ([1, 0], 1),
            ([0, 1], 1),
        ] {
            let kept = without_repeats(codes.map(|code| finished(code, Verdict::Valid)).into());
            assert_eq!((kept.len(), kept[0].exit_code), (1, counted), "{codes:?}");
        }
        let mut fixed = finished(0, Verdict::Valid);
        fixed.build.insert("new".into());
        assert!(replaces(&fixed, &finished(1, Verdict::Valid)));
    }
}
