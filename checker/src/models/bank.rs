//! Bank transfers: money moves between accounts, and the total stays the same.
//!
//! Transfers are ignored: whatever their outcome, they preserve the total. Unless the total is
//! given, it is the one that most reads have, so that the odd read is blamed.

use std::borrow::Cow;

use hashbrown::HashMap;
use serde_json::json;

use super::{Finding, Model, Operation, Setting};
use crate::history::entry::Entry;
use crate::history::{Extent, History, Json};
use crate::integer;
use crate::model::operation::Format;
pub use crate::model::options::Bank;
use crate::model::options::Options;
use crate::one_pass::{Tally, check_keys};
use crate::report::{Report, Verdict};
use crate::sort::Sort;

/// `transfer` moves money, `read` returns all balances.
pub const MODEL: Model = Model {
    name: "bank",
    summary: "transfers between accounts keep the total of all balances",
    operations: &[
        Operation::new(&["transfer"])
            .takes(TRANSFER)
            .answers(TRANSFER)
            .acknowledged(),
        Operation::new(&["read"]).answers(BALANCES),
    ],
    settings: &[Setting::Bank],
    findings: &[
        Finding::violation(
            "wrong-total",
            "the balances of a read add up to {total}, not to {expected}{+source}",
        )
        .plural("reads with a wrong total"),
        Finding::violation(
            "negative-balance",
            "account {account} has a balance of {balance}; --negative-balances allows that",
        )
        .plural("negative balances"),
        Finding::violation(
            "wrong-accounts",
            "a read has the accounts {accounts}, not {expected}",
        )
        .plural("reads with the wrong accounts"),
        Finding::violation(
            "null-balance",
            "a read has null as the balance of account {account}",
        )
        .plural("null balances"),
        Finding::violation("null-account", "a read has an account named null")
            .plural("reads with a null account"),
    ],
    check,
    needs_real_time: false,
    ..Model::DEFAULT
};

const TRANSFER: Format = Format::any(
    "a transfer (not checked)",
    r#"{"from": "alice", "to": "bob", "amount": 5}"#,
);

const BALANCES: Format = Format::new(
    "whole balances: an object by account, or a list",
    r#"{"alice": 70, "bob": 30}"#,
    |value| {
        let is_balance = |(_, it): (Json, Json)| it.is_null() || integer::from_json(it).is_some();
        (value.is_object() || value.is_array()) && accounts(value).all(is_balance)
    },
);

/// The accounts of a read with their balances. In a list, the index identifies the account.
fn accounts(answer: Json<'_>) -> impl Iterator<Item = (Json<'_>, Json<'_>)> {
    let listed = (0..).map(Json::Integer).zip(answer.items());
    answer.fields().chain(listed)
}

/// The name of an account, and its balance unless that is null.
type Balance<'a> = (Cow<'a, str>, Option<i128>);

fn check(history: &History, options: &Options) -> Result<Report, String> {
    let mut report = check_keys(history, options, check_balances)?;
    let count = |name: &str| report.details.count(name);
    let missing = match (
        count("reads"),
        count("transfers"),
        count("reads_after_changes"),
    ) {
        (1, ..) if options.bank.total.is_none() => {
            "one read has no total to agree with; give it with --total"
        }
        (1.., 1.., 0) => "the balances never changed, so no transfer shows in a read",
        _ => return Ok(report),
    };
    if report.verdict == Verdict::Valid && history.extent == Extent::Whole {
        report.lacks_evidence(missing);
    }
    Ok(report)
}

fn check_balances(tally: &mut Tally, entries: &[Entry]) {
    let rules = &tally.options.bank;
    let mut expected = rules.accounts.clone();
    if let Some(expected) = &mut expected {
        expected.order_by(Clone::clone);
    }
    let mut balances: Vec<Balance> = Vec::new();
    let mut totals: Vec<(i128, Entry)> = Vec::new();
    let (mut transfers, mut reads, mut changes) = (0, 0, 0);
    let mut first_answer = None;
    for entry in entries {
        if entry.f == "transfer" {
            transfers += 1;
            continue;
        }
        if !entry.is_ok() {
            continue;
        }
        reads += 1;
        changes += u64::from(*first_answer.get_or_insert(entry.answer) != entry.answer);

        let read = accounts(tally.view(entry.answer));
        balances.clear();
        balances.extend(read.map(|(name, balance)| (name.name(), integer::from_json(balance))));
        balances.sort_unstable();
        check_accounts(tally, *entry, &balances, expected.as_deref());
        let total: Option<i128> = balances.iter().map(|(_, balance)| *balance).sum();
        totals.extend(total.map(|total| (total, *entry)));
    }
    tally.count("reads", reads);
    tally.count("transfers", transfers);
    tally.count("reads_after_changes", changes);
    check_totals(tally, &totals);
}

/// `balances` and `expected` are sorted by account.
fn check_accounts(
    tally: &mut Tally,
    read: Entry,
    balances: &[Balance],
    expected: Option<&[String]>,
) {
    for (account, balance) in balances {
        if account == "null" && !expected.is_some_and(|it| it.iter().any(|name| name == account)) {
            tally.found("null-account", &[read], || json!({}));
        }
        match *balance {
            None => tally.found("null-balance", &[read], || json!({"account": account})),
            Some(balance @ ..0) if !tally.options.bank.negative_balances => {
                let details = || json!({"account": account, "balance": integer::to_json(balance)});
                tally.found("negative-balance", &[read], details);
            }
            Some(_) => {}
        }
    }
    let names = balances.iter().map(|(name, _)| name);
    if let Some(expected) = expected.filter(|it| !names.clone().eq(it.iter())) {
        let names: Vec<_> = names.collect();
        let details = || json!({"accounts": names, "expected": expected});
        tally.found("wrong-accounts", &[read], details);
    }
}

fn check_totals(tally: &mut Tally, totals: &[(i128, Entry)]) {
    let given = tally.options.bank.total.map(i128::from);
    let mut counts: HashMap<i128, usize> = HashMap::new();
    for same in totals.chunk_by(|one, next| one.0 == next.0) {
        *counts.entry(same[0].0).or_default() += same.len();
    }
    // Of totals that are equally common, the earliest one counts.
    let most = counts.values().copied().max().unwrap_or(0);
    let Some(&(usual, witness)) = totals.iter().find(|(total, _)| counts[total] == most) else {
        return;
    };
    let expected = given.unwrap_or(usual);
    for &(total, read) in totals.iter().filter(|(total, _)| *total != expected) {
        let details = || {
            let [total, expected] = [total, expected].map(integer::to_json);
            let source = format!(" as in {most} of {} reads", totals.len());
            json!({"total": total, "expected": expected, "source": given.is_none().then_some(source)})
        };
        let proof = [given.map_or(witness, |_| read), read];
        tally.found("wrong-total", &proof, details);
    }
}
