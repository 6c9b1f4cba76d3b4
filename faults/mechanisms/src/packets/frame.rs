//! Reads the headers of a frame, and forges the frames that the switch sends itself.
//!
//! A frame consists of a virtio header, an Ethernet header, and an IPv4 or ARP packet. The virtio header tells the
//! receiver whether the checksum is still to be computed, and is passed on unchanged.

use std::net::{Ipv4Addr, SocketAddrV4};

/// The size of the virtio header.
pub(super) const VIRTIO_BYTES: usize = 10;
/// The flag of the virtio header for a checksum that is still to be computed.
const NEEDS_CHECKSUM: u8 = 1;
/// Where the IP header begins.
pub(super) const IP_START: usize = VIRTIO_BYTES + 14;
const IPV4: [u8; 2] = [0x08, 0x00];
const ARP: [u8; 2] = [0x08, 0x06];
/// How an ARP packet for IPv4 over Ethernet begins. The next byte is its operation.
const ARP_START: [u8; 7] = [0, 1, 0x08, 0x00, 6, 4, 0];
const ARP_REQUEST: u8 = 1;
const ARP_REPLY: u8 = 2;
const ICMP: u8 = 1;
const TCP: u8 = 6;
const UDP: u8 = 17;
const DNS_PORT: u16 = 53;
/// The sizes of headers without options.
const IP_HEADER_BYTES: usize = 20;
const TCP_HEADER_BYTES: usize = 20;
const UDP_HEADER_BYTES: usize = 8;

pub(super) const FIN: u8 = 0x01;
pub(super) const SYN: u8 = 0x02;
pub(super) const RST: u8 = 0x04;
pub(super) const ACK: u8 = 0x10;

/// A hardware address.
pub(super) type Mac = [u8; 6];

/// What the switch needs to know about a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Packet {
    /// The sender. The port is 0 if the packet has none.
    pub(super) source: SocketAddrV4,
    pub(super) destination: SocketAddrV4,
    /// The address of the host that gets this copy. It differs from the destination of a broadcast or multicast.
    pub(super) receiver: Ipv4Addr,
    /// The bytes that an application sent. Only a TCP segment can have none; any other packet counts as at least 1.
    pub(super) payload_bytes: u64,
    pub(super) segment: Option<Segment>,
}

/// The fields of a TCP header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) sequence: u32,
    pub(super) acknowledged: u32,
    pub(super) flags: u8,
}

impl Packet {
    /// Returns `None` if the frame holds no complete IPv4 header.
    pub(super) fn parse(frame: &[u8]) -> Option<Self> {
        let ip = ip_packet(frame)?;
        let body = ip_body(ip)?;

        // Only the first fragment of a packet has ports.
        // Byte offsets in IPv4: fragment 6, protocol 9, source 12, destination 16. In TCP: ports 0
        // and 2, sequence 4, acknowledgement 8, header length 12, flags 13.
        let fragment_offset = short(ip, 6) & 0x1fff;
        let protocol = if fragment_offset == 0 { Some(ip[9]) } else { None };
        let (header_bytes, segment) = match protocol {
            Some(TCP) if body.len() >= TCP_HEADER_BYTES => {
                let sequence = long(body, 4);
                let acknowledged = long(body, 8);
                let segment = Segment { sequence, acknowledged, flags: body[13] };
                let header_words = usize::from(body[12] >> 4);
                (header_words * 4, Some(segment))
            }
            Some(UDP) if body.len() >= UDP_HEADER_BYTES => (UDP_HEADER_BYTES, None),
            _ => (0, None),
        };

        let endpoint = |address_offset, port_offset| {
            let port = if header_bytes > 0 { short(body, port_offset) } else { 0 };
            SocketAddrV4::new(long(ip, address_offset).into(), port)
        };

        // A packet other than a TCP segment counts as at least one byte.
        let least = if segment.is_some() { 0 } else { 1 };
        let payload_bytes = body.len().saturating_sub(header_bytes).max(least) as u64;
        let source = endpoint(12, 0);
        let destination = endpoint(16, 2);
        Some(Self { source, destination, receiver: *destination.ip(), payload_bytes, segment })
    }

    /// Returns whether the packet is a TCP segment with any of these flags.
    pub(super) fn has(&self, flags: u8) -> bool {
        self.segment.is_some_and(|segment| segment.flags & flags != 0)
    }

