//! Finds the fields of the requests, the answers and the entries.

use super::fields::{Field, folded};
use super::methods::{Methods, PaperCall};
use super::search::{Found, Search, ignored};
use super::spellings::{self, Spelling, rank};
use faults::message::calls::words::{has_any, suggests_membership, words};
use faults::message::calls::{
    AnswerFields, AppendFields, EntryFields, FieldPath, FieldSource, IntegerField, RaftField,
    SignField, SignValues, VoteFields,
};
use prost_reflect::{Kind, MessageDescriptor, MethodDescriptor};
use std::collections::BTreeMap;

/// A flag with one of these parts in its name marks a transfer of the leadership, whose votes are real.
const TRANSFERS: [&str; 4] = ["transfer", "force", "disrupt", "timeoutnow"];
/// A number or a text with one of these words in its name may tell pre-votes from votes.
const KINDS: &str = "type kind phase mode stage pre prevote preelection";
/// A field of an answer with one of these words in its name does not say which request is answered.
const NO_REFERENCES: &str = "term node follower peer server member leader from to version";
/// A number with one of these words in its name is about the sender, the request or the time. It leaves an outcome as it is.
const BYSTANDERS: &str = "id from to node peer voter follower sender server responder source src port seq sequence \
    request time timestamp nanos seconds ms duration version";
/// In the answer to an append, these words mark a hint for a retry, or the progress of the state machine.
const HINTS: &str = "conflict conflicting next retry hint x xterm xindex xlen first length len commit committed applied";
/// The usual types of entries, apart from those of membership. Raft treats them all alike.
const USUAL_ENTRIES: &str = "command cmd normal data user client app application op operation noop nop blank empty barrier \
    unknown unspecified invalid none default put get set delete del remove append cas read write session snapshot";

/// Reads the messages of the two methods, and notes how each field was found.
pub(super) struct Messages<'a> {
    pub(super) methods: &'a Methods<'a>,
    pub(super) sources: BTreeMap<RaftField, FieldSource>,
}

impl<'a> Messages<'a> {
    pub(super) fn vote(&mut self, method: &MethodDescriptor) -> Result<VoteFields, String> {
        let mut request = self.search(method.input());
        let term = request.find(&spellings::TERM)?;
        let index = request.find(&spellings::LAST_LOG_INDEX)?;
        let last_term = request.find(&spellings::LAST_LOG_TERM)?;
        let pre_vote = request.find(&spellings::PRE_VOTE)?;

        self.note_term(&request, &term);
        self.note(RaftField::LastLogIndex, &request, &spellings::LAST_LOG_INDEX, &index);
        self.note(RaftField::LastLogTerm, &request, &spellings::LAST_LOG_TERM, &last_term);
        let pre_vote_source = match &pre_vote {
            Found::Absent => guess_of_no_pre_vote(&request),
            Found::Ignored => Some(FieldSource::Stated),
            found => Some(request.source(&spellings::PRE_VOTE, found)),
        };
        self.sources.extend(pre_vote_source.map(|source| (RaftField::PreVote, source)));

        Ok(VoteFields {
            term: integer(&term),
            last_log_index: integer(&index),
            last_log_term: integer(&last_term),
            pre_vote: path(&pre_vote),
            answer: self.answer(PaperCall::Vote, method, &term)?,
        })
    }

