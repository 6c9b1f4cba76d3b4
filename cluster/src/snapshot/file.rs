//! The format of a snapshot file.
//!
//! ```text
//! file    = header block* trailer           file name snapshot-<index>-<term>, twenty digits each
//! header  = "RAFTSNAP" format:u32 length:u32 body(length) crc:u32
//! body    = cluster:u64 index:u64 term:u64 configuration       see `members`
//! block   = length:u32 crc:u32 bytes(length)          not empty; what is in it: `kv/export.rs`
//! trailer = 0:u32 crc:u32 blocks:u64
//! ```
//!
//! Numbers are little-endian. The CRC32C of a block covers all blocks up to it, which detects
//! missing, repeated and reordered blocks. The CRC32C in the trailer also covers the number of
//! blocks. Every byte of the file is covered by a checksum or has a fixed value. The configuration
//! is the one as of the snapshot, not the current one.

use std::io::{self, Read};
use std::sync::Arc;

use crate::encoding::{put_field, put_length, put_numbers, take_number, u32_at};
use crate::kv::BLOCK_MAX;
use crate::members;
use crate::raft::{Position, Snapshot};

const MAGIC: &[u8; 8] = b"RAFTSNAP";
/// The version of this format. Version 1 has the same structure, but its blocks contain fewer kinds
/// of records.
const FORMAT: u32 = 2;
/// The size of the trailer in bytes.
pub(super) const TRAILER: u64 = 16;
/// The maximum size of the header's body in bytes. Even very large clusters need far less.
const BODY_MAX: usize = 1 << 20;

/// The content of a header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SnapshotHeader {
    pub(super) cluster: u64,
    pub(super) snapshot: Snapshot,
}

/// The description of a snapshot that a sender offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offer {
    /// The last position that the snapshot covers.
    pub(crate) last: Position,
    /// The size of the file in bytes.
    pub(crate) size: u64,
    /// The checksum of all blocks.
    pub(crate) crc: u32,
}

/// Returns the name of the snapshot file whose last entry is `last`.
pub(super) fn name(last: Position) -> String {
    format!("snapshot-{:020}-{:020}", last.index, last.term)
}

/// Parses a snapshot's last position from its file name. Returns `None` for other files.
pub(super) fn position(name: &str) -> Option<Position> {
    let (index, term) = name.strip_prefix("snapshot-")?.split_once('-')?;
    Some(Position { index: index.parse().ok()?, term: term.parse().ok()? })
}

impl SnapshotHeader {
    /// Encodes the header.
    pub(super) fn encode(&self) -> Vec<u8> {
        let Snapshot { last, configuration } = &self.snapshot;
        let mut body = Vec::new();
        put_numbers(&mut body, &[self.cluster, last.index, last.term]);
        body.extend_from_slice(&members::encode(configuration));
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&FORMAT.to_le_bytes());
        put_field(&mut bytes, &body);
        let crc = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    fn read(reader: &mut dyn Read) -> io::Result<SnapshotHeader> {
        /// The size of the magic, the format and the length, which precede the body.
        const PREFIX: usize = 16;
        const CRC: usize = 4;

        let mut bytes = vec![0; PREFIX];
        reader.read_exact(&mut bytes)?;
        if &bytes[..8] != MAGIC {
            return Err(damage("it does not start with RAFTSNAP"));
        }

        let format = u32_at(&bytes, 8);
        let length = u32_at(&bytes, 12) as usize;
        if length > BODY_MAX {
            return Err(damage("its header is too long"));
        }

        bytes.resize(PREFIX + length + CRC, 0);
        reader.read_exact(&mut bytes[PREFIX..])?;
        let (covered, crc) = bytes.split_at(PREFIX + length);
        if crc32c::crc32c(covered) != u32_at(crc, 0) {
            return Err(damage("the checksum of its header is wrong"));
        }

        // Format 1 has the same structure, with fewer kinds of records.
        if ![1, FORMAT].contains(&format) {
            let message = format!("it has format {format}; this program reads {FORMAT}");
            return Err(damage(message));
        }
        SnapshotHeader::decode(&covered[PREFIX..]).ok_or_else(|| damage("its header is not valid"))
    }

