//! `ordeal gallery --hunt`: shows which bugs the standard search finds.

use comfy_table::Table;
use ordeal_searches::gallery::Sheet;
use ordeal_searches::rediscovery::Hunted;

use super::rows::OF_BUGS;
use crate::cli::table;

pub(super) fn table(sheet: Sheet, results: &[Hunted]) -> Table {
    let labels = match sheet {
        Sheet::Planted => sheet.labels(),
        Sheet::Bugs | Sheet::Settings => &OF_BUGS,
    };
    let mut table = table::table([labels, &["result", "runs", "time", "all failures"]].concat());
    for hunted in results {
        let label = |name: &&str| {
            hunted
                .conditions
                .labels
                .get(*name)
                .cloned()
                .unwrap_or_default()
        };
        let result = hunted.found_in.as_ref();
        let figures = [
            result.map_or("missed".into(), |run| format!("found in {run}")),
            hunted.runs.to_string(),
            format!("{} s", hunted.seconds),
            hunted.failures.join("; "),
        ];
        table.add_row(labels.iter().map(label).chain(figures));
    }
    table
}
