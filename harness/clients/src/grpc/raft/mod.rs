//! The key `raft`: finds RequestVote and AppendEntries in the `.proto` file of the peers.
//!
//! `methods` chooses the methods, and `messages` their fields. For that, `search` looks for the names in `spellings` among
//! the `fields` of a message. `voters` reads the keys that name nodes.
//!
//! What is not understood is no error: each method and field gets a [`FieldSource`], from which the rules learn what they
//! can judge, and what rests on a guess.

mod fields;
mod messages;
mod methods;
mod search;
mod spellings;
mod voters;

use super::protos::Protos;
use faults::message::calls::{FieldSource, RaftField, RaftLayout, RaftReading};
use messages::Messages;
use methods::{Methods, PaperCall};
use std::collections::BTreeMap;
use systems::described::ClientKey;
use systems::described::protocol::ProtocolSettings;

const KEYS: &str = "proto include RequestVote AppendEntries term lastLogIndex lastLogTerm preVote voteGranted \
    prevLogIndex prevLogTerm entries leaderCommit success matchIndex index command confirm voters witnesses";
const VOTE_FIELDS: [RaftField; 3] =
    [RaftField::LastLogIndex, RaftField::LastLogTerm, RaftField::VoteGranted];
const APPEND_FIELDS: [RaftField; 8] = [
    RaftField::PrevLogIndex,
    RaftField::PrevLogTerm,
    RaftField::Entries,
    RaftField::LeaderCommit,
    RaftField::Success,
    RaftField::EntryTerm,
    RaftField::Index,
    RaftField::Command,
];

/// Reads the table `raft`, which `settings` holds.
pub(crate) fn raft_layout(settings: &ProtocolSettings<'_>) -> Result<RaftLayout, String> {
    let table = settings.table;
    table.allow(&Vec::from_iter(KEYS.split(' ')))?;
    let voters = voters::voters(table)?;
    let witnesses = voters::witnesses(table, voters.as_ref())?;
    let protos = Protos::compile(settings)?;
    settings.lifecycle.proto_files.lock().extend(protos.files.iter().cloned());

    let methods = Methods { table, protos: &protos };
    let (vote, vote_source) = methods.find(PaperCall::Vote)?;
    let (append, append_source) = methods.find(PaperCall::Append)?;
    if let (FieldSource::Missing { why: first }, FieldSource::Missing { why: second }) =
        (&vote_source, &append_source)
    {
        let why = if first == second { first.clone() } else { format!("{first}. Also, {second}") };
        return Err(
            table.wrong(&format!("neither RequestVote nor AppendEntries can be read: {why}"))
        );
    }

    let mut layout = RaftLayout::default();
    let mut messages = Messages { methods: &methods, sources: BTreeMap::new() };
    let mut entry = None;
    // The fields of a missing method are missing for the same reason.
    match &vote {
        Some(method) => layout.vote = messages.vote(method)?,
        None => messages.sources.extend(VOTE_FIELDS.map(|field| (field, vote_source.clone()))),
    }
    match &append {
        Some(method) => (layout.append, entry) = messages.append(method)?,
        None => messages.sources.extend(APPEND_FIELDS.map(|field| (field, append_source.clone()))),
    }

    let mut fields = messages.sources;
    fields.insert(RaftField::RequestVote, vote_source);
    fields.insert(RaftField::AppendEntries, append_source);
    layout.methods = methods.roles(vote.as_ref(), append.as_ref(), entry.as_ref());
    layout.reading =
        RaftReading { confirmed: confirmed(table, &fields)?, fields, voters, witnesses };
    Ok(layout)
}

/// Reads `raft.confirm`, which lists some of the keys of `fields`.
fn confirmed(
    table: &ClientKey,
    fields: &BTreeMap<RaftField, FieldSource>,
) -> Result<Vec<RaftField>, String> {
    let Some(key) = table.get("confirm") else { return Ok(Vec::new()) };
    let mut confirmed = Vec::new();
    for item in key.items() {
        let name = item.text()?;
        let known = fields.keys().copied().chain([RaftField::Term]);
        let named = Vec::from_iter(known.filter(|field| field.key() == name));
        if named.is_empty() {
            return Err(item.wrong(&format!(
                "`{name}` is not a name of the paper, such as `lastLogIndex` or `AppendEntries`"
            )));
        }
        confirmed.extend(named);
    }
    Ok(confirmed)
}
