//! `bank` and `bank-overdraft`: transfers move money between accounts, and reads return all balances.
//!
//! Transfers neither create nor destroy money, so every read must return the same accounts with the
//! same total. In `bank`, no balance may be negative. The history's initial value gives the opening
//! balances, such as `{"a":10,"b":10}`. Without it, the reads are compared with each other, and
//! those that disagree with the majority are wrong.
//!
//! Some clients keep no row for an account without money. If reads with the right total show different accounts, an
//! account that is not shown therefore holds 0, provided that the transfers can have emptied it.

mod changes;
mod clients;
mod reads;

pub(crate) use reads::has_expected_form;

use crate::PlantedViolation::{DoubledAmount, LostAmount};
use crate::decode::unknown_function;
use crate::generator::random::WorkerStreams;
use crate::promise::{
    ImpossibleAnswers, PromiseViolation, WorkloadVerdict, answer_and_end, failed, pluralized,
    precedes, process_and_node, shortened, truncated,
};
use crate::properties::{AnswerSource, Culprit, Properties};
use crate::{
    DecodeError, Examination, FailureEvidence, Generator, Invocation, JudgeOptions, Rule, Settings,
    StoreProgram, Workload,
};
use checker::CheckResult;
use history::{History, NodeId, Operation, value_text};
use reads::{Balances, account_name, balances};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};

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

/// The reads, split by whether some property has the expected value.
#[derive(Default)]
struct ReadComparison<'a> {
    right: Vec<&'a Read<'a>>,
    wrong: Vec<&'a Read<'a>>,
}

impl<'a> ReadComparison<'a> {
    /// Returns the first wrong answer, and the last right read that had ended before it began.
    fn turning_point(&self) -> Option<(Option<&'a Read<'a>>, &'a Read<'a>)> {
        let wrong = *self.wrong.iter().min_by_key(|read| read.operation.end)?;
        let mut right = self.right.iter().copied();
        Some((right.rfind(|read| precedes(read.operation, wrong.operation)), wrong))
    }
}

/// Compares the `property` of each read with `expected`, or with the most common value if `expected` is `None`.
fn compare_reads<'a, T: Clone + Eq + std::hash::Hash>(
    reads: &[&'a Read<'a>],
    property: &dyn Fn(&Read<'_>) -> T,
    expected: Option<T>,
) -> ReadComparison<'a> {
    let mut counts: HashMap<T, (usize, usize)> = HashMap::new();
    for (place, read) in reads.iter().enumerate() {
        // Of two equally common values, the one that was read first ranks higher.
        let earliness = reads.len() - place;
        let (count, _) = counts.entry(property(read)).or_insert((0, earliness));
        *count += 1;
    }
    let most_common = || counts.into_iter().max_by_key(|(_, rank)| *rank).map(|(value, _)| value);
    let Some(expected) = expected.or_else(most_common) else { return ReadComparison::default() };
    let (right, wrong): (Vec<_>, Vec<_>) =
        reads.iter().copied().partition(|read| property(read) == expected);
    ReadComparison { right, wrong }
}

/// Reports the read `wrong`, which came after `last_right`. If the header states no balances, it is compared with `other`.
fn finding(
    rule: Rule,
    (last_right, wrong): (Option<&Read<'_>>, &Read<'_>),
    other: Option<&Read<'_>>,
    sentence: String,
    objects: Vec<String>,
) -> PromiseViolation {
    let proof = Vec::from_iter(
        [last_right, other, Some(wrong)].into_iter().flatten().map(|read| read.operation),
    );
    let evidence =
        FailureEvidence::new(last_right.map(|read| read.operation), wrong.operation, objects);
    PromiseViolation::new(rule, &proof, sentence, evidence)
}

/// Reports the first read with wrong accounts, by comparing it with the initial balances, or else with another read.
fn wrong_accounts(
    reads: &ReadComparison<'_>,
    initial: Option<&Balances>,
) -> Option<PromiseViolation> {
    let point @ (last_right, read) = reads.turning_point()?;
    let names = |balances: &Balances| {
        truncated(balances.keys().map(String::as_str).collect::<Vec<_>>().join(", "))
    };
    let found = if let Some(initial) = initial {
        let (seen, expected) = (names(&read.balances), names(initial));
        let sentence = format!("{} saw the accounts {seen}, not {expected}.", read.reader());
        finding(Rule::WrongAccounts, point, None, sentence, Vec::new())
            .with_culprit(read.operation, format!("the accounts are {expected}"))
    } else {
        let other = last_right.or(reads.right.first().copied())?;
        let (first, second) = in_order(read, other);
        let sentence = format!(
            "{} saw the accounts {}, and {} saw {}, but accounts neither appear nor vanish.",
            first.reader(),
            names(&first.balances),
            second.reader(),
            names(&second.balances)
        );
        finding(Rule::WrongAccounts, point, Some(other), sentence, Vec::new())
    };
    let count = pluralized(reads.wrong.len(), "read");
    Some(PromiseViolation {
        message: format!("{count} without some account, or with an unknown one"),
        ..found
    })
}

