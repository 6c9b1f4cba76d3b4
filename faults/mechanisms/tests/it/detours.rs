//! Tests the relays between the hosts of a packet network, for a system that does not claim to survive replays.

use crate::echo::{Caller, Echo, LINK};
use crate::lab::{QUIET, soon};
use bytes::Bytes;
use faults::message::{MessageRule, Messages};
use faults::{Heal, Network, NetworkPlan, PowerStep};
use history::NodeId;
use mechanisms::message::Relays;
use mechanisms::netns::address;
use mechanisms::packets::{self, CLIENTS, PacketNetwork};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddrV4};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

const PORT: u16 = 7000;

struct Hosts {
    relays: Relays,
    network: PacketNetwork,
}

impl Hosts {
    fn start() -> Option<Self> {
        if let Err(why) = packets::probe() {
            writeln!(io::stderr().lock(), "skipped: {why}").unwrap();
            return None;
        }
        let network = PacketNetwork::start(&[LINK.from, LINK.to], NetworkPlan::default()).unwrap();
        let relays = Relays::start_within(&network, &[(LINK.to, PORT)].into(), false).unwrap();
        Some(Self { relays, network })
    }

    fn listen(&self) -> TcpListener {
        let at = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, PORT);
        TcpListener::from_std(self.network.namespaces().listen(LINK.to, at).unwrap()).unwrap()
    }

    async fn dial(&self, from: NodeId) -> io::Result<TcpStream> {
        let socket = self.network.namespaces().stream_socket(from)?;
        let socket = TcpSocket::from_std_stream(socket.into());
        socket.set_nodelay(true)?;
        soon("a connection", socket.connect((address(LINK.to), PORT).into())).await
    }

    /// Returns a gRPC client with one connection from a host.
    async fn caller(&self, from: NodeId) -> Caller {
        let mut inside = self.dial(from).await.unwrap();
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = port.local_addr().unwrap();
        tokio::spawn(async move {
            let (mut outside, _) = port.accept().await?;
            outside.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut outside, &mut inside).await
        });
        Caller::connect(at).await
    }

    fn begin(&self, rule: MessageRule) {
        self.relays.begin(1, [LINK].into(), rule, 7);
    }
}

#[tokio::test]
async fn other_protocols_pass_untouched_also_after_a_power_loss() {
    let Some(hosts) = Hosts::start() else { return };
    assert_eq!(
        hosts.dial(LINK.from).await.unwrap_err().kind(),
        io::ErrorKind::ConnectionRefused,
        "the target does not listen yet"
    );
    hosts.network.switch_power(LINK.from, PowerStep::Reset).unwrap();
    let listener = hosts.listen();
    hosts.begin(MessageRule { drop_request: 1.0, ..MessageRule::default() });

    for does_target_begin in [false, true] {
        let mut writer = soon("the reopened relay", async {
            loop {
                if let Ok(stream) = hosts.dial(LINK.from).await {
                    return stream;
                }
            }
        })
        .await;
        let (mut reader, source) = soon("the call", listener.accept()).await.unwrap();
        assert_eq!(source.ip(), address(LINK.from));
        if does_target_begin {
            std::mem::swap(&mut reader, &mut writer);
        }

        writer.write_u32(0x1603_0102).await.unwrap();
        assert_eq!(soon("the bytes", reader.read_u32()).await.unwrap(), 0x1603_0102);

        // A reset is passed on, too.
        reader.set_zero_linger().unwrap();
        drop(reader);
        let end = soon("the reset", writer.read_u8()).await.unwrap_err();
        assert_eq!(end.kind(), io::ErrorKind::ConnectionReset);
    }

    assert!(hosts.relays.end(1).is_empty(), "no message was touched");
    let untouched = [(PORT, "TLS"), (PORT, "a protocol other than HTTP/2")];
    assert_eq!(hosts.relays.untouched(), BTreeSet::from(untouched));
}

#[tokio::test]
async fn a_silent_caller_learns_that_its_target_has_lost_power() {
    let Some(hosts) = Hosts::start() else { return };
    let listener = hosts.listen();
    let mut caller = hosts.dial(LINK.from).await.unwrap();
    let _half_open = soon("the call", listener.accept()).await.unwrap();
    hosts.network.switch_power(LINK.to, PowerStep::Reset).unwrap();
    assert!(soon("the end", caller.read_u8()).await.is_err());
}

#[tokio::test]
async fn a_stream_has_no_holes_or_repeats_and_clients_on_the_same_port_are_spared() {
    let Some(hosts) = Hosts::start() else { return };
    let (echo, _) = Echo::serve(hosts.listen());
    let seen = || std::mem::take(&mut *echo.seen.lock().unwrap());
    let mut messages = Vec::from_iter((0..100).map(|number| Bytes::from(vec![number])));
    messages[90] = vec![0; 2 << 20].into();

    let mut peer = hosts.caller(LINK.from).await;
    let late = MessageRule { delay_ms: [1, 30], ..MessageRule::default() };
    hosts.begin(MessageRule { duplicate: 1.0, replay: true, ..late });
    soon("a count", peer.count(messages.clone())).await.unwrap();
    assert!(seen() == messages);
    assert_eq!(hosts.relays.end(1)[&LINK].delayed, 100, "99 small messages and the answer");

    hosts.begin(MessageRule { drop_request: 0.1, ..MessageRule::default() });
    soon("a count", hosts.caller(CLIENTS).await.count(messages.clone())).await.unwrap();
    assert!(seen() == messages, "the rule does not apply to clients");
    assert!(
        soon("the break", peer.count(messages.clone())).await.is_err(),
        "a lost message breaks the stream"
    );
    assert!(messages.starts_with(&seen()), "what arrived before the break has no hole");
}

#[tokio::test]
async fn a_ping_gets_no_answer_over_a_held_link() {
    let Some(hosts) = Hosts::start() else { return };
    let _server = Echo::serve(hosts.listen());
    let socket = hosts.dial(LINK.from).await.unwrap();
    let (_sender, mut connection) = h2::client::handshake(socket).await.unwrap();
    let mut pings = connection.ping_pong().unwrap();
    tokio::spawn(connection);
    soon("an answer", pings.ping(h2::Ping::opaque())).await.unwrap();
    hosts.network.apply(NetworkPlan::hold([LINK], Heal::Deliver)).await.unwrap();
    // The target's last frame counts as a sign of life for a moment.
    let is_unanswered = async {
        while tokio::time::timeout(QUIET, pings.ping(h2::Ping::opaque())).await.is_ok() {
            tokio::time::sleep(QUIET).await;
        }
    };
    soon("a ping without an answer", is_unanswered).await;
    hosts.network.release();
    soon("the answer", std::future::poll_fn(|context| pings.poll_pong(context))).await.unwrap();
}
