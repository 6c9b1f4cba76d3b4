//! One small history for each rule of banks.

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
    for (first, right, wrong) in
        [("[10,10]", "[5,15]", "[5,10]"), ("[[1,10],[2,10]]", "[[2,15],[1,5]]", "[[1,5],[2,10]]")]
    {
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
    // The first answer has an unknown account, and the second lacks one that cannot be empty.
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
    assert!(judge("bank-overdraft", &[TRANSFER, Ok("read", "null", "{}")]).starts_with("unknown"));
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