/// Reports the first read with a wrong total, by comparing it with the initial `total`, or else with another read.
fn wrong_total(
    reads: &ReadComparison<'_>,
    total: Option<i128>,
    operations: &[Operation],
) -> Option<PromiseViolation> {
    let point @ (last_right, read) = reads.turning_point()?;
    let objects = vec!["the total".to_owned()];
    let mut found = if let Some(total) = total {
        let sentence = format!("{} saw a total of {}, not {total}.", read.reader(), read.total());
        finding(Rule::WrongTotal, point, None, sentence, objects)
            .with_culprit(read.operation, format!("these balances add up to {}", read.total()))
    } else {
        let other = last_right.or(reads.right.first().copied())?;
        let (first, second) = in_order(read, other);
        let sentence = format!(
            "{} saw a total of {}, and {} saw {}, but transfers do not change the total.",
            first.reader(),
            first.total(),
            second.reader(),
            second.total()
        );
        finding(Rule::WrongTotal, point, Some(other), sentence, objects)
    };
    found.message = format!("{} with a wrong total", pluralized(reads.wrong.len(), "read"));

    if let Some(right) = last_right {
        let (sentences, transfers) = changes::describe(right, read, operations);
        found.sentences.extend(sentences);
        found.operations.extend(transfers.iter().map(|transfer| transfer.index));
    }
    Some(found)
}

