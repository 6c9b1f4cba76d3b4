//! Small files of numbers that are replaced as a whole: `identity` and `founders`.
//!
//! A file is written under another name, synced and renamed, so a crash leaves the old content or
//! the new one.
//!
//! ```text
//! file = magic(8) format:u32 count:u32 head:u64 item* crc:u32      little-endian
//! ```

use std::io;

use crate::node::NodeError;
use crate::wal::{Disk, WalError};

const FORMAT: u32 = 1;

/// The name and layout of a file.
pub(crate) struct RecordFile {
    pub(crate) name: &'static str,
    pub(crate) magic: &'static [u8; 8],
    /// How many `u64` make up one item.
    pub(crate) width: usize,
}

impl RecordFile {
    /// Returns the head and the numbers of all items, or `None` if the file does not exist.
    ///
    /// # Errors
    /// Returns an error if the disk fails or the file is damaged.
    pub(crate) fn read(&self, disk: &dyn Disk) -> Result<Option<(u64, Vec<u64>)>, NodeError> {
        if !disk.names()?.iter().any(|name| name == self.name) {
            return Ok(None);
        }
        let content = self.decode(&disk.read(self.name)?).ok_or_else(|| WalError::Damaged {
            file: format!("{}/{}", disk.place(), self.name),
            offset: 0,
            message: "its content is not valid".to_owned(),
        })?;
        // If the process was killed, the file's final name may exist only in the page cache.
        // Opening the log syncs the directory before the node relies on the content.
        Ok(Some(content))
    }

    /// Durably replaces the file.
    pub(crate) fn write(
        &self,
        disk: &dyn Disk,
        head: u64,
        numbers: impl Iterator<Item = u64>,
    ) -> io::Result<()> {
        let temporary = format!("{}.tmp", self.name);
        let mut file = disk.create_empty(&temporary)?;
        file.write(0, &self.encode(head, &numbers.collect::<Vec<_>>()))?;
        file.sync()?;
        disk.rename(&temporary, self.name)?;
        disk.sync()
    }

    /// Returns the bytes of the file. Each item consists of `self.width` of the `numbers`.
    fn encode(&self, head: u64, numbers: &[u64]) -> Vec<u8> {
        let mut bytes = self.magic.to_vec();
        bytes.extend_from_slice(&FORMAT.to_le_bytes());
        bytes.extend_from_slice(&((numbers.len() / self.width) as u32).to_le_bytes());
        for number in std::iter::once(&head).chain(numbers) {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        let crc = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    fn decode(&self, bytes: &[u8]) -> Option<(u64, Vec<u64>)> {
        const HEADER_BYTES: usize = 16;
        const CHECKSUM_BYTES: usize = 4;
        let body_end = bytes.len().checked_sub(CHECKSUM_BYTES)?;
        let (chunks, _) = bytes.get(HEADER_BYTES..body_end)?.as_chunks();
        let numbers: Vec<u64> = chunks.iter().map(|chunk| u64::from_le_bytes(*chunk)).collect();
        let (head, items) = numbers.split_first()?;
        // Encoding the numbers again checks the magic, the format, the count and the checksum.
        let is_whole = items.len().is_multiple_of(self.width) && self.encode(*head, items) == bytes;
        is_whole.then(|| (*head, items.to_vec()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_any_bit_flipped_or_cut_anywhere_is_refused() {
        let file = RecordFile { name: "pairs", magic: b"RAFTTEST", width: 2 };
        let whole = file.encode(7, &[1, 2, 3, 4]);
        assert_eq!(file.decode(&whole), Some((7, vec![1, 2, 3, 4])));
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            assert_eq!(file.decode(&damaged), None, "{at}");
            assert_eq!(file.decode(&whole[..at]), None, "{at}");
        }
    }
}
