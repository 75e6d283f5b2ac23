//! Drafts a mapping file. As long as nobody edits it, it says no more than the mapping that it was drafted with.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::cell::Cell;
use super::names::{ROLES, Role};
use super::odd_answers::{odd_answers, without_numbers};
use super::signals;
use super::statements::{Mapping, OPEN, PUT_IF_ABSENT, is_about};
use crate::history::question::quoted;
use crate::history::{History, clock, name};

/// A field with more open values gets patterns.
const VALUES_MAX: usize = 20;

/// A field with more values is shown by examples.
const SHOWN_MAX: usize = 12;

const UNIT: &str = "add its unit, as in duration_ms, unless the other time has none either";
const ONLY_IF: &str = "  # only for the values that tell an outcome, or are placeholders";

/// A longer value gets a pattern.
const CHARS_MAX: usize = 120;

const FIELDS: &str = "\
# Replace each OPEN that applies, then run `ordeal check` with `--mapping` and this file.
# An OPEN that is left stays an open question. Add `--draft-mapping NEW` to list those that come up next.

# The meaning of each field:
#   process, f, key    the client, the name of the operation, its object (several fields can be the key)
#   value              what a write writes or a read returns; or input and output; old and new for a cas
#   version            names the value that was written or read, like an ETag; old then has such names
#   start, end         when an operation began and ended; or one of them and duration_ms (ns, us, ms, s)
#   type, time, id     instead, if the invocation and the completion are separate records
#   outcome            tells how an operation ended; list its values under `outcomes`
#   status, ok, error  the same, with usual meanings for HTTP statuses, booleans and errors
#   node, ignore       the node that answered; nothing that matters
# To name the parts of an object or a list, write `reply.item.value` or `args.0` in place of the field.
# A URL has the part `url.path`, and with it one for each parameter, such as `url.cas`.
fields:
";

const OPERATIONS: &str = "
# The model's name for each operation, as in `fetch: read`. A register has read, write, cas and delete;
# `ordeal help check` lists the other models.
# `add: put if absent` is for a write that only succeeds if there is no value.
# `set with etag: cas` holds for the records that have this field, and `set with mode=NX` for one of its values.
operations:
";

const OUTCOMES: &str = "
# The meaning of each value, by field, as in `code: {0: ok, \"no such *\": absent}`. * stands for any text.
#   ok         it succeeded
#   absent     it found no value; for a cas, also that it found another
#   mismatch   its condition did not hold, as in a cas
#   fail       it was certainly not carried out, so it shows nothing
#   unknown    it may have taken effect, as after a timeout
#   invoke     in the field for `type`: it begins; its answer is `ok`, which other fields can overrule
#   empty      in any field: a placeholder for no value, such as \"-\"
#   value      in any field: only the last * is the value, as in `\"Some(*)\": value`
# `rows of update: {0: fail}` holds for the field `rows` in one operation.
outcomes:
";

/// How often a value occurs, and one of its rows.
#[derive(Clone, Copy)]
struct Uses<'a> {
    count: usize,
    history: &'a History,
    row: usize,
}

