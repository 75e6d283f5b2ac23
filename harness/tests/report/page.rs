//! The page of a run, in a real browser.

use serde_json::json;

use crate::browser::Browser;
use crate::fixture::{Broken, Plan};
use crate::report;
use crate::support::{Lab, Run, read};

/// A condition that is true if a track has a pixel of a colour.
fn is_painted(track: &str, rgb: u32) -> String {
    let pixel = (rgb << 8 | 0xff).swap_bytes();
    let image =
        format!("$('#track-{track} canvas').getContext('2d').getImageData(0, 0, 1280, 500)");
    format!("new Uint32Array({image}.data.buffer).includes({pixel})")
}

#[test]
fn the_timeline_zooms_filters_and_jumps() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let folder = Plan::broken("timeline", Broken::StaleRead).write();
    browser.open_report(&folder);
    let history = read(&folder.join("history.jsonl"));
    let mut lines: Vec<&str> = history
        .lines()
        .filter(|it| !it.contains("invoke"))
        .collect();
    for (field, value) in [
        ("key", "k3"),
        ("node", "n2"),
        ("f", "read"),
        ("outcome", "ok"),
    ] {
        lines.retain(|line| line.contains(&format!("\"{value}\"")));
        browser.choose(field, value);
        browser.expect_text("#status", &format!(": {} operations", lines.len()));
    }
    browser.choose("node", "");
    browser.drag("#track-throughput .u-over", 0.26, 0.51);
    browser.expect(r"/^10\.\d+ s to 20\./.test($('#status').innerText)");
    browser.click("#jump-violation");
    browser.expect_text("#events", "At 18.421 s");
    browser.expect_text("#events", "n5 leader, term 1, cut off");
    browser.expect_text("#events", "17.800 s\tn2\twon the election");
    browser.click("#jump-fault");
    browser.expect_text("#status", "20.640 s to 24.360 s");
    browser.eval("$('#tracks').focus()");
    browser.call(
        "Input.dispatchKeyEvent",
        json!({"type": "keyDown", "key": "+"}),
    );
    browser.expect_text("#status", "20.820 s to 22.680 s");
    browser.expect("location.hash.includes('from=20.82')");
    browser.click("#jump-error");
    browser.expect_text("#events", "At 5.");
    browser.click("#fault-2 a");
    browser.expect_text("#status", "8.500 s to 12.500 s");
    // The old view is saved between a click on a link and its event.
    browser.eval("location.hash = 'from=2&to=3', history.replaceState(null, '', '#from=8&to=9')");
    browser.expect_text("#status", "2.000 s to 3.000 s");

    browser.expect(&is_painted("nodes", 0x24_57_c5));
    let dark = json!({"features": [{"name": "prefers-color-scheme", "value": "dark"}]});
    browser.call("Emulation.setEmulatedMedia", dark);
    browser.expect(&is_painted("nodes", 0x8f_b0_ff));
    browser.resize(390);
    browser.expect("document.documentElement.scrollWidth <= 390 && $('canvas').width < 390");
}

#[test]
fn proofs_are_drawn_and_linked_to_their_steps() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    browser.open_report(&Plan::broken("proof", Broken::StaleRead).write());
    browser.click(".steps .numbered");
    browser.expect_text(
        ".linked.impossible[data-turn='✗']",
        "client 9 → n5 (cut off, still leading)",
    );
    browser.expect("$('.impossible .beam').offsetWidth > 50");
    browser.click("[value='true time']");
    browser.expect("$('.impossible .beam').offsetWidth < 5");

    browser.open_report(&Plan::broken("cycle", Broken::LostOrder).write());
    browser.expect(
        "$$('.proof[open] .transaction').length == 12 && $('.arc.up') && !$('.impossible')",
    );
    browser.expect_text(".graph", "read k0 → [1]; append 1 to k1");
    browser.click(".dependency");
    browser.expect("$$('.call.linked').length == 2");
}

