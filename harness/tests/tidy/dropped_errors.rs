//! An error is returned, or becomes a gap. The code that judges runs gains no further place that drops one.

use super::{assert_none, rust};

/// For each crate, the most lines with `.ok()`, `let _ =` or a mere warning. Lower it when you remove one.
const DROPPED_MAX: [(&str, usize); 8] = [
    ("launch", 11),
    ("nemesis", 5),
    ("operator", 42),
    ("playbook", 4),
    ("review", 22),
    ("runner", 53),
    ("searches", 10),
    ("store", 19),
];

fn count(text: &str) -> usize {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let signs = [".ok()", "Result::ok", "let _ = ", "warn!("];
    // Writing to a `String` cannot fail.
    let lines = code.lines().filter(|it| !it.contains("let _ = write"));
    lines
        .filter(|line| signs.iter().any(|it| line.contains(it)))
        .count()
}

#[test]
fn no_further_error_is_dropped() {
    let sources = rust();
    let changed = DROPPED_MAX.into_iter().filter_map(|(name, most)| {
        let folder = format!("harness/{name}/src/");
        let own = sources
            .iter()
            .filter(|it| it.path.starts_with(&folder) && !it.path.ends_with("tests.rs"));
        let found: usize = own.map(|it| count(&it.text)).sum();
        (found != most).then(|| format!("{name}: {found} lines, in place of {most}"))
    });
    assert_none(
        "return the error or record a `Gap`; if there are fewer, lower the number",
        changed,
    );
}

#[test]
fn each_way_to_drop_an_error_is_counted() {
    assert_eq!(
        count("a().ok();\nlet _ = b();\nwarn!(%error);\nlet _ = writeln!(text);\nc()?;"),
        3
    );
}
