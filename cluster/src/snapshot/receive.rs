//! Receives a snapshot: stores the bytes, verifies the whole file, and renames it into place.
//!
//! The received bytes are those of the sender's file. They are read back and decoded on a separate
//! thread before the file gets its final name. The driver only has to replace the state machine.
//!
//! If a transfer is interrupted, the partial file remains, and its name identifies the snapshot and
//! its checksum. When the same snapshot is offered again, the transfer resumes from there, even
//! after a restart. If a power failure has corrupted the partial file, the final verification
//! fails, and the transfer starts over.
//!
//! After a disk error, the partial file is removed, because its space may be needed. If the process
//! ends before the removal, the file may exist only in the page cache, and a later sync would not
//! write it to disk. Partial files are therefore rewritten after a restart. Only one partial
//! snapshot is kept at a time.

use std::io;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::writer::FileWriter;
use super::{Offer, SnapshotError, SnapshotFiles, file};
use crate::kv::Store;
use crate::raft::Snapshot;

/// How many bytes of a partially received snapshot to rewrite at a time.
const RENEW_BYTES: usize = 1 << 18;

impl SnapshotFiles {
    /// Returns how many bytes of this snapshot have already arrived. Removes the partial files of
    /// other snapshots.
    ///
    /// # Errors
    /// Returns an error if the disk fails.
    pub(crate) fn received_bytes(&self, offer: &Offer) -> Result<u64, SnapshotError> {
        let wanted = file::incoming_name(offer);
        let look = || {
            let names = self.disk.names()?;
            let is_other =
                |name: &&String| file::incoming_position(name).is_some() && **name != wanted;
            names.iter().filter(is_other).try_for_each(|name| self.disk.remove(name))?;
            if names.contains(&wanted) { self.disk.length(&wanted) } else { Ok(0) }
        };
        look().map_err(|e| self.failed("look at", &wanted, e))
    }

    /// Rewrites partially received snapshots, so that the next sync makes them durable. A file that
    /// cannot be rewritten is removed.
    pub(super) fn renew_parts(&self) -> Result<(), SnapshotError> {
        let names = self.disk.names().map_err(|e| self.failed("list", "the data directory", e))?;
        for name in names.iter().filter(|name| file::incoming_position(name).is_some()) {
            let renewed = self.renew(name).or_else(|_| self.disk.remove(name));
            renewed.map_err(|e| self.failed("remove", name, e))?;
        }
        Ok(())
    }

    /// Overwrites a file with its own bytes, so that the next sync writes all of them to disk.
    fn renew(&self, name: &str) -> io::Result<()> {
        let mut reader = self.disk.reader(name, 0)?;
        let mut writer = FileWriter::resume(&*self.disk, name, 0)?;
        let mut buffer = vec![0; RENEW_BYTES];
        loop {
            match reader.read(&mut buffer)? {
                0 => return Ok(()),
                length => writer.append(&buffer[..length])?,
            }
        }
    }

    /// Creates the error for a transfer that resumes at byte `begins` when only `arrived` bytes
    /// were received. The partial file is kept.
    pub(crate) fn gap_error(&self, offer: &Offer, begins: u64, arrived: u64) -> SnapshotError {
        let message = format!("received {arrived} bytes, but the next chunk starts at {begins}");
        self.failed("resume", &file::incoming_name(offer), io::Error::other(message))
    }

    /// Receives the chunks of a snapshot until the channel is closed. The first chunk must follow
    /// the part that has already [arrived](SnapshotFiles::received_bytes). Returns the content of
    /// the snapshot once it is durable. This function blocks, and only one call may run at a time.
    ///
    /// # Errors
    /// Returns an error if the transfer was interrupted, the data is not the offered snapshot, or
    /// the disk fails.
    pub(crate) fn receive(
        &self,
        offer: Offer,
        chunks: mpsc::Receiver<Bytes>,
    ) -> Result<(Snapshot, Store), SnapshotError> {
        let name = file::incoming_name(&offer);
        let file_size = self.write_chunks(&offer, chunks);
        // The partial file stays, so that the next transfer can resume.
        if matches!(file_size, Ok(written) if written < offer.size) {
            return Err(self.failed("write", &name, io::Error::other("the transfer broke off")));
        }
        let received = file_size.and_then(|_| self.verify_and_install(&name, &offer));
        if received.is_err() {
            // If the file cannot be removed now, the next snapshot removes it.
            drop(self.disk.remove(&name));
        }
        received
    }

    /// Checks that the file `name` holds the offered snapshot, and gives it its final name.
    fn verify_and_install(
        &self,
        name: &str,
        offer: &Offer,
    ) -> Result<(Snapshot, Store), SnapshotError> {
        let (snapshot, store) = self.read(name)?;
        if snapshot.last != offer.last {
            let message = format!("{} was offered, but {} arrived", offer.last, snapshot.last);
            return Err(self.damaged(name, message));
        }
        self.install(name, offer.last).map_err(|e| self.failed("rename", name, e))?;
        Ok((snapshot, store))
    }

    /// Writes the chunks to the file. Returns the size of the file, which is then durable.
    fn write_chunks(
        &self,
        offer: &Offer,
        mut chunks: mpsc::Receiver<Bytes>,
    ) -> Result<u64, SnapshotError> {
        let name = file::incoming_name(offer);
        let failed = |error| self.failed("write", &name, error);
        let mut writer = match self.received_bytes(offer)? {
            0 => FileWriter::create(&*self.disk, &name),
            arrived => FileWriter::resume(&*self.disk, &name, arrived),
        }
        .map_err(failed)?;
        while let Some(chunk) = chunks.blocking_recv() {
            if writer.written() + chunk.len() as u64 > offer.size {
                return Err(failed(io::Error::other("more came than was offered")));
            }
            writer.append(&chunk).map_err(failed)?;
        }
        let written = writer.finish().map_err(failed)?;
        self.disk.sync().map_err(failed)?;
        Ok(written)
    }
}
