//! The virtual clock, as an unmodified program sees it. Each reading is compared with readings of the real
//! clock before and after it, so no test depends on speed.

#![cfg(target_arch = "x86_64")]

mod injector;

use std::io::Write;

use injector::{Injector, Process};
use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME};
use serde_json::json;

/// Evaluates each line of its input.
const PYTHON: &str = "
import ctypes, os, signal, subprocess, sys, threading, time
signal.alarm(300)
libc = ctypes.CDLL(None)
libc.time.restype = ctypes.c_long
def words(*values): return (ctypes.c_long * len(values))(*values)
def gettimeofday():
    now = words(0, 0)
    libc.gettimeofday(now, None)
    return now[0] + now[1] / 1e6
def sleep(at): libc.clock_nanosleep(0, 1, words(*at), None)
def futex(at): libc.sem_timedwait(words(0, 0, 0, 0), words(*at))
def timer(at):
    fd = libc.timerfd_create(0, 0)
    libc.timerfd_settime(fd, 1, words(0, 0, *at), None)
    os.read(fd, 8)
def lateness(wait):
    deadline = time.time_ns() + 400_000_000
    thread = threading.Thread(target=wait, args=[divmod(deadline, 10**9)])
    thread.start()
    thread.join()
    return (time.time_ns() - deadline) / 1e9
def continue_in_child():
    if os.fork(): os._exit(0)
    return 0
for line in sys.stdin: print(eval(line), flush=True)
";

/// Allows for rounding.
const EPSILON: f64 = 1e-4;

struct Python(Process);

impl Python {
    fn start(injector: &Injector) -> Python {
        let command = injector.command(&["exec", "python3", "-c", PYTHON]);
        Python(Process::piped(command))
    }

    fn eval(&mut self, expression: &str) -> f64 {
        let Process(child) = &mut self.0;
        writeln!(child.stdin.as_mut().unwrap(), "{expression}").unwrap();
        self.0.read_line().parse().unwrap()
    }

    #[track_caller]
    fn assert_offset(&mut self, expression: &str, clock: i32, offset: f64) {
        let before = real(clock);
        let seen = self.eval(expression) - offset;
        assert!(
            (before - EPSILON..real(clock) + EPSILON).contains(&seen),
            "{expression} is off by {}",
            seen - before
        );
    }
}

fn real(clock: i32) -> f64 {
    ordeal_sys::clock_ns(clock).unwrap() as f64 / 1e9
}

#[test]
fn a_jump_reaches_children_and_restarts_but_not_the_monotonic_clock() {
    let Some(injector) = Injector::start() else {
        return;
    };
    let mut python = Python::start(&injector);
    python.assert_offset("time.time()", CLOCK_REALTIME, 0.0);
    injector.add("1", &json!({"clock": {"jump_ms": 3_600_000}}));
    for reading in [
        "time.time()",
        "gettimeofday()",
        "subprocess.getoutput('date +%s.%N')",
    ] {
        python.assert_offset(reading, CLOCK_REALTIME, 3600.0);
    }
    assert!(python.eval("int(int(time.time()) <= libc.time(None) <= time.time())") > 0.0);
    python.assert_offset("time.monotonic()", CLOCK_MONOTONIC, 0.0);
    Python::start(&injector).assert_offset("time.time()", CLOCK_REALTIME, 3600.0);
    python.eval("continue_in_child()");
    injector.ask(&["remove", "1"]);
    python.assert_offset("time.time()", CLOCK_REALTIME, 0.0);
    injector.ask(&["check"]);
}

#[test]
fn a_jump_reaches_a_statically_linked_go_program() {
    let Some(injector) = Injector::start() else {
        return;
    };
    if !injector::succeeds(injector.shell("go version")) {
        return injector::skip("needs the package golang-go");
    }
    let source =
        r#"package main; import ("fmt"; "time"); func main() { fmt.Print(time.Now().UnixNano()) }"#;
    std::fs::write(injector.top.path().join("now.go"), source).unwrap();
    injector.run("CGO_ENABLED=0 GOCACHE=$PWD/cache go build now.go");
    injector.add("1", &json!({"clock": {"jump_ms": 3_600_000}}));
    let before = real(CLOCK_REALTIME);
    let seen = injector.ask(&["exec", "./now"]).parse::<f64>().unwrap() / 1e9 - 3600.0;
    assert!((before - EPSILON..real(CLOCK_REALTIME) + EPSILON).contains(&seen));
}

#[test]
fn absolute_deadlines_are_neither_early_nor_a_day_late() {
    let Some(injector) = Injector::start() else {
        return;
    };
    let mut python = Python::start(&injector);
    for jump_ms in [86_400_000, -86_400_000] {
        injector.add("1", &json!({"clock": {"jump_ms": jump_ms}}));
        for wait in ["sleep", "futex", "timer"] {
            assert!(
                python.eval(&format!("lateness({wait})")) > -EPSILON,
                "{wait}"
            );
        }
        injector.ask(&["remove", "1"]);
    }
}

#[test]
fn the_monotonic_clock_changes_its_rate_and_never_goes_back() {
    let Some(injector) = Injector::start() else {
        return;
    };
    let mut python = Python::start(&injector);
    let mut read = |expression| {
        (
            real(CLOCK_MONOTONIC),
            python.eval(expression),
            real(CLOCK_MONOTONIC),
        )
    };
    for rate in [0.25, 50.0] {
        injector.add("1", &json!({"clock": {"rate": rate}}));
        let first = read("time.monotonic()");
        read("lateness(sleep)");
        let next = read("time.monotonic()");
        let elapsed = (next.1 - first.1) / rate;
        assert!((next.0 - first.2 - EPSILON..next.2 - first.0 + EPSILON).contains(&elapsed));
        injector.ask(&["remove", "1"]);
        assert!(read("time.monotonic()").1 > next.1);
    }
    python.assert_offset("time.time()", CLOCK_REALTIME, 0.0);
}

#[test]
fn a_strobing_clock_shows_both_times() {
    let Some(injector) = Injector::start() else {
        return;
    };
    let mut python = Python::start(&injector);
    let strobe = std::time::Duration::from_millis(7);
    injector.add(
        "1",
        &json!({"clock": {"jump_ms": 3_600_000, "strobe": strobe}}),
    );
    for is_ahead in [true, false, true] {
        injector::wait_until("the clock switches", || {
            (python.eval("time.time()") - real(CLOCK_REALTIME) > 1800.0) == is_ahead
        });
    }
}