/// `survey` has every field as an unknown one. `read` is the history, unless the file was refused. `unclear` selects the
/// operations that may need another name.
pub(in crate::history) fn draft(
    mapping: &Mapping,
    survey: &History,
    read: Option<&History>,
    unclear: fn(Vec<String>) -> Vec<String>,
) -> String {
    let mut asked = read.map(open_values).unwrap_or_default();
    let [mut fields, mut operations, mut outcomes] =
        [FIELDS, OPERATIONS, OUTCOMES].map(str::to_owned);
    let mut names = stated_operations(mapping);
    let has_operations = survey
        .origin()
        .fields
        .iter()
        .any(|it| it.1 == Some(Role::F.name()));
    for (field, role) in &survey.origin().fields {
        let values = values(survey, field);
        if values.is_empty() && mapping.has_part_of(field) {
            continue;
        }
        let is_clock = clock::of_field(field).is_some()
            && read.is_some_and(|history| history.ignored_fields().all(|it| it != field));
        let is_misnamed = role.is_some_and(|it| contradicts(it, &values));
        let usual = role.filter(|it| read.is_some() || !(is_misnamed || is_contested(survey, it)));
        let meaning = mapping.field(field).map(|it| &*it.meaning).or(usual);
        let _ = match meaning {
            Some("duration") if read.is_none() && mapping.unit(field).is_none() => {
                writeln!(fields, "  {}: duration  # {UNIT}", scalar(field))
            }
            Some(meaning) => writeln!(fields, "  {}: {meaning}", scalar(field)),
            None if is_clock => writeln!(fields, "  # {}: time", scalar(field)),
            None => writeln!(
                fields,
                "  {}: {OPEN}  # {}",
                scalar(field),
                examples(&values)
            ),
        };
        let role = ROLES
            .iter()
            .find(|it| Some(it.1) == meaning.and(*role))
            .map(|it| it.0);
        let may_name_operations =
            role.is_none() && !has_operations && are_operations(&values, survey.len());
        if role == Some(Role::F) || may_name_operations {
            let all = values.iter().map(|it| name(it.0.clone()));
            for f in unclear(all.collect()).into_iter().take(VALUES_MAX) {
                let entry = if may_name_operations {
                    format!("{OPEN}  # only if {} is f", scalar(field))
                } else {
                    OPEN.to_owned()
                };
                names.entry(f).or_insert(entry);
            }
        }
        let mut open = asked.remove(field.as_str()).unwrap_or_default();
        let mut defaults = Vec::new();
        // Once an unknown field tells outcomes, all its values need a meaning.
        let role = role.or((!open.is_empty()).then_some(Role::Outcome));
        if let Some(role) = role.filter(|it| it.tells_outcome()) {
            for (value, uses) in &values {
                let text = name(value.clone());
                if open.contains_key(&text) || mapping.entry(field, &text).is_some() {
                    continue;
                }
                let is_asked = match role {
                    Role::Type => super::layout::word_of_type(&Cell::of(value)).is_none(),
                    _ => read.is_none() || matches!(role, Role::Status | Role::Outcome),
                };
                match signals::usual(role, &Cell::of(value)) {
                    Some((usual, _)) if usual.is_single() => {
                        defaults.push((text, usual.names()[0]));
                    }
                    Some(_) if is_asked => drop(open.insert(text, *uses)),
                    _ => {}
                }
            }
        }
        // Without the other answers, nothing shows which of these values matter. Listing them saves a second draft.
        let may_matter = role.is_none()
            || (read.is_none()
                && matches!(
                    role,
                    Some(
                        Role::Value
                            | Role::Output
                            | Role::Old
                            | Role::New
                            | Role::End
                            | Role::Duration
                    )
                ));
        if may_matter && !is_clock {
            let possible = possible_outcomes(&values, role.is_none());
            outcomes.push_str(&section(mapping, (field, ONLY_IF), possible, &[]));
        } else {
            outcomes.push_str(&section(mapping, (field, ""), open, &defaults));
        }
    }
    outcomes.push_str(&scoped_sections(mapping, survey, asked));
    for (old, new) in names {
        let _ = writeln!(operations, "  {}: {new}", scalar(&old));
    }
    fields + &operations + &outcomes
}

/// The values that are open questions, by their fields.
fn open_values(history: &History) -> HashMap<String, BTreeMap<String, Uses<'_>>> {
    let (odd, mut asked) = (
        odd_answers(history),
        HashMap::<String, BTreeMap<_, _>>::new(),
    );
    for (row, question) in history
        .open_rows()
        .chain(odd.iter().map(|it| (it.0, &it.1)))
    {
        let values = asked.entry_ref(question.field.as_str()).or_default();
        values
            .entry(question.value.clone())
            .or_insert(Uses {
                count: 0,
                history,
                row,
            })
            .count += 1;
    }
    asked
}

/// True if the names of two fields suggest a role that only one can have.
fn is_contested(survey: &History, role: &str) -> bool {
    let is_shared = ROLES.iter().any(|it| it.1 == role && it.0.tells_outcome());
    !is_shared
        && survey
            .origin()
            .fields
            .iter()
            .filter(|it| it.1 == Some(role))
            .count()
            > 1
}

