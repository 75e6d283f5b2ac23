//! The pages that sum up many runs.

use std::path::Path;

use anyhow::{Context, Result};
use minijinja::{Value, context};
use ordeal_control::secrets;
use ordeal_review::report::render_template;
use ordeal_store::exit::Exit;

/// The verdict of an experiment, by its exit code.
pub(super) fn verdict(exit: Exit) -> &'static str {
    match exit {
        Exit::Valid => "valid",
        Exit::Invalid => "invalid",
        _ => "unknown",
    }
}

/// Renders a page. `body` is the template of all that follows the headline.
pub(super) fn render(
    title: &str,
    headline: &str,
    exit: Exit,
    body: &str,
    values: Value,
) -> Result<String> {
    let (body, verdict) = (render_template(body, values)?, verdict(exit));
    render_template(
        include_str!("layout.html"),
        context! { title, headline, verdict, body },
    )
}

/// Writes a text without its secrets.
pub(super) fn write(path: &Path, text: &str) -> Result<()> {
    let written = std::fs::write(path, secrets::mask(text).as_bytes());
    ordeal_store::hand_over(path);
    written.with_context(|| format!("cannot write {}", path.display()))
}
