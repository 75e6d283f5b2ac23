//! A proof of any model says nothing false: a second reader compares what it cites with the lines of the file.

use std::fmt::Write as _;

use ordeal_checker::history::Op;
use ordeal_checker::{Report, Verdict, check};
use rand::RngExt;
use serde_json::{Value, json};

use super::{for_all, histories, history, levels};
use crate::read_text;

/// The lines of a file, which the checker's reader has not seen. The index of an op is its position.
struct File(Vec<Value>);

/// The number at the start of a text.
fn number(text: &str) -> usize {
    let mut words = text.split(|it: char| !it.is_ascii_digit());
    words.next().unwrap().parse().unwrap()
}

fn require(holds: bool, why: &str) -> Result<(), String> {
    holds.then_some(()).ok_or(why.to_owned())
}

impl File {
    /// The times of a proof count from the first op.
    fn time_ms(&self, index: usize) -> u64 {
        let [first, own] = [0, index].map(|it| self.0[it]["time_ms"].as_u64().unwrap());
        own - first
    }

    fn seconds(&self, index: usize) -> String {
        format!("{:.3} s", self.time_ms(index) as f64 / 1e3)
    }

    /// The index of the completion of an invocation.
    fn completion(&self, index: usize) -> Option<usize> {
        let is_own = |it: &usize| self.0[*it]["process"] == self.0[index]["process"];
        let next = (index + 1..self.0.len()).find(is_own);
        next.filter(|it| self.0[*it]["type"] != "invoke")
    }

    fn confirm_op(&self, op: &Op) -> Result<(), String> {
        let (line, cited) = (&self.0[op.index as usize], json!(op));
        let fields = ["process", "type", "f", "key", "value", "node"];
        let is_same = fields.iter().all(|it| cited[it] == line[it])
            && op.time == self.time_ms(op.index as usize) * 1_000_000;
        require(
            is_same,
            &format!("{cited} is cited, and the file has {line}"),
        )
    }

    /// Confirms "2" or "2 on n1".
    fn confirm_client(&self, client: &str, index: usize) -> Result<(), String> {
        let (process, node) = (&self.0[index]["process"], &self.0[index]["node"]);
        let names = [
            process.to_string(),
            format!("{process} on {}", node.as_str().unwrap()),
        ];
        require(
            names.iter().any(|it| it == client),
            "another client has this op",
        )
    }

    /// Confirms what a text says about the end of the operation that begins at an op.
    fn confirm_end(&self, text: &str, index: usize) -> Result<(), String> {
        let end = self.completion(index);
        let outcome = end.map_or("none", |it| self.0[it]["type"].as_str().unwrap());
        let is_refused = end.is_some_and(|it| self.0[it]["value"] == false);
        for (words, is_true) in [
            ("never completed", outcome == "none"),
            ("outcome unknown", matches!(outcome, "none" | "info")),
            ("(failed)", outcome == "fail"),
            ("aborted at", outcome == "fail" || is_refused),
            ("committed at", outcome == "ok"),
        ] {
            require(is_true || !text.contains(words), "it has another outcome")?;
        }
        for words in [" to op ", "since op ", "aborted at op ", "committed at op "] {
            let cited = text.split_once(words).map(|it| number(it.1));
            require(cited.is_none() || cited == end, "it has another end")?;
        }
        let times: Vec<String> = end
            .into_iter()
            .chain([index])
            .map(|it| self.seconds(it))
            .collect();
        let mut cited = text
            .match_indices(" s")
            .filter(|(at, _)| text[..*at].ends_with(char::is_numeric));
        let are_own = cited.all(|(at, _)| times.iter().any(|it| text[..at + 2].ends_with(it)));
        require(are_own, "it has other times")
    }

    fn confirm_sentence(&self, text: &str) -> Result<(), String> {
        // "read (process 2 on n1, op 7)", and "T1 (process 2, began at op 4, committed at op 5): …"
        for rest in text.split("(process ").skip(1) {
            let (client, rest) = rest.split_once(", ").unwrap();
            let index = number(rest.split_once("op ").unwrap().1);
            self.confirm_client(client, index)?;
            if rest.starts_with("began at") {
                self.confirm_end(rest.split_once("): ").unwrap().0, index)?;
            }
        }
        // "process 2 on n1: read → 5, from op 4 to op 5"
        if let Some((client, rest)) = text
            .strip_prefix("process ")
            .and_then(|it| it.split_once(": "))
            && let Some((operation, place)) = rest.split_once(" op ")
        {
            let index = number(place);
            self.confirm_client(client, index)?;
            let f = self.0[index]["f"].as_str().unwrap();
            require(operation.starts_with(f), "it is another operation")?;
            // A line for several operations has the end of the last.
            if self.0[index]["type"] == "invoke" && !operation.contains(" times,") {
                self.confirm_end(rest, index)?;
            }
        }
        Ok(())
    }

    fn confirm(&self, report: &Report) -> Result<(), String> {
        let (mut ops, mut texts) = (report.counterexample.clone(), report.explanation.clone());
        texts.extend(report.reason.clone());
        for finding in report.findings() {
            ops.extend(finding.ops);
            texts.extend(finding.explanation);
            texts.extend(finding.operations.iter().map(ToString::to_string));
        }
        ops.iter().try_for_each(|op| self.confirm_op(op))?;
        let confirm = |text| {
            self.confirm_sentence(text)
                .map_err(|why| format!("{why}: {text}"))
        };
        texts.iter().map(String::as_str).try_for_each(confirm)
    }
}

#[test]
fn a_proof_of_any_model_cites_each_op_as_the_file_has_it() {
    let mut proofs = 0;
    for_all(|model, calls, rng| {
        // With a coarse clock, the proof may be that of another reading.
        let tick = rng.random_range(1..=3);
        let line = |op: Op| {
            let time_ms = op.time / 1_000_000 / tick * tick;
            json!({"process": op.process, "type": op.type_, "f": op.f, "key": op.key, "value": op.value, "node": op.node, "time_ms": time_ms})
        };
        let file = File(history(calls).ops().map(line).collect());
        let mut text = String::new();
        for line in &file.0 {
            writeln!(text, "{line}").unwrap();
        }
        let recorded = read_text(&text);
        for (level, options) in levels(model) {
            let report = check(&recorded, &options);
            if report.verdict == Verdict::Invalid {
                proofs += 1;
                file.confirm(&report)
                    .map_err(|why| format!("{level}: {why}\n{text}"))?;
            }
        }
        Ok(())
    });
    println!("{proofs} proofs");
    assert!(proofs > 10 * histories());
}
