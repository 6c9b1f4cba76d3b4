//! Tests how the key `raft` finds its messages in a `.proto` file.

use super::load;
use faults::message::calls::{
    AnswerPairing, FieldSource, Integer, MethodRole, RaftField, RaftLayout, SignValues,
    StatedVoters,
};
use history::NodeId;
use systems::Setting;

const PROTO: &str = "syntax = 'proto3'; package p;
    service Peers { rpc RequestVote(Ask) returns (Ballot); rpc AppendEntries(Append) returns (Reply); }
    message Ask { uint64 Term = 1; sint64 last_log_index = 2; int32 lastLogTerm = 3; }
    message Ballot { int64 term = 1; bool granted = 2; }
    message Append { int64 term = 1; int64 prev_idx = 2; int64 prev_term = 3; repeated Item entries = 4; int64 commit_index = 5; }
    message Item { int64 term = 1; string key = 2; bool is_applied = 3; bytes value = 4; }
    message Reply { int64 term = 1; bool is_success = 2; }";

/// Terms and indexes are nested, and the term of a request stands beside a node.
const NESTED: &str = "syntax = 'proto3'; package p;
    service Peers { rpc Vote(Ask) returns (Reply); rpc AppendEntries(Append) returns (Reply); }
    message Owner { uint64 term = 1; uint64 node_id = 2; }
    message Place { uint64 term = 1; uint64 index = 2; }
    message Ask { Place last_log_id = 1; Owner owner = 2; }
    message Append { Place prev_log_id = 1; Owner owner = 2; repeated Item entries = 3; Place leader_commit = 4; }
    message Item { Search command = 1; Place log_id = 2; }
    message Search { int64 term = 1; Search next = 2; }
    message Reply { Place conflict = 1; bool success = 2; }";

/// Loads a `.proto` file, with further lines of the table `raft`.
fn layout_of(proto: &str, keys: &str) -> Result<RaftLayout, String> {
    let file = tempfile::Builder::new().suffix(".proto").tempfile().unwrap();
    std::fs::write(&file, proto).unwrap();
    let key = if keys.is_empty() { "raft" } else { "raft.proto" };
    let text = format!("client = 'c'\ngrpc_peers = true\n{key} = {:?}\n{keys}", file.path());
    let system = load(&text, &[]).map_err(|failure| failure.message)?;
    Ok(system.profile().faults.raft.clone().unwrap())
}

/// Loads [`PROTO`] with one replacement.
fn layout(old: &str, new: &str, keys: &str) -> Result<RaftLayout, String> {
    assert!(PROTO.contains(old), "{old}");
    layout_of(&PROTO.replace(old, new), keys)
}

fn source(layout: &RaftLayout, field: RaftField) -> String {
    match layout.reading.fields.get(&field) {
        None => "not listed".to_owned(),
        Some(FieldSource::Stated) => "stated".to_owned(),
        Some(FieldSource::Recognized { name }) => format!("recognized: {name}"),
        Some(FieldSource::Guessed { guess }) => format!("guessed: {guess}"),
        Some(FieldSource::Missing { why }) => format!("missing: {why}"),
    }
}

/// Checks how a field of [`PROTO`] is found after one replacement. `expected` is the start of its source.
fn assert_source(old: &str, new: &str, field: RaftField, expected: &str) {
    let found = source(&layout(old, new, "").unwrap(), field);
    assert!(found.starts_with(expected), "{new}: {found}");
}

#[test]
fn the_names_of_the_paper_are_found_in_any_spelling() {
    let layout = layout_of(PROTO, "").unwrap();
    for (field, source) in &layout.reading.fields {
        let is_recognized = matches!(source, FieldSource::Recognized { .. });
        // An entry of `PROTO` has no index.
        assert_eq!(is_recognized, *field != RaftField::Index, "{field:?}: {source:?}");
    }

    let RaftLayout { vote, append, .. } = layout;
    let types =
        [vote.term, vote.last_log_index, vote.last_log_term].map(|field| field.unwrap().integer);
    assert_eq!(types, [Integer::Bits64, Integer::Zigzag, Integer::Bits32]);
    // A path lists the numbers of fields in `PROTO`.
    assert_eq!(append.prev_log_index.unwrap().path, [2]);
    assert_eq!(append.entry.unwrap().command, [[2], [4]], "`is_applied` is a note of the node");
    assert_eq!(append.leader_id, None, "the message has no such field");
}