/// The parts of `outcomes` that are about a field in one operation.
fn scoped_sections(
    mapping: &Mapping,
    survey: &History,
    asked: HashMap<String, BTreeMap<String, Uses>>,
) -> String {
    let stated = mapping
        .outcomes
        .iter()
        .map(|it| (it.0.clone(), BTreeMap::new()));
    let mut all: BTreeMap<_, _> = stated.chain(asked).collect();
    let fields = || survey.origin().fields.iter().map(|it| &it.0);
    all.retain(|name, _| fields().all(|it| it != name) && fields().any(|it| is_about(name, it)));
    all.into_iter()
        .map(|(name, open)| section(mapping, (&name, ""), open, &[]))
        .collect()
}

fn stated_operations(mapping: &Mapping) -> BTreeMap<String, String> {
    let renames = mapping
        .renames
        .iter()
        .map(|it| (it.0.clone(), scalar(&it.1)));
    let insertions = mapping
        .insertions
        .iter()
        .map(|it| (it.clone(), PUT_IF_ABSENT.to_owned()));
    renames.chain(insertions).collect()
}

/// True if the values of a field do not fit the role that its name suggests. A `reply` with a few words is a status, and an `Ok`
/// with many values is what was read.
fn contradicts(role: &str, values: &[(Value, Uses)]) -> bool {
    let are_words = || {
        values.iter().all(|it| {
            it.0.as_str()
                .is_some_and(|text| without_numbers(text) == text)
        })
    };
    ([Role::Output, Role::Start, Role::End]
        .iter()
        .any(|it| it.name() == role)
        && (2..=SHOWN_MAX).contains(&values.len())
        && are_words())
        || (role == Role::Ok.name() && values.len() > SHOWN_MAX)
}

/// True if every operation has one of a few words, which differ in more than their numbers. It may have two records.
fn are_operations(values: &[(Value, Uses)], records: usize) -> bool {
    let words = values
        .iter()
        .filter_map(|it| it.0.as_str().filter(|it| !it.contains(' ')));
    (2..=SHOWN_MAX).contains(&values.len())
        && 2 * values.iter().map(|it| it.1.count).sum::<usize>() >= records
        && words.map(without_numbers).collect::<HashSet<_>>().len() == values.len()
}

/// The values of a field that could be codes or messages.
fn possible_outcomes<'a>(
    values: &[(Value, Uses<'a>)],
    is_unknown: bool,
) -> BTreeMap<String, Uses<'a>> {
    // Clients, keys and hosts differ only in their numbers, and errors are not in every record.
    let stem = |value: &Value| {
        Some(value.as_str()?.replace(char::is_numeric, "")).filter(|it| it.len() > 1)
    };
    if let [(first, uses), ..] = values
        && values.iter().map(|it| it.1.count).sum::<usize>() == uses.history.len()
        && stem(first).is_some_and(|own| values.iter().all(|it| stem(&it.0).as_ref() == Some(&own)))
    {
        return BTreeMap::new();
    }
    let are_codes =
        is_unknown && values.len() <= SHOWN_MAX && values.iter().any(|it| it.1.count > 1);
    let texts = values
        .iter()
        .filter(|it| !it.0.is_array())
        .map(|(value, uses)| (name(value.clone()), *uses));
    let possible: BTreeMap<String, Uses> = texts
        .filter(|(text, uses)| {
            are_codes
                || (text.starts_with('-') && (uses.count > 1 || values.len() <= SHOWN_MAX))
                || without_numbers(text).contains(char::is_alphabetic)
        })
        .collect();
    let wordings: HashSet<String> = possible.keys().map(|it| without_numbers(it)).collect();
    if wordings.len() <= VALUES_MAX {
        possible
    } else {
        BTreeMap::new()
    }
}

/// The values of a field in the order of the file.
fn values<'a>(history: &'a History, field: &str) -> Vec<(Value, Uses<'a>)> {
    let mut numbers = HashMap::new();
    let mut values = Vec::new();
    for (row, id) in history
        .ignored_column(field)
        .into_iter()
        .enumerate()
        .filter(|it| !it.1.is_null())
    {
        let number = *numbers.entry(id).or_insert_with(|| {
            values.push((
                history.values().value(id),
                Uses {
                    count: 0,
                    history,
                    row,
                },
            ));
            values.len() - 1
        });
        values[number].1.count += 1;
    }
    values
}

