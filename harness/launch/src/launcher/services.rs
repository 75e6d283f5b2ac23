//! The copy of the services of Compose files, for the runs of one command.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, ensure};
use ordeal_control::cluster::Cluster;
use ordeal_control::cluster::compose::{self, Project, Recipe, Stack};
use ordeal_control::stderr::note;
use ordeal_runner::{Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::exit::UsageError;
use ordeal_store::record::Setup;
use ordeal_system::{Services, System};

use super::Place;

/// The services that are the nodes of a system, if it has no daemon. The repetition of a run has the run's
/// variables. Unless files are named, it also has the run's files, or their copy if they are gone.
pub(super) fn stack(
    place: &Place,
    system: &System,
    repeated: Option<&Path>,
) -> Result<Option<Stack>> {
    if system.services == Services::None {
        return Ok(None);
    }
    let recorded = repeated.and_then(|run| Some((run, Setup::read(run)?.compose?)));
    let selector = match &recorded {
        Some((run, inputs)) if place.selector == Place::DEFAULT_SELECTOR => {
            if inputs.files.iter().all(|it| it.exists()) {
                inputs.selector()
            } else {
                run.join(Setup::COMPOSE_FILE).display().to_string()
            }
        }
        _ => place.selector.clone(),
    };
    let files = compose::files_of(&selector).ok_or_else(|| {
        UsageError(format!(
            "the system `{}` has no `daemon`, so its nodes are the services of a Compose file, and `{selector}` is \
             not such a file; add `--on compose.yaml`, or give the system a `daemon`",
            system.definition.name
        ))
    })?;
    let variables = recorded.map(|it| it.1.plain_variables());
    Ok(Some(Stack::read(&files, variables.unwrap_or_default())?))
}

#[derive(Debug)]
pub(super) struct RunningServices {
    project: RefCell<Project>,
    /// The remarks that the user has seen.
    told: RefCell<BTreeSet<String>>,
    recipe: Recipe,
}

impl RunningServices {
    /// `first` is one of the plans, and its system has no daemon.
    pub(super) fn up(
        place: &Place,
        first: &Plan,
        plans: &[&Plan],
        progress: &Progress,
    ) -> Result<(Self, Cluster)> {
        let stack = stack(place, &first.system, first.repeats.as_deref())?
            .expect("its system has no daemon");
        for plan in plans {
            let mixed = "systems with and without a `daemon` cannot be tested by one command";
            ensure!(
                plan.system.services != Services::None,
                UsageError(mixed.into())
            );
            (*plan)
                .clone()
                .on(&stack.preview())
                .map_err(UsageError::wrap)?;
        }
        for line in stack.recipe.inputs.describe() {
            note(format_args!("Compose: {line}"));
        }
        if let Some(run) = &first.repeats {
            warn_of_changes(run, &stack.recipe);
        }
        progress.phase("services up");
        let (project, cluster) = Project::up(&stack, &|text| progress.log(text))?;
        let services = Self {
            project: project.into(),
            told: RefCell::default(),
            recipe: stack.recipe,
        };
        services.enclose(&first.system)?;
        Ok((services, cluster))
    }

    fn enclose(&self, system: &System) -> Result<()> {
        let listed = system.definition.outside.iter().flatten();
        let parse = |text: &String| text.parse().expect("checked when compiled");
        let allowed: Vec<_> = listed.map(parse).collect();
        Ok(self.project.borrow_mut().enclose(&allowed)?)
    }

    /// Prepares a run.
    pub(super) fn begin(&self, plan: &mut Plan) -> Result<()> {
        plan.recipe = Some(self.recipe.clone());
        self.enclose(&plan.system)
    }

    /// Stores the remarks on a run.
    pub(super) fn end(&self, run: &RunFolder) -> Result<()> {
        let setup = Setup {
            compose_remarks: self.tell(),
            ..run.read_json(Setup::FILE)?
        };
        run.write_json(Setup::FILE, &setup)
    }

    /// Returns the remarks, and prints the new ones.
    fn tell(&self) -> Vec<String> {
        let remarks = self.project.borrow().remarks();
        for remark in &remarks {
            if self.told.borrow_mut().insert(remark.clone()) {
                note(format_args!("Compose: {remark}"));
            }
        }
        remarks
    }

    pub(super) fn down(self) -> Result<()> {
        self.tell();
        Ok(self.project.into_inner().down()?)
    }
}

fn warn_of_changes(run: &Path, recipe: &Recipe) {
    let stored = std::fs::read_to_string(run.join(Setup::COMPOSE_FILE));
    match stored.map(|it| recipe.differences(&it).join(", ")) {
        Ok(keys) if keys.is_empty() => {}
        Ok(keys) => note(format_args!(
            "warning: the services differ from those of the recorded run in {keys}"
        )),
        Err(_) => note(
            "warning: the run has not recorded its Compose file and variables, so the services may differ",
        ),
    }
}