    /// Also returns the message of an entry, if it is one.
    pub(super) fn append(
        &mut self,
        method: &MethodDescriptor,
    ) -> Result<(AppendFields, Option<MessageDescriptor>), String> {
        let mut request = self.search(method.input());
        let term = request.find(&spellings::TERM)?;
        let index = request.find(&spellings::PREV_LOG_INDEX)?;
        let prev_term = request.find(&spellings::PREV_LOG_TERM)?;
        let commit = request.find(&spellings::LEADER_COMMIT)?;
        let entries = request.find(&spellings::ENTRIES)?;

        self.note_term(&request, &term);
        self.note(RaftField::PrevLogIndex, &request, &spellings::PREV_LOG_INDEX, &index);
        self.note(RaftField::PrevLogTerm, &request, &spellings::PREV_LOG_TERM, &prev_term);
        self.note(RaftField::LeaderCommit, &request, &spellings::LEADER_COMMIT, &commit);
        self.note(RaftField::Entries, &request, &spellings::ENTRIES, &entries);

        let message = entries.field().and_then(|field| field.own.kind().as_message().cloned());
        let entry = message.clone().map(|message| self.entry(message)).transpose()?;
        if entry.is_none() {
            let source = match entries.field() {
                Some(field) => FieldSource::Missing {
                    why: format!("the items of `{}` have no fields", field.dotted()),
                },
                None => request.source(&spellings::ENTRIES, &entries),
            };
            let fields = [RaftField::EntryTerm, RaftField::Index, RaftField::Command];
            self.sources.extend(fields.map(|field| (field, source.clone())));
        }

        let fields = AppendFields {
            term: integer(&term),
            leader_id: leader_id(&request),
            prev_log_index: integer(&index),
            prev_log_term: integer(&prev_term),
            entries: path(&entries),
            leader_commit: integer(&commit),
            entry,
            answer: self.answer(PaperCall::Append, method, &term)?,
        };
        Ok((fields, message))
    }

    fn answer(
        &mut self,
        call: PaperCall,
        method: &MethodDescriptor,
        request_term: &Found,
    ) -> Result<AnswerFields, String> {
        let mut answer = self.search(method.output());
        let term = match (answer.find(&spellings::TERM)?, request_term) {
            (term, Found::Guessed(_)) => term,
            // The rules can do without the term of an answer, so it is not worth a guess of its own.
            (Found::Guessed(_), _) => Found::Absent,
            (term, _) => term,
        };
        let (field, spelling, match_index) = match call {
            PaperCall::Vote => (RaftField::VoteGranted, &spellings::VOTE_GRANTED, Found::Absent),
            PaperCall::Append => {
                (RaftField::Success, &spellings::SUCCESS, answer.find(&spellings::MATCH_INDEX)?)
            }
        };

        let has_one_flag = answer.fields.iter().filter(|field| field.is_flag()).count() == 1;
        let is_success = |flag: &Field| rank(spellings::SUCCESS.clear, &flag.flat_name()).is_some();
        // An answer with only a term and a `result` is that of the paper, which calls both its results.
        let has_two_fields = answer.fields.len() == 2 && term.field().is_some();
        let is_result = |flag: &Field| has_two_fields && flag.flat_name() == "result";
        let mut accepted = match answer.find(spelling)? {
            Found::Guessed(flag) if is_result(&flag) => Found::Recognized(flag),
            Found::Guessed(flag) if has_one_flag && is_success(&flag) => Found::Recognized(flag),
            found => found,
        };
        self.note(field, &answer, spelling, &accepted);

        if let Found::Recognized(flag) = &accepted
            && let Some(guess) = guess_of_plain_outcome(call, &answer, spelling.key, flag)
        {
            self.sources.insert(field, guess);
        }

        // If the outcome travels in a call of its own, a flag in the answer only says that the request has arrived.
        if let Some(reply) = self.methods.reply_to(call, method)
            && !matches!(accepted, Found::Stated(_) | Found::Ignored)
        {
            let (name, reply, key) = (method.name(), reply.name(), spelling.key);
            let remedy = accepted
                .field()
                .map(|flag| format!("; if not, write `raft.{key} = \"{}\"`", flag.dotted()));
            let why = format!(
                "`{name}` seems to be answered by a call of `{reply}`{}",
                remedy.unwrap_or_default()
            );
            self.sources.insert(field, FieldSource::Missing { why });
            accepted = Found::Absent;
        }

        let references = answer.left_over().filter(|field| may_name_request(field));
        Ok(AnswerFields {
            term: integer(&term),
            accepted: path(&accepted),
            match_index: integer(&match_index),
            references: references.map(Field::path).collect(),
        })
    }

