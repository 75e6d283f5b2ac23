//! `ordeal cluster logs`.

use ordeal_control::secrets::mask_foreign;
use ordeal_control::signals::until_interrupted;
use ordeal_operator::job::Job;
use serde_json::json;

use crate::cli::Context;

pub(super) async fn show(
    context: &Context,
    job: Job<'_>,
    nodes: &[String],
    lines: u32,
    follow: bool,
) -> anyhow::Result<()> {
    if !follow {
        let mut logs = job.logs(nodes, lines).await?;
        for log in logs.values_mut() {
            *log = mask_foreign(log).into_owned();
        }
        let text = logs.iter().map(|(node, log)| format!("==> {node}\n{log}"));
        return context.print(&logs, text.collect::<Vec<_>>().join("\n"));
    }
    let print = |node: &str, line: &str| {
        let line = mask_foreign(line);
        if context.json {
            context.print_to_reader(json!({"node": node, "line": line}))
        } else {
            context.print_to_reader(format_args!("{node} | {line}"))
        }
    };
    until_interrupted(Box::pin(job.follow_logs(nodes, lines, print))).await
}