    fn decode(mut body: &[u8]) -> Option<SnapshotHeader> {
        let input = &mut body;
        let [cluster, index, term] =
            [take_number(input)?, take_number(input)?, take_number(input)?];
        let configuration = Arc::new(members::decode(input)?);
        let snapshot = Snapshot { last: Position { index, term }, configuration };
        Some(SnapshotHeader { cluster, snapshot })
    }
}

/// Returns the file name for a partially received snapshot.
pub(super) fn incoming_name(offer: &Offer) -> String {
    let Offer { last, size, crc } = offer;
    format!("incoming-{:020}-{:020}-{size:020}-{crc:08x}", last.index, last.term)
}

/// Parses a partial snapshot's last position from its file name. Returns `None` for other files.
pub(super) fn incoming_position(name: &str) -> Option<Position> {
    let mut fields = name.strip_prefix("incoming-")?.split('-');
    Some(Position { index: fields.next()?.parse().ok()?, term: fields.next()?.parse().ok()? })
}

/// Reads the checksum from the trailer. It covers all blocks of the file.
pub(super) fn final_checksum(mut end: impl Read) -> io::Result<u32> {
    let mut trailer = [0; TRAILER as usize];
    end.read_exact(&mut trailer)?;
    Ok(u32_at(&trailer, 4))
}

/// The running checksum of the blocks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Checksum {
    crc: u32,
    blocks: u64,
}

impl Checksum {
    /// Encodes the next block.
    pub(super) fn block(&mut self, block: &[u8]) -> Vec<u8> {
        self.add(block);
        let mut bytes = Vec::with_capacity(8 + block.len());
        put_length(&mut bytes, block.len());
        bytes.extend_from_slice(&self.crc.to_le_bytes());
        bytes.extend_from_slice(block);
        bytes
    }

    /// Encodes the trailer.
    pub(super) fn trailer(self) -> [u8; 16] {
        let count = self.blocks.to_le_bytes();
        let mut bytes = [0; 16];
        bytes[4..8].copy_from_slice(&crc32c::crc32c_append(self.crc, &count).to_le_bytes());
        bytes[8..].copy_from_slice(&count);
        bytes
    }

    fn add(&mut self, block: &[u8]) {
        self.crc = crc32c::crc32c_append(self.crc, block);
        self.blocks += 1;
    }
}

/// Reads the header and returns the blocks. Corruption is reported as `InvalidData` or
/// `UnexpectedEof`.
pub(super) fn open(reader: Box<dyn Read + Send>) -> io::Result<(SnapshotHeader, BlockReader)> {
    let mut reader: Box<dyn Read + Send> = Box::new(io::BufReader::with_capacity(1 << 18, reader));
    let head = SnapshotHeader::read(&mut reader)?;
    Ok((head, BlockReader { reader, checksum: Checksum::default(), is_over: false }))
}

/// The blocks of a file. If the file is damaged, the last item is an error.
pub(super) struct BlockReader {
    reader: Box<dyn Read + Send>,
    checksum: Checksum,
    is_over: bool,
}

impl BlockReader {
    /// Reads and verifies the next block. Returns `None` after an intact trailer.
    fn step(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut head = [0; 8];
        self.reader.read_exact(&mut head)?;
        let length = u32_at(&head, 0) as usize;
        let crc = u32_at(&head, 4);

        if length == 0 {
            // No block is empty, so this is the start of the trailer.
            let mut trailer = [0; 16];
            trailer[..8].copy_from_slice(&head);
            self.reader.read_exact(&mut trailer[8..])?;
            let is_end = self.reader.read(&mut [0])? == 0;
            let is_whole = is_end && trailer == self.checksum.trailer();
            return if is_whole { Ok(None) } else { Err(damage("its end is not as written")) };
        }

        if length > BLOCK_MAX {
            return Err(damage(format!("block {} is too long", self.checksum.blocks + 1)));
        }
        let mut block = vec![0; length];
        self.reader.read_exact(&mut block)?;
        self.checksum.add(&block);
        if self.checksum.crc != crc {
            return Err(damage(format!("the checksum of block {} is wrong", self.checksum.blocks)));
        }
        Ok(Some(block))
    }
}

impl Iterator for BlockReader {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<io::Result<Vec<u8>>> {
        if self.is_over {
            return None;
        }
        let step = self.step().transpose();
        self.is_over = !matches!(step, Some(Ok(_)));
        step
    }
}

fn damage(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}