    /// Returns whether the packet asks for a new connection.
    pub(super) fn is_call(&self) -> bool {
        self.has(SYN) && !self.has(ACK)
    }

    /// Returns the frame that makes the sender of this segment give up its connection. A reset is never answered.
    pub(super) fn reset(&self) -> Option<Vec<u8>> {
        if self.has(RST) {
            return None;
        }
        let segment = self.segment?;
        // A segment without an ACK is a SYN. Its reset must acknowledge the SYN, which counts as one byte.
        let answer = if self.has(ACK) {
            Segment { sequence: segment.acknowledged, acknowledged: 0, flags: RST }
        } else {
            Segment {
                sequence: 0,
                acknowledged: segment.sequence.wrapping_add(1),
                flags: RST | ACK,
            }
        };
        Some(tcp(self.destination, self.source, answer, &[]))
    }
}

/// An ARP packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Arp {
    operation: u8,
    pub(super) sender: Ipv4Addr,
    pub(super) target: Ipv4Addr,
}

impl Arp {
    pub(super) fn parse(frame: &[u8]) -> Option<Self> {
        let arp =
            content(frame, ARP).filter(|arp| arp.len() >= 28 && arp.starts_with(&ARP_START))?;
        Some(Self { operation: arp[7], sender: long(arp, 14).into(), target: long(arp, 24).into() })
    }

    /// Returns the frame that asks who has the address `target`. It has no sender's address, so it changes no cache.
    pub(super) fn probe(target: Ipv4Addr, from: Mac) -> Vec<u8> {
        Self { operation: ARP_REQUEST, sender: Ipv4Addr::UNSPECIFIED, target }.frame(from, [0; 6])
    }

    /// Returns whether the sender asks for another host. It may also announce its own address, or check that it is free.
    pub(super) fn is_question(&self) -> bool {
        self.operation == ARP_REQUEST && self.sender != self.target && !self.sender.is_unspecified()
    }

    /// Returns the frame that tells the `asker` that the target has the hardware address `mac`.
    pub(super) fn answer(&self, asker: Mac, mac: Mac) -> Vec<u8> {
        Self { operation: ARP_REPLY, sender: self.target, target: self.sender }.frame(mac, asker)
    }

    fn frame(&self, from: Mac, to: Mac) -> Vec<u8> {
        let [sender, target] = [self.sender, self.target].map(|address| address.octets());
        let header = [&[0; VIRTIO_BYTES + 6][..], &from, &ARP].concat();
        [&header[..], &ARP_START, &[self.operation], &from, &sender, &to, &target].concat()
    }
}

/// Returns the hardware address of a frame's sender.
pub(super) fn sender(frame: &[u8]) -> Option<Mac> {
    frame.get(VIRTIO_BYTES + 6..)?.first_chunk().copied()
}

/// Returns the source address of a frame's IPv4 packet.
pub(super) fn source(frame: &[u8]) -> Option<Ipv4Addr> {
    Some(long(ip_packet(frame)?, 12).into())
}

/// Returns the IPv4 packet of a frame.
pub(super) fn ip_packet(frame: &[u8]) -> Option<&[u8]> {
    content(frame, IPV4).filter(|ip| ip.len() >= IP_HEADER_BYTES && ip[0] >> 4 == 4)
}

/// Returns what follows the Ethernet header, if it is of this kind.
fn content(frame: &[u8], kind: [u8; 2]) -> Option<&[u8]> {
    frame.get(IP_START - 2..)?.strip_prefix(&kind)
}

/// Returns a frame with a TCP segment.
pub(super) fn tcp(from: SocketAddrV4, to: SocketAddrV4, segment: Segment, data: &[u8]) -> Vec<u8> {
    let ports = [from.port().to_be_bytes(), to.port().to_be_bytes()].concat();
    let numbers = [segment.sequence.to_be_bytes(), segment.acknowledged.to_be_bytes()].concat();
    // The header has five words. Its window and urgent pointer are 0, and its checksum is filled in below.
    let mut body =
        [&ports[..], &numbers, &[5 << 4, segment.flags, 0, 0, 0, 0, 0, 0], data].concat();
    let length = (body.len() as u16).to_be_bytes();
    let covered = [&from.ip().octets()[..], &to.ip().octets(), &[0, TCP], &length, &body];
    let sum = checksum(&covered.concat());
    body[16..18].copy_from_slice(&sum);
    ip_frame(*from.ip(), *to.ip(), TCP, &body)
}

