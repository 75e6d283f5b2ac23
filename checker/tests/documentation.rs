//! The table of models in `docs/checker.md` matches the registry.

use std::path::Path;

use ordeal_checker::models::ALL;

const BEGIN: &str = "<!-- models: generated from the registry by tests/documentation.rs -->\n";
const END: &str = "<!-- /models -->";

fn table() -> String {
    let rows = ALL
        .iter()
        .map(|model| format!("| `{}` | {} |\n", model.name(), model.summary));
    format!("| model | |\n| --- | --- |\n{}", rows.collect::<String>())
}

#[test]
fn the_manual_lists_all_models() {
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
