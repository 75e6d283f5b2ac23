//! The versions of a system's packages.

use std::collections::BTreeMap;

use ordeal_control::cluster::Kind;
use ordeal_control::{Call, Session, packages};

use crate::System;
use crate::sources::Chosen;

fn parse<'a>(lines: impl Iterator<Item = &'a str>, separator: &str) -> BTreeMap<String, String> {
    let pairs = lines.filter_map(|line| line.split_once(separator));
    pairs
        .map(|(name, version)| (name.into(), version.into()))
        .collect()
}

impl System {
    /// Those that this machine knows. The nodes of a lab use its packages.
    pub fn local_versions(&self, kind: Kind) -> BTreeMap<String, String> {
        let (install, exec) = (&self.definition.install, &self.definition.client.exec);
        let mut names: Vec<&String> = install
            .build
            .iter()
            .flat_map(|it| it.packages.keys())
            .collect();
        names.extend(install.packages.keys().filter(|_| kind == Kind::Lab));
        let mut versions = parse(
            exec.iter().flat_map(|it| &it.python).map(String::as_str),
            "==",
        );
        if !names.is_empty() {
            versions.extend(parse(
                packages::output(&packages::version_query(names.into_iter())).lines(),
                " ",
            ));
        }
        versions.extend(self.sources.iter().filter_map(Chosen::version));
        let uploads = self.all_uploads().unwrap_or_default();
        for package in uploads.into_iter().filter_map(|upload| upload.package) {
            versions.extend(package.version().map(|version| (package.name, version)));
        }
        versions
    }

    /// Those that are installed on a host.
    pub async fn versions_on(&self, session: &Session) -> BTreeMap<String, String> {
        let names = &self.definition.install.packages;
        if names.is_empty() {
            return BTreeMap::new();
        }
        let asked = session
            .attempt(Call::new(packages::version_query(names.keys())))
            .await;
        parse(asked.iter().flat_map(|it| it.stdout.lines()), " ")
    }
}
