//! The trunk: carries frames between the parts of a network, one in each UDP datagram.
//!
//! ```text
//! datagram = sender:u16 receiver:u16 number:u64 encrypted(kind:u8 from:4 to:4 frame) tag:16
//! ```
//!
//! Datagrams are sealed with ChaCha20-Poly1305 and the key of the run; their first twelve bytes are the nonce. A datagram
//! with another key, for another part, or with a number that was seen before is dropped and counted. It gets no answer.
//!
//! All parts greet each other several times a second. A greeting is as large as the largest frame, so it proves that the
//! path carries every frame. A part answers to the address from which it has last heard another, so one end of a path may
//! be behind a NAT.

use super::super::frame::IP_START;
use super::{Layout, Reception};
use nix::sys::socket::{setsockopt, sockopt};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io};

/// The largest packet of a network with several parts. With all headers, it fits into the links of VPNs and clouds.
pub(in crate::packets) const MTU: u32 = 1280;
const FRAME_BYTES: usize = IP_START + MTU as usize;
const NONCE_BYTES: usize = 12;
const LABEL_BYTES: usize = 9;
const TAG_BYTES: usize = 16;
/// The size of a buffer that holds any datagram of a trunk.
pub(in crate::packets) const DATAGRAM_BYTES: usize =
    NONCE_BYTES + LABEL_BYTES + FRAME_BYTES + TAG_BYTES;
const GREETING_INTERVAL: Duration = Duration::from_millis(200);
/// The size of the socket's buffers. The kernel may grant less.
const BUFFER_BYTES: usize = 4 << 20;

/// What the receiving part has to do with a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::packets) enum Label {
    Greeting,
    /// Apply the rules of the link between these addresses.
    Decide {
        from: Ipv4Addr,
        to: Ipv4Addr,
    },
    /// Hand the frame to the host with this address. The sender has applied the rules.
    Deliver {
        to: Ipv4Addr,
    },
}

impl Label {
    fn bytes(self) -> Vec<u8> {
        let (kind, from, to) = match self {
            Self::Greeting => (0, Ipv4Addr::UNSPECIFIED, Ipv4Addr::UNSPECIFIED),
            Self::Decide { from, to } => (1, from, to),
            Self::Deliver { to } => (2, Ipv4Addr::UNSPECIFIED, to),
        };
        [&[kind][..], &from.octets(), &to.octets()].concat()
    }

    fn parse([kind, a, b, c, d, to @ ..]: [u8; LABEL_BYTES]) -> Option<Self> {
        let (from, to) = (Ipv4Addr::new(a, b, c, d), to.into());
        [Self::Greeting, Self::Decide { from, to }, Self::Deliver { to }]
            .get(usize::from(kind))
            .copied()
    }
}

/// Another part of the network.
#[derive(Debug, Default)]
struct Peer {
    /// Where the part may be. After it has been heard, only the address from which it has sent.
    addresses: Vec<SocketAddr>,
    heard: Option<Instant>,
    /// The number of the last datagram that was sent to it.
    sent: u64,
    /// The highest number that it has sent. Bit `i` of `seen` stands for that number minus `i`.
    highest: u64,
    seen: u128,
}

impl Peer {
    /// Notes the number of a datagram. Returns `false` if it was seen before, or is too old to tell.
    fn is_new(&mut self, number: u64) -> bool {
        // `seen` is a sliding window: its bit `i` is set if the number `highest - i` has come.
        let distance = u32::try_from(number.abs_diff(self.highest)).unwrap_or(u32::MAX);
        if number > self.highest {
            self.highest = number;
            self.seen = self.seen.checked_shl(distance).unwrap_or(0) | 1;
            return true;
        }
        let bit = 1_u128.checked_shl(distance).filter(|bit| self.seen & bit == 0);
        self.seen |= bit.unwrap_or(0);
        bit.is_some()
    }
}

/// One part's end of the trunk. See the [module](self).
pub(in crate::packets) struct Trunk {
    pub(in crate::packets) socket: Arc<UdpSocket>,
    /// This type of key leaves the nonces to us, because datagrams arrive in any order.
    cipher: LessSafeKey,
    own: u16,
    peers: BTreeMap<u16, Peer>,
    dropped: u64,
    next_greeting: Instant,
}

impl fmt::Debug for Trunk {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Trunk").field("own", &self.own).finish_non_exhaustive()
    }
}

