//! Tests what the relays record of calls, and how they hold the messages of Raft. The target echoes each request, so a
//! message is its own answer.

use crate::echo::{Caller, Echo, LINK};
use crate::lab::{QUIET, soon};
use faults::disk::WatchCommand;
use faults::message::calls::{
    AnswerFields, AnswerPairing, AppendFields, CallEvent, EntryFields, Integer, IntegerField,
    MethodRole, Position, RaftLayout, RaftReading, RaftRequest, SignField, SignValues, VoteFields,
    forgetting_nodes,
};
use faults::message::{MessageRule, Messages};
use faults::{Link, Moment};
use history::{Nanos, NodeId};
use mechanisms::message::Relays;
use mechanisms::message::calls::CallWatch;
use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const RIVAL: Link = Link::new(NodeId(3), LINK.to);
/// Term 7, index -1, term 5, accepted.
const MESSAGE: &[u8] = b"\x08\x07\x10\x01\x1d\x05\0\0\0\x20\x01";
/// An entry of term 7.
const ENTRY: &[u8] = b"\x32\x02\x08\x07";

const VOTE: MethodRole = MethodRole::Vote(AnswerPairing::Unary);
const APPEND: MethodRole = MethodRole::Append(AnswerPairing::Unary);
const STREAM: MethodRole = MethodRole::Append(AnswerPairing::Stream);

/// Returns a layout in which all methods of the target have this role.
fn layout(role: MethodRole) -> RaftLayout {
    let field = |path: &[u32], integer| Some(IntegerField { path: path.to_vec(), integer });
    let term = field(&[1], Integer::Bits64);
    let index = field(&[2], Integer::Zigzag);
    let last_term = field(&[3], Integer::Bits32);
    let answer = AnswerFields { term: term.clone(), accepted: Some(vec![4]), ..Default::default() };
    let vote = VoteFields {
        term: term.clone(),
        last_log_index: index.clone(),
        last_log_term: last_term.clone(),
        pre_vote: Some(vec![5]),
        answer: answer.clone(),
    };

    let sign = |number, name: &str, values| SignField {
        path: vec![number],
        name: name.to_owned(),
        values,
    };
    let signs = vec![
        sign(2, "command", SignValues::Text),
        sign(3, "type", SignValues::Named([(1, "CONFIGURATION".to_owned())].into())),
        sign(4, "membership", SignValues::Any),
    ];

    let append = AppendFields {
        term: term.clone(),
        leader_id: Some(vec![8]),
        prev_log_index: index,
        prev_log_term: last_term,
        entries: Some(vec![6]),
        leader_commit: field(&[7, 2], Integer::Bits64),
        entry: Some(EntryFields { term, index: None, command: vec![vec![2]], signs }),
        answer,
    };

    let methods = ["unary", "stream", "count"].map(|name| (format!("/echo/{name}"), role)).into();
    RaftLayout { reading: RaftReading::default(), methods, vote, append }
}

/// Returns an append with these entries, the first of which has the index `first`.
fn append_at(first: u8, entries: &[&[u8]]) -> Vec<u8> {
    let mut message = vec![0x08, 7, 0x10, (first - 1) * 2, 0x20, 1];
    for entry in entries {
        message.extend([0x32, u8::try_from(entry.len()).unwrap()]);
        message.extend(*entry);
    }
    message
}

/// Describes each record, with the last index of an append.
fn outline(events: &[CallEvent]) -> Vec<String> {
    let index = |request| match request {
        RaftRequest::Append { last, .. } | RaftRequest::Vote { last } => last.index,
    };
    let describe = |event: &CallEvent| match event {
        CallEvent::Request { call, .. } => format!("request {}", index(call.request)),
        CallEvent::Answer { call, .. } => format!("answer {}", index(call.request)),
        CallEvent::Reconfiguration { sign } => sign.clone(),
        CallEvent::Other { .. } => "other".to_owned(),
        other => format!("{other:?}"),
    };
    events.iter().map(describe).collect()
}

struct Watched {
    relays: Relays,
    watch: Arc<CallWatch>,
    echo: Echo,
    events: Arc<Mutex<Vec<CallEvent>>>,
}

