//! Parses the answers of reads, in the notations that bank tests use.
//!
//! Most tests answer with a map from accounts to balances. Older ones answer with a list of balances in the order of
//! the accounts, or with a list of rows `[account, balance]`. One history has one notation: a read in the other
//! notation is a wrong answer.

use crate::decode::answer;
use crate::promise::shortened;
use history::{Operation, value_text};
use serde_json::Value;
use std::collections::BTreeMap;

/// The balance of each account.
pub(super) type Balances = BTreeMap<String, i128>;

/// Returns whether most reads answer with a list.
pub(super) fn are_lists(operations: &[Operation]) -> bool {
    let answers = || operations.iter().filter(|operation| operation.f == "read").filter_map(answer);
    answers().filter(|value| value.is_array()).count()
        > answers().filter(|value| value.is_object()).count()
}

/// Returns whether an answer holds balances in one of the notations, or `None` if it is empty.
pub(crate) fn has_expected_form(answer: &Value) -> Option<bool> {
    match balances(answer, answer.is_array()) {
        Ok(balances) => (!balances.is_empty()).then_some(true),
        Err(_) => Some(false),
    }
}

/// Parses the balances of all accounts. The error is a sentence fragment whose subject is the balances.
pub(super) fn balances(value: &Value, is_list: bool) -> Result<Balances, String> {
    let entries: Vec<(String, &Value)> = match value {
        Value::Object(accounts) if !is_list => {
            accounts.iter().map(|(account, balance)| (account.clone(), balance)).collect()
        }
        Value::Array(items) if is_list => items.iter().enumerate().map(entry).collect(),
        _ if is_list => return Err("is not a list of balances, unlike the other reads".to_owned()),
        _ => return Err("does not map accounts to balances".to_owned()),
    };
    let mut balances = Balances::new();
    for (account, balance) in entries {
        let number = value_text(balance).parse::<i64>().map_err(|_| {
            format!("has {} in account {account}, which is not a whole number", shortened(balance))
        })?;
        if balances.contains_key(&account) {
            return Err(format!("shows account {account} twice"));
        }
        balances.insert(account, number.into());
    }
    Ok(balances)
}

/// Returns whether an answer lists balances without naming their accounts.
pub(super) fn is_positional(answer: &Value) -> bool {
    answer.as_array().is_some_and(|items| items.iter().any(|item| !item.is_array()))
}

/// Names the positions of a list after the initial accounts, in ascending order, if their counts agree.
pub(super) fn named_after(positions: Balances, initial: &Balances) -> Balances {
    if positions.len() != initial.len() {
        return positions;
    }
    let ascending = |balances: &Balances| {
        let mut names: Vec<String> = balances.keys().cloned().collect();
        names.sort_by_key(|name| name.parse::<i64>().ok());
        names
    };
    let balances = ascending(&positions).into_iter().map(|position| positions[&position]);
    ascending(initial).into_iter().zip(balances).collect()
}

/// Returns the account and the balance of an item of a list.
fn entry((position, item): (usize, &Value)) -> (String, &Value) {
    match item.as_array().map(Vec::as_slice) {
        Some([account, balance]) => (account_name(account), balance),
        _ => (position.to_string(), item),
    }
}

/// Returns the name of an account as a map has it, where 1 and `"1"` are the same key.
pub(super) fn account_name(account: &Value) -> String {
    account.as_str().map_or_else(|| value_text(account), str::to_owned)
}