#[test]
fn degenerate_histories_are_reported() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let folder = Plan::new("degenerate").write();
    for file in ["results.json", "gauges.jsonl"] {
        std::fs::remove_file(folder.join(file)).expect("the fixture wrote it");
    }
    let line = |kind| {
        format!(
            "{}\n",
            json!({"time": 0, "process": 0, "type": kind, "f": "read"})
        )
    };
    for (history, operations) in [
        (String::new(), "0 operations"),
        (line("invoke") + &line("ok"), "1 operation"),
        (
            line("invoke") + &line("info") + &line("invoke"),
            "2 operations",
        ),
        (line("invoke") + "{\"time\":3,\"pro", "1 operation"),
    ] {
        std::fs::write(folder.join("history.jsonl"), history).expect("the folder is ours");
        browser.open_report(&folder);
        browser.expect_text("#status", operations);
        browser.click("#zoom-in");
        browser
            .expect("$$('canvas').length == 4 && !/NaN|undefined/.test(document.body.innerText)");
        let image = json!(report(&folder, "svg"));
        browser.expect(&format!("!new DOMParser().parseFromString({image}, 'image/svg+xml').querySelector('parsererror')"));
    }
}

#[test]
fn the_flight_recorder_shows_raft_if_it_is_traced_and_packets_otherwise() {
    let (Some(lab), Some(mut browser)) = (Lab::up("flight", 3), Browser::start()) else {
        return;
    };
    let run = |playbook: &str| {
        lab.ordeal("run").arg(playbook).exits(0);
        lab.folder
            .join("store/latest")
            .canonicalize()
            .expect("a run")
    };
    let traced = run("raft/flight-recorder");
    browser.open_report(&traced);
    browser.click("#jump-election");
    browser.expect_text("#events", "leader, term");
    browser.expect_text("#track-messages", "An election.");
    browser.click("#jump-commit");
    browser.expect(&is_painted("messages", 0x14_72_4a));

    let system = traced.join("systems/raft-node.yaml");
    let text = read(&system);
    std::fs::write(system, text.replace("trace: ORDEAL_NODE_TRACE", "")).expect("it is ours");
    browser.open_report(&run(traced.join("playbook.yaml").to_str().expect("text")));
    browser.expect_text("#events", "bytes; port");
    browser.expect_text(".traffic", "lost");
}

#[test]
fn a_history_file_gets_a_page_with_its_proof_and_its_timeline() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let folder = crate::support::Folder::new();
    for (unit, answer, code) in [("", "<b>", 1), ("_ms", "<b>", 1), ("_ms", "new", 0)] {
        let rows = format!("0,write,<b>,10,20\n0,write,new,30,40\n1,read,{answer},50,60\n");
        folder.write(
            "a.csv",
            format!("client,op,value,start{unit},end{unit}\n{rows}"),
        );
        let page = format!("page{unit}{code}.html");
        folder
            .ordeal(&format!("check a.csv --html {page}"))
            .exits(code);
        browser.open(&format!("file://{}", folder.join(&page).display()));
        browser.expect_text("h1", if code == 0 { "Valid" } else { "Invalid" });
        browser.expect_text("#status", "3 operations");
        browser.expect_text("#events", "client 0: write \"<b>\"");
        browser.expect(&format!(
            "document.querySelectorAll('.call').length === {}",
            3 * code
        ));
        let shows_times =
            r"/\d (s|ms)\b|true time/.test($$('.proof, #explorer').map((it) => it.innerText))";
        browser.expect(&format!("{shows_times} == {}", !unit.is_empty()));
        browser.expect("!/seed|ordeal replay|Coverage/.test(document.body.innerText)");
    }
}

#[test]
fn the_address_is_the_view_and_back_undoes_a_step() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    browser.open_report(&Plan::broken("address", Broken::StaleRead).write());
    let search = "$('#logs [type=search]')";
    let steps = [
        ("$('#jump-violation').click()".to_owned(), "from="),
        (
            "$('[name=key]').value = 'k3', $('[name=key]').onchange()".to_owned(),
            "key=k3",
        ),
        (
            "$('nav [href=\"#logs\"]').click()".to_owned(),
            "section=logs",
        ),
        (
            format!("{search}.value = 'won', {search}.oninput()"),
            "search=won",
        ),
    ];
    let shown = format!("$('#status').innerText + $('[name=key]').value + {search}.value");

    let mut views = Vec::new();
    for (action, saved) in &steps {
        views.push(browser.eval(&shown));
        browser.eval(action);
        browser.expect(&format!("location.hash.includes('{saved}')"));
    }
    browser.expect("/from=.*key=k3/.test(location.hash)");
    let last = browser.eval(&shown);
    browser.eval("window.isOldPage = true, location.reload()");
    browser.expect(&format!("!window.isOldPage && {shown} == {last}"));

    for view in views.iter().rev() {
        let address = browser.eval("location.href");
        browser.eval("history.back()");
        browser.expect(&format!("location.href != {address} && {shown} == {view}"));
    }
}

