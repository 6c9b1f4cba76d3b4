//! Writes the packets of the switch to a pcapng file.
//!
//! Each packet is written once, when it leaves the switch, so a held packet does not look like a retransmission. Its
//! interface says what became of it. A thread of its own writes the file, and the switch never waits for it.
//!
//! No library is used, because only four kinds of block are needed.

use super::table::Table;
use super::{frame, host_name};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

/// The largest size of a capture.
pub const CAPTURE_LIMIT_BYTES: usize = 256 << 20;
/// How many packets may wait for the disk. With packets of 64 KiB, they take as much memory as a full capture.
const QUEUE: usize = 4096;
const INTERFACES: [&str; 4] = ["delivered", "held", "dropped", "forged"];
const SECTION: u32 = 0x0a0d_0d0a;
const INTERFACE: u32 = 1;
const NAMES: u32 = 4;
const PACKET: u32 = 6;
/// The codes of a packet's comment, of an interface's name, and of the record that names an IPv4 address.
const COMMENT_OPTION: u32 = 1;
const NAME_OPTION: u32 = 2;
const IPV4_RECORD: u32 = 1;
/// The link type of packets that begin with their IP header.
const RAW_IP: u32 = 101;

/// How a packet has left the switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Delivered,
    /// The packet was delivered after its link had held it since this time.
    Released(Instant),
    /// The packet was dropped for this reason.
    Dropped(&'static str),
    /// The switch itself has made the packet, in the name of its sender.
    Forged,
}

/// What a capture has and lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CaptureTotals {
    /// The packets that are missing because the disk was too slow.
    pub missed: u64,
    /// When the file reached its limit, if it did.
    pub full: Option<Instant>,
}

/// A capture in progress.
#[derive(Debug)]
pub(super) struct Capture {
    blocks: SyncSender<Vec<u8>>,
    writer: JoinHandle<io::Result<()>>,
    /// One moment on the steady clock, and since 1970.
    origin: (Instant, Duration),
    room_bytes: usize,
    totals: CaptureTotals,
}

