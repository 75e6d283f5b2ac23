//! Client for my-system. Replace the requests with calls to your system's own library.
//!
//! The client reads one operation per line, and answers each with one line. Logs go to stderr.

use std::io::{Write, stdin, stdout};
use std::time::Duration;

use serde_json::{Value, json};

/// Returns an answer: "ok", "fail" (certainly no effect) or "info" (unknown).
fn execute(agent: &ureq::Agent, port: &str, op: &Value) -> Value {
    let (address, key) = (&op["node"]["address"], &op["key"]);
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let url = format!("http://{}:{port}/{}", text(address), text(key));
    let response = match op["f"].as_str() {
        Some("write") => agent.put(url).send(op["value"].to_string()),
        _ => agent.get(url).call(),
    };
    let mut response = match response {
        Ok(response) => response,
        Err(error) => return json!({"type": "info", "error": error.to_string()}),
    };
    let status = response.status().as_u16();
    let body = response.body_mut().read_to_string().unwrap_or_default();
    match serde_json::from_str::<Value>(&body) {
        // If your library chooses the server, name the one that has answered, or null if it does not tell.
        Ok(result) if [200, 404].contains(&status) => json!({"type": "ok", "value": result["value"], "node": address}),
        _ => json!({"type": "info", "error": status.to_string()}),
    }
}

fn main() {
    let port = std::env::args().nth(1).expect("the port is the first argument");
    let config = ureq::Agent::config_builder().timeout_global(Some(Duration::from_secs(1)));
    let agent = config.http_status_as_error(false).build().new_agent();
    for line in stdin().lines() {
        let op = serde_json::from_str(&line.expect("operations are text")).expect("they are JSON");
        let answer = execute(&agent, &port, &op);
        writeln!(stdout(), "{answer}").expect("ordeal reads the answers");
    }
}
