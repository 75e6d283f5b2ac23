//! Names the faults around a violation. No kind of fault goes unnamed, however many there are.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::FaultView;
use crate::report::text::{duration_ns, many};

/// This many faults get a sentence each, and as many of those that can destroy data.
const SENTENCES: usize = 3;
const NUMBERS_MAX: usize = 10;

/// The faults between a write and the read that missed it, the earliest first.
pub(super) fn since_write(since_ns: u64, until_ns: u64, faults: &[FaultView]) -> String {
    let (during, earlier) = around(since_ns, until_ns, faults);
    if during.is_empty() {
        return before_proof(since_ns, until_ns, faults);
    }
    let mut text = sentences(&during, "in this period", |fault| {
        match fault.start_ns.checked_sub(since_ns) {
            Some(later) => format!("began {} after the write", duration_ns(later)),
            None => "was active during the write".to_owned(),
        }
    });
    text.extend(lasting(&earlier, |fault| {
        let ago = duration_ns(since_ns - fault.end_ns);
        format!("had ended {ago} before the write")
    }));
    text.join(" ")
}

/// The faults during a proof, the latest first. If there are none, the last one before it.
pub(super) fn before_proof(since_ns: u64, proven_ns: u64, faults: &[FaultView]) -> String {
    let (mut during, mut earlier) = around(since_ns, proven_ns, faults);
    during.sort_by_key(|fault| std::cmp::Reverse(fault.end_ns));
    let when = |fault: &FaultView| {
        if fault.is_in_first_start() {
            return "struck during the first start, before the run's clock began".into();
        }
        if fault.end_ns < proven_ns {
            return format!(
                "had ended {} earlier",
                duration_ns(proven_ns - fault.end_ns)
            );
        }
        let active = duration_ns(proven_ns - fault.start_ns);
        format!("had been active for {active}")
    };
    let mut text = sentences(&during, "in this period", when);
    if during.is_empty() {
        if earlier.is_empty() {
            return "No fault had been injected yet.".into();
        }
        let last = earlier.remove(0);
        let (last, ended) = (name(last), when(last));
        text.push(format!("No fault was active. {last} {ended}."));
    }
    text.extend(lasting(&earlier, when));
    text.join(" ")
}

/// The faults during a period, in order, and those that had ended before it, the latest first.
fn around(
    since_ns: u64,
    until_ns: u64,
    faults: &[FaultView],
) -> (Vec<&FaultView>, Vec<&FaultView>) {
    let begun = faults
        .iter()
        .filter(|fault| (fault.installed || fault.may_have_acted) && fault.start_ns <= until_ns);
    let (during, mut earlier): (Vec<_>, Vec<_>) = begun.partition(|it| it.end_ns >= since_ns);
    earlier.sort_by_key(|fault| std::cmp::Reverse(fault.end_ns));
    (during, earlier)
}

/// Healing does not bring back the data that a fault destroyed.
fn lasting(earlier: &[&FaultView], when: impl Fn(&FaultView) -> String) -> Vec<String> {
    let harmful = earlier.iter().copied().filter(|fault| fault.harms_data);
    sentences(&harmful.collect::<Vec<_>>(), "earlier", |fault| {
        format!("{}, but its effect may last", when(fault))
    })
}

/// A sentence for each of the first faults, and for the first of each kind. The rest is listed by kind.
/// Those that have discarded writes come first, and stand for their kind.
fn sentences(
    faults: &[&FaultView],
    period: &str,
    when: impl Fn(&FaultView) -> String,
) -> Vec<String> {
    let (mut sentences, mut kinds, mut harmful) = (Vec::new(), BTreeSet::new(), 0);
    let mut rest: BTreeMap<&str, BTreeSet<usize>> = BTreeMap::new();
    let (lossy, others): (Vec<&FaultView>, Vec<_>) =
        faults.iter().partition(|it| !it.losses.is_empty());
    for (position, &fault) in lossy.iter().chain(&others).enumerate() {
        let is_harmless_twin =
            fault.losses.is_empty() && lossy.iter().any(|it| it.kind == fault.kind);
        harmful += usize::from(fault.harms_data);
        let is_new = kinds.insert(&fault.kind);
        if is_new
            || position < SENTENCES && !is_harmless_twin
            || fault.harms_data && harmful <= SENTENCES
        {
            sentences.push(format!("{} {}.", name(fault), when(fault)));
        } else {
            rest.entry(&fault.kind).or_default().insert(fault.number);
        }
    }
    let list = |(kind, numbers): (&&str, &BTreeSet<usize>)| {
        let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
        match numbers.len() {
            1 => format!("{kind} (fault {})", numbers[0]),
            2..=NUMBERS_MAX => format!("{kind} (faults {})", numbers.join(", ")),
            all => format!("{kind} ({})", many(all, "fault")),
        }
    };
    if !rest.is_empty() {
        let rest: Vec<String> = rest.iter().map(list).collect();
        sentences.push(format!("Also {period}: {}.", rest.join(", ")));
    }
    sentences
}

/// `Fault 3 (partition: n1 n2 | n3)`. The description includes the trigger.
fn name(fault: &FaultView) -> String {
    let (number, kind, targets) = (fault.number, &fault.kind, &fault.targets);
    let description = &fault.description;
    if !fault.installed {
        format!("Fault {number} ({kind}, unverified, but it may have had an effect)")
    } else if targets.is_empty() || !description.is_empty() {
        format!("Fault {number} ({kind}: {description})")
    } else {
        format!("Fault {number} ({kind} on {})", targets.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Fault n is active from n s for half a second.
    fn faults(kinds: &str) -> Vec<FaultView> {
        let fault = |(kind, number): (&str, usize)| FaultView {
            number,
            kind: kind.into(),
            description: "n1".into(),
            start_ns: number as u64 * SECOND,
            end_ns: number as u64 * SECOND + SECOND / 2,
            installed: true,
            harms_data: kind == "damage",
            ..FaultView::default()
        };
        kinds.split(' ').zip(1..).map(fault).collect()
    }

    #[test]
    fn no_fault_is_folded_away_among_harmless_ones() {
        let faults = faults("pause pause pause damage pause power-cut damage pause pause pause");
        let after_write = since_write(0, 20 * SECOND, &faults);
        assert!(after_write.ends_with("Also in this period: pause (faults 5, 8, 9, 10)."));
        for text in [after_write, before_proof(0, 20 * SECOND, &faults)] {
            for named in ["4 (damage: n1)", "6 (power-cut: n1)", "7 (damage: n1)"] {
                assert!(text.contains(named), "{named}: {text}");
            }
        }
    }

    #[test]
    fn the_power_cut_that_lost_data_comes_first() {
        let mut faults = faults("power-cut power-cut power-cut");
        faults[2].losses = vec!["n1 lost 9 bytes of /log".into()];
        faults[2].description = "n1 lost 9 bytes of /data/log".into();
        assert_eq!(
            since_write(0, 9 * SECOND, &faults),
            "Fault 3 (power-cut: n1 lost 9 bytes of /data/log) began 3 s after the write. Also in \
             this period: power-cut (faults 1, 2)."
        );
    }

    #[test]
    fn damage_is_named_long_after_it_was_healed() {
        assert_eq!(
            before_proof(9 * SECOND, 9 * SECOND, &faults("damage pause kill")),
            "No fault was active. Fault 3 (kill: n1) had ended 5.5 s earlier. Fault 1 (damage: n1) \
             had ended 7.5 s earlier, but its effect may last."
        );
    }
}