impl Watched {
    async fn start(raft: Option<RaftLayout>) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = listener.local_addr().unwrap();
        let (echo, _server) = Echo::serve(listener);
        let relays = Relays::start(&BTreeMap::from([(LINK, target), (RIVAL, target)])).unwrap();
        let events = Arc::new(Mutex::new(Vec::new()));
        let list = Arc::clone(&events);
        let sink = Box::new(move |record: &faults::message::calls::CallRecord| {
            list.lock().unwrap().push(record.event.clone());
        });
        let reading = raft.as_ref().map(|layout| CallEvent::Reading(layout.reading.clone()));
        let watch = Arc::new(CallWatch::new(raft, Box::new(|| Nanos(0)), sink));
        assert_eq!(events.lock().unwrap().pop(), reading, "the first record");
        relays.show_calls_to(Arc::clone(&watch));
        Self { relays, watch, echo, events }
    }

    async fn caller(&self, link: Link) -> Caller {
        Caller::connect(self.relays.address(link).unwrap()).await
    }

    /// Makes a call in the background.
    async fn call(&self, link: Link, message: Vec<u8>) -> tokio::task::JoinHandle<bool> {
        let mut caller = self.caller(link).await;
        tokio::spawn(async move { caller.unary(&message).await.is_ok() })
    }

    async fn await_events(&self, count: usize) -> Vec<CallEvent> {
        let events = || self.events.lock().unwrap().clone();
        soon("the records", async {
            while events().len() < count {
                sleep(Duration::from_millis(2)).await;
            }
        })
        .await;
        events()
    }

    fn stop_at(&self, node: NodeId, moment: Moment) {
        self.relays.watch(node, &WatchCommand::StopAt(vec![(moment, Duration::ZERO)], 0));
    }

    fn arrivals(&self) -> usize {
        self.echo.seen.lock().unwrap().len()
    }
}

#[tokio::test]
async fn only_calls_that_fail_are_recorded_for_any_system() {
    let watched = Watched::start(None).await;
    let mut caller = watched.caller(LINK).await;
    caller.unary(MESSAGE).await.unwrap();
    caller.unary(b"fail").await.unwrap_err();
    let (sender, mut echoes) = caller.stream().await;
    sender.send("fail".into()).await.unwrap();
    echoes.message().await.unwrap_err();
    let failure = |method: &str, status| {
        let text = "as%20asked".to_owned();
        CallEvent::Failure { node: LINK.to, method: method.to_owned(), status, text }
    };
    let expected = [failure("/echo/unary", 10), failure("/echo/stream", 15)];
    assert_eq!(watched.await_events(2).await, expected);
}

#[tokio::test]
async fn votes_are_read_and_told_from_pre_votes_and_from_what_cannot_be_read() {
    let watched = Watched::start(Some(layout(VOTE))).await;
    let mut caller = watched.caller(LINK).await;
    // A vote, a pre-vote, a message that is cut short, and one that is too large.
    for message in [MESSAGE, b"\x28\x01", b"\x08", &vec![0; 2 << 20]] {
        caller.unary(message).await.unwrap();
    }

    let events = watched.await_events(5).await;
    let [CallEvent::Request { call, .. }, CallEvent::Answer { answer, .. }, rest @ ..] =
        &events[..]
    else {
        panic!("{events:?}");
    };
    let last = Position { term: 5, index: -1 };
    assert_eq!((call.term, call.request), (7, RaftRequest::Vote { last }));
    assert_eq!((answer.term, answer.is_accepted, answer.is_withheld), (7, true, false));
    let other = CallEvent::Other { from: LINK.from, to: LINK.to };
    assert_eq!(rest, [other, CallEvent::Unread, CallEvent::Unread]);
}

#[tokio::test]
async fn an_answer_that_a_rule_drops_is_marked() {
    let watched = Watched::start(Some(layout(VOTE))).await;
    let rule = MessageRule { drop_reply: 1.0, ..MessageRule::default() };
    watched.relays.begin(1, [LINK].into(), rule, 1);
    let _call = watched.call(LINK, MESSAGE.to_vec()).await;
    let events = watched.await_events(2).await;
    assert_matches!(events[1], CallEvent::Answer { answer, .. } if answer.is_withheld);
}

