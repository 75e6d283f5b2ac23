//! A matrix: a campaign of many runs, one for each combination of playbooks, values and seeds.
//!
//! ```yaml
//! name: nightly
//! playbooks: [quickstart.yaml]
//! seeds: 3
//! set: {clients: [10, 40]}
//! axes:
//!   reads:
//!     index: {}
//!     lease: {system: {use: raft-node, with: {reads: lease}}}
//!   faults:
//!     none: {faults: []}
//!     standard: {faults: standard}
//! ```
//!
//! The list of runs depends only on the file and the first seed. Each shard of a campaign computes
//! the same list and takes its part of it, without any coordination.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use ordeal_checker::Verdict;
use ordeal_system::workload::Load;
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::scalar;
use ordeal_yaml::source::{Source, Step, YamlError};
use ordeal_yaml::units::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de};

use super::faults::Faults;
use super::lint::{NAME_RULE, is_valid_name};
use super::named::find;
use super::{Expect, Loaded, Playbook, Scalar, SystemRef, Time, Tolerance, load, rows};

/// Limit for the combinations of a matrix, not counting seeds.
const COMBINATIONS_MAX: usize = 2_000;

const CELLS_MAX: usize = 100_000;

/// A campaign: playbooks, and the values to combine them with.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Matrix {
    /// A short name. `ordeal runs --campaign NAME` lists the runs of the campaign.
    pub name: String,
    /// The purpose of this campaign.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
    /// The playbooks to run in every combination: paths relative to this file, or names of playbooks
    /// that come with ordeal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub playbooks: Vec<String>,
    /// Single runs, besides the combinations. Each is repeated with all seeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<SingleRun>,
    /// Files whose `playbooks` and `runs` are added to these: paths relative to this file, in which a
    /// part `*` stands for any name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rows: Vec<String>,
    /// Lists of values for the playbooks' parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, Vec<Scalar>>,
    /// Variants of the playbooks. Each combination has one variant of each axis.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub axes: BTreeMap<String, BTreeMap<String, Variant>>,
    /// The number of seeds for each combination, or a list of seeds.
    #[serde(default)]
    pub seeds: Seeds,
    /// The expected verdict of every combination: `valid`, or `invalid` if the runs must find a bug.
    #[serde(default = "valid")]
    #[schemars(with = "String")]
    pub verdict: Verdict,
}

fn valid() -> Verdict {
    Verdict::Valid
}

/// A run of one playbook, with an expected verdict of its own.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SingleRun {
    /// A path relative to this file, or the name of a playbook that comes with ordeal.
    pub playbook: String,
    /// Values for the playbook's parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, Scalar>,
    /// Descriptions of this run, for the campaign's table.
    pub labels: BTreeMap<String, String>,
    /// The expected verdict: `valid` or `invalid`.
    #[serde(default = "valid")]
    #[schemars(with = "String")]
    pub verdict: Verdict,
    /// With `verdict: invalid`, a regular expression that a violation must match. It is tried on
    /// `ID: EXPLANATION`, such as `lost: …` or `crash: …`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub symptom: Option<String>,
}

/// Changes to a playbook. Each key replaces the playbook's own. Replacing the workloads or the
/// faults also removes the coverage expected of them.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Variant {
    /// Values for the playbook's parameters.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, Scalar>,
    /// The system under test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system: Option<SystemRef>,
    /// The number of nodes in the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<usize>,
    /// The number of nodes that form the initial cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub founders: Option<usize>,
    /// The duration of each part of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// The operations that clients send.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workloads: Option<Vec<Load>>,
    /// The faults and their schedules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults: Option<Faults>,
    /// The maximum number of faults at the same time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults_at_once: Option<usize>,
    /// The coverage that the run needs, merged with the playbook's by key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect: Option<Expect>,
    /// The expected verdict, in place of the campaign's.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub verdict: Option<Verdict>,
}

