//! Puts a page into the layout of the site. All texts are escaped, because they can come from the system under test.

use anyhow::{Context as _, Result};
use minijinja::{Value, context};

use crate::report::{STYLE, content_security_policy, template_engine};

/// `template` extends `layout.html`. With the value `is_file`, the page has no links that need the site.
pub fn render(template: &str, title: &str, values: Value) -> Result<String> {
    let mut engine = template_engine();
    engine.add_template("layout.html", include_str!("templates/layout.html"))?;
    engine.add_filter("without_faults", crate::findings::warning_without_faults);
    let (policy, version) = (content_security_policy(), env!("CARGO_PKG_VERSION"));
    let values = context! { title, policy, version, style => STYLE, ..values };
    let page = engine.render_str(template, values);
    page.with_context(|| format!("cannot render the page `{title}`"))
}
