//! A system's commands, requests and data in a form that works on one machine, without Ordeal.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use minijinja::value::{Serde, Value};
use ordeal_control::cluster::compose::CONTAINER;
use ordeal_control::cluster::compose::VOLUMES;
use ordeal_control::{Call, Session, secrets};

use crate::client::exec::request_line;
use crate::definition::{Argument, MembersDefinition, Probe, Query, Request};
use crate::generator::Invocation;
use crate::sources::Chosen;
use crate::{Node, Services, System, archive};

/// The folder of an archive that has the scripts of a test.
const PROGRAMS: &str = "./programs";

/// A client in Python that imports this works with a socket and without one.
const CLIENT_MODULE: &str = "ordeal_client";

impl System {
    /// The place in an archive of a file whose path is relative to the system file.
    pub fn portable_program(file: &Path) -> String {
        let names = file.components().filter_map(|part| match part {
            Component::Normal(name) => Some(name),
            Component::ParentDir => Some("_".as_ref()),
            _ => None,
        });
        format!("{PROGRAMS}/{}", names.collect::<PathBuf>().display())
    }

    fn portable_folder(&self, source: &Chosen) -> String {
        match self.sources.len() {
            1 => "./server".to_owned(),
            _ => format!("./servers/{}", source.name),
        }
    }

    /// The folder that stands for each source, with the package and its version, or else the source's name.
    pub fn portable_sources(&self) -> Vec<(String, String)> {
        let release = |it: &Chosen| {
            it.version()
                .map_or(it.name.clone(), |(name, it)| format!("{name} {it}"))
        };
        self.sources
            .iter()
            .map(|it| (self.portable_folder(it), release(it)))
            .collect()
    }

