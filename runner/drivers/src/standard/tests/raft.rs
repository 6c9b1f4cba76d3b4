//! Tests how the key `raft` finds its messages in a `.proto` file.

use super::load;
use faults::message::calls::{Integer, RaftLayout};

const PROTO: &str = "syntax = 'proto3'; package p;
    service Peers { rpc RequestVote(Ask) returns (Reply); rpc AppendEntries(Append) returns (Reply); }
    message Ask { uint64 Term = 1; sint64 last_log_index = 2; int32 lastLogTerm = 3; }
    message Append { int64 term = 1; int64 prev_idx = 2; int64 prev_term = 3; repeated Item entries = 4; int64 commit_index = 5; }
    message Item { int64 term = 1; string key = 2; bool is_applied = 3; bytes value = 4; }
    message Reply { int64 term = 1; bool is_success = 2; }";

/// Loads [`PROTO`] with one replacement, and further lines of the table `raft`.
fn layout(old: &str, new: &str, keys: &str) -> Result<RaftLayout, String> {
    let proto = tempfile::Builder::new().suffix(".proto").tempfile().unwrap();
    std::fs::write(&proto, PROTO.replace(old, new)).unwrap();
    let key = if keys.is_empty() { "raft" } else { "raft.proto" };
    let text = format!("client = 'c'\ngrpc_peers = true\n{key} = {:?}\n{keys}", proto.path());
    let system = load(&text, &[]).map_err(|failure| failure.message)?;
    Ok(system.profile().faults.raft.clone().unwrap())
}

#[test]
fn the_names_of_the_paper_are_found_in_any_spelling() {
    let heartbeat =
        "Peers { rpc Heartbeat(Append) returns (Reply); rpc PreVote(Ask) returns (Reply);";
    let batch = "message Many { repeated Append all = 1; } service Peers { rpc Batch(Many) returns (Reply);";
    assert_eq!(
        layout("service Peers {", batch, "").unwrap().append.unreadable_paths,
        ["/p.Peers/Batch"]
    );
    let RaftLayout { vote, append } = layout("Peers {", heartbeat, "").unwrap();
    assert_eq!(vote.paths, ["/p.Peers/RequestVote"]);
    assert_eq!(append.paths, ["/p.Peers/Heartbeat", "/p.Peers/AppendEntries"]);
    let types = [vote.term, vote.last_log_index, vote.last_log_term].map(|field| field.integer);
    assert_eq!(types, [Integer::Bits64, Integer::Zigzag, Integer::Bits32]);
    assert_eq!([append.prev_log_index.number, append.leader_commit.number], [2, 5]);
    assert_eq!(append.entry.command, [2, 4]);
}

#[test]
fn what_cannot_be_told_is_refused_until_the_file_says_it() {
    for (old, new, error, remedy) in [
        ("RequestVote", "Elect", "name one of p.Peers/Elect, ", "raft.RequestVote = 'Elect'"),
        (
            "prev_idx",
            "base",
            "prev_term, entries, commit_index as `raft.prevLogIndex`",
            "raft.prevLogIndex = 'base'",
        ),
        (
            "Ask {",
            "Ask { bool trial = 9;",
            "`trial` in `Ask` may mark a pre-vote",
            "raft.preVote = 'trial'",
        ),
        (
            "Ask {",
            "Ask { bool forced = 9;",
            "if not, write `raft.preVote = false`",
            "raft.preVote = false",
        ),
        (
            "bool is_success",
            "bool vote = 3; bool is_success",
            "that is clearly voteGranted",
            "raft.voteGranted = 'vote'",
        ),
    ] {
        let message = layout(old, new, "").unwrap_err();
        assert!(message.contains(error), "{message}");
        let pre_vote = layout(old, new, remedy).unwrap().vote.pre_vote;
        assert_eq!(pre_vote, remedy.contains("trial").then_some(9));
    }
}

#[test]
fn streams_groups_and_misspelled_names_are_refused() {
    for (old, new, keys, error) in [
        ("(Append)", "(stream Append)", "", "`AppendEntries` is a stream"),
        ("Append {", "Append { int32 group_id = 9;", "", "suggests several Raft groups"),
        ("Ask {", "Ask { bool trial = 9;", "raft.preVote = 'trail'", "line 8: `raft.preVote`: "),
        ("p;", "p;", "raft.command = 'kye'", "`Item` has no field"),
        ("p;", "p;", "raft.prevlogIndex = 'a'", "did you mean `prevLogIndex`"),
    ] {
        let message = layout(old, new, keys).unwrap_err();
        assert!(message.contains(error), "{message}");
    }
    let message = load("client = 'c'\nraft = 'a.proto'", &[]).err().unwrap().message;
    assert!(message.contains("add `grpc_peers = true`"), "{message}");
}

#[test]
fn an_answer_without_fields_is_refused_without_a_list_of_them() {
    let message = layout("int64 term = 1; bool is_success = 2;", "", "").unwrap_err();
    assert!(message.contains("`Reply` has no fields, so "), "{message}");
}
