//! Tests each rule of locks with leases with two small histories: one breaks the rule, and one barely satisfies it.

use crate::promise::tests::{At, Line, judge, judge_at};

const MS: u64 = 1_000_000;
const GRANT: &str = r#"{"ttl_ms":100}"#;
const LEASE_1: &str = r#"{"lease":1}"#;
const LEASE_2: &str = r#"{"lease":2}"#;
const TOKEN_5: &str = r#"{"token":5}"#;
const WRITE_5: &str = r#"{"token":5,"value":9}"#;

/// Judges `rest` after lease 1 has acquired the lock with token 5. Each operation starts at the
/// given time and takes 1 ms.
fn after_acquire(rest: &[(u64, &'static str, &'static str, &'static str)]) -> String {
    let start = [(0, "grant", GRANT, "1"), (2, "acquire", LEASE_1, "5")];
    let lines = (0..).zip(start.iter().chain(rest));
    let lines: Vec<At> = lines
        .map(|(process, &(ms, f, input, answer))| {
            (process, f, input, answer, ms * MS, (ms + 1) * MS)
        })
        .collect();
    judge_at("lock", &lines)
}

#[track_caller]
fn assert_starts(verdict: &str, expected: &str) {
    assert!(verdict.starts_with(expected), "{verdict}");
}

#[test]
fn a_lock_is_not_taken_away_before_its_time() {
    let early = "invalid: token 5 of the lock ended before its time";
    let taken = |ms| (ms, "acquire", LEASE_2, "6");
    assert_starts(&after_acquire(&[taken(88)]), early);
    assert_starts(&after_acquire(&[taken(89)]), "valid: locks changed hands 1 time, 1 by expiry");
    assert_starts(&after_acquire(&[(50, "renew", LEASE_1, "true"), taken(120)]), early);
    assert_starts(&after_acquire(&[(10, "write", WRITE_5, "false")]), early);
    assert_starts(&after_acquire(&[(10, "release", TOKEN_5, "false")]), early);
    assert_starts(&after_acquire(&[(10, "read", "null", r#"{"token":null}"#)]), early);
    assert_starts(
        &after_acquire(&[(10, "renew", LEASE_1, "false")]),
        "invalid: lease 1 ended before",
    );
}

#[test]
fn a_release_of_unknown_outcome_may_have_freed_the_lock() {
    let with = |ending| {
        let acquire = |lease, token| Line::Ok("acquire", lease, token);
        judge(
            "lock",
            &[Line::Ok("grant", GRANT, "1"), acquire(LEASE_1, "5"), ending, acquire(LEASE_2, "6")],
        )
    };
    assert_starts(&with(Line::Info("release", TOKEN_5)), "valid");
    assert_starts(&with(Line::Info("revoke", LEASE_1)), "valid");
    assert_starts(&with(Line::Fail("release", TOKEN_5)), "invalid");
}

#[test]
fn an_old_token_is_fenced_off() {
    for end in
        [("release", TOKEN_5, "true"), ("revoke", LEASE_1, "null"), ("acquire", LEASE_2, "6")]
    {
        let write_at = |ms| {
            after_acquire(&[
                (200, end.0, end.1, end.2),
                (ms, "write", WRITE_5, "true"),
                (400, "acquire", LEASE_2, "7"),
            ])
        };
        assert_starts(&write_at(201), "valid");
        assert_starts(&write_at(202), "invalid: token 5 of the lock was accepted after");
    }
}

#[test]
fn the_id_of_a_lease_may_be_any_value() {
    let with = |id, lease, renewed| {
        let lines = [("grant", GRANT, id), ("acquire", lease, "5"), ("renew", lease, renewed)];
        let at = |(ms, (f, input, answer))| (ms, f, input, answer, 2 * ms * MS, (2 * ms + 1) * MS);
        judge_at("lock", &(0..).zip(lines).map(at).collect::<Vec<At>>())
    };
    for (id, lease) in [(r#""a-1""#, r#"{"lease":"a-1"}"#), ("-7", r#"{"lease":-7}"#)] {
        assert_starts(&with(id, lease, "true"), "unknown: no lock changed hands");
        assert_starts(&with(id, lease, "false"), &format!("invalid: lease {id} ended before"));
    }
}

#[test]
fn tokens_grow() {
    assert_starts(&after_acquire(&[(200, "acquire", LEASE_2, "4")]), "invalid: token 4");
    assert_starts(
        &after_acquire(&[(200, "acquire", LEASE_2, "5")]),
        "invalid: a token or lease was issued twice",
    );
    assert_starts(
        &after_acquire(&[(200, "acquire", LEASE_2, "1.5")]),
        "invalid: 1 answer is impossible",
    );
}

#[test]
fn a_guarded_write_takes_effect_exactly_if_it_is_accepted() {
    let with = |accepted, read| {
        after_acquire(&[
            (200, "write", WRITE_5, accepted),
            (210, "acquire", LEASE_2, "6"),
            (220, "read", "null", read),
        ])
    };
    let written = r#"{"token":6,"value":9}"#;
    let empty = r#"{"token":6,"value":null}"#;
    assert_starts(&with("true", written), "valid");
    assert_starts(&with("false", empty), "valid");
    assert_starts(&with("true", empty), "invalid");
    assert_starts(&with("false", written), "invalid");
}

#[test]
fn a_lock_that_never_changes_hands_does_not_pass() {
    assert_starts(&after_acquire(&[]), "unknown: no lock changed hands");
    assert_starts(
        &after_acquire(&[(700, "write", WRITE_5, "true")]),
        "unknown: no lease ever expired",
    );
}

#[test]
fn a_write_without_an_answer_must_not_land_after_the_next_holder() {
    let with = |middle| {
        judge(
            "lock",
            &[
                Line::Ok("acquire", LEASE_1, "5"),
                Line::Info("write", WRITE_5),
                Line::Ok("acquire", LEASE_2, "6"),
                middle,
                Line::Ok("read", "null", r#"{"token":6,"value":9}"#),
            ],
        )
    };
    let late = "invalid: the value from a previous holder";
    assert_starts(&with(Line::Ok("write", r#"{"token":6,"value":2}"#, "true")), late);
    assert_starts(&with(Line::Ok("read", "null", r#"{"token":6,"value":null}"#)), late);
    assert_starts(&with(Line::Ok("read", "null", r#"{"token":6,"value":9}"#)), "valid");
}

#[test]
fn a_token_comes_from_an_acquire_that_may_have_happened() {
    let with = |acquire| judge("lock", &[acquire, Line::Ok("read", "null", TOKEN_5)]);
    assert_starts(&with(Line::Info("acquire", LEASE_1)), "unknown");
    assert_starts(
        &with(Line::Fail("acquire", LEASE_1)),
        "invalid: token 5 of the lock was valid before",
    );
}

#[test]
fn a_holder_may_acquire_again_but_releases_once() {
    assert_starts(&after_acquire(&[(10, "acquire", LEASE_1, "5")]), "unknown");
    assert_starts(
        &after_acquire(&[(10, "release", TOKEN_5, "true"); 2]),
        "invalid: a token was released twice",
    );
}
