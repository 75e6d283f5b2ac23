//! Checks that a host has the tools for a run, can execute its programs, and can spare its paths.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Result;
use futures::future::try_join_all;
use ordeal_control::{Call, Control, ControlError, Session};
use ordeal_system::{find_program, injector};

use super::distribution::Distribution;
use super::needs::Needs;
use super::program::{Program, version};
use super::{Finding, Grade};

const SCRIPT: &str = include_str!("survey.sh");

/// Every run needs these.
const TOOLS: [&str; 10] = [
    "date",
    "flock",
    "setsid",
    "sha256sum",
    "realpath",
    "find",
    "xargs",
    "awk",
    "grep",
    "sed",
];

const TOOLS_FOR_NETWORK_FAULTS: [&str; 3] = ["iptables", "ip", "bash"];

/// Tools that only some commands need, with their purposes.
const OPTIONAL_TOOLS: [(&str, &str); 5] = [
    (
        "tar",
        "servers from `sources`, reboots, rollbacks and backups",
    ),
    ("umount", "disk faults"),
    ("tc", "packet faults"),
    ("findmnt", "disk faults"),
    ("ps", "`cluster status`"),
];

const CAP_NET_ADMIN: u32 = 12;

/// With less free space, the programs and the first data do not fit.
const FREE_MB_MIN: u64 = 32;
const FREE_MB_ADVISED: u64 = 512;

/// A program that is copied to a host.
struct Upload {
    from: PathBuf,
    to: String,
    /// The grade if it cannot run.
    grade: Grade,
}

/// The output of `survey.sh`.
pub(super) struct Survey {
    host: String,
    facts: String,
}

pub(super) async fn examine(control: &Control, needs: &Needs) -> Result<Vec<Finding>> {
    let mut uploads = Vec::new();
    for session in control.sessions() {
        uploads.push(uploads_to(session.name(), control, needs)?);
    }
    let files: BTreeSet<&PathBuf> = uploads.iter().flatten().map(|it| &it.from).collect();
    let programs = files.into_iter();
    let programs = programs.filter_map(|file| Some((file.as_path(), Program::read(file)?)));
    let programs: BTreeMap<&Path, Program> = programs.collect();
    let hosts = control.sessions().zip(&uploads);
    let examining = hosts.map(|(session, its)| examine_host(session, needs, its, &programs));
    Ok(try_join_all(examining).await?.concat())
}

fn uploads_to(host: &str, control: &Control, needs: &Needs) -> Result<Vec<Upload>> {
    let mut files = BTreeMap::new();
    for (system, node) in needs.nodes_on(host) {
        let programs = system.programs(node, control.kind())?.into_iter();
        files.extend(programs.map(|program| (program, Grade::Bad)));
    }
    if needs.client_hosts.contains(host) {
        let to = "/opt/ordeal-worker/ordeal".to_owned();
        files.insert((std::env::current_exe()?, to), Grade::Bad);
    } else if let Ok(from) = find_program("ordeal-injector", Path::new("."), control.kind()) {
        let grade = if needs.injector {
            Grade::Bad
        } else {
            Grade::Limited
        };
        files.insert((from, injector::PROGRAM_PATH.to_owned()), grade);
    }
    let files = files.into_iter();
    let uploads = files.map(|((from, to), grade)| Upload { from, to, grade });
    Ok(uploads.collect())
}

