//! Tests the faults `slow`, `flap`, `unreachable` and `client-cut` with the real proxy. Each must prove its effect or
//! report that it had none, and must restore the network.

use crate::lab::{ConnectionEnds, ProxyFixture, crosses, is_reset, soon, until};
use crate::proof::ProxyEnvironment;
use crate::simulated_time::{simulate_time, stand_still_until};
use faults::{Heal, Link, NetworkPlan, Receipt};
use history::NodeId;
use serde_json::{Value, json};
use std::future::Future;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Writes a message every 10 ms while the fault lasts.
async fn beat(stream: &mut TcpStream) {
    for _ in 0..30 {
        stream.write_all(b"beat").await.unwrap();
        sleep(ms(10)).await;
    }
}

async fn during(
    wires: &ProxyEnvironment,
    (fault, heal, how): (&str, Option<Heal>, Value),
    meanwhile: impl Future<Output = ()>,
) -> Receipt {
    tokio::join!(wires.play(fault, heal, how), meanwhile).0
}

/// Prolongs the fault until the proxy's timers, which are real, have made something happen.
async fn prolong(has_happened: impl FnMut() -> bool) {
    sleep(ms(100)).await;
    stand_still_until(has_happened);
}

/// Checks that a new connection works at once in both directions.
async fn is_well(lab: &ProxyFixture, dialler: u16, target: u16) {
    let ConnectionEnds { mut dialler, mut target } = lab.pair(dialler, target).await;
    crosses(&mut dialler, &mut target, b"there").await;
    crosses(&mut target, &mut dialler, b"back").await;
}

