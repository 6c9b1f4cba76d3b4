//! How new connections are treated: served, reset, refused or left without an answer. Existing
//! connections continue.

use crate::lab::{
    ConnectionEnds, ProxyFixture, calls_are, crosses, is_reset, is_silent, link, node, soon,
};
use crate::simulated_time::simulate_time;
use faults::{AcceptPolicy, ClientRule, Heal, LinkRule, Network, NetworkPlan, PowerStep};
use nix::sys::socket::{SockaddrIn, getsockname, getsockopt, sockopt};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::fd::{BorrowedFd, OwnedFd, RawFd};
use std::time::Duration;
use tokio::net::TcpStream;

fn port(lab: &ProxyFixture) -> SocketAddr {
    lab.proxies.peer_address(node(1), node(2)).unwrap()
}

/// Returns whether a connection attempt gets any answer. Waits long enough for the kernel's first retry.
async fn is_answered(address: SocketAddr) -> bool {
    tokio::time::timeout(Duration::from_millis(1300), TcpStream::connect(address)).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn a_node_without_power_is_silent_until_it_returns() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    let mut ends = lab.pair(1, 2).await;
    crosses(&mut ends.dialler, &mut ends.target, b"before").await;
    lab.proxies.power(node(2), PowerStep::Off).await.unwrap();
    drop(ends.target);
    // The plans of other faults come and go meanwhile.
    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    is_silent(&mut ends.dialler).await;
    lab.proxies.power(node(2), PowerStep::On).await.unwrap();
    is_reset(&mut ends.dialler).await;
    let mut ends = lab.pair(1, 2).await;
    crosses(&mut ends.dialler, &mut ends.target, b"after").await;
}

#[tokio::test]
async fn a_call_that_hangs_is_answered_after_the_heal() {
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    crosses(&mut dialler, &mut target, b"known to the proxies").await;

    let before = lab.proxies.apply(calls_are(AcceptPolicy::Hang)).await.unwrap();
    assert!(!is_answered(port(&lab)).await, "somebody answered");
    let caller = tokio::spawn(TcpStream::connect(port(&lab)));
    tokio::time::sleep(Duration::from_millis(100)).await;
    // The connection that existed before still works in both directions.
    crosses(&mut dialler, &mut target, b"connected").await;
    crosses(&mut target, &mut dialler, b"before").await;
    assert!(!caller.is_finished());

    let after = lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    let passage = after.counters[&link(1, 2)].since(&before.counters[&link(1, 2)]);
    // One caller retried after a second, and the other has tried once.
    assert!(passage.unanswered >= 2, "{passage:?}");
    assert_eq!((passage.opened, passage.dialled), (0, 0), "no call has reached the proxy");

    let mut late = soon("connect", caller).await.unwrap().unwrap();
    let mut reached = lab.accept(2).await;
    crosses(&mut late, &mut reached, b"late").await;
    assert_eq!(
        lab.counters(1, 2).since(&after.counters[&link(1, 2)]).dialled,
        1,
        "only the caller"
    );
}

#[tokio::test(start_paused = true)]
async fn a_port_hangs_again_and_again() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    for _ in 0..20 {
        lab.proxies.apply(calls_are(AcceptPolicy::Hang)).await.unwrap();
        let call = TcpStream::connect(port(&lab));
        let quick = tokio::time::timeout(Duration::from_millis(10), call).await;
        assert!(quick.is_err(), "somebody answered");
        lab.proxies.apply(NetworkPlan::default()).await.unwrap();
        lab.pair(1, 2).await;
    }
    lab.emptied().await;
    assert_eq!(lab.counters(1, 2).dialled, 20, "the proxy's own connections are nobody's calls");
}

#[tokio::test]
async fn a_call_is_refused_and_the_port_comes_back() {
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    crosses(&mut dialler, &mut target, b"known to the proxies").await;
    let before = lab.proxies.apply(calls_are(AcceptPolicy::Refuse)).await.unwrap();
    for _ in 0..3 {
        let error = soon("an answer", TcpStream::connect(port(&lab))).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    }
    crosses(&mut dialler, &mut target, b"connected").await;
    let after = lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    let passage = after.counters[&link(1, 2)].since(&before.counters[&link(1, 2)]);
    assert_eq!((passage.closed, passage.opened), (2, 0), "seen at both ends");
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;
    crosses(&mut dialler, &mut target, b"again").await;
}

/// Returns a copy of the socket that listens at `address`, as a child process holds one between fork and exec.
fn copy_of_listener(address: SocketAddr) -> OwnedFd {
    let descriptors = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let mut numbers = descriptors.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let copy = |number: RawFd| {
        let bound = getsockname::<SockaddrIn>(number).ok()?;
        // SAFETY: only the proxy has sockets at this address, and it closes none while its plan stays the same.
        let socket = (SocketAddr::from(bound) == address)
            .then(|| unsafe { BorrowedFd::borrow_raw(number) })?;
        getsockopt(&socket, sockopt::AcceptConn).ok()?.then(|| socket.try_clone_to_owned().unwrap())
    };
    numbers.find_map(copy).expect("the port listens")
}