async fn examine_host(
    session: &Session,
    needs: &Needs,
    uploads: &[Upload],
    programs: &BTreeMap<&Path, Program>,
) -> Result<Vec<Finding>> {
    let host = session.name();
    let packages = needs.packages_on(host);
    let tools = TOOLS.into_iter().chain(TOOLS_FOR_NETWORK_FAULTS);
    let wanted = tools
        .chain(OPTIONAL_TOOLS.map(|(tool, _)| tool))
        .chain(["apt-get"])
        .chain(packages.values().copied())
        .chain(programs.values().filter_map(|it| it.loader.as_deref()));
    let mut arguments: Vec<String> = wanted.map(|name| format!("find={name}")).collect();
    arguments.extend(uploads.iter().map(|upload| format!("place={}", upload.to)));
    let survey = Survey::take(session, arguments).await?;

    let has_network_faults = needs.network_faults && !needs.client_hosts.contains(host);
    let has_sources = needs
        .nodes_on(host)
        .iter()
        .any(|(system, _)| system.has_sources());
    let mut findings = survey.tools(has_network_faults, has_sources);
    findings.extend(survey.packages(&packages));
    findings.extend(survey.disk_space());
    for upload in uploads {
        findings.push(survey.upload(upload, programs.get(upload.from.as_path())));
    }
    if survey.missing(&TOOLS).is_empty() {
        for (system, node) in needs.nodes_on(host) {
            let conflicts = system.conflicts(session, node).await?;
            findings.extend(conflicts.refused.iter().map(|why| {
                let unless = (why.as_str(), "name another path in the system file");
                let (found, fix) = why.rsplit_once("; ").unwrap_or(unless);
                Finding::bad(host, "paths", found, fix)
            }));
            findings.extend(conflicts.moved.iter().map(|(folder, aside)| {
                let found = format!("{folder} has files that Ordeal did not write");
                let fix = format!("a run renames it to {aside}");
                Finding::limited(host, "paths", found, fix)
            }));
        }
    }
    Ok(findings)
}

impl Survey {
    pub(super) async fn take(
        session: &Session,
        arguments: impl IntoIterator<Item = String>,
    ) -> Result<Self, ControlError> {
        Ok(Self {
            host: session.name().to_owned(),
            facts: session
                .run_with(Call::script(SCRIPT, arguments))
                .await?
                .stdout,
        })
    }

    pub(super) fn distribution(&self) -> Distribution {
        Distribution::of(self.value("distribution"))
    }

    pub(super) fn can_filter_packets(&self) -> bool {
        self.missing(&["iptables"]).is_empty() && !self.lacks_net_admin()
    }

    fn lacks_net_admin(&self) -> bool {
        let bits = u64::from_str_radix(self.value("capabilities"), 16);
        bits.is_ok_and(|bits| bits & (1 << CAP_NET_ADMIN) == 0)
    }

    fn values(&self, name: &str) -> Vec<&str> {
        let facts = self.facts.lines().filter_map(|line| line.split_once(' '));
        let named = facts.filter(|(key, _)| *key == name);
        named.map(|(_, value)| value).collect()
    }

    fn value(&self, name: &str) -> &str {
        self.values(name).first().copied().unwrap_or_default()
    }