    /// Replaces the paths of a node by relative ones, and the addresses by local ones or by the names of services.
    /// Masks secrets and private keys.
    pub fn portable(&self, text: &str) -> String {
        let definition = &self.definition;
        let own = definition.data.iter().chain(definition.files.keys());
        let own = own.chain(&definition.secret);
        let mut pairs = Vec::new();
        for path in own {
            // A path that is relative already stays as it is.
            let new = if path == VOLUMES {
                "./volumes".into()
            } else {
                format!(".{path}")
            };
            pairs.extend([path.clone(), format!(".{path}")].map(|old| (old, new.clone())));
        }
        pairs.extend(
            self.sources
                .iter()
                .map(|it| (it.folder(), self.portable_folder(it))),
        );
        let scripts = self.uploaded_programs().into_iter();
        pairs.extend(scripts.map(|(to, file)| (to, Self::portable_program(&file))));
        for node in &self.nodes {
            let local = match node.roles.first() {
                Some(service) if self.services == Services::Known => service.clone(),
                _ => format!("127.0.0.{}", node.id),
            };
            pairs.extend(node.addresses().map(|it| (it.clone(), local.clone())));
        }
        // The longest match wins, and nothing is replaced twice.
        pairs.sort_by_key(|(old, _)| std::cmp::Reverse(old.len()));
        let (masked, mut result) = (secrets::mask_keys(&secrets::mask(text)), String::new());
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
            let is_own = self.uploaded_programs().contains_key(program)
                || self.sources.len() > 1
                    && self
                        .sources
                        .iter()
                        .any(|it| program.starts_with(&it.folder()));
            let name = program.rsplit('/').next().filter(|_| !is_own);
            words.push(name.unwrap_or(program).to_owned());
            words.extend_from_slice(arguments);
            let words: Vec<String> = words.iter().map(|it| self.portable(it)).collect();
            lines.push(shlex::try_join(words.iter().map(String::as_str))?);
        }
        Ok(lines.join(" & "))
    }

    /// A node's files by their paths, with zeros in the place of its secret.
    fn portable_files(self: &Arc<Self>, node: &Node) -> Result<BTreeMap<String, String>> {
        let mut files = self.files_of(node)?;
        let secret = self.definition.secret.iter();
        files.extend(secret.map(|path| (path.clone(), "0".repeat(64))));
        Ok(files)
    }

    /// The lines for a shell that make a node's folders and files, and start its server.
    pub fn portable_script(self: &Arc<Self>, node: &Node) -> Result<Vec<String>> {
        let files = self.portable_files(node)?;
        let parents = files.keys().filter_map(|it| Some(it.rsplit_once('/')?.0));
        let folders: BTreeSet<&str> = parents
            .chain(self.definition.data.iter().map(String::as_str))
            .collect();
        let folders = folders.iter().map(|it| format!(".{it}"));
        let mut lines =
            vec![self.portable_words(["mkdir".into(), "-p".into()].into_iter().chain(folders))];
        for (path, text) in &files {
            let print = self.portable_words(["printf".into(), "%s".into(), text.clone()]);
            lines.push(format!("{print} > {}", self.portable_words([path.clone()])));
        }
        let secret = self.definition.secret.iter();
        lines.extend(
            secret.map(|path| self.portable_words(["chmod".into(), "600".into(), path.clone()])),
        );
        lines.push(self.portable_command(node)?);
        Ok(lines)
    }

    /// A command as a line for a shell.
    pub fn portable_words(&self, words: impl IntoIterator<Item = String>) -> String {
        let words: Vec<String> = words.into_iter().map(|it| self.portable(&it)).collect();
        shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default()
    }

    /// The commands that form the cluster, with its first node in the place of the leader.
    pub fn portable_setup(&self) -> Vec<String> {
        let (definition, node) = (&self.definition, self.first_server());
        let all = [
            &definition.once.init,
            &definition.settle,
            &definition.once.settle,
        ];
        let commands = all
            .into_iter()
            .flatten()
            .map(|it| self.portable_line(it, node));
        commands.filter(|it| !it.is_empty()).collect()
    }

    /// The command that asks the first node whether it is ready.
    pub fn portable_ready(&self) -> Option<String> {
        self.portable_probe(&self.definition.ready)
    }

    /// The command that asks the first node for the position and the hash of its data.
    pub fn portable_state(&self) -> Option<String> {
        self.portable_probe(self.definition.state.as_ref()?)
    }

    /// The command that asks the first node for its Raft state.
    pub fn portable_raft(&self) -> Option<String> {
        let raft = self.definition.raft.as_ref()?;
        self.portable_query(raft.http.as_ref(), raft.command.as_deref())
    }

    fn portable_probe(&self, probe: &Probe) -> Option<String> {
        self.portable_query(probe.http.as_ref(), probe.command.as_deref())
    }

    fn portable_query(
        &self,
        http: Option<&Request>,
        command: Option<&[Argument]>,
    ) -> Option<String> {
        let node = self.first_server();
        let line = match http {
            Some(request) => self.curl(request, node, Some(&self.node_context(node)))?,
            None => self.portable_line(command?, node),
        };
        Some(line).filter(|it| !it.is_empty())
    }

    fn portable_line(&self, command: &[Argument], node: &Node) -> String {
        let context =
            minijinja::context! { leader => Value::from(Serde(node)), ..self.node_context(node) };
        self.portable_on(
            node,
            self.engine.command(command, &context).unwrap_or_default(),
        )
    }

    /// A command of a node as a line for a shell. Empty if it only controls Ordeal's copy of the services.
    pub fn portable_on(&self, node: &Node, mut words: Vec<String>) -> String {
        if let ([program, verb, ..], Some(service)) = (&words[..], node.roles.first())
            && program == CONTAINER
        {
            if verb != "exec" {
                return String::new();
            }
            words.splice(
                ..2,
                ["docker", "compose", "exec", "-T", service].map(str::to_owned),
            );
        }
        self.portable_words(words)
    }

    /// The steps of a chore on the first node. Templates that need an answer are left as they are.
    pub fn portable_chore(&self, name: &str) -> Vec<String> {
        let (node, steps) = (self.first_server(), self.chore(name).unwrap_or_default());
        let lines = steps.iter().filter_map(|step| match step {
            Query::Command(command) => Some(self.portable_line(command, node)),
            Query::Http(request) => self.curl(request, node, None),
        });
        lines.collect()
    }

    /// Each change of members that concerns only the target, as a comment and a command for the first node.
    /// Templates that need an answer are left as they are.
    pub fn portable_changes(&self, target: &Node) -> Vec<String> {
        let (node, target) = (self.first_server(), Value::from(Serde(target)));
        let context = minijinja::context! { target, group => (), ..self.node_context(node) };
        let changes = self
            .definition
            .members
            .iter()
            .flat_map(MembersDefinition::changes);
        let lines = changes.filter(|it| it.0 != "replace").map(|(name, query)| {
            let line = match query {
                Query::Command(command) => self
                    .engine
                    .command(command, &context)
                    .ok()
                    .map(|it| self.portable_on(node, it)),
                Query::Http(request) => self
                    .curl(request, node, Some(&context))
                    .or_else(|| self.curl(request, node, None)),
            };
            format!(
                "# {name}\n{}",
                line.as_deref()
                    .unwrap_or("# this command depends on the list of members")
            )
        });
        lines.collect()
    }

    /// An operation as a call of `curl`, or of the client program.
    pub fn portable_request(
        &self,
        kind: &str,
        node: &Node,
        process: u64,
        invocation: &Invocation,
    ) -> Option<String> {
        let Invocation { f, key, value } = invocation;
        let Some(request) = &self.operation(kind, f)?.request else {
            return self.piped(request_line(kind, node, process, invocation), node);
        };
        let (f, key, value) = (f.as_ref(), key.as_deref(), Value::from(Serde(value)));
        let context = minijinja::context! { f, key, value, process, ..self.node_context(node) };
        self.curl(request, node, Some(&context))
    }

    /// Sends a line to the client program. None if that may only listen on a socket.
    fn piped(&self, line: String, node: &Node) -> Option<String> {
        let mut argv = self.client_command(node).ok()?;
        let mut reads_input = !self.definition.client.exec.as_ref()?.shared;
        for word in argv.iter_mut().filter(|it| Path::new(it).is_relative()) {
            let file = self.local(&*word);
            if file.is_file() {
                reads_input |= fs::read_to_string(&file).is_ok_and(|it| it.contains(CLIENT_MODULE));
                *word = Self::portable_program(Path::new(word));
            }
        }
        let (line, client) = (self.portable_words([line]), self.portable_words(argv));
        reads_input.then(|| format!(r"printf '%s\n' {line} | {client}"))
    }

    fn curl(&self, request: &Request, node: &Node, context: Option<&Value>) -> Option<String> {
        let render = |text: &str| match context {
            Some(context) => self.engine.render(text, context).ok(),
            None => Some(text.to_owned()),
        };
        let url = format!(
            "{}{}",
            self.address_for(request, node).ok()?,
            render(&request.path)?
        );
        let mut words = vec!["curl".into(), "-X".into(), request.method.clone(), url];
        let shared = self
            .definition
            .client
            .http
            .iter()
            .flat_map(|it| &it.headers);
        for (name, value) in shared.chain(&request.headers) {
            words.extend(["-H".into(), format!("{name}: {}", render(value)?)]);
        }
        if let Some(body) = request.body.as_deref().filter(|it| !it.is_empty()) {
            words.extend(["--data-raw".into(), render(body)?]);
        }
        Some(self.portable_words(words))
    }

    /// Puts the scripts that nodes get where the portable commands expect them, if these run in `folder`.
    fn copy_scripts(&self, folder: &Path) -> Result<()> {
        for file in self.uploaded_programs().values() {
            let (bytes, copy) = (
                fs::read(self.local(file))?,
                folder.join(Self::portable_program(file)),
            );
            fs::create_dir_all(copy.parent().unwrap_or(folder))?;
            match str::from_utf8(&bytes) {
                Ok(text) => fs::write(&copy, self.portable(text))?,
                Err(_) => fs::write(&copy, bytes)?,
            }
            fs::set_permissions(copy, fs::Permissions::from_mode(0o755))?;
        }
        Ok(())
    }

    /// Packs the data, the configuration and the scripts of a node whose daemon is not running into a `.tar.gz`.
    pub async fn archive(
        self: &Arc<Self>,
        session: &Session,
        node: &Node,
        to: &Path,
    ) -> Result<()> {
        let work = tempfile::tempdir()?;
        let (packed, top) = (work.path().join("data.tar"), work.path().join("files"));
        let data = self.definition.data.iter().map(|it| format!(".{it}"));
        let pack = "tar --format=gnu --sparse -cf - -C / --"
            .split(' ')
            .map(str::to_owned);
        session
            .download(Call::new(pack.chain(data)), &packed)
            .await?;
        fs::create_dir(&top)?;
        let keys = self.certificate_files();
        archive::unpack(fs::File::open(packed)?, &top, |path| {
            !keys
                .iter()
                .any(|it| Path::new("/").join(path).starts_with(it))
        })?;
        for (path, text) in self.portable_files(node)? {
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
        self.copy_scripts(&top)?;
        archive::write(&top, to).with_context(|| format!("cannot write {}", to.display()))
    }
}
