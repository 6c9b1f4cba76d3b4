//! Finds the methods of the paper, and decides what the calls of all other methods mean.

use super::super::protos::{self, Protos};
use super::fields::{Field, fields_of, folded};
use super::search::{Search, ignored};
use super::spellings::{SUCCESS, Spelling, TERM, VOTE_GRANTED, rank};
use faults::message::calls::words::{has_any, suggests_change_of_members, words};
use faults::message::calls::{AnswerPairing, FieldSource, MethodRole};
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use std::collections::BTreeMap;
use systems::described::ClientKey;

/// A request with one of these words in the name of a field belongs to one of several Rafts.
const GROUP_WORDS: [&str; 4] = ["group", "shard", "region", "partition"];
const REPLY_WORDS: &str = "reply response resp result ack answer";

/// One of the two calls of the paper.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PaperCall {
    Vote,
    Append,
}

impl PaperCall {
    fn key(self) -> &'static str {
        match self {
            Self::Vote => "RequestVote",
            Self::Append => "AppendEntries",
        }
    }

    fn is_mentioned_by(self, method: &MethodDescriptor) -> bool {
        let name = folded(method.name());
        match self {
            Self::Vote => name.contains("vote") && !name.contains("prevote"),
            Self::Append => name.contains("appendentr") || name.contains("appendlog"),
        }
    }
}

/// The methods of a file, and the table `raft` that may name two of them.
pub(super) struct Methods<'a> {
    pub(super) table: &'a ClientKey,
    pub(super) protos: &'a Protos,
}

impl Methods<'_> {
    /// Returns the method of a call if it can be read, and how it was found. It can be read if its request has a term.
    pub(super) fn find(
        &self,
        call: PaperCall,
    ) -> Result<(Option<MethodDescriptor>, FieldSource), String> {
        let key = call.key();
        let (method, source) = match (self.table.get(key), self.by_usual_name(call)) {
            (Some(stated), _) if stated.value == false => return Ok((None, ignored(key))),
            (Some(stated), _) => (self.protos.any_method(stated)?, FieldSource::Stated),
            (None, Some(method)) => {
                let name = method.name().to_owned();
                (method, FieldSource::Recognized { name })
            }
            (None, None) => return Ok((None, FieldSource::Missing { why: self.why_absent(key) })),
        };

        let mut request = Search::new(self.table, method.input());
        let term = request.find(&TERM)?;
        self.check_one_group(&request, term.field())?;
        if term.field().is_none() {
            return Ok((None, request.source(&TERM, &term)));
        }
        Ok((Some(method), source))
    }

    /// Narrows the methods with a fitting name down to one.
    fn by_usual_name(&self, call: PaperCall) -> Option<MethodDescriptor> {
        let all = self.protos.methods.iter();
        let mut fitting = Vec::from_iter(all.filter(|method| call.is_mentioned_by(method)));
        let preferences: [&dyn Fn(&MethodDescriptor) -> bool; 4] = [
            &|method| folded(method.name()) == folded(call.key()),
            &|method| !is_named_like_reply(method),
            &|method| has_field(&method.input(), &TERM),
            &|method| !method.is_client_streaming() && !method.is_server_streaming(),
        ];
        for is_preferred in preferences {
            if fitting.iter().any(|method| is_preferred(method)) {
                fitting.retain(|method| is_preferred(method));
            }
        }

        // All methods with the request of an append are read, so it does not matter which is chosen.
        let (first, others) = fitting.split_first()?;
        let is_alike = |other: &&MethodDescriptor| {
            call == PaperCall::Append
                && other.input() == first.input()
                && other.output() == first.output()
        };
        others.iter().all(is_alike).then(|| (*first).clone())
    }

    fn why_absent(&self, key: &str) -> String {
        let mut offered = self.protos.methods.clone();
        if offered.iter().any(|method| has_field(&method.input(), &TERM)) {
            offered.retain(|method| has_field(&method.input(), &TERM));
        }
        format!(
            "no method is clearly {key}; name one of {} as `raft.{key}`",
            protos::names(&offered)
        )
    }

    /// Refuses a request that names a group, at its top or beside its term.
    fn check_one_group(&self, request: &Search<'_>, term: Option<&Field>) -> Result<(), String> {
        let is_group = |field: &&Field| {
            let is_near =
                field.around.is_empty() || term.is_some_and(|term| term.around == field.around);
            is_near && GROUP_WORDS.iter().any(|word| folded(field.own.name()).contains(word))
        };
        let Some(field) = request.fields.iter().find(is_group) else { return Ok(()) };
        let why = "suggests several Raft groups, and only one can be judged; remove `raft`";
        Err(self.table.wrong(&format!(
            "`{}` in `{}` {why}",
            field.dotted(),
            request.message.name()
        )))
    }

    /// Returns a method whose requests seem to be the answers to `method`.
    pub(super) fn reply_to(
        &self,
        call: PaperCall,
        method: &MethodDescriptor,
    ) -> Option<&MethodDescriptor> {
        self.protos.methods.iter().find(|other| {
            let name = folded(other.name());
            let is_about_vote = name.contains("vote");
            let is_about_append = name.contains("append") || name.contains("heartbeat");
            let is_about_call =
                if call == PaperCall::Vote { is_about_vote } else { is_about_append };
            let is_about_another = is_about_vote || is_about_append || name.contains("snapshot");

            let request = other.input();
            let has_outcome = has_field(&request, &SUCCESS)
                || (call == PaperCall::Vote && has_field(&request, &VOTE_GRANTED));
            let is_reply = if is_about_call {
                has_outcome || is_named_like_reply(other)
            } else {
                has_outcome && !is_about_another
            };
            is_reply && request != method.input()
        })
    }

    /// Returns the role of each method that matters, by its path. `entry` is the message of an entry.
    pub(super) fn roles(
        &self,
        vote: Option<&MethodDescriptor>,
        append: Option<&MethodDescriptor>,
        entry: Option<&MessageDescriptor>,
    ) -> BTreeMap<String, MethodRole> {
        let role = |method: &MethodDescriptor| {
            if let Some(vote) = vote.filter(|vote| *vote == method) {
                return Some(MethodRole::Vote(exchange(method, vote)));
            }
            if is_pre_vote(method) && append != Some(method) {
                return None;
            }
            let changes_members = suggests_change_of_members(&words(method.name()));
            (append.and_then(|append| role_beside_append(method, append, entry)))
                .or_else(|| changes_members.then_some(MethodRole::Reconfiguration))
                .or_else(|| role_beside_vote(method, vote?))
        };
        let with_path = |method| Some((format!("/{}", Protos::wire_name(method)), role(method)?));
        self.protos.methods.iter().filter_map(with_path).collect()
    }
}

