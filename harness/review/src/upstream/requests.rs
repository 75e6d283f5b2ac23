//! The operations of an issue, as commands for a shell.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};

use ordeal_checker::history::{Op, Process, Type, segments};
use ordeal_system::generator::Invocation;

use super::Issue;
use crate::report::{clip, escape, plain, seconds};

const REQUESTS_MAX: usize = 12;

/// Examples come from this many bytes at the start of the history.
const START_BYTES: u64 = 1 << 20;

/// Each invocation, with its completion.
fn calls(ops: &[Op]) -> impl Iterator<Item = (&Op, Option<&Op>)> {
    let invoked = ops.iter().enumerate();
    let invoked = invoked.filter(|(_, it)| it.type_ == Type::Invoke);
    invoked.map(|(at, op)| (op, ops[at + 1..].iter().find(|it| it.process == op.process)))
}

fn time(op: &Op) -> String {
    format!("{:.3} s", seconds(op.time))
}

impl Issue<'_> {
    /// Shows one successful call of each operation. If only few calls precede the first fault, each may matter.
    pub(super) fn examples(&mut self, first_fault_ns: u64) {
        if self
            .setup
            .unmasked
            .contains(std::path::Path::new(segments::FILE))
        {
            return;
        }
        let history = File::open(self.report.folder.path.join(segments::FILE)).into_iter();
        let lines = history.flat_map(|it| BufReader::new(it.take(START_BYTES)).lines());
        // The first line is a header.
        let ops = lines
            .skip(1)
            .map_while(|it| serde_json::from_str(&it.ok()?).ok());
        let (ops, mut seen) = (ops.collect::<Vec<Op>>(), BTreeSet::new());
        let early = calls(&ops).take_while(|it| it.0.time < first_fault_ns);
        let early = Some(early.take(REQUESTS_MAX + 1).count()).filter(|it| *it <= REQUESTS_MAX);
        let early = early.unwrap_or_default();
        let shown = calls(&ops).enumerate().filter(|(at, (op, end))| {
            let is_ok = end.is_some_and(|it| it.type_ == Type::Ok);
            (is_ok && seen.insert((self.workload(op), op.f.clone()))) || *at < early
        });
        let examples: Vec<String> = shown.filter_map(|it| self.exchange(it.1)).collect();
        if examples.is_empty() {
            return;
        }
        self.paragraph(match early {
            0 => "One example of each operation:",
            _ => "All operations before the first fault, and one example of each other:",
        });
        self.block(examples);
        if let Some(exec) = &self.system.definition.client.exec {
            let debian = exec.packages.keys().map(|it| format!("Debian's {it}"));
            let python = exec.python.iter().map(|it| format!("{it} from PyPI"));
            let needs = debian.chain(python).collect::<Vec<_>>().join(", ");
            let needs = match needs.as_str() {
                "" => String::new(),
                needs => format!(" It needs {}.", escape(needs)),
            };
            self.paragraph(&format!(
                "The client is in the attachment, and shows the calls behind each operation. It answers each line \
                 that it reads.{needs}"
            ));
        }
    }

    /// Shows the last operations of the proof.
    pub(super) fn exchanges(&mut self) {
        let violations = self.property.violations();
        let ops = violations.first().map_or(&[][..], |it| &it.ops);
        let mut exchanges: Vec<String> = calls(ops).filter_map(|it| self.exchange(it)).collect();
        let left_out = exchanges.len().saturating_sub(REQUESTS_MAX);
        exchanges.drain(..left_out);
        if !exchanges.is_empty() {
            self.paragraph(match left_out {
                0 => "These operations as requests:",
                _ => "The last of these operations as requests:",
            });
            self.block(exchanges);
        } else if !ops.is_empty() {
            self.paragraph(
                "The client in `programs/` of the archive shows the calls behind each operation.",
            );
        }
    }

    fn exchange(&self, (op, end): (&Op, Option<&Op>)) -> Option<String> {
        let answer = match end {
            Some(end) if end.type_ == Type::Ok => {
                format!(
                    "succeeded at {}; the test recorded the value {}",
                    time(end),
                    end.value
                )
            }
            Some(end) if end.type_ == Type::Fail => "failed".to_owned(),
            _ => "no answer".to_owned(),
        };
        let (request, answer) = (self.request(op)?, clip(&answer, 300));
        Some(format!(
            "# {} at {}\n{request}\n# {answer}",
            plain(&op.f),
            time(op)
        ))
    }

    /// The kind of workload that a client's operation belongs to.
    fn workload(&self, op: &Op) -> Option<&str> {
        let mut parts = self.report.folder.run.parts.iter();
        Some(&parts.find(|it| it.has(op.process))?.kind)
    }

    fn request(&self, op: &Op) -> Option<String> {
        let Process::Client(process) = op.process else {
            return None;
        };
        let invocation = Invocation {
            f: op.f.clone().into(),
            key: op.key.as_str().map(Into::into),
            value: op.value.clone(),
        };
        let node = self.system.node(op.node.as_deref()?)?;
        self.system
            .portable_request(self.workload(op)?, node, process.into(), &invocation)
    }
}