#[test]
fn a_name_that_may_mean_something_else_is_a_guess() {
    use RaftField::{EntryTerm, PreVote, Success, VoteGranted};
    for (old, new, field, expected) in [
        ("granted", "success", VoteGranted, "recognized: success"),
        // A second flag makes `success` doubtful.
        ("granted = 2;", "success = 2; bool busy = 3;", VoteGranted, "guessed: `success` in"),
        ("granted", "ok", VoteGranted, "guessed: `ok` in `Ballot` was taken for voteGranted"),
        ("is_success", "result", Success, "recognized: result"),
        ("int64 term = 1; bool is_success", "bool result", Success, "guessed: `result` in `Reply`"),
        ("Reply {", "Reply { bool ok = 9;", Success, "recognized: is_success"),
        // A further number or list may qualify the flag.
        ("Ballot {", "Ballot { int32 voted_for = 9;", VoteGranted, "guessed: `voted_for` in"),
        ("Ballot {", "Ballot { repeated Item missed = 9;", VoteGranted, "guessed: `missed` in"),
        // The sender's ID does not qualify the flag.
        ("Ballot {", "Ballot { int32 voter_id = 9;", VoteGranted, "recognized: granted"),
        ("Reply {", "Reply { int64 upto = 9;", Success, "guessed: `upto` in `Reply` may change"),
        // Hints at the progress of the log do not qualify it either.
        ("Reply {", "Reply { int64 last_received = 9; int64 XTerm = 8;", Success, "recognized"),
        ("Item { int64 term", "Item { int64 log_term", EntryTerm, "recognized: log_term"),
        (
            "Item {",
            "Item { enum T { DATA = 0; SEAL = 1; } T type = 9;",
            RaftField::LastLogIndex,
            "guessed: elections may",
        ),
        (
            "Item {",
            "Item { enum T { DATA = 0; NO_OP = 1; CONFIG = 2; } T type = 9;",
            RaftField::LastLogIndex,
            "recognized",
        ),
        // A further field of a vote request may mark a pre-vote.
        ("Ask {", "Ask { bool trial = 9;", PreVote, "guessed: `trial` in `Ask`"),
        ("Ask {", "Ask { enum E { A = 0; } E round = 9;", PreVote, "guessed: `round`"),
        ("Ask {", "Ask { string voteType = 9;", PreVote, "guessed: `voteType`"),
        ("Ask {", "Ask { bool is_pre_vote = 9;", PreVote, "recognized: is_pre_vote"),
        ("Ask {", "Ask { bool disrupt_leader = 9; int32 priority = 8;", PreVote, "not listed"),
    ] {
        assert_source(old, new, field, expected);
    }
}

#[test]
fn the_key_that_a_guess_or_a_gap_names_settles_it() {
    for (old, new, field, key) in [
        ("granted", "ok", RaftField::VoteGranted, "raft.voteGranted = \"ok\""),
        ("Reply {", "Reply { int64 upto = 9;", RaftField::Success, "raft.success = \"is_success\""),
        ("prev_idx", "base", RaftField::PrevLogIndex, "raft.prevLogIndex = \"base\""),
        ("Item { int64 term", "Item { int64 era", RaftField::EntryTerm, "raft.term = \"era\""),
        ("Ask {", "Ask { bool trial = 9;", RaftField::PreVote, "raft.preVote = \"trial\""),
        ("Ask {", "Ask { bool trial = 9;", RaftField::PreVote, "raft.preVote = false"),
    ] {
        let before = source(&layout(old, new, "").unwrap(), field);
        assert!(before.contains(key), "{before}");
        assert_eq!(source(&layout(old, new, key).unwrap(), field), "stated", "{key}");
    }
}

#[test]
fn what_is_not_understood_is_missing_and_the_rest_is_read() {
    use RaftField::{Command, Index, LastLogTerm, RequestVote, Success};
    for (old, new, field, expected) in [
        ("RequestVote", "Elect", RequestVote, "missing: no method is clearly RequestVote; name"),
        ("uint64 Term = 1;", "", LastLogTerm, "missing: `Ask` has no field that is clearly term"),
        ("bool is_success", "bool conflict", Success, "missing: `Reply` has no success"),
        (
            "string key = 2; bool is_applied = 3; bytes value = 4;",
            "",
            Command,
            "missing: `Item` has no command",
        ),
        (
            "bool is_success = 2; }",
            "Item rejected_by = 2; }",
            Success,
            "missing: `Reply` has no success",
        ),
        ("repeated Item", "repeated bytes", Index, "missing: the items of `entries` have no"),
    ] {
        assert_source(old, new, field, expected);
    }
}

