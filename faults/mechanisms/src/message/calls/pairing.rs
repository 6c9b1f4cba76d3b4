//! Matches the answers of one call to its requests.
//!
//! A stream is expected to answer each request once, and in order. It need not: one answer may acknowledge several appends.
//! A shifted pairing would hide acknowledgements, and so accuse a correct leader. But a caller can only follow such a stream
//! if the answers say what they refer to. So while several requests wait, an answer is checked against them. At the first
//! doubt the call is *out of step*, and none of its further answers is read.

use faults::message::calls::{RaftAnswer, RaftCall, RaftRequest};
use std::collections::VecDeque;

/// How many requests of one stream may wait for their answers.
const MAX_WAITING: usize = 4096;

/// The requests of one call that have no answer yet.
#[derive(Debug, Default)]
pub(super) struct Pairing {
    /// `None` stands for a pre-vote.
    waiting: VecDeque<Option<RaftCall>>,
    is_out_of_step: bool,
    /// Whether an answer was given to the first of several waiting requests.
    has_relied_on_order: bool,
}

/// The request that an answer belongs to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Paired {
    Call(RaftCall),
    PreVote,
    Unknown,
}

impl Pairing {
    /// Adds a request, which is `None` for a pre-vote.
    pub(super) fn push(&mut self, request: Option<RaftCall>) {
        if self.waiting.len() == MAX_WAITING {
            self.lose_step();
        }
        if !self.is_out_of_step {
            self.waiting.push_back(request);
        }
    }

    pub(super) fn lose_step(&mut self) {
        self.is_out_of_step = true;
        self.waiting = VecDeque::new();
    }

    /// Takes the request of an answer. `has_reference` says whether the answer has a field that may name its request.
    pub(super) fn pair(&mut self, answer: RaftAnswer, has_reference: bool) -> Paired {
        let first = self.waiting.pop_front();
        let Some(first) = first.filter(|first| !self.is_in_doubt(*first, answer, has_reference))
        else {
            self.lose_step();
            return Paired::Unknown;
        };
        self.has_relied_on_order |= !self.waiting.is_empty();
        first.map_or(Paired::PreVote, Paired::Call)
    }

    /// Returns whether answers may have been given to the wrong requests, if the receiver has nothing more to say.
    pub(super) fn may_have_shifted(&self) -> bool {
        self.has_relied_on_order && !self.waiting.is_empty()
    }

    /// Returns whether an answer may belong to a waiting request rather than to the `first` one.
    fn is_in_doubt(
        &self,
        first: Option<RaftCall>,
        answer: RaftAnswer,
        has_reference: bool,
    ) -> bool {
        // A refusal only shows a term, which the receiver had after the first request was sent.
        if self.waiting.is_empty() || !answer.is_accepted {
            return false;
        }
        let mut later = self.waiting.iter().flatten();
        let Some(first) = first else { return later.next().is_some() };
        if matches!(first.request, RaftRequest::Vote { .. }) {
            return answer.term != first.term;
        }
        if answer.term != first.term && later.any(|call| call.term == answer.term) {
            return true;
        }

        // The rules credit a leader with the matched index of an answer, so a shift within one term hides nothing. An index
        // beyond the request is no cause for doubt either: it may be the end of a longer log.
        answer.matched.is_none() && has_reference
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use faults::message::calls::Position;
    use history::{Nanos, NodeId};

    fn append(term: i64, index: i64) -> RaftCall {
        let (previous, last) = (Position { term, index: index - 1 }, Position { term, index });
        let request = RaftRequest::Append { previous, count: 1, last, commit: 0 };
        RaftCall { sent: Nanos(0), from: NodeId(1), to: NodeId(2), term, request }
    }

    fn vote(term: i64) -> RaftCall {
        RaftCall { request: RaftRequest::Vote { last: Position::default() }, ..append(term, 1) }
    }

    fn accepted(term: i64, matched: Option<i64>) -> RaftAnswer {
        RaftAnswer { term, is_accepted: true, matched, is_withheld: false }
    }

    fn waiting(requests: &[RaftCall]) -> Pairing {
        let mut pairing = Pairing::default();
        for request in requests {
            pairing.push(Some(*request));
        }
        pairing
    }

    #[test]
    fn an_answer_goes_to_the_first_request_unless_it_may_be_for_a_later_one() {
        let two = [append(1, 5), append(1, 6)];
        let refusal = RaftAnswer { is_accepted: false, ..accepted(2, Some(6)) };
        for (requests, answer, has_reference, is_paired, why) in [
            (&two[..], accepted(1, None), false, true, "the leader too can only go by the order"),
            (&two, accepted(1, None), true, false, "a sequence number may name the second"),
            (&two[..1], accepted(1, None), true, true, "there is no other request"),
            (&two, accepted(1, Some(5)), true, true, "the index is that of the first"),
            (&two, accepted(1, Some(4)), false, true, "the index is that before the append"),
            (&two, accepted(1, Some(6)), false, true, "the index itself acknowledges both"),
            (&two, refusal, true, true, "a refusal acknowledges nothing"),
            (&[append(1, 5), append(2, 5)], accepted(2, None), false, false, "the later term"),
            (&[vote(1), vote(2)], accepted(1, None), false, true, "the term of the first vote"),
            (&[vote(1), vote(2)], accepted(2, None), false, false, "the first was ignored"),
        ] {
            let expected = if is_paired { Paired::Call(requests[0]) } else { Paired::Unknown };
            assert_eq!(waiting(requests).pair(answer, has_reference), expected, "{why}");
        }
    }

    #[test]
    fn a_surplus_answer_or_a_long_backlog_ends_the_pairing_for_good() {
        let answer = accepted(1, None);
        let mut surplus = Pairing::default();
        assert_eq!(surplus.pair(answer, false), Paired::Unknown);
        surplus.push(Some(append(1, 5)));
        assert_eq!(surplus.pair(answer, false), Paired::Unknown);

        let mut backlog = waiting(&vec![append(1, 5); MAX_WAITING + 1]);
        assert_eq!(backlog.pair(answer, false), Paired::Unknown);
    }

    #[test]
    fn a_request_that_is_never_answered_casts_doubt_on_the_answers_before() {
        let mut pairing = waiting(&[append(1, 5), append(1, 6)]);
        assert!(!pairing.may_have_shifted(), "nothing was paired");
        pairing.pair(accepted(1, None), false);
        assert!(pairing.may_have_shifted(), "the answer may have been for both");
        pairing.pair(accepted(1, None), false);
        assert!(!pairing.may_have_shifted(), "each request has its answer");
    }
}