#[tokio::test]
async fn a_held_vote_waits_for_a_rival_and_the_rival_for_the_end_of_the_stop() {
    let watched = Watched::start(Some(layout(VOTE))).await;
    watched.relays.hold_votes(1, [LINK, RIVAL].into());
    watched.stop_at(LINK.to, Moment::Vote);
    let first = watched.call(LINK, MESSAGE.to_vec()).await;
    watched.await_events(1).await;
    sleep(QUIET).await;
    assert_eq!(watched.arrivals(), 0, "a single request is held");

    let _second = watched.call(RIVAL, MESSAGE.to_vec()).await;
    watched.await_events(3).await;
    sleep(QUIET).await;
    assert_eq!(watched.arrivals(), 1, "the second request waits for the end of the stop");
    let sightings = watched.relays.watch(LINK.to, &WatchCommand::Release);
    assert_eq!(sightings.reached, Some((0, Moment::Vote)));

    let events = watched.await_events(4).await;
    let candidate = |event: &CallEvent| match event {
        CallEvent::Answer { call, answer } if answer.is_withheld => Some(call.from),
        _ => None,
    };
    assert_eq!(Vec::from_iter(events.iter().filter_map(candidate)), [LINK.from, RIVAL.from]);
    watched.relays.end(1);
    assert!(
        !soon("the end of the call", first).await.unwrap(),
        "the caller never gets the withheld answer"
    );
}

#[tokio::test]
async fn after_the_moment_append_no_further_append_leaves_the_leader() {
    let watched = Watched::start(Some(layout(APPEND))).await;
    watched.stop_at(LINK.from, Moment::Append);
    let mut caller = watched.caller(LINK).await;
    let append = [MESSAGE, ENTRY].concat();
    // The first message has no entry. The second has one, which is the moment.
    for message in [MESSAGE, &append] {
        soon("a call before the stop", caller.unary(message)).await.unwrap();
    }

    let mut held = watched.call(LINK, append).await;
    assert!(timeout(QUIET, &mut held).await.is_err(), "the stop holds the next append");
    let sightings = watched.relays.watch(LINK.to, &WatchCommand::Report);
    assert_eq!(sightings.seen, [(Moment::Ack, 1)].into());

    watched.relays.release();
    assert!(soon("the held call", held).await.unwrap());
}

#[tokio::test]
async fn only_faults_that_can_take_data_or_members_are_recorded() {
    let watched = Watched::start(Some(layout(VOTE))).await;
    for fault in ["kill", "power-loss", "transfer", "bit-flip", "membership"] {
        if let Some(nodes) = forgetting_nodes(fault, &[NodeId(1)]) {
            watched.watch.note_forgetting(fault, nodes);
        }
    }
    let forgetting = |fault: &str, nodes| CallEvent::Forgetting { fault: fault.to_owned(), nodes };
    let expected = [forgetting("bit-flip", vec![NodeId(1)]), forgetting("membership", Vec::new())];
    assert_eq!(watched.await_events(2).await, expected);
}

#[tokio::test]
async fn an_append_shows_its_nested_fields_its_leader_and_whether_it_has_commands() {
    let watched = Watched::start(Some(layout(APPEND))).await;
    let mut caller = watched.caller(LINK).await;
    // The commit index is field 2 of field 7. The leader is field 8.
    for rest in [&b"\x3a\x02\x10\x09\x42\x03n12"[..], b"\x42\x03n21", b"", b"\x3a\x01\x10"] {
        let append = append_at(5, &[b"\x12\x01a", b"\x12\0", b""]);
        caller.unary(&[&append, rest].concat()).await.unwrap();
    }

    let events = watched.await_events(7).await;
    let mut commits = Vec::new();
    let mut leaders = std::collections::BTreeSet::new();
    for event in &events {
        let CallEvent::Request { call, entries, leader } = event else { continue };
        let RaftRequest::Append { commit, .. } = call.request else { panic!("{call:?}") };
        commits.push(commit);
        leaders.insert(leader.unwrap());
        let has_command = Vec::from_iter(entries.iter().map(|entry| entry.command != 0));
        assert_eq!(has_command, [true, false, false], "only the first entry has bytes");
    }
    assert_eq!(commits, [9, 0, 0], "an absent message reads as 0");
    assert!(leaders.len() == 3 && !leaders.contains(&0), "{leaders:?}");
    assert_eq!(events[6], CallEvent::Unread, "the nested message is cut short");
}