    /// Only the fields of the command are compared. Others may be notes of the node that stores the entry.
    fn entry(&mut self, message: MessageDescriptor) -> Result<EntryFields, String> {
        let mut entry = self.search(message);
        let named = entry.named("command")?;
        let is_usual = |field: &Field| {
            field.around.is_empty() && rank(spellings::COMMAND, &field.flat_name()).is_some()
        };
        let is_command = |field: &&Field| match &named {
            Some(names) => names.contains(&folded(&field.dotted())),
            None => is_usual(field) && field.has_bytes(),
        };
        let command = Vec::from_iter(entry.fields.iter().filter(is_command).cloned());
        if named.as_ref().is_some_and(|names| names.len() > command.len()) {
            return Err(entry.no_such_field("command", |_| true));
        }

        // A command may have a `term` or an `index` of its own, even if it is not compared.
        let usual = Vec::from_iter(entry.fields.iter().filter(|field| is_usual(field)).cloned());
        for field in command.iter().chain(&usual).filter(|field| field.has_bytes()) {
            entry.take(field);
        }
        let term = entry.find(&spellings::ENTRY_TERM)?;
        let index = entry.find(&spellings::INDEX)?;
        self.note(RaftField::EntryTerm, &entry, &spellings::ENTRY_TERM, &term);
        self.note(RaftField::Index, &entry, &spellings::INDEX, &index);

        let source = match (named, &command[..]) {
            (Some(_), []) => ignored("command"),
            (Some(_), _) => FieldSource::Stated,
            (None, []) => {
                FieldSource::Missing { why: entry.why_absent("command", Field::has_bytes) }
            }
            (None, fields) => {
                let name = Vec::from_iter(fields.iter().map(Field::dotted)).join(", ");
                FieldSource::Recognized { name }
            }
        };
        self.sources.insert(RaftField::Command, source);

        if let Some(FieldSource::Recognized { name }) = self.sources.get(&RaftField::LastLogIndex)
            && let Some(kind) = entry.fields.iter().find_map(unusual_type)
        {
            let guess = format!(
                "elections may compare only some entries, such as those of the type `{kind}`; if `{name}` is the end of the whole log, \
                write `raft.lastLogIndex = \"{name}\"`"
            );
            self.sources.insert(RaftField::LastLogIndex, FieldSource::Guessed { guess });
        }

        Ok(EntryFields {
            term: integer(&term),
            index: integer(&index),
            command: command.iter().map(Field::path).collect(),
            signs: entry.fields.iter().filter_map(sign).collect(),
        })
    }

    fn search(&self, message: MessageDescriptor) -> Search<'a> {
        Search::new(self.methods.table, message)
    }

    fn note(&mut self, field: RaftField, message: &Search<'_>, spelling: &Spelling, found: &Found) {
        self.sources.insert(field, message.source(spelling, found));
    }

    /// Both requests have a term. A guess in either counts most, and then a name in the system file.
    fn note_term(&mut self, request: &Search<'_>, term: &Found) {
        let replaces = match self.sources.get(&RaftField::Term) {
            Some(FieldSource::Guessed { .. }) => false,
            Some(_) => !matches!(term, Found::Recognized(_)),
            None => true,
        };
        if replaces {
            self.note(RaftField::Term, request, &spellings::TERM, term);
        }
    }
}

fn integer(found: &Found) -> Option<IntegerField> {
    found.field()?.integer()
}

fn path(found: &Found) -> Option<FieldPath> {
    found.field().map(Field::path)
}

/// Returns a guess if a field that is not understood may mark a pre-vote. Each request is then taken for a real vote.
fn guess_of_no_pre_vote(request: &Search<'_>) -> Option<FieldSource> {
    let may_mark = |field: &&Field| {
        if field.is_flag() {
            return !TRANSFERS.iter().any(|part| folded(field.own.name()).contains(part));
        }
        field.is_enum()
            || ((field.is_integer() || field.is_text()) && has_any(&field.words(), KINDS))
    };
    let field = request.left_over().find(may_mark)?;

    let name = field.dotted();
    let message = request.message.name();
    let mut guess = format!(
        "`{name}` in `{message}` was taken not to mark a pre-vote; confirm that with `raft.preVote = false`"
    );
    if field.is_flag() {
        guess = format!("{guess}, or write `raft.preVote = \"{name}\"`");
    }
    Some(FieldSource::Guessed { guess })
}

