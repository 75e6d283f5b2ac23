//! The table of models in `docs/checker.md` matches the registry.

use std::fmt::Write;
use std::path::Path;

use ordeal_checker::models::{ALL, Format, Operation};

const BEGIN: &str = "<!-- models: generated from the registry by tests/documentation.rs -->\n";
const END: &str = "<!-- /models -->";

fn cell(format: &Format) -> String {
    if format.text == "ignored" {
        return String::new();
    }
    format!("`{}`", format.example)
}

fn row(operation: &Operation) -> String {
    let name = operation.names[0];
    let (argument, answer) = (cell(&operation.argument), cell(&operation.answer));
    format!("`{name}` | {argument} | {answer} |")
}

fn table() -> String {
    let mut table = String::from(
        "| model | | operation | argument | answer |\n| --- | --- | --- | --- | --- |\n",
    );
    for model in ALL {
        let mut start = format!("| `{}` | {} |", model.name, model.summary);
        if model.operations.is_empty() {
            writeln!(table, "{start} any | | |").expect("writing to a string");
        }
        for operation in model.operations {
            writeln!(table, "{start} {}", row(operation)).expect("writing to a string");
            "| | |".clone_into(&mut start);
        }
    }
    table
}

#[test]
fn the_manual_lists_all_models_and_their_operations() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/checker.md");
    let text = std::fs::read_to_string(&path).expect("the page");
    let (before, rest) = text.split_once(BEGIN).expect("the table begins");
    let (found, after) = rest.split_once(END).expect("the table ends");
    let expected = table();
    if std::env::var_os("ORDEAL_UPDATE").is_some() {
        std::fs::write(&path, [before, BEGIN, &expected, END, after].concat()).expect("the page");
        return;
    }
    assert_eq!(
        found, expected,
        "the table of models is out of date; run this test with ORDEAL_UPDATE=1"
    );
}