/// `3`, or `[7, 8, 21]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Seeds {
    /// This many seeds, counted up from the first.
    Count(u64),
    List(Vec<u64>),
}

impl Default for Seeds {
    fn default() -> Self {
        Seeds::Count(1)
    }
}

impl Seeds {
    fn starting_at(&self, first: u64) -> Vec<u64> {
        match self {
            Seeds::Count(count) => (0..*count).map(|at| first.wrapping_add(at)).collect(),
            Seeds::List(seeds) => seeds.clone(),
        }
    }
}

impl<'de> Deserialize<'de> for Seeds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct CountOrList;
        impl<'de> de::Visitor<'de> for CountOrList {
            type Value = Seeds;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(
                    f,
                    "a number of seeds from 1 to {CELLS_MAX}, or a list of seeds"
                )
            }

            fn visit_u64<E: de::Error>(self, count: u64) -> Result<Seeds, E> {
                if (1..=CELLS_MAX as u64).contains(&count) {
                    return Ok(Seeds::Count(count));
                }
                Err(E::invalid_value(de::Unexpected::Unsigned(count), &self))
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Seeds, E> {
                let numbers = scalar::items(text).map(|item| scalar::number(item)?.as_u64());
                match numbers.collect::<Option<Vec<u64>>>().as_deref() {
                    Some([count]) if !text.contains(',') => self.visit_u64(*count),
                    Some(seeds @ [_, ..]) => Ok(Seeds::List(seeds.to_vec())),
                    _ => Err(E::invalid_value(de::Unexpected::Str(text), &self)),
                }
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, seq: A) -> Result<Seeds, A::Error> {
                let seeds = Vec::<u64>::deserialize(de::value::SeqAccessDeserializer::new(seq))?;
                if seeds.is_empty() {
                    return Err(de::Error::custom("expected at least one seed"));
                }
                Ok(Seeds::List(seeds))
            }
        }
        deserializer.deserialize_any(CountOrList)
    }
}

/// One run of a campaign.
#[derive(Debug, Clone)]
pub struct Cell {
    /// Its position in the campaign, from 1.
    pub number: usize,
    /// The values that distinguish this run, by axis or parameter, without the seed.
    pub labels: BTreeMap<String, String>,
    pub loaded: Loaded,
    pub expected: Verdict,
    /// See [`SingleRun::symptom`].
    pub symptom: Option<String>,
    pub seed: u64,
}

/// A matrix and its source text.
#[derive(Debug)]
pub struct LoadedMatrix {
    pub matrix: Matrix,
    source: Source,
    /// The files that it names under `rows`.
    collected: Vec<LoadedMatrix>,
}

/// Reads a matrix and the files of its rows.
pub fn read(file: &Path) -> Result<LoadedMatrix, YamlError> {
    let mut loaded = parse(Source::read(&find(file)?)?)?;
    let folder = loaded.source.file.parent().unwrap_or(Path::new(""));
    for (index, pattern) in loaded.matrix.rows.iter().enumerate() {
        let at = Cursor::root(&loaded.source).join("rows").join(index);
        for file in at.check(rows::files(folder, pattern))? {
            loaded.collected.push(parse(rows::read(&file)?)?);
        }
    }
    Ok(loaded)
}

