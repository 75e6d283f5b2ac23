//! The value of `--model`: a built-in model, or a workload program.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::anyhow;
use clap::Args;
use ordeal_checker::Model;
use ordeal_playbook::programs::check_options;
use ordeal_runner::checks::program::Judge;
use ordeal_store::exit::UsageError;
use ordeal_system::program::Options;
use ordeal_system::workload::is_path;
use serde_json::Value;

#[derive(Clone, Debug)]
pub(super) enum ModelChoice {
    BuiltIn(Model),
    Program(PathBuf),
}

impl FromStr for ModelChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<ModelChoice, String> {
        if !is_path(text) {
            let hint = |why| format!("{why}, or the path of a program, such as ./mine.py");
            return text.parse().map(ModelChoice::BuiltIn).map_err(hint);
        }
        Ok(ModelChoice::Program(text.into()))
    }
}

#[derive(Clone, Debug, Args)]
pub(super) struct ProgramOptions {
    /// An option for the program of --model; the value is JSON, or else text
    #[arg(long, value_name = "NAME=VALUE", value_parser = option, requires = "model")]
    option: Vec<(String, Value)>,
}

fn option(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    let value = serde_json::from_str(value).unwrap_or_else(|_| value.into());
    Ok((name.to_owned(), value))
}

/// The program of `--model`.
pub(super) struct Started {
    pub(super) judge: Judge,
    /// The built-in model that it names.
    pub(super) built_in: Option<Model>,
}

impl ProgramOptions {
    pub(super) fn given(&self) -> Options {
        self.option.iter().cloned().collect()
    }

    /// Starts the chosen model if it is a program. `recorded` has the options of the run.
    pub(super) fn start(
        &self,
        model: Option<&ModelChoice>,
        recorded: impl FnOnce(&Path) -> Options,
    ) -> anyhow::Result<Option<Started>> {
        let given = self.given();
        let Some(ModelChoice::Program(file)) = model else {
            check_options(&given, std::iter::empty()).map_err(UsageError)?;
            return Ok(None);
        };
        if !file.is_file() {
            return Err(UsageError(format!("--model: there is no file {}", file.display())).into());
        }
        let mut options = recorded(file);
        options.extend(given.clone());
        let judge = Judge::start(file, &options).map_err(|why| anyhow!(why))?;
        let description = judge.description();
        check_options(&given, std::iter::once(description)).map_err(UsageError)?;
        let built_in = description.model.as_deref().map(str::parse).transpose();
        let built_in = built_in.map_err(|why| UsageError(format!("{}: {why}", file.display())))?;
        if built_in.is_none() && !description.judges() {
            return Err(UsageError(format!("{} has no model and no check", file.display())).into());
        }
        Ok(Some(Started { judge, built_in }))
    }
}
