//! Puts a page into the layout of the site. All texts are escaped, because they can come from the system under test.

use anyhow::{Context as _, Result};
use minijinja::{Value, context};

use crate::report::{LIVE_SCRIPT, STYLE, content_security_policy, template_engine};

/// `template` extends `layout.html`, which also reads these values:
///
/// - `is_file`: the page is stored on its own, and has no links that need the site;
/// - `is_live`: the page reloads itself;
/// - `root`: the way to the first page, if that is in another folder.
pub(super) fn render(template: &str, title: &str, values: Value) -> Result<String> {
    let mut engine = template_engine();
    engine.add_template("layout.html", include_str!("templates/layout.html"))?;
    engine.add_filter("without_faults", crate::findings::warning_without_faults);
    engine.add_filter("tone", tone);
    engine.add_filter("run_path", ordeal_store::sweeps::path_of);
    let (policy, version) = (content_security_policy(), env!("CARGO_PKG_VERSION"));
    let values =
        context! { title, policy, version, style => STYLE, live_script => LIVE_SCRIPT, ..values };
    let page = engine.render_str(template, values);
    page.with_context(|| format!("cannot render the page `{title}`"))
}

/// The class that colours the state of a finding.
fn tone(state: &str) -> &'static str {
    match state {
        "known" => "unknown",
        "fixed" => "valid",
        _ => "invalid",
    }
}