fn parse(source: Source) -> Result<LoadedMatrix, YamlError> {
    let matrix: Matrix = source.parse()?;
    let root = Cursor::root(&source);
    if !is_valid_name(&matrix.name) {
        return Err(root.join("name").error(NAME_RULE));
    }
    if matrix.playbooks.is_empty() && matrix.runs.is_empty() && matrix.rows.is_empty() {
        let message = "expected at least one playbook";
        return Err(root.join("playbooks").error(message));
    }
    let check_verdict = |verdict: Verdict, at: &Cursor| match verdict {
        Verdict::Unknown => Err(at.join("verdict").error("expected `valid` or `invalid`")),
        _ => Ok(()),
    };
    check_verdict(matrix.verdict, &root)?;
    for (index, single) in matrix.runs.iter().enumerate() {
        let at = root.join("runs").join(index);
        check_verdict(single.verdict, &at)?;
        if let Some(symptom) = &single.symptom {
            let at = at.join("symptom");
            if single.verdict != Verdict::Invalid {
                return Err(at.error("a symptom needs `verdict: invalid`"));
            }
            let compiled = regex_lite::Regex::new(symptom);
            compiled.map_err(|why| at.error(format!("invalid regular expression: {why}")))?;
        }
    }
    for (axis, variants) in &matrix.axes {
        for (label, variant) in variants {
            let at = root.join("axes").join(axis.as_str()).join(label.as_str());
            check_verdict(variant.verdict.unwrap_or(matrix.verdict), &at)?;
        }
    }
    Ok(LoadedMatrix {
        matrix,
        source,
        collected: Vec::new(),
    })
}

/// The runs of `ordeal run A B --repeat N`: every playbook with every seed.
pub fn repeated(loaded: Vec<Loaded>, first_seed: u64, times: u64) -> Vec<Cell> {
    let several = loaded.len() > 1;
    let combinations = loaded.into_iter().map(|loaded| {
        let name = loaded.playbook.name.clone();
        let labels = several.then(|| ("playbook".to_owned(), name));
        (labels.into_iter().collect(), loaded, Verdict::Valid, None)
    });
    let seeds = Seeds::Count(times).starting_at(first_seed);
    numbered(combinations.collect(), &seeds)
}

/// The labels of a combination, its playbook, the expected verdict, and its symptom.
type Combination = (BTreeMap<String, String>, Loaded, Verdict, Option<String>);

fn numbered(mut combinations: Vec<Combination>, seeds: &[u64]) -> Vec<Cell> {
    // Runs with the same labels and seed count as one, but different playbooks can have the same name.
    let mut seen = BTreeMap::new();
    for (labels, ..) in &mut combinations {
        let count = seen.entry(labels.clone()).or_insert(0);
        *count += 1;
        if *count > 1 {
            labels.insert("namesake".into(), count.to_string());
        }
    }
    let mut cells = Vec::with_capacity(combinations.len() * seeds.len());
    // The outer loop is over seeds, so that an interrupted campaign has covered all combinations
    // about equally.
    for seed in seeds {
        for (labels, loaded, expected, symptom) in &combinations {
            cells.push(Cell {
                number: cells.len() + 1,
                labels: labels.clone(),
                loaded: loaded.clone(),
                expected: *expected,
                symptom: symptom.clone(),
                seed: *seed,
            });
        }
    }
    cells
}

/// A combination of values, one for each axis and parameter.
#[derive(Debug, Clone, Default)]
struct Choice<'a> {
    labels: BTreeMap<String, String>,
    set: BTreeMap<String, String>,
    variants: Vec<(Vec<Step>, &'a Variant)>,
}

impl LoadedMatrix {
    /// True if the matrix lists its seeds.
    pub fn fixes_seeds(&self) -> bool {
        matches!(self.matrix.seeds, Seeds::List(_))
    }

    /// Its own file, and those of its rows.
    fn files(&self) -> impl Iterator<Item = &LoadedMatrix> {
        std::iter::once(self).chain(&self.collected)
    }

    /// The single runs of all its files.
    pub fn runs(&self) -> Vec<SingleRun> {
        self.files().flat_map(|it| it.matrix.runs.clone()).collect()
    }

