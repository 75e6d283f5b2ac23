//! What follows a strike. A node that has just returned has the least margin: it knows only its own disk, and nobody has
//! corrected it yet.

use ordeal_nemesis::Target;
use ordeal_playbook::{Cast, Cue, When};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};

use super::super::OVERLAP;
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

    /// The answers to a leader's messages are held up, and it is away while the others elect a new one. It gets them as it
    /// returns, when they seem to confirm what is no longer true.
    pub(super) fn late_answers(&mut self) -> Option<f64> {
        let hold = self.of_traffic(Role::Late)?;
        let (absence, leader) = (self.template(&[Role::Absence])?, self.leader());
        let (lead, away) = (self.time(0.1, 0.8), self.time(2.0, 5.0));

        // They may wait for it, or arrive when it has already begun new work.
        let release = away * self.random.random_range(0.9..1.1);
        self.add(hold, &leader, lead + release, When::after_recovery());
        self.add(absence, &leader, away, When::after_previous(millis(lead)));
        self.aim(OVERLAP, true);
        Some(lead + away.max(release))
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
