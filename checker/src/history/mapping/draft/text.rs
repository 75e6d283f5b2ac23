//! The text of a draft.

use hashbrown::HashMap;
use serde_json::Value;

use super::super::odd_answers::without_numbers;
use super::super::statements::{Entry, Mapping, OPEN};
use super::columns::Uses;
use super::{SHOWN_MAX, VALUES_MAX};
use crate::history::ambiguity::quoted;
use crate::history::name;
use crate::sort::Sort;

/// A longer value gets a pattern.
const CHARS_MAX: usize = 120;

pub(super) const TOP: &str = "\
# Replace each OPEN that applies, then run `ordeal check` with `--mapping` and this file.
# Leave the others: an OPEN says nothing. Add `--draft-mapping NEW` to list questions that come up next.
# `model: kv` and `initial: 0` replace those flags. `numbers: text` says that 5 comes back as \"5\".
";

pub(super) const FIELDS: &str = "
# The meaning of each field:
#   process, f, key    the client, the name of the operation, its object (several fields can be the key)
#   value              what a write writes or a read returns; or input and output; old and new for a cas
#   version            names the value that was written or read, like an ETag; old then has such names
#   start, end         when an operation began and ended; or one of them and duration_ms (ns, us, ms, s)
#   type, time, id     instead, if the invocation and the completion are separate records
#   outcome            tells how an operation ended; list its values under `outcomes`
#   status, ok, error  the same, with usual meanings for HTTP statuses, booleans and errors
#   node, ignore       the node that answered; nothing that matters
# `token of cas: old` gives the field `token` another meaning in one operation.
# Of an object, a list or a URL, name either the whole or its parts, such as `args.0`. A URL's parts need `url.path`.
fields:
";

pub(super) const OPERATIONS: &str = "
# The model's name for each operation, as in `fetch: read`. A register has read, write, cas and delete;
# `ordeal help check` lists the other models.
# `add: put if absent` is for a write that only succeeds if there is no value.
# `set with etag: cas` holds for the records that have this field, and `set with mode=NX` for one of its values.
operations:
";

pub(super) const ANSWERS: &str = "
# What each operation answers, as with --answers.
answers:
";

pub(super) const OUTCOMES: &str = "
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

/// All values if they are few. Otherwise texts of different forms, or the first few.
pub(super) fn examples(values: &[(Value, Uses)]) -> String {
    const OF_A_FORM_MAX: usize = 2;
    let mut forms: HashMap<String, usize> = HashMap::new();
    let texts = values.iter().map(|it| name(it.0.clone())).filter(|text| {
        let count = forms.entry(without_numbers(text)).or_default();
        *count += 1;
        values.len() <= SHOWN_MAX || *count <= OF_A_FORM_MAX
    });
    let shown = texts.take(SHOWN_MAX).map(|it| printable(&quoted(&it)));
    let shown: Vec<String> = shown.collect();
    match values.len() - shown.len() {
        _ if shown.is_empty() => "always empty".to_owned(),
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// The part of `outcomes` for one field. `general` gives the pattern for an open value, unless there are many.
pub(super) fn section(
    mapping: &Mapping,
    field: &str,
    open: &[(String, Uses)],
    general: &dyn Fn(&str) -> String,
    defaults: &[(String, &str)],
) -> String {
    let stated = mapping.outcomes_of(field);
    let line = |(value, meaning): &Entry| format!("{}: {}", scalar(value), meaning.name());
    let mut lines: Vec<String> = stated.iter().map(line).collect();
    let are_many = open.len() > VALUES_MAX;
    // Codes recur, and IDs do not.
    let mut unique: HashMap<String, usize> = HashMap::new();
    for (value, _) in open.iter().filter(|it| it.1.count == 1) {
        *unique.entry(without_numbers(value)).or_default() += 1;
    }
    let pattern = |(value, uses): &(String, _)| {
        let mut pattern = Some(without_numbers(value))
            .filter(|it| (are_many || unique.get(it) > Some(&3)) && it != "*")
            .unwrap_or_else(|| general(value));
        if let Some((end, _)) = pattern.char_indices().nth(CHARS_MAX) {
            pattern.replace_range(end.., "*");
        }
        (pattern, *uses)
    };
    let is_new = |pattern: &str| stated.iter().all(|it| it.0 != pattern);
    let mut patterns = Uses::sum(open.iter().map(pattern).filter(|it| is_new(&it.0)));
    // Among many values, words are more likely to be outcomes than the rest.
    let is_late =
        |pattern: &str| are_many && !without_numbers(pattern).contains(char::is_alphabetic);
    patterns.order_by(|it| (is_late(&it.0), usize::MAX - it.1.count, it.0.clone()));
    for (pattern, uses) in patterns.iter().take(VALUES_MAX) {
        let (count, place) = (uses.count, printable(&uses.history.place(uses.row)));
        let missing = if pattern == "null" { "no value: " } else { "" };
        let remark = format!("{missing}{count} ×, as in {place}");
        lines.push(format!("{}: {OPEN}  # {remark}", scalar(pattern)));
    }
    if let others @ 1.. = patterns.len().saturating_sub(VALUES_MAX)
        && is_new("*")
    {
        lines.push(format!("\"*\": {OPEN}  # {others} other values"));
    }
    let defaults = defaults.iter().take(VALUES_MAX);
    lines.extend(defaults.map(|(value, outcome)| format!("# {}: {outcome}", scalar(value))));
    if lines.is_empty() {
        return String::new();
    }
    format!("  {}:\n    {}\n", scalar(field), lines.join("\n    "))
}

/// A text as YAML, which includes the strings of JSON.
pub(super) fn scalar(text: &str) -> String {
    let is_safe = |it: char| it.is_ascii_alphanumeric() || "_.-".contains(it);
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text.chars().all(is_safe)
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
