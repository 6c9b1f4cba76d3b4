//! The files of a folder as a value. Holes and zeros cost neither time nor memory, because a store may map terabytes.

use super::content::{Content, PAGE};
use crate::disk::Confined;
use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// How many bytes of a file are read at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// All regular files and directories below a folder, with their content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image(BTreeMap<String, Option<Content>>);

impl Image {
    /// Reads a folder from disk.
    ///
    /// # Errors
    /// If a file or directory cannot be read.
    pub fn of(folder: &Path) -> std::io::Result<Self> {
        let mut image = Self::default();
        let mut next = vec![(String::new(), folder.to_owned())];
        while let Some((path, folder)) = next.pop() {
            for entry in std::fs::read_dir(folder)? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                let path = if path.is_empty() { name } else { format!("{path}/{name}") };
                if entry.file_type()?.is_dir() {
                    image.directory(path.clone());
                    next.push((path, entry.path()));
                } else if entry.file_type()?.is_file() {
                    image.add_content(path, &read_sparse(&File::open(entry.path())?)?);
                }
            }
        }
        Ok(image)
    }

    /// Writes all files and directories into a folder.
    ///
    /// # Errors
    /// If a file or directory cannot be written.
    pub fn write(&self, folder: &Path) -> std::io::Result<()> {
        // Paths are sorted, so a directory is created before its content.
        for (path, content) in &self.0 {
            let place = Confined::new(folder, 0).join(path);
            match content {
                Some(content) => write_sparse(&place.create()?, content)?,
                None => drop(place.create_folder()?),
            }
        }
        Ok(())
    }

    /// Adds a directory.
    pub fn directory(&mut self, path: String) {
        self.0.insert(path, None);
    }

    /// Adds a file.
    pub fn file(&mut self, path: String, bytes: Vec<u8>) {
        let mut content = Content::default();
        content.write(0, &bytes);
        self.add_content(path, &content);
    }

    pub(crate) fn add_content(&mut self, path: String, content: &Content) {
        self.0.insert(path, Some(content.without_zeros()));
    }

    /// Returns a 64-bit hash of the image (FNV-1a). Collisions are very unlikely.
    #[must_use]
    pub fn digest(&self) -> u64 {
        // The prime and the offset basis of FNV-1a.
        const PRIME: u64 = 0x0100_0000_01b3;
        let mut digest = 0xcbf2_9ce4_8422_2325_u64;
        let mut hash_zeros_then_bytes = |zeros: u64, bytes: &[u8]| {
            // A zero byte only multiplies the digest. The count is split because an exponent has 32 bits.
            let high_factor = PRIME.wrapping_pow(1 << 16).wrapping_pow((zeros >> 16) as u32);
            let low_factor = PRIME.wrapping_pow(zeros as u32 & 0xffff);
            digest = digest.wrapping_mul(high_factor).wrapping_mul(low_factor);
            for &byte in bytes {
                digest = (digest ^ u64::from(byte)).wrapping_mul(PRIME);
            }
        };
        for (path, content) in &self.0 {
            hash_zeros_then_bytes(0, path.as_bytes());
            // A directory has no content, and `u64::MAX` stands for its size.
            hash_zeros_then_bytes(
                0,
                &content.as_ref().map_or(u64::MAX, Content::size).to_le_bytes(),
            );
            let Some(content) = content else { continue };
            let mut end = 0;
            for (offset, bytes) in blocks(content) {
                hash_zeros_then_bytes(offset - end, &bytes);
                end = offset + bytes.len() as u64;
            }
            hash_zeros_then_bytes(content.size() - end, &[]);
        }
        digest
    }
}

/// Returns the parts of a file that are no holes, in ascending order. Moves the position of the file.
///
/// # Errors
/// If the file is not seekable.
pub fn data_ranges(file: &File) -> std::io::Result<Vec<Range<u64>>> {
    let mut ranges = Vec::new();
    let mut end = 0;
    loop {
        let start = match lseek(file, end, Whence::SeekData) {
            Err(Errno::ENXIO) => return Ok(ranges),
            start => start?,
        };
        end = lseek(file, start, Whence::SeekHole)?;
        ranges.push(start as u64..end as u64);
    }
}

/// Returns the offset and the bytes of each page.
fn blocks(content: &Content) -> impl Iterator<Item = (u64, Vec<u8>)> + '_ {
    let offsets = content.page_numbers().map(|page| page * PAGE as u64);
    offsets.map(|offset| (offset, content.read(offset, PAGE)))
}

fn read_sparse(file: &File) -> std::io::Result<Content> {
    let mut content = Content::default();
    for range in data_ranges(file)? {
        for offset in range.clone().step_by(CHUNK_BYTES) {
            let mut bytes = vec![0; (range.end - offset).min(CHUNK_BYTES as u64) as usize];
            file.read_exact_at(&mut bytes, offset)?;
            content.write(offset, &bytes);
        }
    }
    content.resize(file.metadata()?.len());
    Ok(content)
}

fn write_sparse(file: &File, content: &Content) -> std::io::Result<()> {
    file.set_len(content.size())?;
    blocks(content).try_for_each(|(offset, bytes)| file.write_all_at(&bytes, offset))
}
