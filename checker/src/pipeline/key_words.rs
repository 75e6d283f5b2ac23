//! Keys that are one word of a longer value, such as a URL or a request, and that each operation may spell in its own way.

use hashbrown::{HashMap, HashSet};

use super::ambiguity::Ambiguity;
use super::questions::is_initial;
use crate::history::mapping::accesses::{self, ReadOrWrite, accesses, written_values};
use crate::history::mapping::{Kind, is_explained};
use crate::history::{History, Process, Type, ValueId};
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// A key is looked for among the first words of a value, which the first operations of a history show.
const WORDS_MAX: usize = 12;
const SAMPLE: usize = 200;

/// So many reads show how keys are spelt.
const READS_MIN: usize = 8;

/// The words of any value, with the names of its fields.
fn words(history: &History, value: ValueId) -> Vec<String> {
    let json = history.values().json(value);
    let words = json.split(|it| "\" /?&=,()[]{}".contains(it));
    words
        .map(|it| it.trim_start_matches(':'))
        .filter(|it| !matches!(*it, "" | "null"))
        .map(str::to_owned)
        .collect()
}

/// The number of an unknown field, and the position of a word in it.
type Place = (usize, usize);

/// The unknown fields of a history, in which keys may be hidden.
pub(super) struct Words<'a> {
    history: &'a History,
    fields: Vec<(&'a str, Vec<ValueId>)>,
    /// The first words, each with the function of its operation and its place.
    sample: Vec<(usize, Place, String)>,
}

impl<'a> Words<'a> {
    pub(super) fn of(history: &'a History) -> Self {
        let fields = history.ignored_fields().filter(|it| !is_explained(it));
        let fields: Vec<_> = fields.map(|it| (it, history.ignored_column(it))).collect();
        let invocations = (0..history.len()).filter(|row| history.row(*row).type_ == Type::Invoke);
        let mut sample = Vec::new();
        for row in invocations.take(SAMPLE) {
            for (field, (_, column)) in fields.iter().enumerate() {
                let words = words(history, column[row]).into_iter().zip(0..WORDS_MAX);
                sample
                    .extend(words.map(|(word, at)| (history.function_of(row), (field, at), word)));
            }
        }
        Words {
            history,
            fields,
            sample,
        }
    }

    /// For each place at which reads may name their keys: its field, and a column in which each such word has a number.
    pub(super) fn possible_keys(&self) -> impl Iterator<Item = (&'a str, Vec<ValueId>)> {
        let of_reads = self.sample.iter().filter(|it| self.is_read(it.0));
        let mut places: Vec<Place> = of_reads.map(|it| it.1).collect();
        places.sort_unstable();
        places.dedup();
        places.into_iter().filter_map(|place| {
            let places = self.places_like(place)?;
            Some((self.fields[place.0].0, self.column(&places)))
        })
    }

    fn is_read(&self, function: usize) -> bool {
        Kind::of(&self.history.functions()[function]) == Kind::Read
    }

    /// By function: the place that most often has the words which reads have at `own`. None unless writes share these words, or
    /// if that is the whole of one field.
    fn places_like(&self, own: Place) -> Option<Vec<Place>> {
        let of_reads = self
            .sample
            .iter()
            .filter(|it| it.1 == own && self.is_read(it.0));
        let known: HashSet<&String> = of_reads.map(|it| &it.2).collect();
        let mut hits: HashMap<(usize, Place), usize> = HashMap::new();
        for (function, place, _) in self.sample.iter().filter(|it| known.contains(&it.2)) {
            *hits.entry((*function, *place)).or_default() += 1;
        }
        let best = |function: usize| {
            let hits = hits.iter().filter(|it| it.0.0 == function);
            let best = hits.max_by_key(|((_, place), count)| (**count, *place == own, *place));
            best.map_or(own, |it| it.0.1)
        };
        let places: Vec<Place> = (0..self.history.functions().len()).map(best).collect();
        let is_whole =
            places.iter().all(|it| *it == own) && self.sample.iter().all(|it| it.1 != (own.0, 1));
        let varies = self
            .sample
            .iter()
            .any(|it| it.1 == places[it.0] && known.iter().any(|other| **other != it.2));
        (varies && !is_whole && hits.keys().any(|it| !self.is_read(it.0))).then_some(places)
    }