#[test]
fn false_leaves_a_method_or_a_field_unread() {
    use RaftField::{AppendEntries, Command, Entries, LeaderCommit, RequestVote, VoteGranted};
    for field in [RequestVote, AppendEntries, VoteGranted, Entries, LeaderCommit, Command] {
        let key = format!("raft.{} = false", field.key());
        let expected = format!("missing: the system file says `{key}`");
        assert_eq!(source(&layout_of(PROTO, &key).unwrap(), field), expected);
    }

    let layout = layout_of(PROTO, "raft.RequestVote = false\nraft.leaderCommit = false").unwrap();
    assert_eq!(Vec::from_iter(layout.methods.keys()), ["/p.Peers/AppendEntries"]);
    assert_eq!(layout.append.leader_commit, None);
}

#[test]
fn a_flag_is_not_the_outcome_if_replies_are_calls() {
    let replies = "Peers { rpc Deliver(Ballot) returns (Ask); rpc AppendReply(Item) returns (Ask);";
    let unstated = layout("Peers {", replies, "").unwrap();
    for (field, reply) in [(RaftField::VoteGranted, "Deliver"), (RaftField::Success, "AppendReply")]
    {
        let found = source(&unstated, field);
        assert!(found.starts_with("missing: ") && found.contains(reply), "{found}");
    }
    assert_eq!(
        (unstated.vote.answer.accepted, unstated.append.answer.accepted),
        (None, None),
        "with replies as calls, neither flag is read"
    );

    let stated = layout("Peers {", replies, "raft.voteGranted = 'granted'").unwrap();
    assert_eq!(stated.vote.answer.accepted, Some(vec![2]));
}

#[test]
fn nested_fields_are_found_by_their_whole_path() {
    let layout = layout_of(NESTED, "").unwrap();
    for (field, expected) in [
        (RaftField::Term, "guessed: `owner.term` in `Ask`"),
        (RaftField::LastLogTerm, "recognized: last_log_id.term"),
        (RaftField::PrevLogIndex, "recognized: prev_log_id.index"),
        (RaftField::LeaderCommit, "recognized: leader_commit.index"),
        (RaftField::EntryTerm, "recognized: log_id.term"),
    ] {
        assert!(source(&layout, field).starts_with(expected), "{}", source(&layout, field));
    }
    assert_eq!(layout.append.term.unwrap().path, [2, 1]);
    assert_eq!(layout.append.answer.term, None, "the term of a conflict is not the receiver's");

    let stated = layout_of(NESTED, "raft.term = 'owner.term'").unwrap();
    assert_eq!(source(&stated, RaftField::Term), "stated");
    let header = NESTED.replace("owner", "header").replace("uint64 node_id = 2;", "");
    assert_eq!(
        source(&layout_of(&header, "").unwrap(), RaftField::Term),
        "recognized: header.term"
    );
}

#[test]
fn each_further_method_gets_a_role() {
    use AnswerPairing::{RequestsOnly, Stream, Unary};
    use MethodRole::{Append, Reconfiguration, Unreadable, Vote};
    let messages = "message Many { repeated Append all = 1; } message Chunk { bytes data = 1; }";
    for (rpc, role) in [
        ("Heartbeat(Append) returns (Reply)", Some(Append(Unary))),
        ("Pipe(stream Append) returns (stream Reply)", Some(Append(Stream))),
        // Answers that cannot be matched to their requests are not read.
        ("Upload(stream Append) returns (Reply)", Some(Append(RequestsOnly))),
        ("Follow(Append) returns (stream Reply)", Some(Append(RequestsOnly))),
        ("Notify(Append) returns (Chunk)", Some(Append(RequestsOnly))),
        // These methods may carry entries in a form that is not understood.
        ("Batch(Many) returns (Reply)", Some(Unreadable)),
        ("Pull(Chunk) returns (Append)", Some(Unreadable)),
        ("AppendEntriesChunked(stream Chunk) returns (Reply)", Some(Unreadable)),
        ("InstallSnapshot(Many) returns (Reply)", None),
        ("VoteStream(stream Ask) returns (stream Ballot)", Some(Vote(Stream))),
        ("Canvass(Ask) returns (Ballot)", Some(Unreadable)),
        ("RequestPreVote(Ask) returns (Ballot)", None),
        ("AddVoter(Chunk) returns (Chunk)", Some(Reconfiguration)),
        ("Join(Chunk) returns (Chunk)", Some(Reconfiguration)),
        ("ChangeMembership(Chunk) returns (Chunk)", Some(Reconfiguration)),
        // These names do not suggest a change of members.
        ("GetConfiguration(Chunk) returns (Chunk)", None),
        ("Remove(Chunk) returns (Chunk)", None),
    ] {
        let service = format!("{messages} service Peers {{ rpc {rpc};");
        let methods = layout("service Peers {", &service, "").unwrap().methods;
        let name = rpc.split('(').next().unwrap();
        assert_eq!(methods.get(&format!("/p.Peers/{name}")).copied(), role, "{rpc}");
        assert_eq!(methods["/p.Peers/RequestVote"], Vote(Unary), "{rpc}");
    }
}