#[test]
fn stalls_two_leaders_and_gaps_are_shown() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let folder = Plan::new("troubles").write();
    let mut results = crate::support::read_json(&folder.join("results.json"));
    results["figures"]["stalls"] = json!([{
        "from_ns": 25_000_000_000_u64, "until_ns": 37_000_000_000_u64, "starved_ns": 0, "nodes": [],
        "has_ended": true, "errors": {},
    }]);
    results["gaps"] = json!([{
        "kind": "log", "subject": "the log of n1", "cause": "it was replaced", "next_step": "",
    }]);
    std::fs::write(folder.join("results.json"), results.to_string()).expect("it is ours");

    browser.open_report(&folder);
    browser.click("#jump-leaders");
    browser.expect_text("#events", "17.800 s\t\tn2 and n5 claim to lead");
    browser.click("#jump-stall");
    browser.expect_text("#events", "no write succeeded for 12 s");
    browser.expect_text("#harness", "the log of n1");
}

#[test]
fn a_history_file_keeps_its_times_its_values_and_its_nemesis() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let folder = crate::support::Folder::new();
    let (large, other) = (9_007_199_254_740_993_u64, 9_007_199_254_740_995_u64);
    // Each of the two transactions reads the write of the other.
    let history = format!(
        r#"{{:time 25000000 :process 0 :type :invoke :f :txn :value [[:w "a,b" {large}] [:r "c" nil]]}}
{{:time 30000000 :process 1 :type :invoke :f :txn :value [[:w "c" {other}] [:r "a,b" nil]]}}
{{:time 40000000 :process :nemesis :type :info :f :start-partition :value :majority}}
{{:time 70000000 :process 0 :type :ok :f :txn :value [[:w "a,b" {large}] [:r "c" {other}]]}}
{{:time 80000000 :process 1 :type :ok :f :txn :value [[:w "c" {other}] [:r "a,b" {large}]]}}
"#
    );
    folder.write("a.edn", history);
    let line = "check a.edn --model rw-register --html a.html";
    folder.ordeal(line).exits(1);

    browser.open(&format!("file://{}", folder.join("a.html").display()));
    browser.expect_text(".graph", &format!("write of {large} to a,b"));
    browser.expect_text(".graph", &format!("write a,b = {large}; read c → {other}"));
    browser.expect_text(".ends", "0.025");
    browser.expect_text("#events", "nemesis: start-partition");
}

#[test]
fn every_control_survives_a_reload_and_back_undoes_it() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    browser.open_report(&Plan::broken("controls", Broken::StaleRead).write());
    // In the whole run, there is nowhere to pan to, and nothing to reset.
    browser.eval("location.hash = 'from=10&to=20&at=15'");
    browser.expect_text("#status", "10.000 s to 20.000 s");
    let controls =
        "$$('#explorer :is(button, select, input), #logs :is(select, input), button.show')";
    let shown = format!(
        "$('#status').innerText + $('#events').innerText + $('#logs').innerText
            + {controls}.map((it) => it.type == 'checkbox' ? it.checked : it.value)"
    );
    let operate = "(it) => {
        if (it.tagName == 'BUTTON' || it.type == 'checkbox') return it.click();
        if (it.tagName == 'SELECT') it.selectedIndex = 1;
        else it.value = '3';
        for (const event of ['input', 'change']) it.dispatchEvent(new Event(event));
    }";

    let count = browser
        .eval(&format!("{controls}.length"))
        .as_u64()
        .unwrap();
    assert!(count > 15, "{count}");
    for control in 0..count {
        let address = browser.eval("location.href");
        let before = browser.eval(&shown);
        println!(
            "{}",
            browser.eval(&format!("{controls}[{control}].outerHTML"))
        );
        browser.eval(&format!("({operate})({controls}[{control}])"));
        browser.expect(&format!("location.href != {address}"));

        let after = browser.eval(&shown);
        browser.eval("window.isOldPage = true, location.reload()");
        browser.expect(&format!("!window.isOldPage && {shown} == {after}"));
        browser.eval("history.back()");
        browser.expect(&format!(
            "location.href == {address} && {shown} == {before}"
        ));
    }
}
