//! Writes the site to a folder, for a CI artefact or a public page.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use ordeal_control::stderr::note;

use super::{finding, pages, summary};
use crate::report::{Hosting, Report};

/// Writes the list of runs, their reports, trends and campaigns as static pages. Returns the
/// number of runs.
pub fn export(store: &Path, folder: &Path) -> Result<usize> {
    let write = |name: &str, text: String| {
        let file = folder.join(name);
        fs::create_dir_all(file.parent().unwrap_or(folder))
            .and_then(|()| fs::write(&file, text))
            .with_context(|| format!("cannot write {}", file.display()))
    };
    let mut runs = Vec::new();
    let all = summary::runs(store)?;
    let findings = summary::findings(&all)?;
    for run in all {
        match Report::read(run.folder.path()) {
            Ok(mut report) => {
                report.findings = finding::links(&findings, &run.run);
                note(format_args!("exporting {}", run.run));
                write(
                    &format!("run/{}/index.html", run.run),
                    report.hosted_html(Hosting::Export)?,
                )?;
                let logs = fs::read_dir(run.folder.file("logs"))
                    .into_iter()
                    .flatten()
                    .flatten();
                for log in logs.filter(|it| run.verdict == "invalid" && it.path().is_file()) {
                    let name = format!("run/{}/logs/{}", run.run, log.file_name().display());
                    if log.path().extension().is_some_and(|it| it == "log") {
                        write(
                            &name,
                            String::from_utf8_lossy(&fs::read(log.path())?).into(),
                        )?;
                    }
                }
                runs.push(run);
            }
            Err(error) => note(format_args!("skipped {}: {error}", run.run)),
        }
    }
    write("index.html", pages::index(&runs, store, &Vec::new(), true)?)?;
    for (file, overview) in pages::overviews(&runs) {
        write(&file, overview.render(&runs)?)?;
    }
    let findings = summary::findings(&runs)?;
    for it in &findings {
        write(
            &finding::file_name(&it.id),
            finding::page(store, it, &findings)?,
        )?;
    }
    Ok(runs.len())
}
