//! Progress on stderr: one updated line on a terminal, otherwise a line for each phase, and one whenever that is silent.

use std::io::IsTerminal;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use ordeal_control::stderr::{Reminder, note, printable};

use super::recorder::Recorder;
use super::tally::Tally;

/// Without a terminal, a run of a campaign shows its counts after each such number of seconds.
const COUNTS_EVERY: u64 = 60;

/// Its clones share their line on the terminal.
#[derive(Debug, Clone)]
pub struct Progress {
    bar: ProgressBar,
    terminal: bool,
    quiet: bool,
    /// Show phases only on a terminal.
    brief: bool,
    /// Position in a campaign, such as `3/20`.
    position: Arc<Mutex<String>>,
    start: Instant,
    reminders: Arc<Mutex<Option<Reminder>>>,
}

impl Progress {
    pub fn new(quiet: bool) -> Progress {
        let terminal = std::io::stderr().is_terminal();
        let bar = if terminal && !quiet {
            ProgressBar::new_spinner()
        } else {
            ProgressBar::hidden()
        };
        let style = ProgressStyle::with_template("{spinner} {prefix:<12} {msg}");
        bar.set_style(style.expect("the template is valid"));
        Progress {
            bar,
            terminal,
            quiet,
            brief: false,
            position: Arc::default(),
            start: Instant::now(),
            reminders: Arc::default(),
        }
    }

    /// Progress of a campaign: one line per run, without its phases.
    pub fn brief(quiet: bool) -> Progress {
        Progress {
            brief: true,
            ..Progress::new(quiet)
        }
    }

    /// Sets the position in a campaign.
    pub fn set_position(&self, position: &str) {
        position.clone_into(&mut self.position.lock().expect("no holder panics"));
    }

    /// Shows the start of a phase.
    pub fn phase(&self, name: &str) {
        if !self.terminal && !self.quiet && !self.brief {
            line(self.start, name);
            self.remind_of(name);
        }
        if self.bar.is_finished() {
            self.bar.reset();
        }
        // Enabled only now, because it starts a thread, after which a rootless lab can no longer be
        // entered.
        self.bar.enable_steady_tick(Duration::from_millis(100));
        let position = self.position.lock().expect("no holder panics");
        let prefix = [position.as_str(), name].join(" ");
        self.bar.set_prefix(prefix.trim_start().to_owned());
        self.bar.set_message("");
    }

    fn remind_of(&self, phase: &str) {
        let (start, bar, phase) = (self.start, self.bar.clone(), phase.to_owned());
        let reminder = Reminder::with(move || {
            let counts = bar.message();
            let state = if counts.is_empty() {
                "still working"
            } else {
                &counts
            };
            timed(start, &format!("{phase}: {state}"))
        });
        *self.reminders.lock().expect("no holder panics") = Some(reminder);
    }

    /// Shows a message on a line of its own.
    pub fn log(&self, text: &str) {
        if !self.quiet {
            self.prompt(text);
        }
    }

    /// Shows a message that the operator must see, even in quiet mode.
    pub(super) fn prompt(&self, text: &str) {
        if self.bar.is_hidden() {
            line(self.start, text);
        } else {
            self.bar.println(printable(text, &[]));
        }
    }

    /// Updates the counts every second.
    pub(super) fn show_counts(
        &self,
        tally: &Arc<Tally>,
        recorder: &Arc<Recorder>,
        total: Duration,
    ) -> impl Future<Output = ()> + use<> {
        let (bar, tally, recorder) = (self.bar.clone(), Arc::clone(tally), Arc::clone(recorder));
        let (start, has_lines) = (self.start, !self.terminal && !self.quiet && self.brief);
        async move {
            let mut last = 0;
            for tick in 1_u64.. {
                tokio::time::sleep(Duration::from_secs(1)).await;
                let counted = tally.total();
                let seconds = recorder.now_ns() / 1_000_000_000;
                // Faults that wait for a recovery go on after the planned time.
                let time = match total.as_secs() {
                    total if seconds <= total => format!("{seconds}/{total}s"),
                    _ => format!("{seconds}s"),
                };
                let counts = format!(
                    "{time}  {}/s  ok {}  fail {}  info {}",
                    counted.total() - last,
                    counted.ok,
                    counted.fail,
                    counted.info
                );
                if has_lines && tick.is_multiple_of(COUNTS_EVERY) {
                    line(start, &format!("running: {counts}"));
                }
                bar.set_message(counts);
                last = counted.total();
            }
        }
    }

    /// Clears the progress line.
    pub fn finish(&self) {
        self.reminders.lock().expect("no holder panics").take();
        self.bar.finish_and_clear();
    }
}

fn line(start: Instant, text: &str) {
    note(timed(start, text));
}

fn timed(start: Instant, text: &str) -> String {
    format!("{:>6.1}s  {text}", start.elapsed().as_secs_f64())
}