#[tokio::test(start_paused = true)]
async fn slow_is_proven_by_what_was_late() {
    simulate_time!();
    let wires = ProxyEnvironment::new(3).await;
    let ConnectionEnds { mut dialler, mut target } = wires.lab.pair(2, 1).await;
    let latency = || ("slow", None, json!({"latency_ms": 20, "jitter_ms": 5}));
    let late = prolong(|| wires.lab.counters(2, 1).slowed > 0);
    let (receipt, ()) = tokio::join!(during(&wires, latency(), beat(&mut dialler)), late);
    assert!(receipt.effective, "{receipt:?}");
    soon("every beat", target.read_exact(&mut [0; 30 * 4])).await.unwrap();
    let receipt = during(&wires, latency(), async {}).await;
    assert_eq!((receipt.effective, &*receipt.reason), (false, "nothing that passed was late"));
    let ConnectionEnds { dialler: mut far, target: _target } = wires.lab.pair(2, 3).await;
    let receipt = during(&wires, latency(), beat(&mut far)).await;
    assert!(!receipt.effective, "links between others are not slow: {receipt:?}");
    is_well(&wires.lab, 1, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_flap_is_held_and_released_over_and_over() {
    simulate_time!();
    let wires = ProxyEnvironment::new(3).await;
    let ConnectionEnds { dialler, mut target } = wires.lab.pair(2, 1).await;
    let flap = || ("flap", Some(Heal::Deliver), json!({"held_ms": 40, "free_ms": 20}));

    let start = std::time::Instant::now();
    let mut sent = 0;
    let counters = || wires.lab.counters(2, 1);
    let tried = prolong(|| {
        sent += dialler.try_write(b"beat").unwrap();
        counters().flaps >= 3 && counters().held_bytes > 0
    });
    let receipt = during(&wires, flap(), tried).await;

    assert!(receipt.effective, "{receipt:?}");
    let flaps = receipt.evidence["wires"][0]["counters"]["flaps"].as_u64().unwrap();
    let periods = start.elapsed().as_millis() as u64 / 60 + 1;
    assert!((2..=periods).contains(&flaps), "{flaps} holds in {periods} periods");
    let mut got = vec![0; sent];
    soon("every beat", target.read_exact(&mut got)).await.unwrap();

    let before = counters().flaps;
    let idle = during(&wires, flap(), prolong(|| counters().flaps >= before + 3)).await;
    assert_eq!((idle.effective, &*idle.reason), (false, "nothing tried to cross a held link"));
    assert_eq!(idle.evidence["cause"], "no-traffic");
    is_well(&wires.lab, 1, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_flap_may_reset_at_each_release() {
    simulate_time!();
    let wires = ProxyEnvironment::new(3).await;
    let ConnectionEnds { mut dialler, mut target } = wires.lab.pair(2, 1).await;
    let how = json!({"held_ms": 40, "free_ms": 20});
    let meanwhile = async {
        prolong(|| wires.lab.counters(2, 1).reset > 0).await;
        is_reset(&mut dialler).await;
        is_reset(&mut target).await;
    };
    during(&wires, ("flap", Some(Heal::Cut), how), meanwhile).await;
}

#[tokio::test(start_paused = true)]
async fn unreachable_counts_only_if_somebody_called_in_vain() {
    simulate_time!();
    let wires = ProxyEnvironment::new(3).await;
    for accept in ["hang", "refuse", "reset"] {
        let how = |established: &str| {
            ("unreachable", None, json!({"accept": accept, "established": established}))
        };

        let ConnectionEnds { mut dialler, mut target } = wires.lab.pair(2, 1).await;
        crosses(&mut dialler, &mut target, b"known to the proxies").await;
        let kept = during(&wires, how("keep"), async {
            sleep(ms(100)).await;
            crosses(&mut dialler, &mut target, b"connected").await;
        })
        .await;
        let nobody = "no connection attempt was observed";
        assert_eq!((kept.effective, &*kept.reason), (false, nobody), "{accept}");
        assert_eq!(kept.evidence["cause"], "no-traffic");

        let call = async {
            is_reset(&mut dialler).await;
            let port = wires.lab.proxies.peer_address(NodeId(2), NodeId(1)).unwrap();
            // The kind of failure does not matter, as long as the connection does not get through.
            let call = tokio::time::timeout(ms(100), TcpStream::connect(port)).await;
            drop(call);
        };
        let receipt = during(&wires, how("reset"), call).await;
        assert!(receipt.effective, "{accept}: {receipt:?}");
        is_reset(&mut target).await;
        is_well(&wires.lab, 2, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn clients_are_cut_off_and_peers_are_not() {
    simulate_time!();
    let wires = ProxyEnvironment::new(2).await;
    let mut client = wires.lab.dial_as_client(1).await;
    let mut node = wires.lab.accept(1).await;
    let ConnectionEnds { mut dialler, mut target } = wires.lab.pair(2, 1).await;
    let cut = || ("client-cut", Some(Heal::Deliver), json!({"whom": "all"}));
    let meanwhile = async {
        beat(&mut client).await;
        crosses(&mut dialler, &mut target, b"peers").await;
    };
    let receipt = during(&wires, cut(), meanwhile).await;
    assert!(receipt.effective, "{receipt:?}");
    let mut got = [0; 30 * 4];
    soon("what was held", node.read_exact(&mut got)).await.unwrap();
    let idle = during(&wires, cut(), async {}).await;
    assert_eq!((idle.effective, &*idle.reason), (false, "no request or answer was held"));
    assert_eq!(idle.evidence["cause"], "other");
}

#[tokio::test(start_paused = true)]
async fn one_client_is_cut_off_and_others_are_not() {
    simulate_time!();
    let wires = ProxyEnvironment::new(1).await;
    let cut = || ("client-cut", Some(Heal::Deliver), json!({"whom": "one", "held": "answers"}));
    let none = during(&wires, cut(), async {}).await;
    assert!(none.reason.contains("no client is connected to n1"), "{none:?}");

    let mut ends = Vec::new();
    for _ in 0..3 {
        ends.push((wires.lab.dial_as_client(1).await, wires.lab.accept(1).await));
    }

    let mut answered = 0;
    let meanwhile = async {
        sleep(ms(100)).await;
        for (client, node) in &mut ends {
            crosses(client, node, b"ask").await;
            node.write_all(b"answer").await.unwrap();
        }
        let mut count = || {
            answered += ends.iter().filter(|end| end.0.try_read(&mut [0; 6]).is_ok()).count();
            answered
        };
        until("two answers", || count() >= 2).await;
        sleep(ms(20)).await;
        count();
    };

    let receipt = during(&wires, cut(), meanwhile).await;
    assert!(receipt.effective, "{receipt:?}");
    assert_eq!(answered, 2, "one of three waits");
}

/// Returns which of 24 connections survive a heal that resets a random subset.
async fn survivors(seed: u64) -> Vec<bool> {
    let lab = ProxyFixture::new(2).await;
    let mut pairs = Vec::new();
    for _ in 0..24 {
        pairs.push(lab.pair(1, 2).await);
    }
    let link = Link::new(NodeId(1), NodeId(2));
    let rule = faults::LinkRule::hold(Heal::Mixed).seeded(seed);
    lab.proxies
        .apply(NetworkPlan { rules: [(link, rule)].into(), ..NetworkPlan::default() })
        .await
        .unwrap();
    for pair in &mut pairs {
        pair.dialler.write_all(b"held").await.unwrap();
    }
    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    let mut survivors = Vec::new();
    for pair in &mut pairs {
        let read = soon("bytes or a reset", pair.target.read_exact(&mut [0; 4])).await;
        survivors.push(read.is_ok());
    }
    survivors
}

#[tokio::test]
async fn a_mixed_heal_resets_the_connections_that_its_seed_draws() {
    let first = survivors(1).await;
    let kept = first.iter().filter(|&&kept| kept).count();
    assert!((5..=19).contains(&kept), "{first:?}");
    assert_eq!(first, survivors(1).await, "one seed, one choice");
    assert_ne!(first, survivors(2).await);
}
