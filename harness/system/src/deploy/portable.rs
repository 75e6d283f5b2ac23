//! A node's data with all that it takes to start the server on it elsewhere, without Ordeal.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ordeal_control::{Call, Session, secrets};

use super::settings::Settings;
use crate::{Node, System};

impl System {
    /// Replaces the paths of a node by relative ones, and the addresses by local ones.
    fn portable(&self, text: &str) -> String {
        let definition = &self.definition;
        let own = definition.data.iter().chain(definition.files.keys());
        let own = own.chain(&definition.secret);
        let mut pairs: Vec<_> = own.map(|it| (it.clone(), format!(".{it}"))).collect();
        pairs.extend(
            self.sources
                .iter()
                .map(|it| (it.folder(), "./server".to_owned())),
        );
        for node in &self.nodes {
            let local = format!("127.0.0.{}", node.id);
            pairs.extend(node.addresses().map(|it| (it.clone(), local.clone())));
        }
        // The longest match wins, and nothing is replaced twice.
        pairs.sort_by_key(|(old, _)| std::cmp::Reverse(old.len()));
        let (masked, mut result) = (secrets::mask(text), String::new());
        let mut rest = &*masked;
        while let Some(first) = rest.chars().next() {
            let pair = pairs.iter().find(|(old, _)| rest.starts_with(old));
            let (old, new) = pair.map_or((first.len_utf8(), &rest[..first.len_utf8()]), |it| {
                (it.0.len(), &it.1)
            });
            result += new;
            rest = &rest[old..];
        }
        result
    }

    /// A line for a shell that starts a node's server in the folder of its unpacked [archive](Self::archive).
    pub fn portable_command(self: &Arc<Self>, node: &Node) -> Result<String> {
        let (daemon, mut lines) = (self.daemon_of(node)?, Vec::new());
        for (_, part) in daemon.parts() {
            let variables = part.env.iter().filter(|(_, value)| !value.is_empty());
            let mut words: Vec<String> =
                variables.map(|(name, it)| format!("{name}={it}")).collect();
            words.splice(..0, (!words.is_empty()).then(|| "env".to_owned()));
            let (program, arguments) = part.argv.split_first().context("an empty command")?;
            words.push(program.rsplit('/').next().unwrap_or(program).to_owned());
            words.extend_from_slice(arguments);
            let words: Vec<String> = words.iter().map(|it| self.portable(it)).collect();
            lines.push(shlex::try_join(words.iter().map(String::as_str))?);
        }
        Ok(lines.join(" & "))
    }

    /// Packs the data and the configuration of a node whose daemon is not running into a `.tar.gz`.
    pub async fn archive(
        self: &Arc<Self>,
        session: &Session,
        node: &Node,
        to: &Path,
    ) -> Result<()> {
        let work = tempfile::tempdir()?;
        let (packed, top) = (work.path().join("data.tar"), work.path().join("files"));
        let data = self.definition.data.iter().map(|it| format!(".{it}"));
        let pack = ["tar", "--sparse", "-cf", "-", "-C", "/", "--"].map(str::to_owned);
        session
            .download(Call::new(pack.into_iter().chain(data)), &packed)
            .await?;
        fs::create_dir(&top)?;
        tar("-xf", &packed, &top, &["--no-same-owner"])?;
        let mut files = Settings::new(self, node).files()?;
        let secret = self.definition.secret.iter();
        files.extend(secret.map(|path| (path.clone(), "0".repeat(64))));
        for (path, text) in files {
            // The server may have rewritten a file among its data.
            let path = top.join(path.trim_start_matches('/'));
            let is_plain = path.symlink_metadata().is_ok_and(|it| it.is_file());
            let text = is_plain
                .then(|| fs::read_to_string(&path).ok())
                .flatten()
                .unwrap_or(text);
            let folder = path.parent().unwrap_or(&top);
            fs::create_dir_all(folder)?;
            if !path.is_symlink() && folder.canonicalize()?.starts_with(top.canonicalize()?) {
                fs::write(path, self.portable(&text))?;
            }
        }
        tar("-czSf", &std::path::absolute(to)?, &top, &["."])
    }
}

fn tar(mode: &str, archive: &Path, folder: &Path, more: &[&str]) -> Result<()> {
    let mut tar = Command::new("tar");
    let output = tar
        .arg(mode)
        .arg(archive)
        .args(more)
        .current_dir(folder)
        .output();
    let output = output.context("cannot run `tar`")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