impl Trunk {
    pub(super) fn new(layout: &Layout, own: u16, socket: UdpSocket) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        setsockopt(&socket, sockopt::RcvBuf, &BUFFER_BYTES)?;
        setsockopt(&socket, sockopt::SndBuf, &BUFFER_BYTES)?;
        // The layout has no address for the main part, which is known only once it has been heard.
        let addresses = std::iter::once(Vec::new()).chain(layout.addresses.iter().cloned());
        let peers = (0..).zip(addresses).filter(|(part, _)| *part != own);
        let key = UnboundKey::new(&CHACHA20_POLY1305, &layout.key).expect("the key has 32 bytes");
        Ok(Self {
            socket: Arc::new(socket),
            cipher: LessSafeKey::new(key),
            own,
            peers: peers
                .map(|(part, addresses)| (part, Peer { addresses, ..Peer::default() }))
                .collect(),
            dropped: 0,
            next_greeting: Instant::now(),
        })
    }

    /// Sends a frame to a part. Returns `false` if the kernel did not take it.
    pub(in crate::packets) fn send(&mut self, part: u16, label: Label, frame: &[u8]) -> bool {
        let Some(peer) = self.peers.get_mut(&part) else { return false };
        peer.sent += 1;
        let mut nonce = [0; NONCE_BYTES];
        nonce[..2].copy_from_slice(&self.own.to_be_bytes());
        nonce[2..4].copy_from_slice(&part.to_be_bytes());
        nonce[4..].copy_from_slice(&peer.sent.to_be_bytes());
        let mut datagram = [&nonce[..], &label.bytes(), frame].concat();
        let nonce = Nonce::assume_unique_for_key(nonce);
        let text = &mut datagram[NONCE_BYTES..];
        let Ok(tag) = self.cipher.seal_in_place_separate_tag(nonce, Aad::empty(), text) else {
            return false;
        };
        datagram.extend_from_slice(tag.as_ref());
        // Send to every address that the peer may have. `any` would stop at the first success.
        peer.addresses.iter().filter(|to| self.socket.send_to(&datagram, to).is_ok()).count() > 0
    }

    /// Opens a datagram that has come from `source`, and returns its frame. `None` if it is dropped.
    pub(in crate::packets) fn open<'a>(
        &mut self,
        datagram: &'a mut [u8],
        source: SocketAddr,
        now: Instant,
    ) -> Option<(Label, &'a [u8])> {
        let opened = self.try_open(datagram, source, now);
        self.dropped += u64::from(opened.is_none());
        opened
    }

    /// Checks and decrypts a datagram in place, and remembers `source` as the address of its sender. Returns its
    /// label and its frame, or `None` if it must be dropped.
    fn try_open<'a>(
        &mut self,
        datagram: &'a mut [u8],
        source: SocketAddr,
        now: Instant,
    ) -> Option<(Label, &'a [u8])> {
        let (&mut nonce, sealed) = datagram.split_first_chunk_mut::<NONCE_BYTES>()?;
        let [sender_high, sender_low, receiver_high, receiver_low, number @ ..] = nonce;
        let is_for_us = u16::from_be_bytes([receiver_high, receiver_low]) == self.own;
        if !is_for_us {
            return None;
        }

        let peer = self.peers.get_mut(&u16::from_be_bytes([sender_high, sender_low]))?;
        let nonce = Nonce::assume_unique_for_key(nonce);
        let text = self.cipher.open_in_place(nonce, Aad::empty(), sealed).ok()?;
        if !peer.is_new(u64::from_be_bytes(number)) {
            return None;
        }

        // A peer that is heard for the first time is greeted at once.
        let is_first_contact = peer.heard.replace(now).is_none();
        if is_first_contact {
            self.next_greeting = now;
        }

        peer.addresses.clear();
        peer.addresses.push(source);
        let (label, frame) = text.split_first_chunk()?;
        Some((Label::parse(*label)?, frame))
    }

    /// Greets the other parts if that is due, and returns when it is due next.
    pub(in crate::packets) fn greet(&mut self, now: Instant) -> Instant {
        if now >= self.next_greeting {
            self.next_greeting = now + GREETING_INTERVAL;
            for part in Vec::from_iter(self.peers.keys().copied()) {
                self.send(part, Label::Greeting, &[0; FRAME_BYTES]);
            }
        }
        self.next_greeting
    }

    pub(super) fn reception(&self, now: Instant) -> Reception {
        let silence = |peer: &Peer| peer.heard.map(|heard| now.saturating_duration_since(heard));
        let silences = self.peers.iter().map(|(part, peer)| (*part, silence(peer))).collect();
        Reception { part: self.own, silences, dropped: self.dropped }
    }
}
