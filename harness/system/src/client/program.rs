//! Programs on this machine that use the cluster without being clients, such as integration tests.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::process::Command;
use std::sync::Arc;

use minijinja::value::Value;

use crate::child::Child;
use crate::definition::Argument;
use crate::deploy::preparation;
use crate::template::Engine;
use crate::{Node, System};

/// The templates of a program's command line and environment.
#[derive(Debug, Clone, Copy)]
pub struct LocalProgram<'a> {
    pub argv: &'a [Argument],
    pub env: &'a BTreeMap<String, String>,
    /// The Python packages that it needs.
    pub python: &'a [String],
}

/// The variables of one run of a program. The members take turns at being its `node`.
#[derive(Debug, Clone, Copy)]
pub struct Turn<'a> {
    /// Counted from 1.
    pub number: u64,
    pub seed: u64,
    /// Empty if they are not known.
    pub members: &'a [&'a Node],
}

/// A program that is ready to be started.
#[derive(Debug, Clone)]
pub struct Rendered {
    pub argv: Vec<String>,
    pub env: BTreeMap<String, OsString>,
}

impl LocalProgram<'_> {
    /// Installs its Python packages.
    pub fn prepare(self, progress: &dyn Fn(&str)) -> anyhow::Result<()> {
        if self.python.is_empty() {
            return Ok(());
        }
        preparation::install_python(self.python, progress)
    }

    /// Checks the templates. An error has the key with the mistake, `run` or `env`, and the reason.
    pub fn check(self, system: &System) -> Result<(), (&'static str, String)> {
        let turn = Turn {
            number: 1,
            seed: 1,
            members: &[],
        };
        let engine = Engine::strict(&system.parameters);
        self.render_with(&engine, &turn.context(system)).map(drop)
    }

    pub fn render(self, system: &System, turn: Turn<'_>) -> Result<Rendered, String> {
        let rendered = self.render_with(&system.engine, &turn.context(system));
        rendered.map_err(|(key, why)| format!("{key}: {why}"))
    }

    fn render_with(
        self,
        engine: &Engine,
        context: &Value,
    ) -> Result<Rendered, (&'static str, String)> {
        let argv = engine.command(self.argv, context);
        let argv = argv.map_err(|why| ("run", why))?;
        if argv.first().is_none_or(String::is_empty) {
            return Err(("run", "it names no program".to_owned()));
        }
        let mut env = BTreeMap::new();
        if !self.python.is_empty() {
            let path = preparation::python_path(self.python);
            env.insert("PATH".to_owned(), path.map_err(|why| ("python", why))?);
        }
        for (name, template) in self.env {
            let value = engine.render(template, context);
            env.insert(name.clone(), value.map_err(|why| ("env", why))?.into());
        }
        Ok(Rendered { argv, env })
    }
}

impl Turn<'_> {
    fn context(self, system: &System) -> Value {
        let mut members = self.members.to_vec();
        if members.is_empty() {
            members.extend(&system.nodes);
        }
        let node = members[(self.number.saturating_sub(1) % members.len() as u64) as usize];
        let context = system.context_among(node, &members);
        minijinja::context! { turn => self.number, seed => self.seed, ..context }
    }
}

impl System {
    /// Starts a command whose connections go the way of the clients': through the tunnels of a jump
    /// host, and through the faults of clients.
    pub fn spawn_program(self: &Arc<Self>, command: &mut Command) -> io::Result<Child> {
        super::tunnel::spawn(command, self)
    }
}
