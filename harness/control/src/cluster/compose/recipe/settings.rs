//! The variables that configure Compose itself: the project's name, its files of variables, and its profiles.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::variables::Variables;
use crate::cluster::compose::options::items;

pub(super) const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// These choose the files of variables, so none of these files may set them.
pub(super) const FILE_SETTINGS: [&str; 2] = ["COMPOSE_ENV_FILES", "COMPOSE_DISABLE_ENV_FILE"];

/// The files with the variables of the project in a folder.
pub(super) fn env_files(folder: &Path, given: &Variables) -> Result<Vec<PathBuf>, String> {
    let [named, disabled] = FILE_SETTINGS.map(|name| given.get(name).unwrap_or_default());
    if !named.is_empty() {
        return Ok(named
            .split(',')
            .filter(|it| !it.is_empty())
            .map(PathBuf::from)
            .collect());
    }
    match &*disabled.to_lowercase() {
        "1" | "t" | "true" => Ok(Vec::new()),
        "" | "0" | "f" | "false" => Ok(usual_env_file(folder)),
        other => Err(format!(
            "{} is `{other}`; set it to true or false",
            FILE_SETTINGS[1]
        )),
    }
}

pub(super) fn usual_env_file(folder: &Path) -> Vec<PathBuf> {
    Vec::from_iter(Some(folder.join(".env")).filter(|it| it.is_file()))
}

/// `stated` is the last `name` in the files.
pub(super) fn project_name(
    stated: Option<&str>,
    folder: &Path,
    variables: &Variables,
) -> Result<String, String> {
    let name = match (
        variables.get(PROJECT_NAME).filter(|it| !it.is_empty()),
        stated,
    ) {
        (Some(name), _) => return Ok(name.to_owned()),
        (None, Some(name)) => variables.substitute(name)?,
        (None, None) => folder
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into(),
    };
    let mut name = name.to_lowercase();
    name.retain(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
    Ok(name.trim_start_matches(['_', '-']).to_owned())
}

/// Removes the services whose profiles are not enabled.
pub(super) fn apply_profiles(whole: &mut Value, variables: &Variables) {
    let Some(services) = whole["services"].as_object_mut() else {
        return;
    };
    let enabled: Vec<&str> = variables
        .get("COMPOSE_PROFILES")
        .unwrap_or_default()
        .split(',')
        .map(str::trim)
        .collect();
    let mut removed = Vec::new();
    services.retain(|name, service| {
        let own = service.as_object_mut().and_then(|it| it.remove("profiles"));
        let own = items(own.unwrap_or_default());
        let stays = own.is_empty()
            || enabled
                .iter()
                .any(|it| *it == "*" || own.contains(&json!(it)));
        removed.extend((!stays).then(|| name.clone()));
        stays
    });
    for needs in services
        .values_mut()
        .filter_map(|it| it.get_mut("depends_on")?.as_object_mut())
    {
        needs.retain(|name, _| !removed.contains(name));
    }
}
