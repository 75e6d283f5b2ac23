//! What follows a strike. A node that has just returned has the least margin: it knows only its own disk, and nobody has
//! corrected it yet.

use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Cast, Cue, FaultEntry, When};
use rand::Rng;
use rand::seq::IndexedRandom;

use super::super::OVERLAP;
use super::super::shape::magnitude;
use super::super::templates::Role;
use super::{Acts, DOWN, LASTS, millis, with_new_parts};

#[derive(Clone, Copy)]
pub(in super::super) enum Sequel {
    /// The victim returns into a partition, and must decide alone what its log means.
    ReturnsAlone,
    /// The leader goes while the victim catches up.
    LeaderGoes,
    /// The victim leads with what it has in memory. A restart before that would erase a state that is stuck.
    VictimLeads,
}

const SEQUELS: [Sequel; 3] = [
    Sequel::ReturnsAlone,
    Sequel::LeaderGoes,
    Sequel::VictimLeads,
];

/// The fewest and the most seconds for which a leader goes on without answers. That is long enough for requests to be
/// repeated, and mostly too short for it to resign.
const UNANSWERED: (f64, f64) = (0.45, 0.85);

/// The seconds until the messages under a new delay are on their way, and that a node needs to take up its work again.
const SETTLING: f64 = 0.5;
const WAKING: f64 = 0.2;

impl<R: Rng> Acts<'_, R> {
    /// One node is struck, and something else happens before it has recovered.
    pub(super) fn aftermath(&mut self, sequel: Sequel) -> Option<f64> {
        let strike = match sequel {
            // After any other absence, that would only be a longer one.
            Sequel::ReturnsAlone => self.template(&[Role::Crash])?,
            _ => self.template(&DOWN)?,
        };
        let (victim, away) = (self.node(), self.time(0.3, 4.0));

        self.add(strike, &victim, away, When::after_recovery());
        Some(away + self.sequel(sequel, &victim, away))
    }

    /// Like [`sequel`](Self::sequel), with a random one.
    pub(super) fn any_sequel(&mut self, victim: &Target, away: f64) -> f64 {
        let sequel = *SEQUELS.choose(self.random).expect("there are sequels");
        self.sequel(sequel, victim, away)
    }

    /// Continues the last entry, which keeps one `victim` away for some seconds. Returns how many seconds that adds.
    fn sequel(&mut self, sequel: Sequel, victim: &Target, away: f64) -> f64 {
        let seconds = match sequel {
            Sequel::ReturnsAlone => self.return_alone(victim),
            Sequel::LeaderGoes => None,
            Sequel::VictimLeads => self.hand_leadership_to(victim),
        };

        // Every episode has the faults for this one.
        seconds
            .or_else(|| self.take_leader_away(away))
            .unwrap_or_default()
    }

    fn return_alone(&mut self, victim: &Target) -> Option<f64> {
        let mut absences = self.templates.iter().filter(|it| it.role == Role::Absence);
        let partition = *absences.find(|it| it.kind() == "partition")?;

        // Long enough for an election on either side.
        let alone = self.time(3.0, 8.0);
        self.add(partition, victim, alone, When::cued(Cue::BeforeHeal));
        Some(alone)
    }

    fn take_leader_away(&mut self, away: f64) -> Option<f64> {
        let (outage, leader) = (self.template(&DOWN)?, self.leader());
        let (delay, lasts) = (self.time(0.05, 1.0), self.time(1.0, 3.0));

        let when = When::after_previous(millis(away + delay));
        self.add(outage, &leader, lasts, when);
        self.aim(OVERLAP, true);
        Some(delay + lasts)
    }

    fn hand_leadership_to(&mut self, victim: &Target) -> Option<f64> {
        let transfer = self.of_traffic(Role::Blind)?;
        self.add(transfer, victim, 0.0, When::after_recovery());
        Some(self.recovery())
    }

    /// The messages to a leader are held up, and it is away while the others elect a new one. It gets them as it returns, at
    /// the pace at which they were sent. So it lives in the past for a moment, while its clients ask about the present.
    pub(super) fn late_answers(&mut self) -> Option<f64> {
        self.of_traffic(Role::Late)?;
        let absence = self.template(&[Role::Absence])?;
        let leader = Target::node(Cast::LEADER);
        let unanswered = magnitude(UNANSWERED.0, UNANSWERED.1, self.random);
        let away = self.time(2.0, 3.0);

        let mut when = with_new_parts();
        if let Some(distant) = self.of_traffic(Role::Distant) {
            self.add(distant, &leader, SETTLING + unanswered, when);
            when = When::after_previous(millis(SETTLING));
        }

        let late = unanswered + away + WAKING;
        let lasts = late + unanswered + SETTLING;
        let delay = Fault::delay_messages(leader.clone(), millis(late));
        let delay = FaultEntry::new(delay, when.lasting(millis(lasts)));
        self.entries.push(Ok(delay));

        let when = When::after_previous(millis(unanswered));
        self.add(absence, &leader, away, when);
        self.aim(OVERLAP, true);
        Some(SETTLING + lasts)
    }

    /// A leader is away while its successor is replaced too, and is slow as it returns. It then has the messages of several terms
    /// to handle at once.
    pub(super) fn overtaken(&mut self) -> Option<f64> {
        let absence = self.template(&[Role::Absence])?;
        let crash = self.template(&[Role::Crash])?;
        let victim = Target::node(Cast::LEADER);
        let first_term = self.time(2.5, 3.5);
        let second_term = self.time(2.5, 3.5);
        self.add(absence, &victim, first_term + second_term, with_new_parts());

        let mut slow = 0.0;
        if let Some(strain) = self.background.filter(|it| it.kind() != absence.kind()) {
            slow = self.time(2.0, 3.0);
            self.add(strain, &victim, slow, When::cued(Cue::BeforeHeal));
        }

        let successor = self.leader();
        self.add(
            crash,
            &successor,
            LASTS.0,
            When::after_previous(millis(first_term)),
        );
        self.aim(OVERLAP, true);
        Some(first_term + second_term + slow)
    }
}
