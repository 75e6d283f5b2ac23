//! The attachment of an issue. It has only what [`Issue::candidates`] lists.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use ordeal_checker::history::segments;
use ordeal_store::record::Setup;
use ordeal_system::{System, shipped};
use serde_json::Value;

use super::Issue;
use crate::report::text;

/// The name of the archive in the run's folder.
const ARCHIVE: &str = "upstream.tar.gz";

/// The archive has a part of a larger log or history, and no other larger file.
const FILE_BYTES_MAX: usize = 8 << 20;

/// Clients in Python import it.
const CLIENT_MODULE: &str = "ordeal_client.py";

#[derive(Debug, Default)]
pub struct Archive {
    pub path: PathBuf,
    /// Each of its files, with what it is.
    pub files: BTreeMap<String, String>,
    /// The files of the test that it lacks, each with the reason.
    pub left_out: BTreeMap<String, &'static str>,
}

impl fmt::Display for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "The archive has:")?;
        for (name, what) in &self.files {
            write!(f, "\n  {name}: {what}")?;
        }
        if !self.left_out.is_empty() {
            write!(f, "\nLeft out:")?;
        }
        self.left_out
            .iter()
            .try_for_each(|(name, why)| write!(f, "\n  {name}: {why}"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Content {
    Log,
    History,
    Program,
    Services,
    Data,
}

/// The last whole lines that fit into `bytes_max`, or earlier ones if the next `is_late`. Also says which they are,
/// unless they are all.
fn window(
    file: impl BufRead,
    bytes_max: usize,
    is_late: impl Fn(&[u8]) -> bool,
) -> io::Result<(Vec<u8>, String)> {
    let (mut kept, mut bytes, mut dropped, mut all) = (VecDeque::new(), 0, 0, 0);
    let mut is_full = false;
    for line in file.split(b'\n') {
        let mut line = line?;
        line.push(b'\n');
        all += 1;
        is_full = is_full || bytes + line.len() > bytes_max && is_late(&line);
        if !is_full {
            bytes += line.len();
            kept.push_back(line);
        }
        while bytes > bytes_max {
            bytes -= kept.pop_front().map_or(0, |it| it.len());
            dropped += 1;
        }
    }
    let part = (kept.len() < all).then(|| {
        format!(
            "; only lines {} to {} of {all}",
            dropped + 1,
            dropped + kept.len()
        )
    });
    Ok((Vec::from(kept).concat(), part.unwrap_or_default()))
}

impl Issue<'_> {
    /// What belongs into the archive: the name there, the file, and its kind.
    fn candidates(&self, run: &Path) -> Vec<(String, PathBuf, Content)> {
        let logs = fs::read_dir(run.join("logs"))
            .into_iter()
            .flatten()
            .flatten();
        let logs = logs.map(|it| (format!("logs/{}", it.file_name().display()), Content::Log));
        let data = self.system.nodes.iter().map(|it| {
            (
                format!("{}.tar.gz", it.name.replace('/', "")),
                Content::Data,
            )
        });
        let single = [
            (segments::FILE.into(), Content::History),
            (Setup::COMPOSE_FILE.into(), Content::Services),
        ];
        let own = logs
            .chain(data)
            .chain(single)
            .map(|(name, it)| (name.clone(), run.join(name), it));
        let programs = self.system.own_programs().into_iter().map(|file| {
            let name = System::portable_program(&file).replacen("./", "", 1);
            (name, self.system.local(file), Content::Program)
        });
        own.chain(programs).filter(|it| it.1.is_file()).collect()
    }

    /// Why a candidate stays out.
    fn obstacle(
        &self,
        run: &Path,
        file: &Path,
        content: Content,
    ) -> io::Result<Option<&'static str>> {
        let is_cut = matches!(content, Content::Log | Content::History);
        Ok(match file.canonicalize()?.strip_prefix(run) {
            Ok(name) if self.setup.unmasked.contains(name) => Some("it contains a secret"),
            Ok(_) if !is_cut && file.metadata()?.len() > FILE_BYTES_MAX as u64 => {
                Some("it has more than 8 MiB")
            }
            Ok(_) if !file.is_symlink() => None,
            _ => Some("it is a link, or not in the run's folder"),
        })
    }

    /// The bytes for the archive, and what they are.
    fn public_file(&self, file: &Path, content: Content) -> io::Result<(Vec<u8>, String)> {
        let what = match content {
            Content::Log => "a log",
            Content::History => "the operations with their times and results",
            Content::Program => "a program of the test",
            Content::Services => "the services, with their variables",
            Content::Data => "a server's data, in which nothing is masked",
        };
        if !matches!(content, Content::Log | Content::History) {
            let bytes = fs::read(file)?;
            let text = str::from_utf8(&bytes)
                .ok()
                .filter(|it| !it.contains('\0'))
                .map(|it| self.public(it));
            return Ok((text.map_or(bytes, String::into_bytes), what.into()));
        }
        let proven_ns = self.proven_ns().filter(|_| content == Content::History);
        let time = |line: &[u8]| serde_json::from_slice::<Value>(line).ok()?["time"].as_u64();
        let is_late = |line: &[u8]| proven_ns.is_some() && time(line) > proven_ns;
        let (lines, part) = window(BufReader::new(File::open(file)?), FILE_BYTES_MAX, is_late)?;
        Ok((
            self.public(&String::from_utf8_lossy(&lines)).into(),
            format!("{what}{part}"),
        ))
    }

    /// Copies the files of the archive into a folder.
    fn gather(&self, folder: &Path) -> Result<Archive> {
        let run = self.report.folder.absolute();
        let mut archive = Archive {
            path: run.join(ARCHIVE),
            ..Archive::default()
        };
        for (name, file, content) in self.candidates(&run) {
            let failed = || format!("cannot read {}", file.display());
            if let Some(why) = self.obstacle(&run, &file, content).with_context(failed)? {
                archive.left_out.insert(name, why);
                continue;
            }
            let ((bytes, what), copy) = (
                self.public_file(&file, content).with_context(failed)?,
                folder.join(&name),
            );
            fs::create_dir_all(copy.parent().unwrap_or(folder))?;
            fs::write(&copy, &bytes)?;
            if content == Content::Program {
                fs::set_permissions(&copy, fs::Permissions::from_mode(0o755))?;
                if String::from_utf8_lossy(&bytes).contains(CLIENT_MODULE.trim_end_matches(".py"))
                    && let Some(module) = shipped::text(&format!("python/{CLIENT_MODULE}"))
                {
                    let name = Path::new(&name).with_file_name(CLIENT_MODULE);
                    fs::write(folder.join(&name), module)?;
                    archive.files.insert(
                        name.display().to_string(),
                        "a module that the client imports".into(),
                    );
                }
            }
            archive.files.insert(name, what);
        }
        for file in &self.system.relative_files()? - &self.system.own_programs() {
            archive
                .left_out
                .insert(file.display().to_string(), "it may be private");
        }
        if run.join(segments::FOLDER).exists() {
            archive
                .left_out
                .insert(segments::FOLDER.into(), "it has more than 8 MiB");
        }
        Ok(archive)
    }

    /// If the run confirms a finding of a sweep whose state was rebuilt: the calls and answers that have led to the
    /// archived data.
    fn recorded_calls(&self) -> Option<Vec<String>> {
        let folder = &self.report.folder;
        let summary: Value =
            ordeal_store::read_json(&folder.absolute().ancestors().nth(2)?.join("summary.json"))
                .ok()?;
        let is_own = |it: &&Value| {
            it["run"]
                .as_str()
                .is_some_and(|it| Path::new(it).ends_with(folder.name()))
        };
        let finding = summary["findings"].as_array()?.iter().find(is_own)?;
        let strip = finding["strip"].as_array();
        let cells = strip.filter(|_| finding["is_rebuilt"] == true)?.iter();
        Some(
            cells
                .map(|it| {
                    format!(
                        "{:<13} {} {}",
                        text(&it["mark"]),
                        it["node"].as_str().unwrap_or_default(),
                        text(&it["text"])
                    )
                })
                .collect(),
        )
    }

    pub(super) fn archive(&mut self) -> Result<Archive> {
        let work = tempfile::tempdir()?;
        let archive = self.gather(work.path())?;
        ordeal_system::archive::write(work.path(), &archive.path)
            .with_context(|| format!("cannot write {}", archive.path.display()))?;
        self.paragraph(&format!("## Attachment\n\n`{ARCHIVE}` has these files:"));
        self.block(
            archive
                .files
                .iter()
                .map(|(name, what)| format!("{name}: {what}")),
        );
        let data = archive.files.keys().filter(|it| it.ends_with(".tar.gz"));
        let data: Vec<String> = data.map(|it| format!("`{it}`")).collect();
        let names = data.join(", ");
        match self.recorded_calls() {
            _ if data.is_empty() => {}
            Some(calls) => {
                self.paragraph(&format!(
                    "It has the data as the fault leaves it, in {names}. **This is the quickest way to see the failure.** \
                     Unpack it into the server's folder, and start the server with the command above. If it starts, read \
                     the data, write something, kill the server, start it, and read again. The data is from a recording \
                     of the same steps, so its values can differ from those above."
                ));
                self.paragraph("These are the last calls and operations of that recording. What is acknowledged must be in the data:");
                self.block(calls);
            }
            None => self.paragraph(&format!(
                "It has the server's data, in {names}. Unpack it into the server's folder. Operations that \
                 followed the fault may have changed it."
            )),
        }
        Ok(archive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_file_is_cut_between_lines_and_keeps_the_failure() {
        for (bytes_max, failure, text, part) in [
            (10, b'1', "1\n2\n3\n4\n5\n", ""),
            (5, b'1', "1\n2\n", "; only lines 1 to 2 of 5"),
            (5, b'3', "2\n3\n", "; only lines 2 to 3 of 5"),
            (5, b'9', "4\n5\n", "; only lines 4 to 5 of 5"),
        ] {
            let found = window(&b"1\n2\n3\n4\n5\n"[..], bytes_max, |line| line[0] > failure);
            assert_eq!(found.unwrap(), (text.into(), part.into()));
        }
    }
}
