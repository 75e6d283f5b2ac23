//! Headless Chromium, driven through its debugging protocol on a pipe. Any error in the page's
//! console fails the test, including a request that the content security policy blocks.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::LazyLock;

use ordeal_control::{packages, programs};
use serde_json::{Value, json};

use crate::support::{Folder, skip, wait_until};

/// Chromium reads commands from descriptor 3 and answers on 4.
const LAUNCH: &str = "exec \"$0\" --headless --disable-gpu --disable-quic --no-first-run \
    --disable-background-networking --disable-component-update --disable-sync --disable-dev-shm-usage \
    --no-proxy-server '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' \
    --remote-debugging-pipe \"$@\" about:blank 3<&0 4>&1 >/dev/null 2>&1";

/// Root installs Chromium if it is missing.
static CHROMIUM: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let find = || {
        ["chromium", "google-chrome"]
            .into_iter()
            .find_map(programs::find)
    };
    let _turn = crate::support::lock_packages();
    if find().is_none() && nix::unistd::geteuid().is_root() {
        packages::install(&["chromium", "fonts-liberation"]).expect("Chromium can be installed");
    }
    find()
});

pub(crate) struct Browser {
    process: Child,
    answers: BufReader<ChildStdout>,
    session: Option<Value>,
    _profile: Folder,
}

impl Browser {
    pub(crate) fn start() -> Option<Self> {
        let Some(chromium) = &*CHROMIUM else {
            skip("installing Chromium requires root");
            return None;
        };
        let profile = Folder::new();
        let mut process = Command::new("sh")
            .args(["-c", LAUNCH])
            .arg(chromium)
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .args(nix::unistd::geteuid().is_root().then_some("--no-sandbox"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Chromium starts");
        let answers = BufReader::new(process.stdout.take().expect("a pipe"));
        let mut browser = Self {
            process,
            answers,
            session: None,
            _profile: profile,
        };
        let mut target = browser.call("Target.createTarget", json!({"url": "about:blank"}));
        target["flatten"] = true.into();
        browser.session = Some(browser.call("Target.attachToTarget", target)["sessionId"].take());
        for method in ["Page.enable", "Runtime.enable", "Log.enable"] {
            browser.call(method, json!({}));
        }
        browser.resize(1280);
        Some(browser)
    }

    fn receive(&mut self) -> Value {
        let mut bytes = Vec::new();
        self.answers.read_until(0, &mut bytes).expect("a pipe");
        bytes.pop().expect("Chromium is running");
        let message: Value = serde_json::from_slice(&bytes).expect("JSON");
        let is_error = message["method"] == "Runtime.exceptionThrown"
            || message["params"]["type"] == "error"
            || message["params"]["entry"]["level"] == "error";
        assert!(!is_error, "error in the console: {message:#}");
        message
    }

    /// Returns null if the call failed, as it does while the page navigates.
    pub(crate) fn call(&mut self, method: &str, parameters: Value) -> Value {
        let mut request = json!({"id": 1, "method": method});
        request["params"] = parameters;
        if let Some(session) = &self.session {
            request["sessionId"] = session.clone();
        }
        let commands = self.process.stdin.as_mut().expect("a pipe");
        commands
            .write_all(format!("{request}\0").as_bytes())
            .expect("Chromium is running");
        loop {
            let mut message = self.receive();
            if message["id"] == 1 {
                return message["result"].take();
            }
        }
    }

    pub(crate) fn open(&mut self, url: &str) {
        self.eval("window.isOldPage = true");
        self.call("Page.navigate", json!({"url": url}));
        self.expect("!window.isOldPage");
    }

    pub(crate) fn open_report(&mut self, folder: &Path) {
        let file = folder.join("report.html");
        std::fs::write(&file, crate::report(folder, "html")).expect("the folder is ours");
        self.open(&format!("file://{}", file.display()));
    }

    /// Evaluates JavaScript after the next frame. `$` and `$$` select elements.
    pub(crate) fn eval(&mut self, expression: &str) -> Value {
        let expression = format!(
            "{{ const $ = (it) => document.querySelector(it), $$ = (it) => [...document.querySelectorAll(it)];
                new Promise(requestAnimationFrame).then(() => ({expression})) }}"
        );
        let parameters =
            json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        self.call("Runtime.evaluate", parameters)["result"]["value"].take()
    }

    /// Waits until the page has loaded and a condition holds.
    #[track_caller]
    pub(crate) fn expect(&mut self, condition: &str) {
        let is_met = format!("document.readyState == 'complete' && !!({condition})");
        let mut previous = Value::Null;
        wait_until(condition, || {
            let page = self.eval(&format!("{is_met} || document.body?.innerText"));
            if page.is_string() && page != previous {
                println!("waiting for {condition} in {page}");
            }
            previous = page;
            previous == true
        });
    }

    #[track_caller]
    pub(crate) fn expect_text(&mut self, selector: &str, text: &str) {
        self.expect(&format!(
            "$({})?.innerText.includes({})",
            json!(selector),
            json!(text)
        ));
    }

    pub(crate) fn click(&mut self, selector: &str) {
        self.drag(selector, 0.5, 0.5);
    }

    /// Drags the mouse across an element, between two shares of its width.
    pub(crate) fn drag(&mut self, selector: &str, from: f64, to: f64) {
        let element = format!("$({})", json!(selector));
        self.eval(&format!("{element}.scrollIntoView({{block: 'center'}})"));
        let bounds = self.eval(&format!("{element}.getClientRects()[0].toJSON()"));
        let [x, y, width, height] =
            ["x", "y", "width", "height"].map(|name| bounds[name].as_f64().expect(selector));
        for (kind, share, button) in [
            ("mouseMoved", from, "none"),
            ("mousePressed", from, "left"),
            ("mouseMoved", to, "left"),
            ("mouseReleased", to, "left"),
        ] {
            let (x, y) = (x + width * share, y + height / 2.0);
            self.call(
                "Input.dispatchMouseEvent",
                json!({"type": kind, "x": x, "y": y, "button": button, "clickCount": 1}),
            );
        }
    }

    pub(crate) fn choose(&mut self, name: &str, value: &str) {
        let field = format!("$('[name={name}]')");
        self.eval(&format!(
            "{field}.value = '{value}', {field}.dispatchEvent(new Event('change'))"
        ));
    }

    pub(crate) fn resize(&mut self, width: u32) {
        let screen =
            json!({"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", screen);
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Waiting closes the pipe, which makes Chromium exit.
        let _ = self.process.wait();
    }
}