impl Capture {
    pub(super) fn start(mut file: File, table: &Table, limit_bytes: usize) -> io::Result<Self> {
        let head = head(table);
        file.write_all(&head)?;
        let (blocks, queue) = sync_channel(QUEUE);
        let writer = std::thread::Builder::new().name("capture".to_owned());
        let writer = writer.spawn(move || write(file, &queue))?;
        let origin = (Instant::now(), SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
        let room_bytes = limit_bytes.saturating_sub(head.len());
        Ok(Self { blocks, writer, origin, room_bytes, totals: CaptureTotals::default() })
    }

    /// Queues the IPv4 packet of a frame for the file, unless the file or the queue is full.
    pub(super) fn add(&mut self, now: Instant, frame: &[u8], fate: Fate) {
        if self.totals.full.is_some() {
            return;
        }
        let Some(packet) = frame::ip_packet(frame) else { return };

        // The interface is an index into `INTERFACES`.
        let (interface, comment) = match fate {
            Fate::Delivered => (0, None),
            Fate::Released(since) => {
                (1, Some(format!("held for {} ms", (now - since).as_millis())))
            }
            Fate::Dropped(why) => (2, Some(format!("dropped: {why}"))),
            Fate::Forged => (3, None),
        };

        let (start, start_since_epoch) = self.origin;
        let micros = (start_since_epoch + now.saturating_duration_since(start)).as_micros();
        let length = packet.len() as u32;
        let mut body = words(&[interface, (micros >> 32) as u32, micros as u32, length, length]);
        body.extend(packet);
        let block = block(PACKET, body, comment.map(|text| (COMMENT_OPTION, text.into_bytes())));

        let size = block.len();
        if size > self.room_bytes {
            self.totals.full = Some(now);
        } else if self.blocks.try_send(block).is_ok() {
            self.room_bytes -= size;
        } else {
            self.totals.missed += 1;
        }
    }

    /// Waits until the queued packets are written.
    pub(super) fn finish(self) -> io::Result<CaptureTotals> {
        drop(self.blocks);
        self.writer.join().map_err(|_| io::Error::other("its thread has panicked"))??;
        Ok(self.totals)
    }
}

fn write(file: File, queue: &Receiver<Vec<u8>>) -> io::Result<()> {
    // The buffer is only written as a whole, so the file of a killed run ends with a whole block.
    let mut file = BufWriter::with_capacity(256 << 10, file);
    while let Ok(block) = queue.recv() {
        [block].into_iter().chain(queue.try_iter()).try_for_each(|block| file.write_all(&block))?;
        file.flush()?;
    }
    Ok(())
}

/// Returns the blocks before the first packet: the section, the interfaces, and the names of the hosts.
fn head(table: &Table) -> Vec<u8> {
    // The byte order, version 1.0, and an unknown length.
    let section = block(SECTION, words(&[0x1a2b_3c4d, 1, u32::MAX, u32::MAX]), None);
    let interfaces = INTERFACES
        .map(|name| block(INTERFACE, words(&[RAW_IP, 0]), Some((NAME_OPTION, name.into()))));
    let names = table.interfaces.iter().map(|(address, interface)| {
        (IPV4_RECORD, [&address.octets()[..], host_name(interface.host).as_bytes(), &[0]].concat())
    });
    [section, interfaces.concat(), block(NAMES, Vec::new(), names)].concat()
}

/// Returns a block. Its options, like the records of names, consist of a code and a value.
fn block(
    kind: u32,
    mut body: Vec<u8>,
    options: impl IntoIterator<Item = (u32, Vec<u8>)>,
) -> Vec<u8> {
    let pad = |body: &mut Vec<u8>| body.resize(body.len().next_multiple_of(4), 0);
    pad(&mut body);
    let plain = body.len();
    for (code, value) in options {
        body.extend(words(&[code | (value.len() as u32) << 16]));
        body.extend(value);
        pad(&mut body);
    }
    if body.len() > plain {
        // An empty option ends the list.
        body.extend([0; 4]);
    }
    // The length includes the three words around the body.
    let length = body.len() as u32 + 12;
    [words(&[kind, length]), body, words(&[length])].concat()
}

fn words(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

/// Returns the interface and the bytes of each packet in a capture.
#[cfg(test)]
pub(super) fn packets(mut file: &[u8]) -> Vec<(&'static str, &[u8])> {
    let word = |bytes: &[u8], at: usize| u32::from_le_bytes(*bytes[at..].first_chunk().unwrap());
    let mut packets = Vec::new();
    while !file.is_empty() {
        let (block, rest) = file.split_at(word(file, 4) as usize);
        assert_eq!(word(block, block.len() - 4) as usize, block.len());
        if word(block, 0) == PACKET {
            // A packet block has its interface at byte 8, its captured length at 20 and its data at 28.
            packets.push((
                INTERFACES[word(block, 8) as usize],
                &block[28..][..word(block, 20) as usize],
            ));
        }
        file = rest;
    }
    packets
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[test]
    fn a_capture_ends_at_its_limit_with_a_whole_packet() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut capture =
            Capture::start(file.reopen().unwrap(), &Table::numbered(&[]), 1000).unwrap();
        let frame = frame::ip_frame(Ipv4Addr::LOCALHOST, Ipv4Addr::LOCALHOST, 17, &[7; 201]);

        (0..9).for_each(|_| capture.add(Instant::now(), &frame, Fate::Delivered));
        assert!(capture.finish().unwrap().full.is_some());

        let bytes = std::fs::read(file.path()).unwrap();
        assert_eq!(
            packets(&bytes),
            [("delivered", frame::ip_packet(&frame).unwrap()); 3],
            "three of the nine packets fit into 1000 bytes"
        );
    }
}