    /// All runs of the matrix, in order. `set` applies to each of them.
    pub fn cells(
        &self,
        set: &BTreeMap<String, String>,
        first_seed: u64,
    ) -> Result<Vec<Cell>, YamlError> {
        let choices = self.choices(set)?;
        let seeds = self.matrix.seeds.starting_at(first_seed);
        let playbooks = self.entries(|it| &it.playbooks);
        let runs = self.entries(|it| &it.runs);
        let combinations = choices.len() * playbooks.len() + runs.len();
        if combinations > COMBINATIONS_MAX || combinations * seeds.len() > CELLS_MAX {
            let message = format!(
                "{combinations} combinations with {} seeds; the maximum is {COMBINATIONS_MAX} \
                 combinations and {CELLS_MAX} runs",
                seeds.len()
            );
            return Err(self.source.error(&["axes".into()], message));
        }
        let mut all = Vec::with_capacity(combinations);
        for &(source, at, name) in &playbooks {
            for choice in &choices {
                let here = ["playbooks".into(), at.into()];
                let loaded = self.apply(source, &here, name, choice)?;
                let mut labels = choice.labels.clone();
                if playbooks.len() > 1 {
                    labels.insert("playbook".into(), loaded.playbook.name.clone());
                }
                let own = choice.variants.iter().rev().find_map(|(_, it)| it.verdict);
                all.push((labels, loaded, own.unwrap_or(self.matrix.verdict), None));
            }
        }
        for (source, at, single) in runs {
            let choice = Choice {
                set: as_text(&single.set).chain(set.clone()).collect(),
                ..Choice::default()
            };
            let here = ["runs".into(), at.into(), "playbook".into()];
            let loaded = self.apply(source, &here, &single.playbook, &choice)?;
            all.push((
                single.labels.clone(),
                loaded,
                single.verdict,
                single.symptom.clone(),
            ));
        }
        Ok(numbered(all, &seeds))
    }

    /// The entries of a list in all its files, each with its file and its position there.
    fn entries<T>(&self, list: fn(&Matrix) -> &Vec<T>) -> Vec<(&Source, usize, &T)> {
        let entries = self.files().flat_map(|file| {
            let entries = list(&file.matrix).iter().enumerate();
            entries.map(|(at, entry)| (&file.source, at, entry))
        });
        entries.collect()
    }

    /// All combinations of the axes and parameters.
    fn choices(&self, set: &BTreeMap<String, String>) -> Result<Vec<Choice<'_>>, YamlError> {
        let mut choices = vec![Choice {
            set: set.clone(),
            ..Choice::default()
        }];
        for (name, values) in &self.matrix.set {
            let path = ["set".into(), name.as_str().into()];
            choices = self.product(&choices, values, &path, |choice, value| {
                choice.labels.insert(name.clone(), value.to_string());
                choice.set.insert(name.clone(), value.to_string());
            })?;
        }
        for (axis, variants) in &self.matrix.axes {
            let path = ["axes".into(), axis.as_str().into()];
            let variants: Vec<_> = variants.iter().collect();
            choices = self.product(&choices, &variants, &path, |choice, &(label, variant)| {
                choice.labels.insert(axis.clone(), label.clone());
                choice.set.extend(as_text(&variant.set));
                let path = ["axes", axis, label].map(Step::from);
                choice.variants.push((path.to_vec(), variant));
            })?;
        }
        Ok(choices)
    }

    /// Combines every choice with every value of another axis.
    fn product<'a, V>(
        &self,
        choices: &[Choice<'a>],
        values: &[V],
        path: &[Step],
        add: impl Fn(&mut Choice<'a>, &V),
    ) -> Result<Vec<Choice<'a>>, YamlError> {
        if values.is_empty() {
            return Err(self.source.error(path, "expected at least one value"));
        }
        if choices.len() * values.len() > COMBINATIONS_MAX {
            let message = format!("more than {COMBINATIONS_MAX} combinations");
            return Err(self.source.error(path, message));
        }
        let mut product = Vec::new();
        for choice in choices {
            for value in values {
                let mut choice = choice.clone();
                add(&mut choice, value);
                product.push(choice);
            }
        }
        Ok(product)
    }

    /// Loads the playbook that `source` names `here`, and applies a combination to it.
    fn apply(
        &self,
        source: &Source,
        here: &[Step],
        name: &str,
        choice: &Choice<'_>,
    ) -> Result<Loaded, YamlError> {
        let file = source.file.with_file_name(name);
        let file = if file.is_file() {
            &file
        } else {
            Path::new(name)
        };
        let mut loaded = load(file, &choice.set).map_err(|error| nested(source, here, &error))?;
        let Some((last, _)) = choice.variants.last() else {
            return Ok(loaded);
        };
        for (_, variant) in &choice.variants {
            variant.change(&mut loaded.playbook);
            if variant.workloads.is_some() {
                let folder = self.source.file.parent().unwrap_or(Path::new(""));
                super::programs::anchor(&mut loaded.playbook.workloads, folder);
            }
        }
        let checked = loaded.written_again();
        checked.map_err(|error| nested(&self.source, last, &error))
    }
}

