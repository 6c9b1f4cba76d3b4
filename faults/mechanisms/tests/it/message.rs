//! Tests the relays with a tonic service that records the messages it receives.

use crate::echo::{LINK, RelayedEcho};
use crate::lab::{QUIET, link, soon, until};
use crate::simulated_time::{simulate_time, stand_still_until};
use bytes::Bytes;
use faults::message::{MessageCounts, MessageRule, Messages};
use faults::{Heal, NetworkPlan, Random};
use history::NodeId;
use mechanisms::proxy::{Proxies, Upstream};
use std::collections::BTreeSet;
use tonic::Code;

const NOTHING: MessageRule = MessageRule {
    drop_request: 0.0,
    drop_reply: 0.0,
    duplicate: 0.0,
    delay_ms: [0, 0],
    replay: false,
};

fn begin(stand: &RelayedEcho, rule: MessageRule) {
    stand.relays.begin(1, BTreeSet::from([LINK]), rule, 7);
}

fn end(stand: &RelayedEcho) -> MessageCounts {
    stand.relays.end(1).remove(&LINK).unwrap_or_default()
}

fn numbered(count: u8) -> Vec<Bytes> {
    (0..count).map(|number| Bytes::copy_from_slice(&[number])).collect()
}

#[tokio::test]
async fn calls_without_a_fault_arrive_as_they_were_made() {
    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;
    let mut random = Random::new(1, 1);
    for size in [0, 1, 5, 16_384, 100_000, 3_000_000] {
        let message: Vec<u8> = (0..size).map(|_| random.draw() as u8).collect();
        let answer = soon("an answer", caller.unary(&message)).await.unwrap();
        assert_eq!(answer.metadata().get("tag").unwrap(), "t1", "headers come and go");
        assert!(answer.into_inner() == message, "{size} bytes");
    }

    let status = soon("an error", caller.unary(b"fail")).await.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::Aborted, "as asked"));
    assert_eq!(status.details(), b"fail", "of the trailers nothing is lost");

    let (sender, mut answers) = soon("a stream", caller.stream()).await;
    for message in [vec![7], vec![8; 200_000], vec![], b"fail".to_vec()] {
        sender.send(Bytes::from(message.clone())).await.unwrap();
        let answer = soon("an answer", answers.message()).await;
        match answer {
            Ok(answer) => assert!(answer.unwrap() == message),
            Err(status) => assert_eq!(status.code(), Code::DataLoss),
        }
    }

    let messages = numbered(200);
    assert_eq!(soon("a count", caller.count(messages.clone())).await.unwrap(), 200);
    assert!(stand.seen().ends_with(&messages), "in order");
}

