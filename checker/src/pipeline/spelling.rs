//! Other spellings of a model's operations, such as `Put` or `compare_and_swap`.

use std::borrow::Cow;

use crate::history::History;
use crate::history::mapping::is_one_of;
use crate::model::Model;
use crate::models::{ALL, kv};

/// An operation, and other words for it.
const SYNONYMS: [(&str, &str); 6] = [
    ("write", "set"),
    ("delete", "del"),
    ("cas", "compareandswap compareandset"),
    ("acquire", "trylock tryacquire"),
    ("enqueue", "enq"),
    ("dequeue", "deq"),
];

/// The history with the names that some of these models know.
pub(super) fn apply<'a>(models: &[Model], history: &'a History) -> Cow<'a, History> {
    let operations = models.iter().flat_map(|it| it.operations);
    let names = operations.flat_map(|it| it.names).copied();
    let is_known = |f: &str| names.clone().any(|it| it == f);
    // If a history has both words, they stand for different operations.
    let is_free = |name: &&str| is_known(name) && !history.has_function(|f| f == *name);
    let mut renamed = Cow::Borrowed(history);
    for (number, f) in history.functions().iter().enumerate() {
        if !is_known(f)
            && let Some(name) = usual_name(f, names.clone()).or(synonym(f).filter(is_free))
        {
            renamed.to_mut().rename_function(number, name);
        }
    }
    renamed
}

/// The name that differs from `f` only in its letter case and its separators.
fn usual_name<'a>(f: &str, mut names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    names.find(|it| is_one_of(f, &it.replace('-', "")))
}

fn synonym(f: &str) -> Option<&'static str> {
    SYNONYMS.iter().find(|it| is_one_of(f, it.1)).map(|it| it.0)
}

/// True if a model has an operation of this name, in any spelling.
fn has_operation(model: &Model, f: &str) -> bool {
    let names = model.operations.iter().flat_map(|it| it.names);
    usual_name(f, names.copied()).is_some() || synonym(f).is_some_and(|it| model.understands(it))
}

/// The first model that has the most of these operations, and those that it lacks.
pub(super) fn closest_model(operations: &[String]) -> (&'static Model, Vec<String>) {
    let lacking = |model| operations.iter().filter(move |f| !has_operation(model, f));
    let all = ALL
        .iter()
        .map(|it| (it, lacking(it).cloned().collect::<Vec<_>>()));
    all.min_by_key(|it| it.1.len()).expect("there are models")
}

/// None if one model has all these operations. Otherwise those that are not a key-value store's, which most logs are about.
pub(crate) fn unclear_operations(mut operations: Vec<String>) -> Vec<String> {
    let is_clear = closest_model(&operations).1.is_empty();
    // Many tests say `swap` for a `cas`.
    operations.retain(|f| !is_clear && (!has_operation(&kv::MODEL, f) || is_one_of(f, "swap")));
    operations
}
