//! Tests that thousands of connections, ended in every possible way, leak no descriptors.

use crate::lab::{ConnectionEnds, ProxyFixture, crosses, link, reset, soon, until};
use crate::simulated_time::is_alone;
use faults::{AcceptPolicy, Heal, Link, LinkRule, NetworkPlan, Random};
use history::NodeId;
use mechanisms::proxy::{Proxies, Upstream};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

const ROUNDS: u64 = 60;
const EACH: u64 = 50;

/// Counts the open descriptors. A test must run alone for that.
fn descriptors() -> usize {
    std::fs::read_dir("/proc/self/fd").unwrap().count()
}

#[tokio::test]
async fn ten_thousand_connections_leave_nothing() {
    if !is_alone() {
        return;
    }

    let lab = ProxyFixture::new(2).await;
    // Run a warm-up round before counting, because some descriptors stay open after their first use. The round uses
    // both directions, and closes and reopens a port.
    round(&lab, 0).await;
    lab.emptied().await;
    let before = descriptors();

    for number in 0..200 {
        round(&lab, number).await;
    }

    lab.emptied().await;
    // The ports close the connections that filled their queues a moment after the heal.
    until("the descriptors to be closed", || descriptors() <= before).await;
    assert!(lab.counters(1, 2).dialled + lab.counters(2, 1).dialled >= 10_000);
}

/// Opens fifty connections and ends them in different ways.
async fn round(lab: &ProxyFixture, number: usize) {
    let mut pairs: Vec<ConnectionEnds> = Vec::new();
    for place in 0..50 {
        pairs.push(if place & 1 == 0 { lab.pair(1, 2).await } else { lab.pair(2, 1).await });
    }
    let ConnectionEnds { dialler, target } = &mut pairs[number % 50];
    crosses(dialler, target, b"alive").await;
    let heal = if number.is_multiple_of(2) { Heal::Cut } else { Heal::Deliver };
    let hang = LinkRule { accept: AcceptPolicy::Hang, ..LinkRule::hold(heal) };
    let rules = [(link(1, 2), hang), (link(2, 1), LinkRule::accepting(AcceptPolicy::Refuse))];
    lab.proxies.apply(NetworkPlan { rules: rules.into(), ..NetworkPlan::default() }).await.unwrap();
    for (place, ConnectionEnds { dialler, target }) in pairs.into_iter().enumerate() {
        match (place + number) % 3 {
            0 => reset(dialler),
            1 => reset(target),
            _ => drop((dialler, target)),
        }
    }
    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
}

/// Connects, sometimes writes, and closes the connection in one of several ways.
async fn visit(address: SocketAddr, seed: u64) {
    let mut random = Random::new(seed, 1);
    let Ok(mut stream) = TcpStream::connect(address).await else { return };
    if random.chance(60) {
        let _ = stream.write_all(&vec![1; random.below(20_000) as usize]).await;
    }
    if random.chance(50) {
        let linger = nix::libc::linger { l_onoff: 1, l_linger: 0 };
        let _ = nix::sys::socket::setsockopt(&stream, nix::sys::socket::sockopt::Linger, &linger);
    } else if random.chance(50) {
        let _ = stream.shutdown().await;
        tokio::time::sleep(Duration::from_millis(random.below(20))).await;
    }
}

/// Accepts connections and closes them in one of several ways.
async fn host(listener: TcpListener) {
    let mut random = Random::new(5, 5);
    while let Ok((mut stream, _)) = listener.accept().await {
        let answer = random.chance(50);
        let wait = random.below(10);
        tokio::spawn(async move {
            if answer {
                let _ = stream.write_all(b"hello").await;
            }
            tokio::time::sleep(Duration::from_millis(wait)).await;
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_descriptor_is_left_behind() {
    if !is_alone() {
        return;
    }

    let nodes = [NodeId(1), NodeId(2)];
    let proxies = Proxies::start(&nodes).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    let upstream = Some(Upstream { peer: at, client: at });
    proxies.set_upstream(nodes[1], upstream);
    tokio::spawn(host(listener));
    let address = proxies.peer_address(nodes[0], nodes[1]).unwrap();
    proxies.apply(NetworkPlan::default()).await.unwrap();
    let base = descriptors();

    let mut random = Random::new(9, 9);
    for round in 0..ROUNDS {
        let heal = if random.chance(50) { Heal::Deliver } else { Heal::Cut };
        let links = [Link::new(nodes[0], nodes[1]), Link::new(nodes[1], nodes[0])];
        let links: Vec<Link> = links.into_iter().filter(|_| random.chance(40)).collect();
        proxies.apply(NetworkPlan::hold(links, heal)).await.unwrap();
        proxies.set_upstream(nodes[1], if round % 7 == 3 { None } else { upstream });
        let visits: Vec<_> =
            (0..EACH).map(|i| tokio::spawn(visit(address, round * EACH + i))).collect();
        for visit in visits {
            soon("a visit", visit).await.unwrap();
        }
        proxies.apply(NetworkPlan::default()).await.unwrap();
    }

    let counters = || proxies.counters(link(1, 2)).unwrap();
    until("every visit", || counters().dialled >= ROUNDS * EACH).await;
    until("all to be closed", || (proxies.connections(), descriptors()) == (0, base)).await;
    let counters = counters();
    assert_eq!((counters.dialled, counters.waiting_bytes), (ROUNDS * EACH, 0));
    assert!(counters.hung > 0 && counters.refused > 0 && counters.reset > 0, "{counters:?}");
}