#[tokio::test(start_paused = true)]
async fn calls_given_up_and_servers_that_go_are_noticed_on_the_other_side() {
    simulate_time!();
    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;
    let hanging = tokio::time::timeout(QUIET, caller.unary(b"hang")).await;
    assert!(hanging.is_err(), "it hangs");
    until("the call to be given up", || *stand.echo.abandoned.lock().unwrap() == 1).await;
    let (_sender, mut answers) = caller.stream().await;
    stand.server.abort();
    // Tonic serves each connection in a task of its own, which only ends when the relay closes the
    // connection.
    drop(stand.relays);
    assert!(soon("the end", answers.message()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_lost_request_is_not_executed_and_a_lost_reply_is() {
    simulate_time!();
    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;

    begin(&stand, MessageRule { drop_request: 0.5, ..NOTHING });
    let mut answered = Vec::new();
    for message in numbered(20) {
        if let Ok(answer) = tokio::time::timeout(QUIET, caller.unary(&message)).await {
            answered.push(answer.unwrap().into_inner());
        }
    }

    let counts = end(&stand);
    assert_eq!(stand.seen(), answered, "what was executed is what was answered");
    assert_eq!(counts.dropped_requests, 20 - answered.len() as u64);
    // About half of the 20 requests are lost.
    assert!((3..18).contains(&answered.len()), "{answered:?}");

    stand.echo.seen.lock().unwrap().clear();
    begin(&stand, MessageRule { drop_reply: 0.5, ..NOTHING });
    let mut lost = 0;
    for message in numbered(20) {
        lost += u64::from(tokio::time::timeout(QUIET, caller.unary(&message)).await.is_err());
    }
    assert_eq!(stand.seen(), numbered(20), "all were executed, once");
    assert_eq!(end(&stand).dropped_replies, lost);
    assert!((3..18).contains(&lost), "{lost}");
}

#[tokio::test]
async fn a_duplicated_call_is_executed_twice_and_answered_once() {
    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;
    begin(&stand, MessageRule { duplicate: 1.0, ..NOTHING });
    for message in numbered(5) {
        assert_eq!(soon("an answer", caller.unary(&message)).await.unwrap().into_inner(), message);
    }

    until("all to arrive", || stand.seen().len() == 10).await;
    let mut seen = stand.seen();
    seen.sort();
    assert_eq!(seen, numbered(5).iter().flat_map(|m| [m.clone(), m.clone()]).collect::<Vec<_>>());
    assert_eq!(end(&stand).duplicated, 5);

    // In a stream, the duplicate is one more message.
    begin(&stand, MessageRule { duplicate: 1.0, ..NOTHING });
    assert_eq!(soon("a count", caller.count(numbered(30))).await.unwrap(), 60);
    assert_eq!(end(&stand).duplicated, 30);
}

#[tokio::test]
async fn delays_reorder_what_is_sent_and_lose_nothing() {
    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;
    begin(&stand, MessageRule { delay_ms: [0, 60], ..NOTHING });
    assert_eq!(soon("a count", caller.count(numbered(100))).await.unwrap(), 100);
    let counts = end(&stand);

    let mut seen = stand.seen();
    // Count the messages that arrived after a higher one.
    let mut overtaken = 0;
    let mut highest = None;
    for message in &seen {
        overtaken += u64::from(highest.as_ref().is_some_and(|highest| message < highest));
        highest = highest.max(Some(message.clone()));
    }

    // The bound is loose: with random delays, most of the 100 messages are overtaken.
    assert!(overtaken > 30, "{seen:?}");
    assert_eq!(counts.reordered, overtaken, "the receiver saw what was counted");
    seen.sort();
    assert_eq!(seen, numbered(100));
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_rule_sends_what_is_late_at_once() {
    simulate_time!();
    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;
    begin(&stand, MessageRule { delay_ms: [3_600_000; 2], drop_reply: 0.1, ..NOTHING });
    let call = tokio::spawn(async move { caller.unary(b"late").await });
    until("the call", || stand.relays.end(9).is_empty()).await;
    tokio::time::sleep(QUIET).await;
    assert!(stand.seen().is_empty(), "it waits");
    end(&stand);
    assert!(soon("an answer", call).await.unwrap().is_ok());
}

#[tokio::test]
async fn a_delayed_message_waits_for_the_end_of_an_oversized_one() {
    let stand = RelayedEcho::new().await;
    let address = stand.relays.address(LINK).unwrap();
    // Tonic cannot stop in the middle of a message.
    let socket = tokio::net::TcpStream::connect(address).await.unwrap();
    let (caller, connection) = h2::client::handshake(socket).await.unwrap();
    tokio::spawn(connection);
    let mut caller = caller.ready().await.unwrap();
    let request = http::Request::post(format!("http://{address}/echo/count"))
        .header("content-type", "application/grpc")
        .body(())
        .unwrap();
    let (_answer, mut body) = caller.send_request(request, false).unwrap();

    let messages = [vec![1], vec![2; 2 << 20]];
    let mut data = Vec::new();
    for message in &messages {
        data.push(0);
        data.extend(u32::try_from(message.len()).unwrap().to_be_bytes());
        data.extend(message);
    }
    let mut data = Bytes::from(data);
    begin(&stand, MessageRule { delay_ms: [10, 10], ..NOTHING });
    body.send_data(data.split_to(100), false).unwrap();
    tokio::time::sleep(QUIET).await;
    body.send_data(data, true).unwrap();

    until("both messages", || stand.seen().len() == 2).await;
    let mut seen = stand.seen();
    seen.sort();
    assert!(seen == messages, "the messages were mixed");
}

#[tokio::test]
async fn old_messages_are_sent_again_into_streams_and_as_calls() {
    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;
    soon("an answer", caller.unary(b"call before the rule")).await.unwrap();

    begin(&stand, MessageRule { replay: true, ..NOTHING });
    soon("an answer", caller.unary(b"old call")).await.unwrap();
    until("replays", || stand.seen().len() > 6).await;
    assert!(stand.seen()[1..].iter().all(|call| call == "old call"), "{:?}", stand.seen());
    assert!(end(&stand).replayed > 0);

    tokio::time::sleep(QUIET).await;
    begin(&stand, MessageRule { replay: true, ..NOTHING });
    tokio::time::sleep(QUIET * 2).await;
    assert_eq!(end(&stand).replayed, 0, "the call belongs to the rule before");

    let stand = RelayedEcho::new().await;
    let mut caller = stand.caller().await;
    let (sender, mut answers) = caller.stream().await;
    for message in [b"one", b"two"] {
        sender.send(Bytes::from_static(message)).await.unwrap();
        soon("an answer", answers.message()).await.unwrap();
    }

    begin(&stand, MessageRule { replay: true, ..NOTHING });
    let again = soon("a replay in the same stream", answers.message()).await.unwrap();
    assert!(again.is_some_and(|again| again == "one" || again == "two"));
}

#[tokio::test]
async fn a_held_link_holds_what_a_relay_kept_back() {
    let one = NodeId(1);
    let two = NodeId(2);
    let proxies = Proxies::start(&[one, two]).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    proxies.set_upstream(two, Some(Upstream { peer: at, client: at }));
    let stand = RelayedEcho::in_front_of(proxies.peer_address(one, two).unwrap(), listener);
    let mut caller = stand.caller().await;
    soon("an answer", caller.unary(b"first")).await.unwrap();
    proxies.apply(NetworkPlan::hold([link(1, 2), link(2, 1)], Heal::Deliver)).await.unwrap();
    begin(&stand, MessageRule { delay_ms: [40, 60], replay: true, ..NOTHING });
    let mut other = caller.clone();
    let late = tokio::spawn(async move { other.unary(b"late").await });
    let seen = stand.seen();
    until("an attempt", || proxies.counters(link(1, 2)).unwrap().held_bytes > 0).await;
    tokio::time::sleep(QUIET * 2).await;
    assert_eq!(stand.seen(), seen, "neither late nor old messages cross");
    let dialled = tokio::time::timeout(QUIET, async { stand.caller().await.unary(b"new").await });
    assert!(dialled.await.is_err(), "a new connection hangs");
    proxies.apply(NetworkPlan::default()).await.unwrap();
    assert!(soon("an answer", late).await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_caller_is_disconnected_without_a_drain_if_the_target_dies_during_a_call() {
    simulate_time!();
    let listen = || tokio::net::TcpListener::bind("127.0.0.1:0");
    let front = listen().await.unwrap();
    let back = listen().await.unwrap();
    let server = back.local_addr().unwrap();
    let stand = RelayedEcho::in_front_of(front.local_addr().unwrap(), back);

    // Aborting this task closes the relay's connection, as the death of the target would.
    let cable = tokio::spawn(async move {
        let (mut from, _) = front.accept().await.unwrap();
        let mut to = tokio::net::TcpStream::connect(server).await.unwrap();
        drop(tokio::io::copy_bidirectional(&mut from, &mut to).await);
    });

    let (sender, mut answers) = stand.caller().await.stream().await;
    sender.send(Bytes::from_static(b"one")).await.unwrap();
    soon("an answer", answers.message()).await.unwrap();
    tokio::time::sleep(QUIET).await;

    cable.abort();
    tokio::time::sleep(QUIET).await;
    // The relay flushes for a moment of real time. Draining the connection would take a second.
    let noticed = std::time::Instant::now();
    stand_still_until(|| noticed.elapsed() > QUIET);
    let ended = tokio::time::timeout(QUIET, answers.message()).await;
    assert!(ended.unwrap().is_err(), "the caller learns of the end at once");
}

#[tokio::test(start_paused = true)]
async fn a_call_that_waits_for_a_lost_message_ends_with_the_rule() {
    simulate_time!();
    for rule in
        [MessageRule { drop_request: 1.0, ..NOTHING }, MessageRule { drop_reply: 1.0, ..NOTHING }]
    {
        let stand = RelayedEcho::new().await;
        let mut caller = stand.caller().await;
        soon("an answer", caller.unary(b"connected")).await.unwrap();
        begin(&stand, rule);
        let mut call = std::pin::pin!(caller.unary(b"lost"));
        assert!(tokio::time::timeout(QUIET * 4, &mut call).await.is_err(), "it waits");
        end(&stand);
        assert_eq!(soon("the end of the call", call).await.unwrap_err().code(), Code::Cancelled);
    }
}