/// Every method with the request of AppendEntries counts as one, because its answer may advance the commit index.
fn role_beside_append(
    method: &MethodDescriptor,
    append: &MethodDescriptor,
    entry: Option<&MessageDescriptor>,
) -> Option<MethodRole> {
    if method.input() == append.input() {
        return Some(MethodRole::Append(exchange(method, append)));
    }

    let name = folded(method.name());
    if name.contains("snapshot") {
        return None;
    }

    let is_entry = |field: &Field| entry.is_some_and(|entry| has_type(field, entry));
    let sends_entries = fields_of(&method.input())
        .iter()
        .any(|field| is_entry(field) || has_type(field, &append.input()));
    // A node that joins is often told the log in the answer. That is a change of members first.
    let fetches_entries = !suggests_change_of_members(&words(method.name()))
        && fields_of(&method.output()).iter().any(|field| is_entry(field) && field.own.is_list());
    // An append may be cut into chunks of bytes. But a method such as `AppendLog` may only forward a client's command.
    let is_chunked =
        name.contains("appendentries") || (name.contains("append") && method.is_client_streaming());

    let is_unreadable =
        sends_entries || fetches_entries || (is_chunked && !is_named_like_reply(method));
    is_unreadable.then_some(MethodRole::Unreadable)
}

/// A second method with the request of RequestVote may ask for votes or for pre-votes. Only a stream of votes is clear.
fn role_beside_vote(method: &MethodDescriptor, vote: &MethodDescriptor) -> Option<MethodRole> {
    let mentions_votes = has_any(&words(method.name()), "vote votes");
    if method.input() == vote.input() {
        let is_stream_of_votes = mentions_votes && exchange(method, vote) == AnswerPairing::Stream;
        let stream = MethodRole::Vote(AnswerPairing::Stream);
        return Some(if is_stream_of_votes { stream } else { MethodRole::Unreadable });
    }
    let wraps_vote = fields_of(&method.input()).iter().any(|field| has_type(field, &vote.input()));
    let may_carry_votes = wraps_vote || (mentions_votes && !is_named_like_reply(method));
    may_carry_votes.then_some(MethodRole::Unreadable)
}

/// `chosen` is the method whose answer is understood.
fn exchange(method: &MethodDescriptor, chosen: &MethodDescriptor) -> AnswerPairing {
    match (method.is_client_streaming(), method.is_server_streaming()) {
        _ if method.output() != chosen.output() => AnswerPairing::RequestsOnly,
        (false, false) => AnswerPairing::Unary,
        (true, true) => AnswerPairing::Stream,
        _ => AnswerPairing::RequestsOnly,
    }
}

fn is_pre_vote(method: &MethodDescriptor) -> bool {
    let words = words(method.name());
    let is_about_election = has_any(&words, "vote votes elect election campaign");
    folded(method.name()).contains("prevote") || (is_about_election && has_any(&words, "pre"))
}

fn is_named_like_reply(method: &MethodDescriptor) -> bool {
    has_any(&words(method.name()), REPLY_WORDS)
}

fn has_field(message: &MessageDescriptor, spelling: &Spelling) -> bool {
    let is_it = |field: &Field| {
        (spelling.fits)(field) && rank(spelling.clear, &field.flat_name()).is_some()
    };
    fields_of(message).iter().any(is_it)
}

fn has_type(field: &Field, message: &MessageDescriptor) -> bool {
    field.own.kind().as_message() == Some(message)
}
