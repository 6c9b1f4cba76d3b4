//! Tests that held bytes are neither lost nor leaked, and that a hold heals in the requested way.

use crate::lab::{
    ConnectionEnds, ProxyFixture, QUIET, crosses, is_reset, is_silent, link, node, reset, soon,
    until,
};
use crate::simulated_time::simulate_time;
use faults::{ClientRule, Heal, Link, LinkRule, NetworkPlan, Random};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

const BOTH: [Link; 2] = [
    Link::new(history::NodeId(1), history::NodeId(2)),
    Link::new(history::NodeId(2), history::NodeId(1)),
];

async fn hold(lab: &ProxyFixture, links: impl IntoIterator<Item = Link>, heal: Heal) {
    lab.proxies.apply(NetworkPlan::hold(links, heal)).await.unwrap();
}

async fn release(lab: &ProxyFixture) {
    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
}

/// Returns byte `n` of the test pattern. The pattern's period does not divide any buffer size.
fn byte(n: usize) -> u8 {
    (n % 251) as u8
}

/// Writes a piece of the pattern in each turn.
async fn write_pattern(
    mut to: tokio::net::tcp::OwnedWriteHalf,
    mut random: Random,
    mut turns: watch::Receiver<()>,
) -> usize {
    let mut sent = 0;
    while turns.changed().await.is_ok() {
        let size = 1 + random.below(30_000) as usize;
        let bytes: Vec<u8> = (sent..sent + size).map(byte).collect();
        soon("room to write", to.write_all(&bytes)).await.unwrap();
        sent += size;
    }
    to.shutdown().await.unwrap();
    sent
}