pub(super) fn time_to_live(frame: &[u8]) -> Option<u8> {
    Some(ip_packet(frame)?[8])
}

/// Returns the frame of a TCP segment with its addresses swapped, and with these ports.
pub(super) fn turned(frame: &[u8], source_port: u16, destination_port: u16) -> Option<Vec<u8>> {
    let header_bytes = usize::from(ip_packet(frame)?[0] & 15) * 4;
    let mut turned = frame.to_vec();
    let (header, tcp) = turned[IP_START..].split_at_mut(header_bytes);
    // Swapping the addresses changes no checksum.
    header.get_mut(12..20)?.rotate_left(4);
    let ports = [source_port.to_be_bytes(), destination_port.to_be_bytes()].concat();
    if frame[0] & NEEDS_CHECKSUM == 0 {
        // The update of RFC 1624.
        let old = tcp[16..18].iter().chain(&tcp[..4]).map(|byte| !byte);
        let sum = checksum(&Vec::from_iter(old.chain(ports.iter().copied())));
        tcp[16..18].copy_from_slice(&sum);
    }
    tcp[..4].copy_from_slice(&ports);
    Some(turned)
}

/// Returns the ICMP message that makes the sender of `frame` fail at once with "network is unreachable".
pub(super) fn unreachable(frame: &[u8], packet: &Packet) -> Vec<u8> {
    // Linux reports the code 9 (prohibited) to UDP sockets too, unlike the code 0 (no route).
    let quoted = &frame[IP_START..frame.len().min(IP_START + 68)];
    let mut body = [&[3, 9, 0, 0, 0, 0, 0, 0], quoted].concat();
    let sum = checksum(&body);
    body[2..4].copy_from_slice(&sum);
    ip_frame(*packet.destination.ip(), *packet.source.ip(), ICMP, &body)
}

/// Returns the answer that a name does not exist, if the packet is a question to a name server.
pub(super) fn no_such_name(frame: &[u8], packet: &Packet) -> Option<Vec<u8>> {
    let is_lookup = packet.segment.is_none() && packet.destination.port() == DNS_PORT;
    if !is_lookup {
        return None;
    }
    let ip = ip_packet(frame)?;
    let mut body = ip_body(ip)?.to_vec();
    // The headers of UDP and of DNS. The first bit of the flags marks an answer.
    let headers = body.get_mut(..20).filter(|headers| headers[10] & 0x80 == 0)?;
    // Swap the two ports.
    headers[..4].rotate_left(2);
    // No checksum.
    headers[6..8].fill(0);
    // An authoritative answer, with recursion available and the code NXDOMAIN.
    headers[10] |= 0x84;
    headers[11] = 0x83;
    Some(ip_frame(*packet.destination.ip(), *packet.source.ip(), UDP, &body))
}

/// Returns a frame with an IPv4 packet. The receiver's hardware address is filled in when the frame is sent.
pub(super) fn ip_frame(from: Ipv4Addr, to: Ipv4Addr, protocol: u8, body: &[u8]) -> Vec<u8> {
    let [high, low] = ((IP_HEADER_BYTES + body.len()) as u16).to_be_bytes();
    // Version 4 with five words of header, the length, "don't fragment", and a time to live of 64.
    let fields = [0x45, 0, high, low, 0, 0, 0x40, 0, 64, protocol, 0, 0];
    let mut header = [&fields[..], &from.octets(), &to.octets()].concat();
    let sum = checksum(&header);
    header[10..12].copy_from_slice(&sum);
    [&[0; IP_START - 2][..], &IPV4, &header, body].concat()
}

/// Returns the Internet checksum of RFC 1071.
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let word = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0));
    let sum: u32 = bytes.chunks(2).map(word).sum();
    let folded = (sum & 0xffff) + (sum >> 16);
    (!((folded + (folded >> 16)) as u16)).to_be_bytes()
}

fn short(bytes: &[u8], at: usize) -> u16 {
    u16::from_be_bytes([bytes[at], bytes[at + 1]])
}

fn long(bytes: &[u8], at: usize) -> u32 {
    u32::from(short(bytes, at)) << 16 | u32::from(short(bytes, at + 2))
}

/// Returns what follows the header of an IPv4 packet.
fn ip_body(ip: &[u8]) -> Option<&[u8]> {
    let header_bytes = usize::from(ip[0] & 15) * 4;
    let total_bytes = usize::from(short(ip, 2));
    ip.get(header_bytes..total_bytes)
}
