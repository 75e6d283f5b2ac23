//! The page of a hunt. The hunt keeps the values for it in a JSON file beside the stored page, and rewrites that after each run.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use minijinja::context;
use minijinja::value::Serde;
use serde_json::Value;

use super::files;
use super::render::render;

/// A hunt that has written nothing for this long was killed.
const SILENCE_MAX: Duration = Duration::from_secs(900);

/// The page to store.
pub fn hunt_page(values: &Value) -> Result<String> {
    page(values, true)
}

/// None for a hunt that has stored only its page.
pub(super) fn served(stored_page: &Path) -> Option<Result<String>> {
    let file = stored_page.with_extension("json");
    let mut values: serde_json::Map<String, Value> =
        serde_json::from_str(&files::read(&file)?).ok()?;
    if file
        .metadata()
        .ok()?
        .modified()
        .ok()?
        .elapsed()
        .is_ok_and(|it| it > SILENCE_MAX)
    {
        values.remove("is_running");
    }
    Some(page(&values.into(), false))
}

fn page(values: &Value, is_file: bool) -> Result<String> {
    let title = format!("Hunt on {}", values["system"].as_str().unwrap_or_default());
    let values =
        context! { page => Serde(values), is_live => values["is_running"] == true, is_file };
    render(include_str!("templates/hunt.html"), &title, values)
}
