//! Tests nodes that share a network: all callers use the same port of a node, and [`Callers`]
//! identifies who opened a connection.

use crate::lab::{QUIET, crosses, is_reset, is_silent, link, node, soon};
use crate::simulated_time::simulate_time;
use faults::{AcceptPolicy, BoxFuture, Heal, LinkCounters, LinkRule, NetworkPlan};
use history::NodeId;
use mechanisms::proxy::{AcceptedConnection, AddressBlock, Callers, Proxies, Upstream};
use std::collections::BTreeMap;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const PORT: u16 = 2380;

/// A [`Callers`] that looks up the callers registered by the test. A lookup for an unknown connection waits until the
/// test registers it.
#[derive(Default)]
struct KnownCallers(watch::Sender<BTreeMap<SocketAddrV4, Option<NodeId>>>);

impl KnownCallers {
    fn tell(&self, stream: &TcpStream, whose: Option<u16>) {
        let SocketAddr::V4(from) = stream.local_addr().unwrap() else { panic!("IPv6") };
        self.0.send_modify(|known| known.extend([(from, whose.map(NodeId))]));
    }
}

impl Callers for KnownCallers {
    fn who(&self, call: AcceptedConnection) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async move {
            assert_eq!(call.to.port(), PORT);
            let mut known = self.0.subscribe();
            known.wait_for(|known| known.contains_key(&call.from)).await.unwrap()[&call.from]
        })
    }
}

struct ProxyFixture {
    proxies: Proxies,
    book: Arc<KnownCallers>,
    listeners: Vec<TcpListener>,
    block: AddressBlock,
}

impl ProxyFixture {
    async fn new(count: u16) -> Self {
        let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let block = AddressBlock::reserve().unwrap();
        let book = Arc::new(KnownCallers::default());
        let callers: Arc<dyn Callers> = book.clone();
        let proxies = Proxies::start_shared(&nodes, &block, &[PORT], &callers).unwrap();
        let mut listeners = Vec::new();
        for &node in &nodes {
            let at = (block.own(node).unwrap(), PORT);
            listeners.push(TcpListener::bind(at).await.unwrap());
            let at = at.into();
            proxies.set_upstream(node, Some(Upstream { peer: at, client: at }));
        }
        Self { proxies, book, listeners, block }
    }

    /// Connects to the address that peers dial for a node, without registering the caller.
    async fn call(&self, target: u16) -> TcpStream {
        let at = (self.block.known(node(target)).unwrap(), PORT);
        soon("connect", TcpStream::connect(at)).await.unwrap()
    }

    async fn dial(&self, dialler: u16, target: u16) -> TcpStream {
        let stream = self.call(target).await;
        self.book.tell(&stream, Some(dialler));
        stream
    }

    async fn pair(&self, dialler: u16, target: u16) -> (TcpStream, TcpStream) {
        let dialled = self.dial(dialler, target).await;
        let (reached, from) = soon("accept", self.listener(target).accept()).await.unwrap();
        let known = self.block.known(node(dialler)).unwrap();
        assert_eq!(from.ip(), known, "the node sees who calls as it knows it");
        (dialled, reached)
    }

    fn listener(&self, target: u16) -> &TcpListener {
        &self.listeners[usize::from(target) - 1]
    }

    async fn is_reached(&self, target: u16) -> bool {
        tokio::time::timeout(QUIET, self.listener(target).accept()).await.is_ok()
    }