#[tokio::test]
async fn a_port_follows_the_plan_while_a_child_process_is_being_started() {
    let lab = ProxyFixture::new(2).await;
    let _inherited = copy_of_listener(port(&lab));
    lab.proxies.apply(calls_are(AcceptPolicy::Refuse)).await.unwrap();
    let answer = soon("an answer", TcpStream::connect(port(&lab))).await;
    assert_eq!(answer.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    // If the copy listened too, the kernel would give it half of these connections.
    for _ in 0..20 {
        lab.proxies.apply(calls_are(AcceptPolicy::Hang)).await.unwrap();
        lab.proxies.apply(NetworkPlan::default()).await.unwrap();
        lab.pair(1, 2).await;
    }
}

#[tokio::test]
async fn a_call_is_accepted_and_reset() {
    let lab = ProxyFixture::new(2).await;
    let ConnectionEnds { mut dialler, mut target } = lab.pair(1, 2).await;

    lab.proxies.apply(calls_are(AcceptPolicy::Reset)).await.unwrap();
    match soon("connect", TcpStream::connect(port(&lab))).await {
        Ok(mut stream) => is_reset(&mut stream).await,
        Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset),
    }

    crosses(&mut dialler, &mut target, b"connected").await;
    assert_eq!(
        (lab.counters(1, 2).refused, lab.counters(1, 2).opened),
        (1, 1),
        "the new call was refused, and only the first was opened"
    );

    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    lab.pair(1, 2).await;
}

#[tokio::test(start_paused = true)]
async fn policies_follow_each_other_and_other_ports_are_not_touched() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    let all = [AcceptPolicy::Hang, AcceptPolicy::Refuse, AcceptPolicy::Reset, AcceptPolicy::Serve];
    for (before, after) in all.into_iter().flat_map(|a| all.map(|b| (a, b))) {
        lab.proxies.apply(calls_are(before)).await.unwrap();
        lab.proxies.apply(calls_are(after)).await.unwrap();

        let call = TcpStream::connect(port(&lab));
        let answer = tokio::time::timeout(Duration::from_millis(40), call).await;
        let is = match answer {
            Err(_) => AcceptPolicy::Hang,
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => AcceptPolicy::Refuse,
            Ok(Err(_)) => AcceptPolicy::Reset,
            Ok(Ok(mut stream)) if after == AcceptPolicy::Reset => {
                is_reset(&mut stream).await;
                AcceptPolicy::Reset
            }
            Ok(Ok(stream)) => {
                drop((stream, lab.accept(2).await));
                AcceptPolicy::Serve
            }
        };

        assert_eq!(is, after, "after {before:?}");
        lab.pair(2, 1).await;
    }
}

#[tokio::test]
async fn who_had_connected_before_is_served() {
    let lab = ProxyFixture::new(2).await;
    for accept in [AcceptPolicy::Hang, AcceptPolicy::Refuse] {
        // The proxy's thread may not have accepted these connections when the plan arrives.
        let mut early = Vec::new();
        for _ in 0..10 {
            early.push(lab.dial(1, 2).await);
        }

        lab.proxies.apply(calls_are(accept)).await.unwrap();
        for mut dialler in early {
            let mut target = lab.accept(2).await;
            crosses(&mut dialler, &mut target, b"in time").await;
        }
        lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_link_can_leave_calls_unanswered_whoever_dials() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    let rule = LinkRule { accept: AcceptPolicy::Hang, ..LinkRule::hold(Heal::Deliver) };
    let plan = NetworkPlan { rules: [(link(1, 2), rule)].into(), ..NetworkPlan::default() };
    lab.proxies.apply(plan).await.unwrap();
    for (dialler, target) in [(1, 2), (2, 1)] {
        let port = lab.proxies.peer_address(node(dialler), node(target)).unwrap();
        let call = tokio::time::timeout(Duration::from_millis(50), TcpStream::connect(port));
        assert!(call.await.is_err(), "{dialler} to {target}: a connection needs both directions");
    }
}

#[tokio::test]
async fn the_port_of_the_clients_follows_too() {
    let lab = ProxyFixture::new(1).await;
    let rule = ClientRule {
        inward: LinkRule::accepting(AcceptPolicy::Refuse),
        outward: LinkRule::default(),
    };
    lab.proxies
        .apply(NetworkPlan { clients: [(node(1), rule)].into(), ..NetworkPlan::default() })
        .await
        .unwrap();
    let address = lab.proxies.client_address(node(1)).unwrap();
    let error = soon("an answer", TcpStream::connect(address)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    lab.dial_as_client(1).await;
}
