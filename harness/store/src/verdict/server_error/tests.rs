use proptest::prelude::*;

use super::*;

/// Each title with its former title and its log, in which `#` stands for any number.
fn examples() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let examples = include_str!("examples.txt").split("=== ").skip(1);
    examples.map(|example| {
        let (titles, log) = example.split_once('\n').unwrap();
        let (title, former) = titles.split_once(" | ").unwrap_or((titles, titles));
        (title, former, log)
    })
}

fn title(log: &str) -> String {
    ServerError::of_exit(log, 1).map_or("none".into(), |it| it.title)
}

#[test]
fn the_title_has_the_cause_and_its_function() {
    let titles = examples().map(|(expected, _, log)| (expected, title(&log.replace('#', "7"))));
    let wrong: Vec<_> = titles
        .filter(|(expected, found)| expected != found)
        .collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn former_titles_stay_the_same() {
    for (_, expected, log) in examples() {
        let title = former::of_exit(&log.replace('#', "7"), 1);
        assert_eq!(title.as_deref().unwrap_or("none"), expected);
    }
}

#[test]
fn the_excerpt_begins_with_the_error() {
    let log = format!(
        "INFO starting\npanic: broken\n{}",
        "main.f()\n\tmain.go:1\n".repeat(100)
    );
    let excerpt = ServerError::of_exit(&log, 2).unwrap().excerpt;
    assert!(excerpt.starts_with("panic: broken\nmain.f()"), "{excerpt}");
}

#[test]
fn a_signal_is_not_blamed_on_an_ordinary_error_before_it() {
    assert_eq!(ServerError::of_exit("ERROR a client has left", 139), None);
    assert!(ServerError::of_exit("FATAL a check has failed", 134).is_some());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn a_title_depends_on_neither_numbers_nor_earlier_errors(number: u32, is_windows: bool) {
        let earlier = format!("ERROR a client has left\n{}", "INFO working\n".repeat(cause::GAP_MAX));
        for (expected, _, log) in examples() {
            let log = format!("{earlier}{log}").replace('#', &number.to_string());
            let log = log.replace('\n', if is_windows { "\r\n" } else { "\n" });
            prop_assert_eq!(title(&log), expected);
        }
    }

    #[test]
    fn a_damaged_log_gives_a_title_of_one_line(at: prop::sample::Index, noise in "(?s).{0,20}") {
        for (.., log) in examples() {
            let (before, after) = log.split_at(at.index(log.len()));
            for log in [&[before, &noise, after].concat(), before, after] {
                prop_assert!(!title(log).contains('\n'));
            }
        }
    }
}
