//! Decides what a fault may do on a host that has other faults.
//!
//! Several harnesses can act on one host, such as a run and `ordeal fault`. So the claims come from the
//! undo steps that all faults record on the host.
//!
//! If two kills or two pauses of a node overlap, its daemon runs again when the last one is healed. A
//! restart or an upgrade does not start a daemon that another fault keeps down. Both end a pause, as a
//! kill does; `slow` does not. With `starts: when-added`, adding a node cannot overlap with stopping,
//! pausing, restarting or upgrading it: the later fault is skipped.

/// Something that only one fault on a host can change at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exclusive {
    /// The shaping of outgoing packets.
    Shaping,
    /// The real clock.
    Clock,
}

/// An undo step of another fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    /// As the agent has reported it.
    text: String,
    fault: String,
    /// False if the fault's watchdog has ended, so that it may never be healed.
    is_leased: bool,
    hold: Hold,
}

/// What a fault holds. The strings are pidfiles.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Hold {
    Down(String),
    Paused(String),
    /// A trigger has fired, and frozen the daemon.
    Frozen(String),
    Exclusive(Exclusive),
}

impl Claim {
    /// Reads `FAULT leased|orphan STEP SUBJECT`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.splitn(4, ' ').collect();
        let [fault, lease @ ("leased" | "orphan"), step, subject] = words[..] else {
            return None;
        };
        let hold = match step {
            "down" => Hold::Down(subject.into()),
            "resume" => Hold::Paused(subject.into()),
            "thaw" => Hold::Frozen(subject.into()),
            "outgoing" | "queue" | "qdisc" => Hold::Exclusive(Exclusive::Shaping),
            "clock" => Hold::Exclusive(Exclusive::Clock),
            _ => return None,
        };
        Some(Self {
            text: text.into(),
            fault: fault.into(),
            is_leased: lease == "leased",
            hold,
        })
    }
}

/// The claims of all other faults on a host.
#[derive(Debug, Default)]
pub(super) struct Claims(Vec<Claim>);

impl FromIterator<Claim> for Claims {
    fn from_iter<T: IntoIterator<Item = Claim>>(claims: T) -> Self {
        Self(claims.into_iter().collect())
    }
}

impl Claims {
    /// The claims on a daemon only count if their fault will be healed. It would stay down otherwise.
    fn leased(&self) -> impl Iterator<Item = &Claim> {
        self.0.iter().filter(|claim| claim.is_leased)
    }

    /// True if another fault keeps the daemon down, or one of its roles.
    pub(super) fn keeps_down(&self, pidfile: &str) -> bool {
        let of_role = format!("{}@", pidfile.trim_end_matches(".pid"));
        self.leased()
            .any(|claim| matches!(&claim.hold, Hold::Down(held) if held == pidfile || held.starts_with(&of_role)))
    }

    /// The reason why a fault cannot have something now, if there is one.
    pub(super) fn conflict(&self, needs: Exclusive) -> Option<&'static str> {
        let is_taken = self.0.iter().any(|it| it.hold == Hold::Exclusive(needs));
        is_taken.then_some(match needs {
            Exclusive::Shaping => "another packet fault is active",
            Exclusive::Clock => "another clock fault is active",
        })
    }

    /// The words that tell the agent the decision; see `claims.sh`.
    ///
    /// A daemon runs again when the last fault that holds it is healed. A pause ends with its process, so
    /// that it does not keep the next one paused.
    pub(super) fn decision(&self) -> [String; 4] {
        let assumed = self.0.iter().map(|it| ["claim ", &it.text, "\n"].concat());
        let (mut spared, mut ended_pauses) = (Vec::new(), Vec::new());
        for claim in self.leased() {
            match &claim.hold {
                Hold::Down(pidfile) => spared.push(format!("start {pidfile}")),
                Hold::Frozen(pidfile) => spared.push(format!("resume {pidfile}")),
                Hold::Paused(pidfile) => {
                    spared.push(format!("resume {pidfile}"));
                    ended_pauses.push(format!("{} {pidfile}", claim.fault));
                }
                Hold::Exclusive(_) => {}
            }
        }
        [
            "decided".into(),
            assumed.collect(),
            spared.join("\n"),
            ended_pauses.join("\n"),
        ]
    }
}