fn find_negative_balance(reads: &[&Read<'_>]) -> Option<PromiseViolation> {
    let (wrong, right) =
        reads.iter().copied().partition(|read| read.balances.values().any(|balance| *balance < 0));
    let reads = ReadComparison { right, wrong };
    let point @ (_, read) = reads.turning_point()?;
    let (account, balance) = read.balances.iter().find(|(_, balance)| **balance < 0)?;

    let headline = format!("{} saw {balance} in account {account}", read.reader());
    let sentence = format!("{headline}. If that is allowed, use `--workload bank-overdraft`.");
    let found =
        finding(Rule::NegativeBalance, point, None, sentence, vec![format!("account {account}")]);
    let message = format!("{} with a balance below zero", pluralized(reads.wrong.len(), "read"));
    Some(
        PromiseViolation { message, ..found }
            .with_headline(headline)
            .with_culprit(read.operation, format!("{account} is below zero")),
    )
}

fn in_order<'a>(a: &'a Read<'a>, b: &'a Read<'a>) -> (&'a Read<'a>, &'a Read<'a>) {
    if a.operation.index < b.operation.index { (a, b) } else { (b, a) }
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
mod tests {
    use crate::promise::tests::{Line, Line::*, judge, read};

    const TRANSFER: Line = Ok("transfer", r#"{"from":1,"to":2,"amount":5}"#, "null");
    const FIRST: Line = Ok("read", "null", r#"{"1":10,"2":10}"#);
    const SECOND: Line = Ok("read", "null", r#"{"1":5,"2":15}"#);

    #[test]
    fn reads_with_one_total_are_valid() {
        let judged = judge("bank", &[FIRST, TRANSFER, SECOND, Info("read", "null")]);
        assert_eq!(judged, "valid: 2 reads, all with the same accounts and the same total []");
    }

    #[test]
    fn a_wrong_total_is_shown_with_a_read_that_contradicts_it() {
        let wrong = Ok("read", "null", r#"{"1":5,"2":10}"#);
        let judged = judge("bank", &[FIRST, wrong, TRANSFER, SECOND]);
        assert_eq!(
            judged,
            "invalid: 1 read with a wrong total [0, 2] c0 on n1 saw a total of 20, and c1 on n1 saw 15, \
             but transfers do not change the total. Between the two reads, these balances changed: 1 from 10 to 5."
        );
    }

    #[test]
    fn a_missing_account_is_named() {
        let wrong = Ok("read", "null", r#"{"1":20}"#);
        let judged = judge("bank", &[wrong, FIRST, SECOND]);
        assert_eq!(
            judged,
            "invalid: 1 read without some account, or with an unknown one [0, 2] c0 on n1 saw the accounts 1, and \
             c1 on n1 saw 1, 2, but accounts neither appear nor vanish."
        );
    }

    #[test]
    fn reads_may_be_lists_if_most_are() {
        let list = |answer| Ok("read", "null", answer);
        for (first, right, wrong) in [
            ("[10,10]", "[5,15]", "[5,10]"),
            ("[[1,10],[2,10]]", "[[2,15],[1,5]]", "[[1,5],[2,10]]"),
        ] {
            assert!(judge("bank", &[list(first), TRANSFER, list(right)]).starts_with("valid"));
            let judged = judge("bank", &[list(first), TRANSFER, list(wrong)]);
            assert!(judged.starts_with("invalid: 1 read with a wrong total"), "{judged}");
        }
        let message = |lines: &[Line]| read("bank", lines).unwrap().message;
        assert_eq!(message(&[FIRST, list("[5,15]"), SECOND]), "1 answer is impossible");
        assert_eq!(message(&[list("[[1,10],[1,10]]")]), "1 answer is impossible");
    }

    #[test]
    fn an_account_that_transfers_may_have_emptied_need_not_be_shown() {
        let shows = |answer| Ok("read", "null", answer);
        let lines = [shows(r#"{"1":20}"#), TRANSFER, shows(r#"{"1":15,"2":5}"#)];
        assert!(judge("bank", &lines).starts_with("valid: 2 reads, all with the same total;"));
        let message = |last| read("bank", &[&lines[..], &[shows(last)]].concat()).unwrap().message;
        assert_eq!(message(r#"{"1":15}"#), "1 read with a wrong total");
        assert!(message(r#"{"1":15,"9":5}"#).contains("or with an unknown one"));
    }

    #[test]
    fn other_accounts_neither_appear_nor_vanish() {
        let back = Ok("transfer", r#"{"from":2,"to":1,"amount":5}"#, "null");
        for answer in [r#"{"1":10,"2":10,"8":0}"#, r#"{"2":20}"#] {
            let judged = judge("bank", &[FIRST, TRANSFER, back, Ok("read", "null", answer)]);
            assert!(judged.starts_with("invalid: 1 read without some account"), "{judged}");
        }
    }

    #[test]
    fn reads_of_other_accounts_than_the_transfers_do_not_pass() {
        let judged = judge("bank", &[TRANSFER, Ok("read", "null", r#"{"8":20}"#)]);
        assert!(judged.starts_with("unknown: no read shows an account of an"), "{judged}");
    }

    #[test]
    fn positions_are_named_after_the_initial_accounts() {
        let parse = |value: serde_json::Value| super::balances(&value, value.is_array()).unwrap();
        let initial = parse(serde_json::json!({"9": 10, "10": 10}));
        let named = super::reads::named_after(parse(serde_json::json!([5, 15])), &initial);
        assert_eq!(named, parse(serde_json::json!({"9": 5, "10": 15})));
    }

    #[test]
    fn reads_without_any_money_do_not_pass() {
        for answer in ["{}", "[]", r#"{"1":0,"2":0}"#] {
            let judged = judge("bank", &[TRANSFER, Ok("read", "null", answer)]);
            assert!(judged.starts_with("unknown: no read shows an account with money"), "{judged}");
        }
        assert!(
            judge("bank-overdraft", &[TRANSFER, Ok("read", "null", "{}")]).starts_with("unknown")
        );
    }

    #[test]
    fn half_a_transfer_is_named_if_it_fits_the_balances() {
        let read = |balances| Ok("read", "null", balances);
        let three = Ok("transfer", r#"{"from":1,"to":2,"amount":3}"#, "null");
        let one = Ok("transfer", r#"{"from":2,"to":1,"amount":1}"#, "null");
        for (balances, expected) in [
            (r#"{"1":7,"2":10}"#, "the 3 of c1's transfer had left 1, but had not reached 2."),
            (
                r#"{"1":11,"2":12}"#,
                "had reached 2, but had not left 1, and the other transfers were complete.",
            ),
            // No transfer moved 4.
            (r#"{"1":6,"2":10}"#, "these balances changed: 1 from 10 to 6."),
        ] {
            let judged = judge("bank", &[FIRST, three, one, read(balances)]);
            assert!(judged.ends_with(expected), "{judged}");
        }
    }

    #[test]
    fn a_balance_below_zero_is_a_violation_unless_overdrafts_are_allowed() {
        let lines = [FIRST, Ok("read", "null", r#"{"1":-5,"2":25}"#)];
        let judged = judge("bank", &lines);
        assert!(judged.starts_with("invalid: 1 read with a balance below zero [0, 2]"), "{judged}");
        assert!(judge("bank-overdraft", &lines).starts_with("valid"));
    }

    #[test]
    fn what_is_no_balance_is_an_impossible_answer_and_what_is_no_transfer_is_refused() {
        let judged = judge("bank", &[FIRST, Ok("read", "null", r#"{"1":null,"2":20}"#)]);
        assert!(judged.contains("has null in account 1, which is not a whole number"), "{judged}");
        assert!(read("bank", &[Ok("transfer", "5", "5")]).is_err());
    }
}
