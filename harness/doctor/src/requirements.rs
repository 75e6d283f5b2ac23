//! Checks that a host has the tools for a run, can execute its programs, and can spare its paths.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Result;
use futures::future::try_join_all;
use ordeal_agent::requests::PROGRAM_PATH;
use ordeal_agent::requests::facts::{Equipment, SurveyEquipment};
use ordeal_control::{Control, ControlError, Session};

use super::distribution::Distribution;
use super::needs::Needs;
use super::program::{Program, version};
use super::{Finding, Grade};

/// Every run needs these.
const TOOLS: [&str; 1] = ["grep"];

const TOOLS_FOR_NETWORK_FAULTS: [&str; 1] = ["iptables"];

/// Tools that only some commands need, with their purposes.
const OPTIONAL_TOOLS: [(&str, &str); 5] = [
    (
        "tar",
        "servers from `sources`, reboots, rollbacks and backups",
    ),
    ("rm", "servers from `sources`"),
    ("mount", "power cuts of a real disk"),
    ("ip", "packet faults"),
    ("tc", "packet faults"),
];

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

pub(super) struct Survey {
    host: String,
    facts: Equipment,
}

pub(super) async fn examine(control: &Control, needs: &Needs) -> Result<Vec<Finding>> {
    let mut uploads = Vec::new();
    for session in control.sessions() {
        uploads.push(uploads_to(session.name(), control, needs)?);
    }
    let files: BTreeSet<&PathBuf> = uploads
        .iter()
        .flatten()
        .filter(|it| it.to != PROGRAM_PATH)
        .map(|it| &it.from)
        .collect();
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
    } else if let Some(from) = ordeal_control::programs::find_own("ordeal-injector") {
        // An agent runs already. Without its place, each command uploads it again.
        files.insert((from, PROGRAM_PATH.to_owned()), Grade::Limited);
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
    let places = uploads.iter().map(|upload| upload.to.clone()).collect();
    let survey = Survey::take(session, wanted.map(String::from).collect(), places).await?;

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
    for (system, node) in needs.nodes_on(host) {
        let conflicts = system.conflicts(session, node).await?;
        findings.extend(
            conflicts.refused.iter().map(|why| {
                Finding::bad(host, "paths", why, "name another path in the system file")
            }),
        );
        findings.extend(conflicts.moved.iter().map(|(folder, aside)| {
            let found = format!("{folder} has files that Ordeal did not write");
            let fix = format!("a run renames it to {aside}");
            Finding::limited(host, "paths", found, fix)
        }));
    }
    Ok(findings)
}

impl Survey {
    pub(super) async fn take(
        session: &Session,
        wanted: Vec<String>,
        places: Vec<String>,
    ) -> Result<Self, ControlError> {
        Ok(Self {
            host: session.name().to_owned(),
            facts: session.ask(SurveyEquipment { wanted, places }).await?,
        })
    }

    pub(super) fn processor(&self) -> &str {
        &self.facts.processor
    }

    pub(super) fn distribution(&self) -> Distribution {
        Distribution::of(&self.facts.distribution)
    }

    pub(super) fn can_filter_packets(&self) -> bool {
        self.missing(&["iptables"]).is_empty() && self.facts.has_net_admin
    }

    fn missing<'a>(&self, names: &[&'a str]) -> Vec<&'a str> {
        let lacks = |name: &&str| {
            self.facts
                .missing
                .iter()
                .chain(&self.facts.unfit)
                .any(|it| it == name)
        };
        names.iter().copied().filter(lacks).collect()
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
            "tar" | "rm" if has_sources => (tool, purpose, Grade::Bad),
            _ => (tool, purpose, Grade::Limited),
        });
        let mut findings = Vec::new();
        for (tool, purpose, grade) in required.into_iter().chain(network).chain(optional) {
            if !self.missing(&[tool]).is_empty() {
                let found = if self.facts.unfit.iter().any(|it| it == tool) {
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
        if !self.facts.has_net_admin {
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
        let free_mb = self.facts.free_mb?;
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
        let problem = if self.facts.noexec.contains(&upload.to) {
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
        let machine = self.processor();
        let processor = program.processor.unwrap_or(machine);
        let link_statically = format!(
            "use a statically linked build; for Rust, `cargo build --release --target \
             {machine}-unknown-linux-musl`"
        );
        if !program.fits(machine) {
            let is_emulated = |name: &String| name.contains(processor) || *name == "rosetta";
            let found = format!("it is built for {processor}, but the host is {machine}");
            let fix = format!("upload a build for {machine}, or run ordeal on such a machine");
            return (!self.facts.emulators.iter().any(is_emulated)).then_some((found, fix));
        }
        let loader = program.loader.as_deref()?;
        if !self.missing(&[loader]).is_empty() {
            let found = format!("it needs {loader}, but the host has another C library");
            return Some((found, link_statically));
        }
        let (needed, has) = (program.glibc.as_ref()?, self.facts.glibc.as_ref()?);
        (*needed > version(has)?).then(|| {
            let needed: Vec<String> = needed.iter().map(u32::to_string).collect();
            let needed = needed.join(".");
            let found = format!("it needs glibc {needed}, but the host has {has}");
            let fix = format!("build it on the host's distribution, or {link_statically}");
            (found, fix)
        })
    }
}