/// Returns a guess if an answer has a number or a list that is not understood. It may qualify the `flag`, as in "accepted up to here".
fn guess_of_plain_outcome(
    call: PaperCall,
    answer: &Search<'_>,
    key: &str,
    flag: &Field,
) -> Option<FieldSource> {
    let is_append = call == PaperCall::Append;
    let may_qualify = |field: &&Field| {
        let is_progress = has_any(&words(&field.dotted()), HINTS)
            || rank(spellings::MATCH_INDEX.clear, &field.flat_name()).is_some();
        // `voted_for_id` names a node, but not the sender.
        let is_bystander =
            has_any(&field.words(), BYSTANDERS) && !has_any(&field.words(), "voted candidate log");
        let has_meaning = field.is_integer() || field.is_enum() || field.is_entry_list();
        has_meaning && !is_bystander && !(is_append && is_progress)
    };
    let field = answer.left_over().find(may_qualify)?;

    let (name, message, flag) = (field.dotted(), answer.message.name(), flag.dotted());
    let mut guess = format!(
        "`{name}` in `{message}` may change what `{flag}` means; if it does not, write `raft.{key} = \"{flag}\"`"
    );
    if is_append && field.is_integer() {
        guess =
            format!("{guess}; if it says how far the log matches, `raft.matchIndex = \"{name}\"`");
    }
    Some(FieldSource::Guessed { guess })
}

/// Finds the field by which an append names its leader, such as `leader_id` or `leader.id`.
fn leader_id(request: &Search<'_>) -> Option<FieldPath> {
    let is_name: fn(&Field) -> bool = |field| field.is_integer() || field.is_text();
    let is_within_leader = |field: &&Field| {
        let is_leader = |name: &str| rank(spellings::LEADER_ID, &folded(name)).is_some();
        field.around.last().is_some_and(|nested| is_leader(nested.name()))
            && is_name(field)
            && rank("id nodeid name", &field.flat_name()).is_some()
    };
    let nested = || request.fields.iter().find(is_within_leader).cloned();
    request.shallowest(spellings::LEADER_ID, is_name).or_else(nested).map(|field| field.path())
}

fn may_name_request(field: &Field) -> bool {
    let words = field.words();
    let is_id = field.is_text() && field.around.is_empty() && has_any(&words, "id seq sequence");
    (field.is_integer() || is_id) && !has_any(&words, NO_REFERENCES)
}

/// Returns a type of entry that is not understood. It may mark the only entries that can be committed, as signatures do in CCF.
fn unusual_type(field: &Field) -> Option<String> {
    let Kind::Enum(kind) = field.own.kind() else { return None };
    if !field.around.is_empty() || !has_any(&field.words(), "type kind") {
        return None;
    }
    let is_usual =
        |name: &str| has_any(&words(name), USUAL_ENTRIES) || suggests_membership(&words(name));
    kind.values().map(|value| value.name().to_owned()).find(|name| !is_usual(name))
}

/// Returns how a field of an entry may show a change of the voters.
fn sign(field: &Field) -> Option<SignField> {
    let values = match field.own.kind() {
        Kind::Enum(kind) if field.is_enum() => {
            let changes = kind.values().filter(|value| suggests_membership(&words(value.name())));
            let names = changes.map(|value| (value.number(), value.name().to_owned()));
            let names = BTreeMap::from_iter(names);
            (!names.is_empty()).then_some(SignValues::Named(names))?
        }
        // A number such as `config_version` may be in every entry.
        _ if suggests_membership(&field.words()) && !field.is_integer() => SignValues::Any,
        // Keys and values are the clients' data.
        _ if field.is_text() && !has_any(&field.words(), "key value id") => SignValues::Text,
        _ => return None,
    };
    Some(SignField { path: field.path(), name: field.dotted(), values })
}