/// All values if they are few. Otherwise texts of different forms, or the first few.
fn examples(values: &[(Value, Uses)]) -> String {
    const OF_A_FORM_MAX: usize = 2;
    let mut forms: HashMap<String, usize> = HashMap::new();
    let texts = values.iter().map(|it| name(it.0.clone())).filter(|text| {
        let count = forms.entry(without_numbers(text)).or_default();
        *count += 1;
        values.len() <= SHOWN_MAX || *count <= OF_A_FORM_MAX
    });
    let shown: Vec<String> = texts
        .take(SHOWN_MAX)
        .map(|it| printable(&quoted(&it)))
        .collect();
    match values.len() - shown.len() {
        _ if shown.is_empty() => "always empty".to_owned(),
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// The part of `outcomes` for one field.
fn section(
    mapping: &Mapping,
    (field, remark): (&str, &str),
    open: BTreeMap<String, Uses>,
    defaults: &[(String, &str)],
) -> String {
    let stated = mapping.outcomes_of(field);
    let mut lines: Vec<String> = stated
        .iter()
        .map(|it| format!("{}: {}", scalar(&it.0), it.1.name()))
        .collect();
    let are_many = open.len() > VALUES_MAX;
    // Codes recur, and IDs do not.
    let mut unique: HashMap<String, usize> = HashMap::new();
    for (value, _) in open.iter().filter(|it| it.1.count == 1) {
        *unique.entry(without_numbers(value)).or_default() += 1;
    }
    let mut patterns: BTreeMap<String, Uses> = BTreeMap::new();
    for (value, uses) in open {
        let mut pattern = Some(without_numbers(&value))
            .filter(|it| (are_many || unique.get(it) > Some(&3)) && it != "*")
            .unwrap_or(value);
        if let Some((end, _)) = pattern.char_indices().nth(CHARS_MAX) {
            pattern.replace_range(end.., "*");
        }
        let all = patterns.entry(pattern).or_insert(Uses { count: 0, ..uses });
        all.count += uses.count;
    }
    let is_new = |pattern: &str| stated.iter().all(|it| it.0 != pattern);
    let mut patterns: Vec<(String, Uses)> =
        patterns.into_iter().filter(|it| is_new(&it.0)).collect();
    patterns.sort_by_key(|it| usize::MAX - it.1.count);
    for (pattern, uses) in patterns.iter().take(VALUES_MAX) {
        let place = printable(&uses.history.place(uses.row));
        let missing = if pattern == "null" { "no value: " } else { "" };
        lines.push(format!(
            "{}: {OPEN}  # {missing}{} ×, as in {place}",
            scalar(pattern),
            uses.count
        ));
    }
    if patterns.len() > VALUES_MAX && is_new("*") {
        lines.push(format!(
            "\"*\": {OPEN}  # {} other values",
            patterns.len() - VALUES_MAX
        ));
    }
    let defaults = defaults.iter().take(VALUES_MAX);
    lines.extend(defaults.map(|(value, outcome)| format!("# {}: {outcome}", scalar(value))));
    if lines.is_empty() {
        return String::new();
    }
    format!(
        "  {}:{remark}\n    {}\n",
        scalar(field),
        lines.join("\n    ")
    )
}

/// A text as YAML, which includes the strings of JSON.
fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"_.-".contains(&it))
        && !text.eq_ignore_ascii_case("null");
    if is_plain {
        text.to_owned()
    } else {
        printable(&Value::from(text).to_string())
    }
}

/// Escapes the characters that YAML does not allow.
fn printable(text: &str) -> String {
    let escape = |it: char| match it {
        _ if it.is_control() || matches!(it, '\u{feff}' | '\u{fffe}' | '\u{ffff}') => {
            format!("\\u{:04x}", u32::from(it))
        }
        _ => it.to_string(),
    };
    text.chars().map(escape).collect()
}