async fn read_pattern(mut from: tokio::net::tcp::OwnedReadHalf) -> usize {
    let mut got = 0;
    let mut buffer = vec![0; 100_000];
    loop {
        let read = soon("bytes", from.read(&mut buffer)).await.unwrap();
        if read == 0 {
            return got;
        }
        let wrong = buffer[..read].iter().enumerate().find(|&(i, &b)| b != byte(got + i));
        assert!(wrong.is_none(), "byte {} is out of place", got + wrong.unwrap().0);
        got += read;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_or_repeated_over_a_thousand_cycles() {
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { dialler, target } = lab.pair(1, 2).await;
    let (read_at_dialler, write_at_dialler) = dialler.into_split();
    let (read_at_target, write_at_target) = target.into_split();
    let (turn, turns) = watch::channel(());
    let forth = tokio::spawn(write_pattern(write_at_dialler, Random::new(1, 1), turns.clone()));
    let back = tokio::spawn(write_pattern(write_at_target, Random::new(1, 2), turns));
    let at_target = tokio::spawn(read_pattern(read_at_target));
    let at_dialler = tokio::spawn(read_pattern(read_at_dialler));

    let mut random = Random::new(1, 3);
    let mut held_bytes = 0;
    for cycle in 0..1000 {
        let links = BOTH.into_iter().filter(|_| random.chance(60)).collect::<Vec<_>>();
        // These writes race with the hold.
        turn.send_replace(());
        let before =
            lab.proxies.apply(NetworkPlan::hold(links.clone(), Heal::Deliver)).await.unwrap();
        turn.send_replace(());
        if random.chance(70) {
            let is_empty = |link: &Link| lab.proxies.counters(*link).unwrap().waiting_bytes == 0;
            let held = async {
                while links.iter().any(is_empty) {
                    hold(&lab, links.clone(), Heal::Deliver).await;
                }
            };
            soon("held bytes", held).await;
        }

        let after = lab.proxies.apply(NetworkPlan::default()).await.unwrap();
        for link in links {
            let before = before.counters[&link];
            let after = after.counters[&link];
            assert_eq!(before.forwarded_bytes, after.forwarded_bytes, "cycle {cycle}, {link}");
            assert_eq!(before.ends, after.ends, "cycle {cycle}, {link}");
            held_bytes += after.read_bytes - before.read_bytes;
        }
    }

    drop(turn);
    assert!(held_bytes > 0, "no cycle held anything");
    assert_eq!(forth.await.unwrap(), at_target.await.unwrap());
    assert_eq!(back.await.unwrap(), at_dialler.await.unwrap());
    lab.emptied().await;
}

#[tokio::test(start_paused = true)]
async fn fin_and_rst_wait_behind_the_bytes() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    for ends_by_reset in [false, true] {
        let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;

        hold(&lab, BOTH, Heal::Deliver).await;
        dialler.write_all(b"held").await.unwrap();
        if ends_by_reset {
            // Let the proxy read the bytes before the reset, which must not overtake them.
            tokio::time::sleep(QUIET).await;
            reset(dialler);
        } else {
            drop(dialler);
        }
        is_silent(&mut target).await;

        release(&lab).await;
        let mut got = [0; 4];
        soon("bytes", target.read_exact(&mut got)).await.unwrap();
        assert_eq!(&got, b"held");
        if ends_by_reset {
            is_reset(&mut target).await;
        } else {
            assert_eq!(
                soon("the end", target.read(&mut got)).await.unwrap(),
                0,
                "the stream ends after the held bytes"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_end_with_nothing_before_it_waits_too() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    for ends_by_reset in [false, true] {
        let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
        crosses(&mut dialler, &mut target, b"before").await;

        hold(&lab, [link(1, 2)], Heal::Deliver).await;
        let before = lab.counters(1, 2).ends;
        if ends_by_reset {
            reset(dialler);
        } else {
            drop(dialler);
        }
        is_silent(&mut target).await;
        assert_eq!(lab.counters(1, 2).ends, before, "the end is held");

        release(&lab).await;
        if ends_by_reset {
            is_reset(&mut target).await;
        } else {
            assert_eq!(soon("the end", target.read(&mut [0])).await.unwrap(), 0);
        }
        assert_eq!(lab.counters(1, 2).ends, before + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_death_does_not_show_through_the_link_that_is_held() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { dialler, mut target } = lab.pair(1, 2).await;
    hold(&lab, [link(1, 2)], Heal::Deliver).await;
    reset(dialler);
    // The open link n2 → n1 carries bytes to a closed socket. The resulting resets have to come back over the held
    // link.
    for _ in 0..5 {
        target.write_all(b"anyone?").await.unwrap();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    is_silent(&mut target).await;
    release(&lab).await;
    is_reset(&mut target).await;
    lab.emptied().await;
}

#[tokio::test(start_paused = true)]
async fn at_most_one_chunk_is_taken() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    hold(&lab, BOTH, Heal::Deliver).await;
    let bytes = vec![7; 20_000_000];
    let write = tokio::time::timeout(QUIET, dialler.write_all(&bytes));
    assert!(write.await.is_err(), "somebody took it all");
    let counters = lab.counters(1, 2);
    assert!((1..=64 * 1024).contains(&counters.read_bytes), "{counters:?}");
    assert_eq!(counters.held_bytes, counters.read_bytes);
    assert_eq!(counters.waiting_bytes, counters.read_bytes);
    is_silent(&mut target).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_connection_hangs_until_the_heal() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    hold(&lab, [link(1, 2)], Heal::Deliver).await;
    let mut dialler = lab.dial(1, 2).await;
    dialler.write_all(b"hello").await.unwrap();
    until("the connection to hang", || lab.counters(1, 2).hung > 0).await;
    assert!(!lab.is_reached(2).await, "the target was dialled across the cut");

    let counters = lab.counters(1, 2);
    assert_eq!(
        (counters.dialled, counters.hung, counters.opened),
        (1, 1, 0),
        "the call came and hangs, and the target was not dialled"
    );

    release(&lab).await;
    let mut target = lab.accept(2).await;
    let mut got = [0; 5];
    soon("bytes", target.read_exact(&mut got)).await.unwrap();
    assert_eq!(&got, b"hello");
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_gave_up_is_not_connected_later() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    hold(&lab, [link(1, 2)], Heal::Deliver).await;
    reset(lab.dial(1, 2).await);
    tokio::time::sleep(QUIET).await;
    release(&lab).await;
    assert!(!lab.is_reached(2).await);
    lab.emptied().await;
}

#[tokio::test(start_paused = true)]
async fn a_cut_resets_both_ends_and_hung_callers_at_the_heal_and_not_before() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    hold(&lab, BOTH, Heal::Cut).await;
    let mut hung = lab.dial(1, 2).await;
    dialler.write_all(b"lost").await.unwrap();
    for stream in [&mut dialler, &mut target, &mut hung] {
        is_silent(stream).await;
    }

    release(&lab).await;
    for stream in [&mut dialler, &mut target, &mut hung] {
        is_reset(stream).await;
    }
    assert_eq!(lab.counters(1, 2).reset, 2, "the open connection and the one that hung");

    lab.emptied().await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    crosses(&mut dialler, &mut target, b"fresh").await;
}

#[tokio::test(start_paused = true)]
async fn a_link_heals_as_the_last_plan_that_held_it_says() {
    simulate_time!();
    let lab = ProxyFixture::new(3).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    hold(&lab, BOTH, Heal::Cut).await;
    dialler.write_all(b"kept").await.unwrap();
    hold(&lab, BOTH.into_iter().chain([link(1, 3)]), Heal::Cut).await;
    is_silent(&mut target).await;
    // The fault that wanted a reset has ended, but another fault still holds the link.
    hold(&lab, BOTH, Heal::Deliver).await;
    is_silent(&mut target).await;
    release(&lab).await;
    let mut got = [0; 4];
    soon("bytes", target.read_exact(&mut got)).await.unwrap();
    crosses(&mut target, &mut dialler, b"alive").await;
}

#[tokio::test]
async fn a_cut_counts_even_if_the_link_is_held_again_at_once() {
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    hold(&lab, BOTH, Heal::Cut).await;
    let (healed, held) = tokio::join!(
        lab.proxies.apply(NetworkPlan::default()),
        lab.proxies.apply(NetworkPlan::hold(BOTH, Heal::Deliver))
    );
    assert_eq!(healed.unwrap().epoch + 1, held.unwrap().epoch);
    release(&lab).await;
    is_reset(&mut dialler).await;
    is_reset(&mut target).await;
}

#[tokio::test(start_paused = true)]
async fn one_client_is_cut_off_by_its_connection() {
    simulate_time!();
    let lab = ProxyFixture::new(1).await;
    let mut client = lab.dial_as_client(1).await;
    let mut target = lab.accept(1).await;
    let mut other = lab.dial_as_client(1).await;
    let mut target_of_other: TcpStream = lab.accept(1).await;

    let source = client.local_addr().unwrap();
    let connections = lab.proxies.client_connections();
    let this = connections.iter().find(|connection| connection.source == source).unwrap();
    assert_eq!((connections.len(), this.node), (2, node(1)));

    let rule = ClientRule { inward: LinkRule::hold(Heal::Deliver), outward: LinkRule::default() };
    let plan = NetworkPlan { connections: [(this.id, rule)].into(), ..NetworkPlan::default() };
    lab.proxies.apply(plan).await.unwrap();

    client.write_all(b"held").await.unwrap();
    is_silent(&mut target).await;
    crosses(&mut target, &mut client, b"answers pass").await;
    crosses(&mut other, &mut target_of_other, b"so do others").await;

    release(&lab).await;
    soon("bytes", target.read_exact(&mut [0; 4])).await.unwrap();
    assert_eq!(
        lab.proxies.client_counters(node(1)).unwrap().inward.held_bytes,
        4,
        "only the four bytes of `held` have waited"
    );
}
