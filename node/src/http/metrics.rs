//! `GET /metrics`: the process's counters and histograms, and gauges of the groups.

use std::fmt::Write as _;
use std::time::Duration;

use hyper::StatusCode;
use metrics::{Counter, Histogram};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

use super::error::Error;
use super::{Api, Response, ok_response};
use crate::group::GroupStatus;

/// How often histogram samples are aggregated, so that they do not pile up between scrapes.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Metrics {
    handle: PrometheusHandle,
    succeeded: Counter,
    client_errors: Counter,
    server_errors: Counter,
    seconds: Histogram,
}

impl Metrics {
    /// Installs the process's metrics recorder. Must be called once, within a tokio runtime, before
    /// the modules that record metrics are started.
    pub(crate) fn install() -> Metrics {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        // If another recorder is already installed, only the gauges of the groups are shown.
        let _ = metrics::set_global_recorder(recorder);
        let upkeep = handle.clone();
        tokio::spawn(async move {
            let mut ticker = tokio::time::interval(UPKEEP_INTERVAL);
            loop {
                ticker.tick().await;
                upkeep.run_upkeep();
            }
        });
        let counter = |class: &'static str| metrics::counter!("ordeal_http_responses_total", "class" => class);
        Metrics {
            handle,
            succeeded: counter("2xx"),
            client_errors: counter("4xx"),
            server_errors: counter("5xx"),
            seconds: metrics::histogram!("ordeal_http_request_seconds"),
        }
    }

    pub(super) fn count_response(&self, status: StatusCode, took: Duration) {
        self.seconds.record(took);
        match status.as_u16() {
            ..400 => self.succeeded.increment(1),
            400..500 => self.client_errors.increment(1),
            _ => self.server_errors.increment(1),
        }
    }
}

impl Api {
    pub(super) async fn show_metrics(&self) -> Result<Response, Error> {
        let status = self.router.status().await?;
        let mut text = self.metrics.handle.render();
        let mut gauge = |name: &str, help: &str, of: &dyn Fn(&GroupStatus) -> u64| {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
            for group in &status.groups {
                let _ = writeln!(text, "{name}{{group=\"{}\"}} {}", group.group, of(group));
            }
        };
        gauge("ordeal_raft_term", "Current term.", &|group| group.term);
        gauge(
            "ordeal_raft_leading",
            "1 if this node is the leader.",
            &|group| u64::from(group.role == "leader"),
        );
        gauge(
            "ordeal_raft_leader",
            "ID of the leader, 0 if unknown.",
            &|group| group.leader.unwrap_or(0),
        );
        gauge(
            "ordeal_raft_commit_index",
            "Highest committed index.",
            &|group| group.commit,
        );
        gauge(
            "ordeal_raft_applied_index",
            "Highest applied index.",
            &|group| group.applied,
        );
        gauge("ordeal_raft_log_entries", "Entries in the log.", &|group| {
            (group.last_index + 1).saturating_sub(group.first_index)
        });
        let (mut keys, mut bytes) = (0, 0);
        for state in self.router.states() {
            let state = state.read();
            keys += state.keys() as u64;
            bytes += state.size_bytes();
        }
        let mut node = |name: &str, help: &str, value: u64| {
            let _ = writeln!(
                text,
                "# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}"
            );
        };
        node("ordeal_state_keys", "Number of keys.", keys);
        node("ordeal_state_bytes", "Bytes of keys and values.", bytes);
        node(
            "ordeal_disk_bytes",
            "Size of the data directory in bytes.",
            status.disk_bytes,
        );
        node(
            "ordeal_uptime_ms",
            "Milliseconds since the node started.",
            status.uptime_ms,
        );
        Ok(ok_response("text/plain; version=0.0.4", text.into()))
    }
}
