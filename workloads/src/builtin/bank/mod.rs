//! `bank` and `bank-overdraft`: transfers move money between accounts, and reads return all balances.
//!
//! Transfers neither create nor destroy money, so every read must return the same accounts with the
//! same total. In `bank`, no balance may be negative. The history's initial value gives the opening
//! balances, such as `{"a":10,"b":10}`. Without it, the reads are compared with each other, and
//! those that disagree with the majority are wrong.
//!
//! Some clients keep no row for an account without money. If reads with the right total show different accounts, an
//! account that is not shown therefore holds 0, provided that the transfers can have emptied it.
//!
//! `violations` finds the wrong reads.

mod changes;
mod clients;
mod reads;
mod violations;

pub(crate) use reads::has_expected_form;

use crate::PlantedViolation::{DoubledAmount, LostAmount};
use crate::decode::unknown_function;
use crate::generator::random::WorkerStreams;
use crate::promise::{
    ImpossibleAnswers, WorkloadVerdict, answer_and_end, failed, pluralized, process_and_node,
    shortened,
};
use crate::properties::{AnswerSource, Culprit, Properties};
use crate::{
    DecodeError, Examination, Generator, Invocation, JudgeOptions, Settings, StoreProgram, Workload,
};
use checker::CheckResult;
use history::{History, NodeId, Operation, value_text};
use reads::{Balances, account_name, balances};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use violations::{compare_reads, find_negative_balance, wrong_accounts, wrong_total};

const FUNCTIONS: &[&str] = &["transfer", "read"];

/// A workload of bank transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bank {
    /// No balance may be negative.
    Covered,
    /// Balances may be negative.
    Overdraft,
}

/// A read with its answer.
struct Read<'a> {
    operation: &'a Operation,
    balances: Balances,
    /// Whether the answer does not name the accounts.
    is_positional: bool,
}

impl Read<'_> {
    fn reader(&self) -> String {
        process_and_node(self.operation)
    }

    fn total(&self) -> i128 {
        self.balances.values().sum()
    }
}

/// What the transfers may have done to an account that they name.
#[derive(Default)]
struct Turnover {
    received: i128,
    sent: i128,
    /// Whether one of the transfers was acknowledged.
    is_acknowledged: bool,
}

impl Turnover {
    /// Returns the greatest possible difference between two balances of the account.
    fn range(&self) -> i128 {
        self.received.max(self.sent)
    }
}

type Turnovers = HashMap<String, Turnover>;

impl Workload for Bank {
    fn name(&self) -> &'static str {
        match self {
            Self::Covered => "bank",
            Self::Overdraft => "bank-overdraft",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            Self::Covered => {
                "accounts: transfer, read of all; the total is constant, no balance is negative"
            }
            Self::Overdraft => "the same, but balances may be below zero",
        }
    }

    fn check(&self) -> &'static str {
        "balances"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some(match self {
                Self::Covered => {
                    "Transfers are atomic: every read shows all accounts with the same total, and none below zero."
                }
                Self::Overdraft => {
                    "Transfers are atomic: every read shows all accounts with the same total."
                }
            }),
            shows_lost_writes: false,
            culprit: Culprit::LastOf("read"),
            answers: AnswerSource::Fields("read"),
            violations: &[LostAmount, DoubledAmount],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(clients::BankGenerator(WorkerStreams::new(settings.seed))))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        clients::recovery(node, attempt)
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(match self {
            Self::Covered => {
                |store, invocation| {
                    Box::pin(clients::perform(store, invocation, /* allows_overdraft */ false))
                }
            }
            Self::Overdraft => {
                |store, invocation| {
                    Box::pin(clients::perform(store, invocation, /* allows_overdraft */ true))
                }
            }
        })
    }

    fn initial(&self) -> Value {
        clients::first_balances()
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        Ok(self.judge_with_evidence(history, options)?.result)
    }

    fn judge_with_evidence(
        &self,
        history: &History,
        _: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        let initial = initial_balances(history)?;
        let mut impossible = ImpossibleAnswers::default();
        let are_lists = reads::are_lists(&history.operations);
        let mut reads = Vec::new();
        let mut turnover = Turnovers::new();

        for operation in &history.operations {
            match operation.f.as_str() {
                "transfer" => add_transfer(&mut turnover, operation)?,
                "read" => {
                    let Some((answer, _)) = answer_and_end(operation) else { continue };
                    match balances(answer, are_lists) {
                        Ok(mut balances) => {
                            let is_positional = reads::is_positional(answer);
                            if is_positional && let Some(initial) = initial.as_ref() {
                                balances = reads::named_after(balances, initial);
                            }
                            reads.push(Read { operation, balances, is_positional });
                        }
                        Err(why) => impossible.record(operation, &why),
                    }
                }
                _ => {
                    let problem = unknown_function(operation, FUNCTIONS);
                    return Err(DecodeError::new(operation, problem));
                }
            }
        }

        Ok(impossible
            .and(self.verdict(&reads, initial.as_ref(), &turnover, &history.operations))
            .into())
    }

    fn describe(&self, operation: &Operation) -> String {
        match (transfer(operation), answer_and_end(operation)) {
            (Ok((from, to, amount)), _) => format!("transfer {amount} from {from} to {to}"),
            (Err(_), Some((answer, _))) => format!("{} → {}", operation.f, shortened(answer)),
            (Err(_), None) => operation.f.to_string(),
        }
    }
}