/// An error in a playbook after the matrix has changed it.
fn nested(source: &Source, path: &[Step], error: &YamlError) -> YamlError {
    let message = "the resulting playbook has an error".to_owned();
    source.at(source.place(path), message, Some(error.to_string()))
}

fn as_text(set: &BTreeMap<String, Scalar>) -> impl Iterator<Item = (String, String)> {
    set.iter().map(|(name, it)| (name.clone(), it.to_string()))
}

impl Variant {
    fn change(&self, playbook: &mut Playbook) {
        fn put<T: Clone>(slot: &mut T, value: Option<&T>) {
            if let Some(value) = value {
                slot.clone_from(value);
            }
        }
        put(&mut playbook.system, self.system.as_ref());
        put(&mut playbook.nodes, self.nodes.as_ref());
        playbook.founders = self.founders.or(playbook.founders);
        put(&mut playbook.time, self.time.as_ref());
        put(&mut playbook.workloads, self.workloads.as_ref());
        put(&mut playbook.faults, self.faults.as_ref());
        put(&mut playbook.faults_at_once, self.faults_at_once.as_ref());
        let own = self.expect.clone().unwrap_or_default();
        let expect = &mut playbook.expect;
        if self.workloads.is_some() || !own.ok.is_empty() {
            expect.ok = own.ok;
        }
        if self.faults.is_some() || !own.faults.is_empty() {
            expect.faults = own.faults;
        }
        if self.faults.is_some() || own.failovers.is_some() {
            expect.failovers = own.failovers;
        }
        expect.recovery = own.recovery.or(expect.recovery);
        expect.outage = own.outage.or(expect.outage);
        expect.available = own.available.or(expect.available.take());
        expect.errors.extend(own.errors);
        expect.client_restarts = own.client_restarts.or(expect.client_restarts);
        expect.clock_uncertainty = own.clock_uncertainty.or(expect.clock_uncertainty);
        if !own.assertions.is_empty() {
            expect.assertions = own.assertions;
        }
        if own.crashes == Tolerance::Allowed {
            expect.crashes = Tolerance::Allowed;
        }
        if own.unrecovered == Tolerance::Allowed {
            expect.unrecovered = Tolerance::Allowed;
        }
    }
}

impl Cell {
    /// The planned duration, without setup and checking.
    pub fn planned(&self) -> Span {
        self.loaded.playbook.time.total()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_list_of_seeds_is_an_error() {
        assert!(ordeal_yaml::parse::<Seeds>("[7]").is_ok());
        assert!(ordeal_yaml::parse::<Seeds>("[]").is_err());
    }

    #[test]
    fn a_variant_can_allow_crashes_and_uncertain_clocks() {
        let text = "expect: {crashes: allowed, clock_uncertainty: 1s}";
        let variant: Variant = ordeal_yaml::parse(text).unwrap();
        let mut loaded = load(Path::new("quickstart"), &BTreeMap::new()).unwrap();
        variant.change(&mut loaded.playbook);
        let expect = loaded.playbook.expect.without_coverage();
        assert_eq!(expect.crashes, Tolerance::Allowed);
        assert!(expect.clock_uncertainty.is_some());
    }
}
