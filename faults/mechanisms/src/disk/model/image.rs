//! The files of a folder as a value. Holes and zeros cost neither time nor memory, because a store may map terabytes.

use super::content::{Content, PAGE};
use faults::disk::Confined;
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
        let mut hash = Fnv1a(Fnv1a::OFFSET_BASIS);
        for (path, content) in &self.0 {
            hash.add_bytes(path.as_bytes());
            // A directory has no content, and `u64::MAX` stands for its size.
            let size = content.as_ref().map_or(u64::MAX, Content::size);
            hash.add_bytes(&size.to_le_bytes());
            let Some(content) = content else { continue };
            let mut end = 0;
            for (offset, bytes) in blocks(content) {
                hash.add_zeros(offset - end);
                hash.add_bytes(&bytes);
                end = offset + bytes.len() as u64;
            }
            hash.add_zeros(size - end);
        }
        hash.0
    }
}

/// A 64-bit FNV-1a hash that takes long runs of zeros quickly.
struct Fnv1a(u64);

impl Fnv1a {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;

    fn add_bytes(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(Self::PRIME);
        }
    }

    /// A zero byte only multiplies the hash by the prime, so many zeros multiply it by a power.
    fn add_zeros(&mut self, count: u64) {
        // The count is split because an exponent has 32 bits.
        let high_factor = Self::PRIME.wrapping_pow(1 << 16).wrapping_pow((count >> 16) as u32);
        let low_factor = Self::PRIME.wrapping_pow(count as u32 & 0xffff);
        self.0 = self.0.wrapping_mul(high_factor).wrapping_mul(low_factor);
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
            // No data follows.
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
