//! The acts in which data takes time: large values on narrow links. A transfer that lasts a millisecond in a lab lasts
//! seconds between real hosts, and then outlasts an election timeout, or the next snapshot.

use anyhow::{Result, bail};
use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Cast, Cue, FaultEntry, Until, When};
use ordeal_yaml::units::Rate;
use rand::Rng;

use super::super::templates::{Role, Template};
use super::{Acts, millis, with_new_parts};

/// The large writes of an act, and the share of the leader's link that they take.
const WRITES: f64 = 4.0;
const LINK_SHARE: f64 = 0.45;

/// The seconds for which a store is filled.
const FILLING: f64 = 2.5;

/// A node misses this many writes, so that the others drop their log. It is away for at most this many seconds.
const MISSED_WRITES: u64 = 1100;
const AWAY_MAX: f64 = 8.0;

impl<R: Rng> Acts<'_, R> {
    /// Now and then, a write takes longer to reach the followers than they wait for a heartbeat.
    pub(super) fn large_writes(&mut self) -> Option<f64> {
        let narrow = self.of_traffic(Role::Narrow)?;
        let bulk = self.of_traffic(Role::Bulk)?;

        let leader = self.leader();
        let drawn = self.narrow_links_and_writes(narrow, bulk, &leader);
        let (faults, seconds) = match drawn {
            Ok(drawn) => drawn,
            Err(mistake) => {
                self.entries.push(Err(mistake));
                return None;
            }
        };

        for (fault, when) in faults
            .into_iter()
            .zip([When::after_recovery(), When::cued(Cue::Previous)])
        {
            let entry = FaultEntry::new(fault, when.lasting(millis(seconds)));
            self.entries.push(Ok(entry));
        }
        Some(seconds)
    }

    /// The two faults, with a rate of writes that suits the links, and the seconds that they last.
    fn narrow_links_and_writes(
        &mut self,
        narrow: &Template,
        bulk: &Template,
        leader: &Target,
    ) -> Result<([Fault; 2], f64)> {
        let Fault::Rate(links) = narrow.on(&Target::All, self.names, self.random)? else {
            bail!("expected `rate` in the role `narrow`");
        };
        let Fault::Ballast(mut writes) = bulk.on(leader, self.names, self.random)? else {
            bail!("expected `ballast` in the role `bulk`");
        };

        let bits = 8.0 * (writes.bytes * (self.nodes - 1)) as f64;
        let gap = bits / (LINK_SHARE * 1000.0 * f64::from(*links.kbit));
        writes.rate = Rate((1000.0 / gap).round() / 1000.0);

        // The last write must have had its time, and no further one must begin.
        let seconds = (WRITES - 0.1) * gap;
        Ok(([Fault::Rate(links), Fault::Ballast(writes)], seconds))
    }

    /// A follower returns to a filled store through a narrow link, while the writes go on. The link stays narrow until the
    /// follower has caught up, or has had all the time that the system may take.
    pub(super) fn slow_return(&mut self) -> Option<f64> {
        let narrow = self.of_traffic(Role::Narrow)?;
        let filling = self.of_traffic(Role::Filling)?;
        // A node that is only cut off gets some of what it has missed from the buffers of its connections.
        let crash = self.template(&[Role::Crash])?;

        let leader = self.leader();
        self.add(filling, &leader, FILLING, When::after_recovery());

        let missing = When {
            until: Some(Until::Writes(MISSED_WRITES)),
            hurry: true,
            ..with_new_parts()
        };
        self.add(crash, &Target::node(Cast::FOLLOWER), AWAY_MAX, missing);

        let seconds = self.patience.as_secs_f64();
        let returning = When {
            until: self
                .reports_lag
                .then(|| Until::CaughtUp(Cast::FOLLOWER.into())),
            ..When::cued(Cue::BeforeHeal)
        };
        self.add(narrow, &Target::All, seconds, returning);
        Some(seconds + self.recovery())
    }
}
