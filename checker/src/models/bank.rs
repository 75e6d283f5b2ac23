//! Bank transfers: money moves between accounts, and the total stays the same.
//!
//! Transfers are ignored: whatever their outcome, they preserve the total.

use serde_json::{Value, json};

use super::{Finding, Model, Operation, Setting};
use crate::history::entry::Entry;
use crate::integer;
use crate::model::operation::Format;
pub use crate::model::options::Bank;
use crate::one_pass::{Tally, check_keys};
use crate::sort::Sort;

/// `transfer` moves money, `read` returns all balances.
pub const MODEL: Model = Model {
    name: "bank",
    summary: "transfers between accounts keep the total of all balances",
    operations: &[
        Operation::new(&["transfer"])
            .takes(TRANSFER)
            .answers(TRANSFER),
        Operation::new(&["read"]).answers(BALANCES),
    ],
    settings: &[Setting::Bank],
    findings: &[
        Finding::violation(
            "wrong-total",
            "the balances of a read add up to {total}, not to {expected}",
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
    ],
    check: |history, options| check_keys(history, options, check_balances),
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
    |value| balances(value).is_some(),
);

/// The accounts of a read with their balances. In a list, the index identifies the account.
fn balances(value: &Value) -> Option<Vec<(String, i128)>> {
    let balance = |name: String, value| Some((name, integer::from_json(value)?));
    if let Value::Object(accounts) = value {
        let balances = accounts.iter().map(|(name, it)| balance(name.clone(), it));
        return balances.collect();
    }
    let list = value.as_array()?.iter().enumerate();
    list.map(|(at, it)| balance(at.to_string(), it)).collect()
}

fn check_balances(tally: &mut Tally, entries: &[Entry]) {
    let rules = &tally.options.bank;
    let mut total = rules.total.map(i128::from);
    let mut accounts = rules.accounts.clone();
    if let Some(accounts) = &mut accounts {
        accounts.order_by(Clone::clone);
    }
    let is_read = |entry: &&Entry| entry.f == "read" && entry.is_ok();
    // The read that sets the expected total, unless that is given.
    let baseline = entries.iter().find(is_read).filter(|_| total.is_none());
    for read in entries.iter().filter(is_read) {
        tally.count("reads", 1);
        let Some(mut balances) = balances(&tally.value(read.answer)) else {
            continue;
        };
        balances.order_by(Clone::clone);
        let sum: i128 = balances.iter().map(|(_, balance)| balance).sum();
        let expected = *total.get_or_insert(sum);
        if sum != expected {
            let [total, expected] = [sum, expected].map(integer::to_json);
            let details = || json!({"total": total, "expected": expected});
            tally.found("wrong-total", &[*baseline.unwrap_or(read), *read], details);
        }
        if !rules.negative_balances {
            for (account, balance) in balances.iter().filter(|(_, balance)| *balance < 0) {
                let balance = integer::to_json(*balance);
                let details = || json!({"account": account, "balance": balance});
                tally.found("negative-balance", &[*read], details);
            }
        }
        let names = balances.iter().map(|(name, _)| name);
        if let Some(accounts) = accounts.as_ref().filter(|it| !names.clone().eq(it.iter())) {
            let names: Vec<&String> = names.collect();
            let details = || json!({"accounts": names, "expected": accounts});
            tally.found("wrong-accounts", &[*read], details);
        }
    }
}
