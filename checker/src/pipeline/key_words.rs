//! Keys that are one word of a longer value, such as a URL or a request, and that each operation may spell in its own way.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use hashbrown::{HashMap, HashSet};

use super::ambiguity::{Ambiguity, Case, is_decided};
use super::conventions::is_of_registers;
use super::initial::is_initial;
use crate::history::mapping::accesses::Access;
use crate::history::mapping::{Kind, most_frequent};
use crate::history::{History, Type, ValueId};
use crate::report::Verdict;

/// A key is looked for among the first words of a value, which the first operations of a history show.
const WORDS_MAX: usize = 12;
const SAMPLE: usize = 200;

/// So many reads show how keys are spelt.
const READS_MIN: usize = 8;

/// The words of any value, with the names of its fields.
fn words(history: &History, value: ValueId) -> Vec<String> {
    let json = history.values().json(value);
    let words = json.split(|it| "\" /?&=,()[]{}".contains(it));
    let words = words.map(|it| it.trim_start_matches(':').to_owned());
    words.filter(|it| !it.is_empty() && it != "null").collect()
}

/// The number of an unknown field, and the position of a word in it.
type Place = (usize, usize);

/// A word in one of the first operations of a history.
struct Word {
    function: usize,
    is_of_read: bool,
    place: Place,
    text: String,
}

/// For each place at which reads may name their keys: its field, and a column in which each such word has a number.
pub(super) fn possible_keys(history: &History) -> impl Iterator<Item = (&str, Vec<ValueId>)> {
    let fields: Vec<&str> = history.unexplained_fields().collect();
    let columns: Vec<_> = fields.iter().map(|it| history.ignored_column(it)).collect();
    let mut sample = Vec::new();
    for row in history.rows_of(Type::Invoke).take(SAMPLE) {
        for (field, column) in columns.iter().enumerate() {
            let words = words(history, column[row]).into_iter().zip(0..WORDS_MAX);
            sample.extend(words.map(|(text, at)| Word {
                function: history.function_of(row),
                is_of_read: Kind::of(history.row(row).f) == Kind::Read,
                place: (field, at),
                text,
            }));
        }
    }
    let of_reads = sample.iter().filter(|it| it.is_of_read);
    let places: BTreeSet<Place> = of_reads.map(|it| it.place).collect();
    places.into_iter().filter_map(move |place| {
        let places = places_like(place, &sample, history.functions().len())?;
        Some((fields[place.0], column(history, &columns, &places)))
    })
}

/// By function: the place that most often has the words which reads have at `own`. None unless writes share these words, or
/// if that is the whole of one field.
fn places_like(own: Place, sample: &[Word], functions: usize) -> Option<Vec<Place>> {
    let of_reads = sample.iter().filter(|it| it.place == own && it.is_of_read);
    let known: HashSet<&String> = of_reads.map(|it| &it.text).collect();
    let mut shared = sample.iter().filter(|it| known.contains(&it.text));
    let hits = most_frequent(shared.clone(), |it| (it.function, it.place));
    let best = |function: usize| {
        let hits = hits.iter().filter(|it| it.0.function == function);
        let best = hits.max_by_key(|(word, count)| (*count, word.place == own, word.place));
        best.map_or(own, |it| it.0.place)
    };
    let places: Vec<Place> = (0..functions).map(best).collect();
    let is_whole =
        places.iter().all(|it| *it == own) && sample.iter().all(|it| it.place != (own.0, 1));
    let mut keys = sample.iter().filter(|it| it.place == places[it.function]);
    let varies = keys.any(|key| known.iter().any(|other| **other != key.text));
    (varies && !is_whole && shared.any(|it| !it.is_of_read)).then_some(places)
}

/// For each row, a number for its word at the place of its function.
fn column(history: &History, columns: &[Vec<ValueId>], places: &[Place]) -> Vec<ValueId> {
    let (mut numbers, mut known) = (HashMap::new(), HashMap::new());
    let number = |row: usize| {
        let (field, at) = places[history.function_of(row)];
        *known.entry((columns[field][row], at)).or_insert_with(|| {
            let word = words(history, columns[field][row]).into_iter().nth(at);
            let next = i64::try_from(numbers.len())
                .ok()
                .and_then(ValueId::of_small);
            let number = word.and_then(|it| *numbers.entry(it).or_insert(next));
            number.unwrap_or_default()
        })
    };
    (0..history.len()).map(number).collect()
}

/// Reads that seem to spell their keys differently from other operations.
pub(super) fn spellings<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    const ADVICE: &str = "in a mapping, give `key` to each field that has it; `url.path: key` leaves out the parameters of a URL, and \
                          `\"/kv/*/cas\": value` under `outcomes` the text around a key";
    let (history, report) = (case.history, case.report);
    if !(is_decided(report) && history.origin().is_free_form && is_of_registers(&report.model)) {
        return None;
    }
    let describe = |it: Access| {
        let (f, key) = (history.row(it.row).f, history.values().json(it.key));
        format!("{f} has the key {key} ({})", history.place(it.row))
    };
    if let Some([write, read]) = related_keys(history).map(|it| it.map(describe)) {
        let text =
            format!("{write} and {read}, which may be the same: they share no key; {ADVICE}");
        return Some(Ambiguity::unchecked(text));
    }
    (report.verdict == Verdict::Invalid).then_some(())?;
    let read = read_of_another_key(history)?;
    let text = format!(
        "many reads return values of other keys than their own: {}, which nobody writes; {ADVICE}",
        describe(read)
    );
    (!is_initial(&history.value_at(read.row), case.options)).then(|| Ambiguity::unchecked(text))
}

/// An operation whose function shares no key with the reads, and a read. The key of one has all the words of the other's.
fn related_keys(history: &History) -> Option<[Access; 2]> {
    // By function: its operations, until one of them has a key that was read.
    let is_write = |f: &str| Kind::of(f) != Kind::Read && f != "txn";
    let mut unshared = history.by_function(|f| is_write(f).then(Vec::new));
    let mut reads: HashMap<ValueId, Access> = HashMap::new();
    for it in history.accesses() {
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
    let mut writes = unshared.flat_map(|own| own.iter().take(READS_MIN));
    writes.find_map(|write| {
        let own = words(history, write.key);
        let related = reads.values().filter(|read| {
            let other = words(history, read.key);
            is_within(&own, &other) || is_within(&other, &own)
        });
        Some([*write, *related.min_by_key(|it| it.row)?])
    })
}

/// A read of a key that nobody writes, if many such reads return values that were written.
fn read_of_another_key(history: &History) -> Option<Access> {
    let keys: HashSet<ValueId> = history.writes().map(|it| it.key).collect();
    let written = LazyCell::new(|| history.written_values());
    let is_written = |value| !history.values().is_zero(value) && written.contains(&value);
    let is_stray = |it: &Access| !keys.contains(&it.key) && is_written(it.value);
    history.reads().filter(is_stray).nth(READS_MIN - 1)
}