    fn counters(&self, from: u16, to: u16) -> LinkCounters {
        self.proxies.counters(link(from, to)).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_of_one_caller_is_none_of_another_at_the_same_address() {
    simulate_time!();
    let lab = ProxyFixture::new(3).await;
    assert_eq!(
        lab.proxies.peer_address(node(1), node(3)),
        lab.proxies.peer_address(node(2), node(3))
    );

    let (mut one, mut from_one) = lab.pair(1, 3).await;
    let (mut two, mut from_two) = lab.pair(2, 3).await;
    crosses(&mut one, &mut from_one, b"one").await;
    crosses(&mut two, &mut from_two, b"two").await;

    let cut = NetworkPlan::hold([link(1, 3)], Heal::Deliver);
    let before = lab.proxies.apply(cut).await.unwrap().counters;
    tokio::io::AsyncWriteExt::write_all(&mut one, b"held").await.unwrap();
    let mut late = lab.dial(1, 3).await;
    tokio::io::AsyncWriteExt::write_all(&mut late, b"late").await.unwrap();
    crosses(&mut two, &mut from_two, b"still here").await;
    let (mut new, mut from_new) = lab.pair(2, 3).await;
    crosses(&mut new, &mut from_new, b"and again").await;
    is_silent(&mut from_one).await;
    crosses(&mut from_one, &mut one, b"the way back is open").await;
    assert!(!lab.is_reached(3).await, "a call over a link that is cut");

    let after = lab.proxies.apply(NetworkPlan::default()).await.unwrap().counters;
    let passed = |from| after[&link(from, 3)].since(&before[&link(from, 3)]);
    // Nothing of n1 has passed, and its late call hangs.
    assert_eq!((passed(1).forwarded_bytes, passed(1).hung), (0, 1), "{:?}", passed(1));
    // `still here` and `and again` have 19 bytes together.
    assert_eq!(passed(2).forwarded_bytes, 19, "{:?}", passed(2));

    let mut got = [0; 4];
    soon("what was held", tokio::io::AsyncReadExt::read_exact(&mut from_one, &mut got))
        .await
        .unwrap();
    assert_eq!(&got, b"held");
    let (mut from_late, _) = soon("accept", lab.listener(3).accept()).await.unwrap();
    soon("what was late", tokio::io::AsyncReadExt::read_exact(&mut from_late, &mut got))
        .await
        .unwrap();
    assert_eq!(&got, b"late");
    assert_eq!(lab.proxies.unknown_callers(), 0);
}

#[tokio::test(start_paused = true)]
async fn nothing_passes_before_it_is_known_whose_it_is_and_nobody_waits_for_that() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    let mut slow = lab.call(2).await;
    tokio::io::AsyncWriteExt::write_all(&mut slow, b"slow").await.unwrap();
    assert!(!lab.is_reached(2).await, "the caller is not known yet");

    let (mut quick, mut reached) = lab.pair(1, 2).await;
    crosses(&mut quick, &mut reached, b"quick").await;
    assert_eq!(lab.counters(1, 2).read_bytes, 5, "only the bytes of the known caller were read");

    lab.book.tell(&slow, Some(1));
    let (mut reached, _) = soon("accept", lab.listener(2).accept()).await.unwrap();
    let mut got = [0; 4];
    soon("bytes", tokio::io::AsyncReadExt::read_exact(&mut reached, &mut got)).await.unwrap();
    assert_eq!(&got, b"slow");

    // One connection comes from a node unknown to this proxy, and the other from no node at all.
    for whose in [Some(3), None] {
        let mut stranger = lab.call(2).await;
        lab.book.tell(&stranger, whose);
        is_reset(&mut stranger).await;
    }

    assert_eq!(
        (lab.proxies.unknown_callers(), lab.counters(1, 2).dialled),
        (2, 2),
        "two strangers, and two calls of n1"
    );
}

#[tokio::test]
async fn a_node_that_calls_itself_is_never_cut_off() {
    let lab = ProxyFixture::new(2).await;
    let (mut itself, mut reached) = lab.pair(1, 1).await;

    let all = NetworkPlan::hold([link(1, 2), link(2, 1)], Heal::Cut);
    lab.proxies.apply(all).await.unwrap();
    crosses(&mut itself, &mut reached, b"me").await;
    crosses(&mut reached, &mut itself, b"you").await;
    let (mut again, mut reached) = lab.pair(1, 1).await;
    crosses(&mut again, &mut reached, b"still me").await;

    lab.proxies.apply(NetworkPlan::default()).await.unwrap();
    crosses(&mut again, &mut reached, b"not reset").await;
    assert_eq!(lab.proxies.counters(link(1, 1)), None, "it is no link");
    assert_eq!(lab.counters(2, 1).dialled + lab.counters(1, 2).dialled, 0);
}

#[tokio::test(start_paused = true)]
async fn each_caller_is_treated_as_the_plan_says() {
    simulate_time!();
    let lab = ProxyFixture::new(3).await;
    let treat = |accept| NetworkPlan {
        rules: [(link(1, 3), LinkRule::accepting(accept))].into(),
        ..NetworkPlan::default()
    };

    for accept in [AcceptPolicy::Reset, AcceptPolicy::Refuse, AcceptPolicy::Hang] {
        let before = lab.proxies.apply(treat(accept)).await.unwrap().counters[&link(1, 3)];
        let mut treated = lab.dial(1, 3).await;
        if accept == AcceptPolicy::Hang {
            assert!(!lab.is_reached(3).await, "it got through");
        } else {
            is_reset(&mut treated).await;
        }
        lab.pair(2, 3).await;

        let after = lab.proxies.apply(NetworkPlan::default()).await.unwrap().counters[&link(1, 3)];
        let seen = after.since(&before);
        assert_eq!((seen.dialled, seen.opened), (1, 0), "{accept:?} {seen:?}");
        // A caller can be refused or left hanging only after its connection was taken to identify it.
        let taken = u64::from(accept != AcceptPolicy::Reset);
        assert_eq!((seen.taken, seen.unanswered, seen.closed), (taken, 0, 0), "{accept:?}");
        if accept == AcceptPolicy::Hang {
            let (mut reached, _) = soon("accept", lab.listener(3).accept()).await.unwrap();
            crosses(&mut treated, &mut reached, b"after the heal").await;
        }
    }
    assert!(!lab.is_reached(3).await, "nobody else came");
}