#[test]
fn an_index_on_the_disk_is_preferred_and_other_numbers_may_name_the_request() {
    let fields = "Reply { int64 match_index = 7; int64 durable_index = 8; int32 node_id = 9;";
    let answer = layout("Reply {", fields, "").unwrap().append.answer;
    assert_eq!(answer.match_index.unwrap().path, [8], "field 8 is `durable_index`");
    assert_eq!(answer.references, [[7]], "field 7 is `match_index`");
}

#[test]
fn only_names_about_members_are_signs_of_a_change() {
    let fields = "Item { enum Op { ADD = 0; REMOVE = 1; REMOVE_PEER = 2; ConfChange = 3; }
        Op op = 7; repeated string voters = 8; int64 config_version = 9;";
    let signs = layout("Item {", fields, "").unwrap().append.entry.unwrap().signs;
    let names = [(2, "REMOVE_PEER".to_owned()), (3, "ConfChange".to_owned())];
    let expected = [(vec![7], SignValues::Named(names.into())), (vec![8], SignValues::Any)];
    assert_eq!(Vec::from_iter(signs.into_iter().map(|sign| (sign.path, sign.values))), expected);
}

#[test]
fn a_file_confirms_fields_by_their_names_in_the_paper() {
    let reading =
        layout_of(PROTO, "raft.confirm = ['leaderCommit', 'RequestVote']").unwrap().reading;
    assert_eq!(reading.confirmed, [RaftField::LeaderCommit, RaftField::RequestVote]);
}

#[test]
fn a_file_names_voters_and_witnesses() {
    let all = layout_of(PROTO, "raft.voters = 'all'").unwrap().reading;
    assert_eq!(all.voters, Some(StatedVoters::All));
    let named = layout_of(PROTO, "raft.voters = ['n1', 'n3']\nraft.witnesses = ['n3']").unwrap();
    assert_eq!(named.reading.voters, Some(StatedVoters::Named(vec![NodeId(1), NodeId(3)])));
    assert_eq!(named.reading.witnesses, [NodeId(3)]);
}

#[test]
fn a_named_voter_must_be_among_the_nodes() {
    let file = tempfile::Builder::new().suffix(".proto").tempfile().unwrap();
    std::fs::write(&file, PROTO).unwrap();
    for key in ["voters", "witnesses"] {
        let table = format!("raft.proto = {:?}\nraft.{key} = ['n1', 'n4']", file.path());
        let system = load(&format!("client = 'c'\ngrpc_peers = true\n{table}"), &[]).unwrap();
        assert!(system.check(Setting::Nodes(4)).is_ok(), "{key}");
        let message = system.check(Setting::Nodes(3)).unwrap_err().message;
        assert!(message.contains("with `--nodes 3` there is no n4"), "{message}");
    }
}

#[test]
fn groups_wrong_keys_and_files_without_a_readable_method_are_refused() {
    for (old, new, keys, error) in [
        ("Append {", "Append { int32 group_id = 9;", "", "suggests several Raft groups"),
        ("erm = 1", "ime = 1", "", "neither RequestVote nor AppendEntries can be read"),
        ("Ask {", "Ask { bool trial = 9;", "raft.preVote = 'trail'", "line 8: `raft.preVote`: "),
        ("p;", "p;", "raft.RequestVote = 'Elect'", "unknown method `Elect`"),
        ("p;", "p;", "raft.command = 'kye'", "`Item` has no field of that name"),
        ("p;", "p;", "raft.prevlogIndex = 'a'", "did you mean `prevLogIndex`"),
        (
            "p;",
            "p;",
            "raft.confirm = ['leader_commit']",
            "`leader_commit` is not a name of the paper",
        ),
        ("p;", "p;", "raft.voters = []", "expected \"all\", or a list of nodes"),
        ("p;", "p;", "raft.voters = ['node1']", "`node1` is not a node name such as `n3`"),
        ("p;", "p;", "raft.voters = ['n1', 'n1']", "n1 is listed twice"),
        ("p;", "p;", "raft.witnesses = ['n0']", "the first node is n1"),
        ("p;", "p;", "raft.voters = ['n1']\nraft.witnesses = ['n2']", "add n2 to `raft.voters`"),
    ] {
        let message = layout(old, new, keys).unwrap_err();
        assert!(message.contains(error), "{message}");
    }

    let message = load("client = 'c'\nraft = 'a.proto'", &[]).err().unwrap().message;
    assert!(message.contains("add `grpc_peers = true`"), "{message}");
}