#[tokio::test]
async fn the_first_sign_of_new_voters_is_recorded_before_its_append() {
    for (entry, sign) in [
        (&b"\x18\x01"[..], "an entry had the type `CONFIGURATION`"),
        (b"\x22\0", "an entry had `membership`"),
        (b"\x12\x0bADD_PEER n4", "the command of an entry began with `add peer`"),
    ] {
        let watched = Watched::start(Some(layout(APPEND))).await;
        let mut caller = watched.caller(LINK).await;
        let founders_and_data = append_at(1, &[entry, b"\x12\x08REMOVE k"]);
        // The sign comes after the entries that are listed.
        let long = append_at(3, &[vec![&b""[..]; 39], vec![entry]].concat());
        for message in [founders_and_data, long, append_at(43, &[entry])] {
            caller.unary(&message).await.unwrap();
        }

        let expected =
            ["request 2", "answer 2", sign, "request 42", "answer 42", "request 43", "answer 43"];
        assert_eq!(outline(&watched.await_events(7).await), expected);
    }
}

#[tokio::test]
async fn each_kind_of_method_records_only_what_is_sure() {
    for (role, expected) in [
        (
            MethodRole::Append(AnswerPairing::RequestsOnly),
            &["request 5", "request 6", "Unread"][..],
        ),
        (MethodRole::Unreadable, &["Unread"]),
        (MethodRole::Reconfiguration, &["n1 called `count`", "other", "other"]),
    ] {
        let watched = Watched::start(Some(layout(role))).await;
        let appends = [5, 6].map(|index| append_at(index, &[b""]).into());
        watched.caller(LINK).await.count(appends.to_vec()).await.unwrap();
        assert_eq!(outline(&watched.await_events(expected.len()).await), expected);
    }
}

#[tokio::test]
async fn the_answers_of_a_stream_are_matched_in_order() {
    let watched = Watched::start(Some(layout(STREAM))).await;
    let (sender, mut answers) = watched.caller(LINK).await.stream().await;
    for index in 5..8 {
        sender.send(append_at(index, &[b""]).into()).await.unwrap();
    }
    drop(sender);
    while answers.message().await.unwrap().is_some() {}

    let (requests, others): (Vec<_>, Vec<_>) = outline(&watched.await_events(6).await)
        .into_iter()
        .partition(|line| line.starts_with("request"));
    assert_eq!(requests, ["request 5", "request 6", "request 7"]);
    assert_eq!(others, ["answer 5", "answer 6", "answer 7"]);
}

#[tokio::test]
async fn no_answer_is_matched_after_a_stream_has_lost_a_request() {
    let watched = Watched::start(Some(layout(STREAM))).await;
    let (sender, mut answers) = watched.caller(LINK).await.stream().await;
    let rule = MessageRule { drop_request: 1.0, ..MessageRule::default() };
    watched.relays.begin(1, [LINK].into(), rule, 1);
    sender.send(append_at(5, &[b""]).into()).await.unwrap();
    watched.await_events(1).await;
    sleep(QUIET).await;
    watched.relays.end(1);

    for index in [6, 7] {
        sender.send(append_at(index, &[b""]).into()).await.unwrap();
        answers.message().await.unwrap();
    }
    // By its order, the answer to 6 would acknowledge 5.
    let expected = ["request 5", "request 6", "Unread", "request 7"];
    assert_eq!(outline(&watched.await_events(4).await), expected);
}

#[tokio::test]
async fn the_votes_of_a_stream_are_read_between_its_pre_votes_and_never_held() {
    let watched = Watched::start(Some(layout(MethodRole::Vote(AnswerPairing::Stream)))).await;
    watched.relays.hold_votes(1, [LINK].into());
    let (sender, mut answers) = watched.caller(LINK).await.stream().await;
    for message in [b"\x28\x01", MESSAGE] {
        sender.send(message.into()).await.unwrap();
        soon("the answer", answers.message()).await.unwrap();
    }
    assert_eq!(outline(&watched.await_events(3).await), ["other", "request -1", "answer -1"]);
}

#[tokio::test]
async fn a_stream_of_an_unknown_method_is_recorded_for_as_long_as_it_is_used() {
    let watched = Watched::start(Some(RaftLayout::default())).await;
    let (sender, mut answers) = watched.caller(LINK).await.stream().await;
    let mut send = async |count| {
        for _ in 0..count {
            sender.send(MESSAGE.into()).await.unwrap();
            answers.message().await.unwrap();
        }
        watched.events.lock().unwrap().len()
    };
    assert_eq!(send(1).await, 1, "one message and its answer look like any call");
    let after_burst = send(50).await;
    assert!((2..50).contains(&after_burst), "a burst is thinned out, but gave {after_burst}");
    sleep(Duration::from_millis(250)).await;
    assert!(send(1).await > after_burst, "the interval of 200 ms has passed");
}
