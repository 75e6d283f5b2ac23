//! Chooses the model for a history, by the names and the values of its operations.

use std::str::FromStr;

use super::{conventions, spelling};
use crate::history::{History, Process, Type};
use crate::model::Model;
use crate::model::operation::is_transaction_of;
use crate::model::survey::Survey;
use crate::models::{ALL, kv, register, set_full};
use crate::report::Report;
use crate::transactions::NamedLevel;

/// Stricter or weaker forms of other models, which have to be asked for.
const VARIANTS: [&str; 6] = [
    "eventual-register",
    "eventual-set",
    "increasing-ids",
    "log-strict",
    "set-acknowledged",
    "watch-latest",
];

/// The model that the mapping of a history names, or else the only one that understands it.
///
/// # Errors
/// Names the candidates, if there are several or none.
pub(crate) fn choose(
    history: &History,
    needs_levels: bool,
    level: Option<NamedLevel>,
) -> Result<Model, String> {
    if let Some(name) = &history.origin().stated.model {
        let model = Model::from_str(name).map_err(|why| format!("the mapping's model: {why}"))?;
        return match level.filter(|it| !model.takes_level(*it)) {
            Some(level) => Err(format!("the mapping's model {model} has no level {level}")),
            None => Ok(model),
        };
    }
    let spellings = history.functions();
    let history = &*spelling::apply(ALL, history);
    if needs_levels {
        let takes = |it: &&Model| level.map_or(it.has_levels(), |level| it.takes_level(level));
        let mut models: Vec<&Model> = ALL.iter().filter(takes).collect();
        models.sort_by_key(|it| !it.has_levels());
        // Both understand a history that only reads.
        let model = models.into_iter().find(|it| understands(it, history));
        let reason =
            "an isolation level needs transactions that list-append or rw-register understands";
        return model.cloned().ok_or_else(|| reason.to_owned());
    }
    let mut is_used = vec![false; spellings.len()];
    for (row, &process) in history.process_column().iter().enumerate() {
        is_used[history.function_of(row)] |= process != Process::NEMESIS;
    }
    let used = || (0..is_used.len()).filter(|it| is_used[*it]);
    let names: Vec<&str> = used().map(|it| &*history.functions()[it]).collect();
    let known = |model: &Model| names.iter().filter(|f| model.understands(f)).count();
    let writes_registers = names.iter().any(|f| ["write", "w", "cas"].contains(f));
    // Other models also read and write, but those are the operations of a register.
    let is_register = known(&register::MODEL) == names.len() && !is_of_transactions(history);
    if is_register && (writes_registers || !reads_collections(history)) {
        return Ok(register::MODEL);
    }
    let is_candidate = |model: &&Model| {
        // A history that removes elements is one of the linearizable `set`.
        let yields = **model == set_full::MODEL && names.contains(&"remove");
        !(model.operations.is_empty() || VARIANTS.contains(&model.name()) || yields)
            && understands(model, history)
    };
    match ALL.iter().filter(is_candidate).collect::<Vec<_>>()[..] {
        [only] => Ok(only.clone()),
        // The other operations are reported as not understood.
        [] if writes_registers && known(&kv::MODEL) > known(&register::MODEL) => Ok(kv::MODEL),
        [] if writes_registers && !is_of_transactions(history) => Ok(register::MODEL),
        [] => {
            let used: Vec<String> = used().map(|it| spellings[it].clone()).collect();
            let advice = match spelling::closest_model(&used) {
                (_, lacking) if lacking.len() == used.len() => {
                    "`ordeal help check` lists the operations of each model".to_owned()
                }
                (model, lacking) if lacking.is_empty() => {
                    format!("{} has these names, but with other values", model.name())
                }
                (model, lacking) => format!("{} has all but {}", model.name(), lacking.join(", ")),
            };
            Err(format!(
                "no model understands all operations ({}): {advice}; choose one with --model, and \
                 rename operations with --map",
                used.join(", ")
            ))
        }
        ref several => {
            let names: Vec<&str> = several.iter().map(|it| it.name).collect();
            let names = names.join(", ");
            Err(format!(
                "several models understand the history: {names}; choose one with --model"
            ))
        }
    }
}

/// Adds a note on the choice, unless the model is the usual one or a mapping has named it.
pub(crate) fn noted(mut report: Report, is_stated: bool) -> Report {
    if report.model != register::MODEL.name() && !is_stated {
        let name = &report.model;
        let why = if report.not_understood.is_empty() {
            "the only one that understands the history"
        } else {
            "which understands the most operations"
        };
        let note = format!("chose the model {name}, {why}");
        report.notes.push(note);
    }
    report
}

fn understands(model: &Model, history: &History) -> bool {
    if !model.understands("txn") && !history.has_function(|f| model.understands(f)) {
        return false;
    }
    let (history, _) = conventions::apply(model, history);
    Survey::is_complete(&history, model)
}

/// True if the first answer that is not null is a list or an object.
fn reads_collections(history: &History) -> bool {
    let mut answers = history.rows_of(Type::Ok).map(|row| history.value_at(row));
    let first = answers.find(|it| !it.is_null());
    first.is_some_and(|it| it.is_array() || it.is_object())
}

/// True if the first operation is a transaction, whatever its name.
fn is_of_transactions(history: &History) -> bool {
    let first = history.rows().find(|op| op.process != Process::Nemesis);
    first.is_some_and(|op| {
        let value = history.values().view(op.value);
        is_transaction_of(value, &["r", "w", "append"]) && value.items().next().is_some()
    })
}
