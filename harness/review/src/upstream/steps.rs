//! The steps of an issue in plain words, and how to cause each fault by hand.

use std::collections::BTreeSet;

use ordeal_nemesis::Fault;
use ordeal_store::verdict::{Call, FaultRecord, PropertyKind};
use ordeal_system::workload::Kind;

use super::{Issue, activity};
use crate::report::{clip, escape, many, seconds};

const STEPS_MAX: usize = 40;

/// The kinds whose name does not say what they do, each with its meaning.
const MEANINGS: [(&str, &str); 8] = [
    (
        "kill",
        "A *kill* is `kill -9` of all processes of the server. Its files stay as they are, and it is started again.",
    ),
    (
        "stop",
        "A *stop* is SIGTERM. The server is then started again.",
    ),
    ("pause", "A *pause* is SIGSTOP, and later SIGCONT."),
    (
        "power-cut",
        "*Without power* means `kill -9`, after which the disk loses what no `fsync` had made durable, as ext4 does \
         when the power fails. That can include new files, renames and removals. The \
         server is then started again. On a virtual machine, `echo b > /proc/sysrq-trigger` has the same effect. Or \
         mount a loop device on the data folder before the first start. Copy its image at once after the kill, \
         while it is still mounted, and go on with the copy. After a few seconds, ext4 syncs by itself.",
    ),
    (
        "reboot",
        "*Reset* means that the machine restarts at once, as after `echo b > /proc/sysrq-trigger`. *Rebooted* means \
         SIGTERM for the server, and then `reboot`. The server is then started again.",
    ),
    (
        "partition",
        "A *partition* drops all packets between the named servers, as `iptables -A INPUT -s PEER -j DROP` does on each \
         of them. Clients still reach every server. For this, give each server a host or a network namespace of its \
         own, and use those addresses above: local connections all come from 127.0.0.1.",
    ),
    (
        "disk",
        "A *faulty disk* is a FUSE file system over the data folder that delays or fails the named calls. A call \
         that fails has no effect, and returns EIO unless the step names another error. A server that exits is \
         started again. By hand, `strace -f -P PATH -e inject=CALLS:error=EIO:when=N` makes the N-th such call fail.",
    ),
    (
        "clock",
        "The *clock* is changed only for the server's processes.",
    ),
];

const HELD_CALL: &str = "A fault that follows *began to* struck while that call was held, before it had any effect. \
    Unless the step says otherwise, calls count from when the test began to wait for them. A breakpoint on the call \
    reaches the same moment, and `strace -f -P PATH -e inject=CALLS:signal=KILL:when=N` kills the server there.";

const STRACE: &str = "`strace` counts for each thread, and needs an absolute PATH. Leave out `-P` if the name changes \
    with each start. These are the CALLS:";

/// The name of a call in the steps, and the system calls that it stands for.
fn system_calls(call: Call) -> &'static str {
    match call {
        Call::Read => "read: read,readv,pread64,preadv",
        Call::Write => "write: write,writev,pwrite64,pwritev",
        Call::Fsync => "sync: fsync,fdatasync",
        Call::Create => "create: open,openat,mkdir,mkdirat",
        Call::Truncate => "truncate: truncate,ftruncate,fallocate",
        Call::Rename => "rename: rename,renameat,renameat2",
        Call::Remove => "remove: unlink,unlinkat,rmdir",
    }
}

fn held_call(fault: &FaultRecord) -> Option<Call> {
    fault.trigger.as_ref()?.held_call()
}

impl<'a> Issue<'a> {
    /// When the failure was certain. None if it only showed at the end.
    pub(super) fn proven_ns(&self) -> Option<u64> {
        let property = self.property;
        if property.kind == PropertyKind::Crashes {
            if let Some(time) = self
                .failure
                .error()
                .and(self.failure.proven_after(self.report.results()))
            {
                return u64::try_from(time.as_nanos()).ok();
            }
            return Some(
                property
                    .cited_exit(&self.report.results().figures.daemon_exits)?
                    .time_ns,
            );
        }
        let has_moment = !property.is_observed()
            || property.is_reported()
            || property.kind == PropertyKind::Invariants;
        property
            .violations()
            .first()?
            .time_ns
            .filter(|_| has_moment)
    }

