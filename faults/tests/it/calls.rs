//! Tests what the relays record of calls, and how they hold the messages of Raft. The target echoes each request, so a
//! message is its own answer.

use crate::echo::{Caller, Echo, LINK};
use crate::lab::{QUIET, soon};
use faults::disk::WatchCommand;
use faults::message::calls::{
    AnswerFields, AppendFields, CallEvent, CallWatch, EntryFields, Integer, IntegerField, Position,
    RaftLayout, RaftRequest, VoteFields,
};
use faults::message::{MessageRule, Messages, Relays};
use faults::{Link, Moment};
use history::{Nanos, NodeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const RIVAL: Link = Link::new(NodeId(3), LINK.to);
/// Term 7, index -1, term 5, accepted.
const MESSAGE: &[u8] = b"\x08\x07\x10\x01\x1d\x05\0\0\0\x20\x01";
/// An entry of term 7.
const ENTRY: &[u8] = b"\x32\x02\x08\x07";

enum Method {
    Vote,
    Append,
}

fn layout(method: &Method) -> RaftLayout {
    let field = |number, integer| IntegerField { number, integer };
    let term = field(1, Integer::Bits64);
    let index = field(2, Integer::Zigzag);
    let last_term = field(3, Integer::Bits32);
    let answer = AnswerFields { term: Some(term), accepted: 4, match_index: None };
    let path = vec!["/echo/unary".to_owned()];
    let (vote_paths, append_paths) = match method {
        Method::Vote => (path, Vec::new()),
        Method::Append => (Vec::new(), path),
    };
    let vote = VoteFields {
        paths: vote_paths,
        term,
        last_log_index: index,
        last_log_term: last_term,
        pre_vote: Some(5),
        answer: answer.clone(),
    };
    let append = AppendFields {
        paths: append_paths,
        unreadable_paths: Vec::new(),
        term,
        prev_log_index: index,
        prev_log_term: last_term,
        entries: 6,
        leader_commit: field(7, Integer::Bits64),
        entry: EntryFields { term: Some(term), ..EntryFields::default() },
        answer,
    };
    RaftLayout { vote, append }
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
        let watch = Arc::new(CallWatch::new(raft, Box::new(|| Nanos(0)), sink));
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
    let watched = Watched::start(Some(layout(&Method::Vote))).await;
    let mut caller = watched.caller(LINK).await;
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
    let watched = Watched::start(Some(layout(&Method::Vote))).await;
    let rule = MessageRule { drop_reply: 1.0, ..MessageRule::default() };
    watched.relays.begin(1, [LINK].into(), rule, 1);
    let _call = watched.call(LINK, MESSAGE.to_vec()).await;
    let events = watched.await_events(2).await;
    assert!(matches!(events[1], CallEvent::Answer { answer, .. } if answer.is_withheld));
}

#[tokio::test]
async fn a_held_vote_waits_for_a_rival_and_the_rival_for_the_end_of_the_stop() {
    let watched = Watched::start(Some(layout(&Method::Vote))).await;
    watched.relays.hold_votes(1, [LINK, RIVAL].into());
    watched.stop_at(LINK.to, Moment::Vote);
    let first = watched.call(LINK, MESSAGE.to_vec()).await;
    watched.await_events(1).await;
    sleep(QUIET).await;
    assert_eq!(watched.arrivals(), 0);

    let _second = watched.call(RIVAL, MESSAGE.to_vec()).await;
    watched.await_events(3).await;
    sleep(QUIET).await;
    assert_eq!(watched.arrivals(), 1);
    let sightings = watched.relays.watch(LINK.to, &WatchCommand::Release);
    assert_eq!(sightings.reached, Some((0, Moment::Vote)));

    let events = watched.await_events(4).await;
    let candidate = |event: &CallEvent| match event {
        CallEvent::Answer { call, answer } if answer.is_withheld => Some(call.from),
        _ => None,
    };
    assert_eq!(Vec::from_iter(events.iter().filter_map(candidate)), [LINK.from, RIVAL.from]);
    watched.relays.end(1);
    assert!(!soon("the end of the call", first).await.unwrap());
}

#[tokio::test]
async fn after_the_moment_append_no_further_append_leaves_the_leader() {
    let watched = Watched::start(Some(layout(&Method::Append))).await;
    watched.stop_at(LINK.from, Moment::Append);
    let mut caller = watched.caller(LINK).await;
    let append = [MESSAGE, ENTRY].concat();
    for message in [MESSAGE, &append] {
        soon("a call before the stop", caller.unary(message)).await.unwrap();
    }
    let mut held = watched.call(LINK, append).await;
    assert!(timeout(QUIET, &mut held).await.is_err());
    let sightings = watched.relays.watch(LINK.to, &WatchCommand::Report);
    assert_eq!(sightings.seen, [(Moment::Ack, 1)].into());
    watched.relays.release();
    assert!(soon("the held call", held).await.unwrap());
}

#[tokio::test]
async fn only_faults_that_can_take_data_or_members_are_recorded() {
    let watched = Watched::start(Some(layout(&Method::Vote))).await;
    for fault in ["kill", "power-loss", "transfer", "bit-flip", "membership"] {
        watched.watch.note_fault(fault, &[NodeId(1)]);
    }
    let forgetting = |fault: &str, nodes| CallEvent::Forgetting { fault: fault.to_owned(), nodes };
    let expected = [forgetting("bit-flip", vec![NodeId(1)]), forgetting("membership", Vec::new())];
    assert_eq!(watched.await_events(2).await, expected);
}
