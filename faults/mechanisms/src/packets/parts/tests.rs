//! Tests the trunk on loopback, and a network whose three parts all run in this process.

use super::trunk::{DATAGRAM_BYTES, Label};
use super::*;
use crate::packets::tests::{PATIENCE, PORT, call, eventually, listen, udp};
use faults::{Heal, Network, Packets};
use std::io::{ErrorKind, Write};
use std::net::Ipv4Addr;
use std::sync::Arc;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn socket() -> UdpSocket {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap()
}

/// Returns a layout with n1 in part 1 and n2 in part 2.
fn layout(sockets: &[UdpSocket; 2]) -> Layout {
    let addresses = sockets.iter().map(|socket| vec![socket.local_addr().unwrap()]).collect();
    Layout::new([(N1, 1), (N2, 2)].into(), addresses, &NetworkPlan::default()).unwrap()
}

#[test]
fn a_datagram_counts_only_with_the_key_unchanged_and_once() {
    let sockets = [socket(), socket()];
    sockets[1].set_read_timeout(Some(PATIENCE)).unwrap();
    let own = layout(&sockets);
    let other = layout(&sockets);
    let label = Label::Deliver { to: address(N2) };
    let sealed = |trunk: &mut Trunk| {
        assert!(trunk.send(2, label, b"a secret frame"));
        let mut buffer = [0; DATAGRAM_BYTES];
        let bytes = sockets[1].recv(&mut buffer).unwrap();
        buffer[..bytes].to_vec()
    };

    let mut sender = Trunk::new(&own, 1, socket()).unwrap();
    let first = sealed(&mut sender);
    let second = sealed(&mut sender);
    let foreign = sealed(&mut Trunk::new(&other, 1, socket()).unwrap());
    assert!(!first.windows(6).any(|bytes| bytes == b"secret"));

    let mut receiver = Trunk::new(&own, 2, socket()).unwrap();
    let now = Instant::now();
    let source = sockets[0].local_addr().unwrap();
    let mut open = |mut datagram: Vec<u8>| {
        receiver.open(&mut datagram, source, now).map(|(label, frame)| (label, frame.to_vec()))
    };
    assert_eq!(open(foreign), None, "it was sealed with another key");

    for place in 0..first.len() {
        let mut changed = first.clone();
        changed[place] ^= 1;
        assert_eq!((open(changed), open(first[..place].to_vec())), (None, None), "{place}");
    }

    let wanted = Some((label, b"a secret frame".to_vec()));
    assert_eq!(
        [open(second.clone()), open(first.clone())],
        [wanted.clone(), wanted],
        "datagrams may arrive out of order"
    );
    assert_eq!([open(second), open(first.clone())], [None, None], "a datagram counts only once");

    let reception = receiver.reception(now);
    assert_eq!(
        reception.dropped,
        3 + 2 * first.len() as u64,
        "one foreign, two repeated, and a changed and a cut one for each byte"
    );
    assert_eq!(reception.silences, [(0, None), (1, Some(Duration::ZERO))], "only part 1 was heard");
}

#[derive(Debug)]
struct InProcess(Arc<[PacketNetwork; 2]>);

impl OtherParts for InProcess {
    fn ask(&self, request: &PartRequest) -> Result<Vec<PartReply>, EnvironmentError> {
        self.0.iter().map(|part| part.serve(request.clone())).collect()
    }
}

/// Starts the main part, and the parts of n1 and n2.
fn network(change: fn(Layout) -> Layout) -> Option<(PacketNetwork, Arc<[PacketNetwork; 2]>)> {
    if let Err(why) = crate::packets::probe() {
        writeln!(io::stderr().lock(), "skipped: {why}").unwrap();
        return None;
    }
    let sockets = [socket(), socket()];
    let layout = change(layout(&sockets));
    let [one, two] = sockets;
    let start = |(part, socket)| PacketNetwork::start_part(&layout, part, socket).unwrap();
    let parts = Arc::new([(1, one), (2, two)].map(start));
    let others = Box::new(InProcess(Arc::clone(&parts)));
    let main =
        PacketNetwork::start_main(&layout, socket(), NetworkPlan::default(), others).unwrap();
    let hears_all =
        |reception: &Reception| reception.silences.iter().all(|(_, silence)| silence.is_some());
    eventually(|| main.receptions().unwrap().iter().all(hears_all));
    Some((main, parts))
}

/// The link leads from the higher part to the lower, so its sender leaves the rules to another part.
#[tokio::test]
async fn a_cut_between_two_parts_holds_counts_and_resets_as_on_one_machine() {
    for change in [std::convert::identity, Layout::central] {
        let Some((main, parts)) = network(change) else { return };
        let listener = listen(&parts[1]);
        let link = Link::new(N2, N1);
        let mut caller = call(&parts[0], N1, address(N2)).unwrap();
        let (mut callee, _) = listener.accept().unwrap();

        let sent = vec![7; 20_000];
        callee.write_all(&sent).unwrap();
        let mut received = vec![0; sent.len()];
        caller.read_exact(&mut received).unwrap();
        assert!(received == sent);

        let before =
            main.apply(NetworkPlan::hold([link], Heal::Cut)).await.unwrap().counters[&link];
        assert!(before.forwarded_bytes >= 20_000, "{before:?}");
        callee.write_all(b"held").unwrap();
        eventually(|| main.traffic().links[&link].iter().any(|bucket| bucket.held > 0));

        let grown =
            main.apply(NetworkPlan::default()).await.unwrap().counters[&link].since(&before);
        assert_eq!(
            (grown.forwarded_bytes, main.totals().held > 0),
            (0, true),
            "the cut loses what it has held"
        );
        assert_eq!(caller.read(&mut received).unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
}

#[test]
fn a_broadcast_reaches_another_part_and_is_disturbed_there() {
    let Some((main, parts)) = network(std::convert::identity) else { return };
    let one = udp(&parts[0], N1);
    let two = udp(&parts[1], N2);
    let link = Link::new(N2, N1);
    main.begin(1, &[link], Disturbance::Repeat, 100, 1);
    two.set_broadcast(true).unwrap();
    two.send_to(b"all", ("10.77.255.255", PORT)).unwrap();
    for _ in 0..2 {
        assert_eq!(one.recv_from(&mut [0; 8]).unwrap(), (3, (address(N2), PORT).into()));
    }
    assert_eq!(main.end(1), [(link, PacketCounts { sent: 1, affected: 1 })].into());
}
