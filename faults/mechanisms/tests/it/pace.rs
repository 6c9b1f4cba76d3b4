//! Tests that a slow link has the requested pace, keeps the order, and is fast again as soon as it
//! is healed.

use crate::lab::{ConnectionEnds, ProxyFixture, crosses, link, soon, until};
use faults::{LinkCounters, LinkRule, NetworkPlan, Pace};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

async fn slow(lab: &ProxyFixture, rule: LinkRule) {
    let rules = [(link(1, 2), rule)].into();
    lab.proxies.apply(NetworkPlan { rules, ..NetworkPlan::default() }).await.unwrap();
}

/// Sends messages one after the other and returns how long each takes to arrive.
async fn lateness(pair: &mut ConnectionEnds, messages: u32) -> Vec<Duration> {
    let mut late = Vec::new();
    for _ in 0..messages {
        let begin = Instant::now();
        crosses(&mut pair.dialler, &mut pair.target, b"message").await;
        late.push(begin.elapsed());
        crosses(&mut pair.target, &mut pair.dialler, b"answers are not slow").await;
    }
    late.sort_unstable();
    late
}

#[tokio::test]
async fn latency_is_never_less_than_asked_and_is_counted() {
    let lab = ProxyFixture::new(2).await;
    let mut pair = lab.pair(1, 2).await;
    slow(&lab, LinkRule::delayed(ms(20))).await;
    let late = lateness(&mut pair, 21).await;
    assert!(late[0] >= ms(20), "{late:?}");

    let counters = lab.proxies.apply(NetworkPlan::default()).await.unwrap().counters;
    let LinkCounters { slowed, prompt, .. } = counters[&link(1, 2)];
    assert_eq!((slowed, prompt), (21, 0), "all 21 messages were late");
    assert_eq!(counters[&link(2, 1)].slowed, 0, "answers");
}

#[tokio::test]
async fn jitter_is_between_nothing_and_what_was_asked_and_keeps_the_order() {
    let lab = ProxyFixture::new(2).await;
    let mut pair = lab.pair(1, 2).await;
    let pace = Pace { jitter: ms(30), seed: 5, ..Pace::default() };
    slow(&lab, LinkRule { pace, ..LinkRule::delayed(ms(5)) }).await;
    let late = lateness(&mut pair, 30).await;
    assert!(late[0] >= ms(5), "{late:?}");
    assert!(late[29] > late[0] + ms(5), "it is not always the same: {late:?}");
    let read = &mut pair.target;
    let write = &mut pair.dialler;
    let send = async {
        for number in 0..200_u64 {
            write.write_u64(number).await.unwrap();
            tokio::time::sleep(ms(1)).await;
        }
    };
    let receive = async {
        for number in 0..200 {
            assert_eq!(soon("a number", read.read_u64()).await.unwrap(), number);
        }
    };
    tokio::join!(send, receive);
}

/// A slow machine may fall short of the rate limit, but must never exceed it. The benchmark measures how close the proxy
/// gets.
#[tokio::test]
async fn a_rate_is_not_exceeded_and_shared_by_all_connections_of_a_link() {
    let lab = ProxyFixture::new(2).await;
    let mut pairs = [lab.pair(1, 2).await, lab.pair(1, 2).await];
    let pace = Pace { bytes_per_second: 400_000, ..Pace::default() };
    slow(&lab, LinkRule { pace, ..LinkRule::default() }).await;

    let begin = Instant::now();
    let bytes = vec![3; 100_000];
    let [first, second] = &mut pairs;
    let transfer = async |pair: &mut ConnectionEnds| {
        let mut got = vec![0; bytes.len()];
        let (sent, read) =
            tokio::join!(pair.dialler.write_all(&bytes), pair.target.read_exact(&mut got));
        sent.and(read.map(drop)).unwrap();
    };
    soon("200,000 bytes", async { tokio::join!(transfer(first), transfer(second)) }).await;
    // Every piece has a transmission delay, even the first, so the total is half a second.
    assert!(begin.elapsed() >= ms(490), "{:?}", begin.elapsed());

    // Without the heal, these bytes would take longer than any test waits.
    slow(&lab, LinkRule { pace: Pace { bytes_per_second: 200, ..pace }, ..LinkRule::default() })
        .await;
    first.dialler.write_all(&bytes[..50_000]).await.unwrap();
    until("bytes to wait", || lab.counters(1, 2).waiting_bytes > 0).await;
    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    let mut got = vec![0; 50_000];
    soon("the rest", first.target.read_exact(&mut got)).await.unwrap();
}

#[tokio::test]
async fn slices_arrive_one_by_one() {
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    let pace = Pace { slice_bytes: 100, slice_pause: ms(15), ..Pace::default() };
    slow(&lab, LinkRule { pace, ..LinkRule::default() }).await;
    let begin = Instant::now();
    dialler.write_all(&[9; 1000]).await.unwrap();
    soon("all slices", target.read_exact(&mut [0; 1000])).await.unwrap();
    assert!(begin.elapsed() >= ms(9 * 15), "{:?}", begin.elapsed());
    let counters = lab.proxies.apply(NetworkPlan::default()).await.unwrap().counters[&link(1, 2)];
    assert_eq!((counters.forwarded_bytes, counters.slowed), (1000, 9), "the first is in time");
    let pace = Pace { slice_pause: Duration::from_secs(3600), ..pace };
    slow(&lab, LinkRule { pace, ..LinkRule::default() }).await;
    dialler.write_all(&[9; 1000]).await.unwrap();
    assert_eq!(soon("a slice", target.read(&mut [0; 1000])).await.unwrap(), 100);
}

#[tokio::test]
async fn stalls_look_like_loss() {
    let lab = ProxyFixture::new(2).await;
    let mut pair = lab.pair(1, 2).await;
    // With stalls in every slot, each message is delayed by at least one retransmission timeout.
    let pace = Pace { stall_percent: 100, seed: 2, ..Pace::default() };
    slow(&lab, LinkRule { pace, ..LinkRule::default() }).await;
    let begin = Instant::now();
    crosses(&mut pair.dialler, &mut pair.target, b"lost and sent again").await;
    assert!(begin.elapsed() >= ms(200), "{:?}", begin.elapsed());
}

#[tokio::test]
async fn what_a_slow_link_has_queued_is_delivered_when_it_ends() {
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    slow(&lab, LinkRule::delayed(Duration::from_secs(3600))).await;
    dialler.write_all(b"late").await.unwrap();
    dialler.shutdown().await.unwrap();
    until("bytes to wait", || lab.counters(1, 2).waiting_bytes > 0).await;
    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    let mut got = Vec::new();
    soon("the end", target.read_to_end(&mut got)).await.unwrap();
    assert_eq!(got, b"late");
}