    fn missing<'a>(&self, names: &[&'a str]) -> Vec<&'a str> {
        let missing = self.values("missing");
        let names = names.iter().copied();
        names.filter(|name| missing.contains(name)).collect()
    }

    fn tools(&self, has_network_faults: bool, has_sources: bool) -> Vec<Finding> {
        let (host, distribution) = (&self.host, self.distribution());
        let for_network = if has_network_faults {
            Grade::Bad
        } else {
            Grade::Limited
        };
        let required = TOOLS.map(|tool| (tool, "every run", Grade::Bad));
        let network = TOOLS_FOR_NETWORK_FAULTS.map(|tool| (tool, "network faults", for_network));
        let optional = OPTIONAL_TOOLS.map(|(tool, purpose)| match tool {
            "tar" if has_sources => (tool, purpose, Grade::Bad),
            _ => (tool, purpose, Grade::Limited),
        });
        let mut findings = Vec::new();
        for (tool, purpose, grade) in required.into_iter().chain(network).chain(optional) {
            if !self.missing(&[tool]).is_empty() {
                let found = if self.values("unfit").contains(&tool) {
                    format!("lacks options, as that of busybox does; they are needed for {purpose}")
                } else {
                    format!("not installed; needed for {purpose}")
                };
                let fix = distribution.install(&[tool]);
                findings.push(Finding::bad(host, tool, found, fix).graded(grade));
            }
        }
        if findings.is_empty() {
            findings.push(Finding::good(host, "tools", "all installed"));
        }
        if self.lacks_net_admin() {
            let found = "root lacks NET_ADMIN, which network faults need";
            let fix = "add NET_ADMIN, NET_RAW and SYS_ADMIN to the capabilities of the container";
            findings.push(Finding::bad(host, "capabilities", found, fix).graded(for_network));
        }
        findings
    }

    /// `packages` maps each package of the systems to a file that it provides.
    fn packages(&self, packages: &BTreeMap<&str, &str>) -> Vec<Finding> {
        let has_apt = self.missing(&["apt-get"]).is_empty();
        let packages = packages.iter();
        let missing = packages.filter(|(_, file)| !self.missing(&[file]).is_empty());
        let findings = missing.map(|(package, file)| {
            if has_apt {
                let found = format!("a run installs it, because the system needs {file}");
                return Finding::good(&self.host, package, found);
            }
            let found = format!("the system needs {file}, and Ordeal can only install it with apt");
            let fix = format!("install this distribution's equivalent of the package {package}");
            Finding::bad(&self.host, package, found, fix)
        });
        findings.collect()
    }

    fn disk_space(&self) -> Option<Finding> {
        let free_mb: u64 = self.value("free").parse().ok()?;
        let found = format!("{free_mb} MB free in /var/lib");
        let finding = Finding::bad(&self.host, "disk space", found, "free some space");
        Some(match free_mb {
            ..FREE_MB_MIN => finding,
            FREE_MB_MIN..FREE_MB_ADVISED => finding.graded(Grade::Limited),
            _ => finding.only_if(false),
        })
    }

    fn upload(&self, upload: &Upload, program: Option<&Program>) -> Finding {
        let name = upload.from.file_name().unwrap_or_default();
        let name = name.to_string_lossy();
        let problem = if self.values("noexec").contains(&upload.to.as_str()) {
            Some((
                format!("{} is on a file system with the option noexec", upload.to),
                "mount that without noexec, or mount another file system on the folder".to_owned(),
            ))
        } else {
            program.and_then(|program| self.incompatibility(program))
        };
        match problem {
            Some((found, fix)) => Finding::bad(&self.host, &name, found, fix).graded(upload.grade),
            None => Finding::good(&self.host, &name, "can run on this host"),
        }
    }

    /// The reason why a program cannot run, and the remedy.
    fn incompatibility(&self, program: &Program) -> Option<(String, String)> {
        let machine = self.value("processor");
        let processor = program.processor.unwrap_or(machine);
        let link_statically = format!(
            "use a statically linked build; for Rust, `cargo build --release --target \
             {machine}-unknown-linux-musl`"
        );
        if !program.fits(machine) {
            let is_emulated = |name: &&str| name.contains(processor) || *name == "rosetta";
            let found = format!("it is built for {processor}, but the host is {machine}");
            let fix = format!("upload a build for {machine}, or run ordeal on such a machine");
            return (!self.values("emulator").iter().any(is_emulated)).then_some((found, fix));
        }
        let loader = program.loader.as_deref()?;
        if !self.missing(&[loader]).is_empty() {
            let found = format!("it needs {loader}, but the host has another C library");
            return Some((found, link_statically));
        }
        let (needed, has) = (program.glibc.as_ref()?, self.value("glibc"));
        (*needed > version(has)?).then(|| {
            let needed: Vec<String> = needed.iter().map(u32::to_string).collect();
            let needed = needed.join(".");
            let found = format!("it needs glibc {needed}, but the host has {has}");
            let fix = format!("build it on the host's distribution, or {link_statically}");
            (found, fix)
        })
    }
}

/// Explains a failed connection whose cause is the one tool that every command on a host needs.
pub(super) fn missing_timeout(error: &ControlError) -> Option<Finding> {
    let ControlError::Failed { host, output, .. } = error else {
        return None;
    };
    let is_missing = output.starts_with("env:") && output.contains("timeout");
    (is_missing || output.contains("kill-after") || output.contains("BusyBox")).then(|| {
        Finding::bad(
            host,
            "timeout",
            "not installed, or that of busybox; needed for every command",
            "install the package coreutils, with `apk add coreutils` on Alpine",
        )
    })
}