    /// The faults up to the failure, in their order.
    fn faults(&self) -> Vec<&'a FaultRecord> {
        let proven_ns = self.proven_ns();
        let mut faults: Vec<&FaultRecord> = self.report.results().faults.iter().collect();
        faults.retain(|it| it.may_have_acted() && proven_ns.is_none_or(|end| it.start_ns <= end));
        faults.sort_by_key(|it| it.start_ns);
        faults
    }

    /// The end of the title, such as " after a pause and a kill".
    pub(super) fn cause(&self) -> String {
        let mut kinds = Vec::new();
        for fault in self.faults() {
            if fault.kind != "chore" && !kinds.contains(&&*fault.kind) {
                kinds.push(&*fault.kind);
            }
        }
        if kinds.is_empty() {
            return String::new();
        }
        format!(" {}", ordeal_store::verdict::occasion(&kinds, false))
    }

    pub(super) fn steps(&mut self) {
        let faults = self.faults();
        self.paragraph("## Steps");
        for line in self.load() {
            self.step(&[line]);
        }
        let omitted = faults.len().saturating_sub(STEPS_MAX);
        if omitted > 0 {
            self.step(&[format!(
                "{} are left out here.",
                many(omitted, "earlier fault")
            )]);
        }
        for fault in &faults[omitted..] {
            self.step(&self.turn(fault));
        }
        self.text.push('\n');
        self.examples(faults.first().map_or(0, |it| it.start_ns));
        self.explain(&faults);
        self.own_faults(&faults[omitted..]);
    }

    /// The commands of the faults that the user has defined.
    fn own_faults(&mut self, faults: &[&FaultRecord]) {
        let mut shown = BTreeSet::new();
        for fault in faults {
            if let Some(Fault::Command(own)) = fault.fault()
                && let Some(node) = fault.targets.first()
                && let Ok([install, _, heal]) = own.commands(Some(&self.system), node).as_deref()
                && let Some(host) = self.system.node(node)
                && shown.insert(install.clone())
            {
                let [install, heal] =
                    [install, heal].map(|it| self.system.portable_on(host, it.clone()));
                let (step, node) = (escape(&fault.description()), escape(node));
                self.paragraph(&format!(
                    "The step *{step}* begins with this, in the folder of {node}:"
                ));
                self.block([install]);
                self.paragraph("It ends with:");
                self.block([heal]);
            }
        }
    }

    /// A step, and its details below it.
    fn step(&mut self, lines: &[String]) {
        for (at, line) in lines.iter().enumerate() {
            self.item(if at == 0 { "1." } else { "   -" }, line);
        }
    }

    fn load(&self) -> Vec<String> {
        let functions = &self.report.results().figures.functions;
        if functions.is_empty() {
            return Vec::new();
        }
        let workloads = self.report.folder.run.parts.iter().map(|part| {
            let about = Kind::named(&part.kind).map_or("", activity);
            let clients = many(part.clients, "client");
            format!(
                "Keep {clients} working on the workload {}. {about}",
                part.kind
            )
        });
        let operations = ordeal_control::names::join(functions.keys(), ", ");
        let operations = format!("Use these operations: {operations}.");
        workloads.chain([operations]).collect()
    }

    fn turn(&self, fault: &FaultRecord) -> Vec<String> {
        let when = match (fault.start_ns, fault.end_ns.unwrap_or(fault.start_ns)) {
            (0, _) => "During the very first start".to_owned(),
            (start, end) => format!(
                "At {:.2} s, for {:.2} s",
                seconds(start),
                seconds(end.saturating_sub(start))
            ),
        };
        let mut clauses = fault.clauses();
        clauses[0] = match fault.chore().filter(|_| !fault.is_effective()) {
            Some(chore) => format!("{when}: the chore `{chore}` began, and did not succeed"),
            None if fault.kind == "partition" => format!("{when}: a partition, {}", clauses[0]),
            None => format!("{when}: {}", clauses[0]),
        };
        let sentence = |clause: &String| format!("{}.", clip(clause, 1500).replace('`', "\""));
        let mut lines: Vec<String> = clauses.iter().map(sentence).collect();
        let entry = fault.entry.and_then(|at| self.setup.faults.get(at));
        let options = entry.map(|it| &it[&fault.kind]);
        if options.is_some_and(|it| it == "leader" || it["on"] == "leader") {
            lines.push("Aim this at the server that leads at that time.".into());
        }
        if held_call(fault).is_some() && entry.is_some_and(|it| it["from"] == "start") {
            lines.push(
                "Arm this before the first start of the server. Calls count from there.".into(),
            );
        }
        lines
    }

    fn explain(&mut self, faults: &[&FaultRecord]) {
        let kinds: BTreeSet<&str> = faults.iter().map(|it| &*it.kind).collect();
        for (_, meaning) in MEANINGS.iter().filter(|it| kinds.contains(it.0)) {
            self.paragraph(meaning);
        }
        let mut calls: BTreeSet<Call> = faults.iter().filter_map(|it| held_call(it)).collect();
        if !calls.is_empty() {
            self.paragraph(HELD_CALL);
        }
        let planned = faults.iter().filter_map(|it| it.fault());
        calls.extend(planned.flat_map(Fault::disturbed_calls));
        if !calls.is_empty() {
            self.paragraph(STRACE);
            self.block(calls.into_iter().map(|it| system_calls(it).to_owned()));
        }
        let changes = faults.iter().filter(|it| it.kind == "membership");
        let mut targets = changes.flat_map(|it| &it.targets);
        if let Some(target) = targets.find_map(|name| self.system.node(name)) {
            let (name, lines) = (escape(&target.name), self.system.portable_changes(target));
            self.paragraph(&format!("These commands change the members, with {name} as the example. Send them to the leader, if there is one:"));
            self.block(lines);
        }
        for (name, _) in self.system.definition.chores.clone() {
            if faults.iter().any(|it| it.chore() == Some(&name)) {
                self.paragraph(&format!("The chore {} is:", escape(&name)));
                self.block(self.system.portable_chore(&name));
            }
        }
    }
}