/// Returns the opening balances that the header states, or null if it does not state all of them.
/// An entry of `initial_values` is the balance of one account.
fn opening_balances(history: &History) -> Value {
    let header = &history.header;
    let reads = history.operations.iter().filter(|operation| operation.f == "read");
    let answers = reads.filter_map(answer_and_end).filter_map(|(answer, _)| answer.as_object());
    let mut shown_accounts = answers.flat_map(|balances| balances.keys());
    let mut opening = header.initial.clone();
    let states_all_accounts = opening.is_object()
        || (opening.is_null()
            && shown_accounts.all(|name| header.initial_values.contains_key(name)));
    if states_all_accounts {
        for (account, balance) in &header.initial_values {
            opening[account] = balance.clone();
        }
    }
    opening
}

/// Parses the opening balances. Returns `None` if the header does not state them.
fn initial_balances(history: &History) -> Result<Option<Balances>, DecodeError> {
    let value = &opening_balances(history);
    if value.is_null() {
        return Ok(None);
    }
    balances(value, value.is_array()).map(Some).map_err(|why| {
        let problem = format!("it {why}; expected balances such as {{\"a\":10,\"b\":10}}");
        DecodeError::of_initial(value, problem)
    })
}

/// Adds a transfer to the turnover of both its accounts.
fn add_transfer(turnover: &mut Turnovers, operation: &Operation) -> Result<(), DecodeError> {
    let (from, to, amount) = transfer(operation).map_err(|why| DecodeError::new(operation, why))?;
    // An amount that is not an `i64` counts as large enough to empty any account.
    let amount = amount.parse::<i64>().map_or(u64::MAX.into(), i128::from);
    let amount = if failed(operation) { 0 } else { amount };
    for (account, change) in [(from, -amount), (to, amount)] {
        let account = turnover.entry(account).or_default();
        account.received += change.max(0);
        account.sent -= change.min(0);
        account.is_acknowledged |= answer_and_end(operation).is_some();
    }
    Ok(())
}

