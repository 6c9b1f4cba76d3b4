//! Tests the search without shapes, and its rule *satisfy*.
//!
//! In the built-in specs, nearly every call that leaves one state equal is a read. The random
//! operations of this file leave some states equal and change others.

use super::draw::Draw;
use super::oracle::is_legal;
use super::replay::assert_order;
use super::{EMPTY, Plain, WithoutShapes, call, key_history, without_shapes};
use crate::problem::Problem;
use crate::search::{Progress, Rules, SearchOutcome, search};
use crate::specs::register::{Op, Ret};
use crate::{Answer, Budget, Call, Limits, SequentialSpec, Spec};
use std::assert_matches;

const STATES: u64 = 3;

/// A spec whose operations carry their own transition tables.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Automaton(u64);

/// For each state and each of the answers 0 and 1, the next state if that answer is possible.
type Transitions = [[Option<u64>; 2]; STATES as usize];

impl SequentialSpec for Automaton {
    type Op = Transitions;
    type Ret = usize;

    fn invoke(&mut self, op: &Transitions) -> usize {
        let ret = usize::from(op[self.0 as usize][0].is_none());
        self.is_valid_step(op, &ret);
        ret
    }

    fn is_valid_step(&mut self, op: &Transitions, ret: &usize) -> bool {
        let next = op[self.0 as usize][*ret];
        // An impossible answer may leave any state behind, which the search must not use.
        self.0 = next.unwrap_or(0);
        next.is_some()
    }
}

impl Spec for Automaton {
    fn describe(op: &Transitions, ret: Option<&usize>) -> String {
        format!("{op:?} → {ret:?}")
    }

    fn describe_state(&self) -> String {
        self.0.to_string()
    }

    fn successors(&self, op: &Transitions) -> Vec<Self> {
        op[self.0 as usize].into_iter().flatten().map(Self).collect()
    }
}

/// Draws an operation. In each state, it has two right answers with a chance of `both_percent`.
fn operation(both_percent: u64, draw: &mut Draw) -> Transitions {
    std::array::from_fn(|state| {
        let mut answers = [(); 2]
            .map(|()| Some(if draw.percent(40) { state as u64 } else { draw.below(STATES) }));
        if !draw.percent(both_percent) {
            answers[draw.below(2) as usize] = None;
        }
        answers
    })
}

/// Draws up to eight calls of four processes. The clock is coarse, so that many calls touch.
fn history(both_percent: u64, draw: &mut Draw) -> Vec<Call<Automaton>> {
    let mut last_ends = [0; 4];
    let mut calls = Vec::new();
    for index in 0..3 + draw.below(6) {
        let client = draw.below(4) as usize;
        let start = last_ends[client] + draw.below(2);
        let end = start + draw.below(5);
        let op = operation(both_percent, draw);
        let mut call = Call { index, process: client as u64, start, op, answer: None };
        if draw.percent(15) {
            // A process makes no call after one of unknown outcome.
            call.process = 4 + index;
        } else {
            call.answer = Some(Answer { end, ret: draw.below(2) as usize });
            last_ends[client] = end;
        }
        calls.push(call);
    }
    super::sort_calls(&mut calls);
    calls
}

fn run<S: Spec>(initial: &S, calls: &[Call<S>], rules: Rules) -> (SearchOutcome, Progress) {
    let history = key_history(initial, calls);
    let problem = Problem::without_shapes(&history, &history.places());
    let limits = Limits { steps: 1_000_000, ..Limits::default() };
    search(&history, &problem, rules, &mut Budget::new(limits, &|| false))
}

#[test]
fn random_automata_agree_with_the_oracle() {
    let settings = [
        Rules::ALL,
        Rules { satisfy: false, ..Rules::ALL },
        Rules { dominance: false, ..Rules::ALL },
        Rules { patience: 0, ..Rules::ALL },
    ];
    let rounds = 20_000;
    let mut illegal = 0;
    for seed in 0..rounds {
        let both_percent = [0, 30][seed as usize % 2];
        let calls = history(both_percent, &mut Draw::new(seed));
        let legal = is_legal(&Automaton(0), &calls);
        illegal += u64::from(!legal);

        // An order does not say which of several outcomes a call had, so it cannot be replayed.
        let can_replay = both_percent == 0 || calls.iter().all(|call| call.answer.is_some());
        for rules in settings {
            match run(&Automaton(0), &calls, rules).0 {
                SearchOutcome::Legal(order) if legal => {
                    if can_replay {
                        assert_order(&Automaton(0), &calls, &order);
                    }
                }
                SearchOutcome::Illegal if !legal => {}
                found => panic!("seed {seed}, {rules:?}: {found:?}, legal: {legal}: {calls:#?}"),
            }
        }
    }

    println!("{rounds} histories of random automata, {illegal} illegal: all agree");
    assert!(illegal > rounds / 10 && illegal < rounds * 9 / 10, "both verdicts are common");
}

#[test]
fn open_reads_cause_no_branches() {
    // More reads are open than one word has bits. Half of them saw the write.
    let read = |n: u64| call(n, 1_000 + n, Op::Read, Ret::Value([None, Some(1)][n as usize % 2]));
    let mut calls: Vec<Call<Plain>> = (0..200).map(read).collect();
    calls.push(call(500, 501, Op::Write(1), Ret::Done));
    calls.push(call(2_000, 2_001, Op::Read, Ret::Value(None)));

    let (found, progress) = run(&WithoutShapes(EMPTY), &without_shapes(&calls), Rules::ALL);
    assert_eq!(found, SearchOutcome::Illegal, "the last read is stale");
    assert_eq!(progress.stuck, Some(201), "the search gets as far as the stale read");
    assert_eq!(progress.explored, 202, "one configuration for each return");
}

#[test]
fn stalled_writes_wait_for_their_turn() {
    // Twenty writes stall, while another client writes 200 times.
    let stalled = |n: u64| call(n, 1_000 + 500 * n, Op::Write(n as u8), Ret::Done);
    let quick = |n: u64| call(100 + 2 * n, 101 + 2 * n, Op::Write(99), Ret::Done);
    let mut calls: Vec<Call<Plain>> = (0..20).map(stalled).chain((0..200).map(quick)).collect();
    // Each stalled write takes effect at its end, and is then read many times.
    for n in 0..20 {
        for start in (1_001 + 500 * n..).step_by(2).take(100) {
            calls.push(call(start, start + 1, Op::Read, Ret::Value(Some(n as u8))));
        }
    }

    let (found, progress) = run(&WithoutShapes(EMPTY), &without_shapes(&calls), Rules::ALL);
    assert_matches!(found, SearchOutcome::Legal(_));
    assert_eq!(progress.explored, calls.len() as u64, "the search never backtracks");
}
