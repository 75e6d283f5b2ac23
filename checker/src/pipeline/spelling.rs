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

/// The history with the names of a model.
pub(super) fn apply<'a>(model: &Model, history: &'a History) -> Cow<'a, History> {
    among(std::slice::from_ref(model), history)
}

/// The history with names that some model knows.
pub(super) fn for_any_model(history: &History) -> Cow<'_, History> {
    among(ALL, history)
}

/// True if a model has an operation of this name, in any spelling.
fn has_operation(model: &Model, f: &str) -> bool {
    let mut names = model.operations.iter().flat_map(|it| it.names);
    names.any(|it| is_one_of(f, &it.replace('-', "")))
        || SYNONYMS
            .iter()
            .any(|it| is_one_of(f, it.1) && model.understands(it.0))
}

/// The first model that has the most of these operations, and those that it lacks.
pub(super) fn closest_model(operations: &[String]) -> (&'static Model, Vec<String>) {
    let lacking = |model| {
        operations
            .iter()
            .filter(|f| !has_operation(model, f))
            .cloned()
            .collect::<Vec<_>>()
    };
    let all = ALL.iter().map(|model| (model, lacking(model)));
    all.min_by_key(|it| it.1.len()).expect("there are models")
}

/// None if one model has all these operations. Otherwise those that are not a key-value store's, which most logs are about.
pub(crate) fn unclear_operations(mut operations: Vec<String>) -> Vec<String> {
    let is_clear = closest_model(&operations).1.is_empty();
    // Many tests say `swap` for a `cas`.
    operations.retain(|f| !is_clear && (!has_operation(&kv::MODEL, f) || is_one_of(f, "swap")));
    operations
}

fn among<'a>(models: &[Model], history: &'a History) -> Cow<'a, History> {
    let names = || {
        models
            .iter()
            .flat_map(|it| it.operations)
            .flat_map(|it| it.names)
            .copied()
    };
    let is_known = |f: &str| names().any(|it| it == f);
    let mut renamed = Cow::Borrowed(history);
    for (number, f) in history
        .functions()
        .iter()
        .enumerate()
        .filter(|it| !is_known(it.1))
    {
        let same = names().find(|it| is_one_of(f, &it.replace('-', "")));
        // If a history has both words, they stand for different operations.
        let is_free =
            |name: &str| is_known(name) && history.functions().iter().all(|it| it != name);
        let synonym = SYNONYMS
            .iter()
            .find(|it| is_one_of(f, it.1) && is_free(it.0));
        if let Some(name) = same.or(synonym.map(|it| it.0)) {
            renamed.to_mut().rename_function(number, name);
        }
    }
    renamed
}