    fn column(&self, places: &[Place]) -> Vec<ValueId> {
        let (mut numbers, mut known) = (HashMap::new(), HashMap::new());
        let number = |row: usize| {
            let (field, at) = places[self.history.function_of(row)];
            let value = self.fields[field].1[row];
            *known.entry((value, at)).or_insert_with(|| {
                let word = words(self.history, value).into_iter().nth(at);
                let next = i64::try_from(numbers.len())
                    .ok()
                    .and_then(ValueId::of_small);
                word.and_then(|it| *numbers.entry(it).or_insert(next))
                    .unwrap_or_default()
            })
        };
        (0..self.history.len()).map(number).collect()
    }
}

/// Reads that seem to spell their keys differently from other operations.
pub(super) fn spellings<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    const ADVICE: &str = "in a mapping, give `key` to each field that has it; `url.path: key` leaves out the parameters of a URL, and \
                          `\"/kv/*/cas\": value` under `outcomes` the text around a key";
    if report.verdict == Verdict::Unknown
        || !history.origin().is_free_form
        || !matches!(&*report.model, "register" | "kv")
    {
        return None;
    }
    let describe = |it: ReadOrWrite| {
        let (f, key) = (history.row(it.row).f, history.values().json(it.key));
        format!("{f} has the key {key} ({})", history.place(it.row))
    };
    if let Some([write, read]) = related_keys(history).map(|it| it.map(describe)) {
        let text =
            format!("{write} and {read}, which may be the same: they share no key; {ADVICE}");
        return Some(Ambiguity::unchecked(text.into()));
    }
    (report.verdict == Verdict::Invalid).then_some(())?;
    let read = read_of_another_key(history).filter(|it| !is_initial(history, options, it.row))?;
    let text = format!(
        "many reads return values of other keys than their own: {}, which nobody writes; {ADVICE}",
        describe(read)
    );
    Some(Ambiguity::unchecked(text.into()))
}

/// An operation whose function shares no key with the reads, and a read. The key of one has all the words of the other's.
fn related_keys(history: &History) -> Option<[ReadOrWrite; 2]> {
    // By function: its operations, until one of them has a key that was read.
    let mut unshared: Vec<Option<Vec<ReadOrWrite>>> = history
        .functions()
        .iter()
        .map(|f| (Kind::of(f) != Kind::Read && f != "txn").then(Vec::new))
        .collect();
    let mut reads: HashMap<ValueId, ReadOrWrite> = HashMap::new();
    for it in accesses(history).filter(|it| history.process_column()[it.row] != Process::NEMESIS) {
        let own = &mut unshared[history.function_of(it.row)];
        if it.is_read() {
            reads.entry(it.key).or_insert(it);
        } else if reads.contains_key(&it.key) {
            *own = None;
            if unshared.iter().all(Option::is_none) {
                return None;
            }
        } else if let Some(own) = own {
            own.push(it);
        }
    }
    let unshared = unshared.iter().flatten();
    let unshared = unshared.filter(|own| own.iter().all(|it| !reads.contains_key(&it.key)));
    let is_within = |part: &[String], whole: &[String]| part.iter().all(|it| whole.contains(it));
    unshared
        .flat_map(|own| own.iter().take(READS_MIN))
        .find_map(|write| {
            let own = words(history, write.key);
            let related = reads.values().filter(|read| {
                let other = words(history, read.key);
                is_within(&own, &other) || is_within(&other, &own)
            });
            Some([*write, *related.min_by_key(|it| it.row)?])
        })
}

/// A read of a key that nobody writes, if many such reads return values that were written.
fn read_of_another_key(history: &History) -> Option<ReadOrWrite> {
    let keys: HashSet<ValueId> = accesses::writes(history).map(|it| it.key).collect();
    let written = std::cell::LazyCell::new(|| written_values(history));
    let mut strays = accesses::reads(history).filter(|it| {
        !keys.contains(&it.key)
            && !history.values().is_zero(it.value)
            && written.contains(&it.value)
    });
    strays.nth(READS_MIN - 1)
}