impl Bank {
    /// Checks that all reads show the same accounts and total and, without overdrafts, no negative balance.
    fn verdict(
        self,
        reads: &[Read<'_>],
        initial: Option<&Balances>,
        turnover: &Turnovers,
        operations: &[Operation],
    ) -> WorkloadVerdict {
        let mut findings = Vec::new();
        let all: Vec<&Read<'_>> = reads.iter().collect();
        let optional = optional_accounts(&all, initial, turnover);
        let required_accounts = |balances: &Balances| {
            balances.keys().filter(|name| !optional.contains(name)).cloned().collect::<Vec<_>>()
        };
        let by_accounts = compare_reads(
            &all,
            &|read| required_accounts(&read.balances),
            initial.map(required_accounts),
        );
        findings.extend(wrong_accounts(&by_accounts, initial));

        // A read that lacks an account also has a different total, so leave those reads out here.
        let total = initial.map(|initial| initial.values().sum::<i128>());
        let by_total = compare_reads(&by_accounts.right, &|read| read.total(), total);
        findings.extend(wrong_total(&by_total, total, operations));

        if self == Self::Covered {
            findings.extend(find_negative_balance(&all));
        }

        if !findings.is_empty() {
            return WorkloadVerdict::Invalid(findings);
        }
        self.verdict_without_violation(reads, turnover, &optional)
    }

    /// Returns valid, or unknown if the reads show too little. A read may leave out the `optional` accounts.
    fn verdict_without_violation(
        self,
        reads: &[Read<'_>],
        turnover: &Turnovers,
        optional: &BTreeSet<&String>,
    ) -> WorkloadVerdict {
        // With overdrafts, all accounts may start at 0.
        let shows_money = |read: &Read<'_>| {
            read.balances.values().any(|balance| *balance != 0 || self == Self::Overdraft)
        };
        let is_used =
            |name: &String| turnover.get(name).is_some_and(|account| account.is_acknowledged);
        let shows_used = |read: &Read<'_>| read.is_positional || read.balances.keys().any(is_used);

        let count = pluralized(reads.len(), "read");
        if !reads.is_empty() && !reads.iter().any(shows_money) {
            WorkloadVerdict::Unknown(
                "no read shows an account with money: either all of it is lost, or the client reads the wrong place"
                    .to_owned(),
            )
        } else if !reads.is_empty() && turnover.keys().any(is_used) && !reads.iter().any(shows_used)
        {
            WorkloadVerdict::Unknown(
                "no read shows an account of an acknowledged transfer: either those accounts are lost, or reads and \
                 transfers name them differently"
                    .to_owned(),
            )
        } else if optional.is_empty() {
            WorkloadVerdict::Valid(format!(
                "{count}, all with the same accounts and the same total"
            ))
        } else {
            WorkloadVerdict::Valid(format!(
                "{count}, all with the same total; an account that is not shown holds 0"
            ))
        }
    }
}

/// Returns the accounts that a read may leave out, because they may have been empty.
fn optional_accounts<'a>(
    reads: &[&'a Read<'a>],
    initial: Option<&'a Balances>,
    turnover: &Turnovers,
) -> BTreeSet<&'a String> {
    let total = initial.map(|initial| initial.values().sum());
    let with_right_total = compare_reads(reads, &|read| read.total(), total).right;
    let states = || with_right_total.iter().map(|read| &read.balances).chain(initial);
    let first = states().next();
    let have_same_accounts =
        states().all(|state| first.is_some_and(|first| first.keys().eq(state.keys())));

    // A system that was given every account, and shows empty ones, has no reason to leave one out.
    let is_initial = |name: &String| initial.is_some_and(|initial| initial.contains_key(name));
    let initial_lists_all = initial.is_some()
        && turnover.iter().all(|(name, account)| account.range() == 0 || is_initial(name));
    let shows_empty =
        with_right_total.iter().flat_map(|read| read.balances.values()).any(|money| *money == 0);
    if have_same_accounts || (initial_lists_all && shows_empty) {
        return BTreeSet::new();
    }

    // An account can reach 0 if its transfers move at least as much as a balance that it had.
    let mut optional = BTreeSet::new();
    for (name, balance) in states().flatten() {
        let can_be_empty = match turnover.get(name) {
            Some(turnover) => balance.abs() <= turnover.range(),
            None => *balance == 0 && is_initial(name),
        };
        if can_be_empty {
            optional.insert(name);
        }
    }
    optional
}

/// Returns the source, the target and the amount of a transfer.
fn transfer(operation: &Operation) -> Result<(String, String, String), String> {
    let field = |name: &str| operation.input.get(name).filter(|value| !value.is_null());
    match (field("from"), field("to"), field("amount")) {
        (Some(from), Some(to), Some(amount)) if amount.is_number() => {
            Ok((account_name(from), account_name(to), value_text(amount)))
        }
        _ => Err(format!(
            "the value of a transfer is {{\"from\":account,\"to\":account,\"amount\":number}}, not {}",
            shortened(&operation.input)
        )),
    }
}

#[cfg(test)]
mod tests;
