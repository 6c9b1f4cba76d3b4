//! Encodes and decodes FUSE messages, version 7.31, in the machine's byte order (`linux/fuse.h`).
//!
//! A request consists of a header, the operation's arguments, and NUL-terminated names. A reply consists of a header
//! and the operation's result. The encoding knows nothing about files.
//!
//! `requests` and `xattrs` say what each request does to the model.

pub(super) mod requests;
pub(super) mod xattrs;

use super::model::metadata::{Stat, Times};
use nix::errno::Errno;
use nix::libc::{S_IFDIR, S_IFMT};

/// The supported protocol version.
const MAJOR: u32 = 7;
const MINOR: u32 = 31;
/// The size limit of one read or write, in bytes.
pub(crate) const WRITE_LIMIT_BYTES: usize = 1 << 20;
/// The size of a buffer that can hold any request.
pub(crate) const REQUEST_LIMIT_BYTES: usize = WRITE_LIMIT_BYTES + 4096;
const HEADER_BYTES: usize = 40;
/// The kernel features to enable: writes of more than one page, requests of more than 32 pages, and that the disk clears
/// setuid bits. Without the last one, the kernel asks for an extended attribute before every write.
const WANTED_FEATURES: u32 = 1 << 5 | 1 << 22 | 1 << 28;
/// How long the kernel may cache the attributes of a directory. It needs them for every step of every path.
const DIRECTORY_CACHE_NS: u32 = 20_000_000;
/// The same for a file. Some servers ask for the size of a file at every request. Only a power loss changes attributes
/// behind the kernel's back. No file is open then, and the next lookup replaces the attributes.
const FILE_CACHE_NS: u32 = 900_000_000;

/// The FUSE opcodes.
pub(crate) mod op {
    pub(crate) const LOOKUP: u32 = 1;
    pub(crate) const FORGET: u32 = 2;
    pub(crate) const GETATTR: u32 = 3;
    pub(crate) const SETATTR: u32 = 4;
    pub(crate) const READLINK: u32 = 5;
    pub(crate) const SYMLINK: u32 = 6;
    pub(crate) const MKNOD: u32 = 8;
    pub(crate) const MKDIR: u32 = 9;
    pub(crate) const UNLINK: u32 = 10;
    pub(crate) const RMDIR: u32 = 11;
    pub(crate) const RENAME: u32 = 12;
    pub(crate) const LINK: u32 = 13;
    pub(crate) const OPEN: u32 = 14;
    pub(crate) const READ: u32 = 15;
    pub(crate) const WRITE: u32 = 16;
    pub(crate) const STATFS: u32 = 17;
    pub(crate) const RELEASE: u32 = 18;
    pub(crate) const FSYNC: u32 = 20;
    pub(crate) const SETXATTR: u32 = 21;
    pub(crate) const GETXATTR: u32 = 22;
    pub(crate) const LISTXATTR: u32 = 23;
    pub(crate) const REMOVEXATTR: u32 = 24;
    pub(crate) const FLUSH: u32 = 25;
    pub(crate) const INIT: u32 = 26;
    pub(crate) const OPENDIR: u32 = 27;
    pub(crate) const READDIR: u32 = 28;
    pub(crate) const RELEASEDIR: u32 = 29;
    pub(crate) const FSYNCDIR: u32 = 30;
    pub(crate) const CREATE: u32 = 35;
    pub(crate) const INTERRUPT: u32 = 36;
    pub(crate) const DESTROY: u32 = 38;
    pub(crate) const IOCTL: u32 = 39;
    pub(crate) const BATCH_FORGET: u32 = 42;
    pub(crate) const FALLOCATE: u32 = 43;
    pub(crate) const RENAME2: u32 = 45;
    pub(crate) const LSEEK: u32 = 46;
    pub(crate) const TMPFILE: u32 = 51;
}

/// The header of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Header {
    pub(crate) operation: u32,
    pub(crate) unique: u64,
    pub(crate) inode: u64,
    /// The user and the group of the caller.
    pub(crate) user: u32,
    pub(crate) group: u32,
    /// The thread that waits for the reply; 0 for the kernel itself.
    pub(crate) thread: i32,
}

impl Header {
    /// Splits a request into its header and its arguments.
    pub(crate) fn parse(request: &[u8]) -> nix::Result<(Self, Arguments<'_>)> {
        let mut arguments = Arguments(request);
        let mut fields = Arguments(arguments.bytes(HEADER_BYTES)?);
        let _length = fields.u32()?;
        let operation = fields.u32()?;
        let unique = fields.u64()?;
        let inode = fields.u64()?;
        let user = fields.u32()?;
        let group = fields.u32()?;
        let thread = fields.u32()?.cast_signed();
        Ok((Self { operation, unique, inode, user, group, thread }, arguments))
    }
}

/// The arguments that have not been read yet. Reading a missing or malformed argument fails with `EINVAL`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arguments<'a>(&'a [u8]);

impl<'a> Arguments<'a> {
    pub(crate) fn u32(&mut self) -> nix::Result<u32> {
        self.array().map(u32::from_ne_bytes)
    }

    pub(crate) fn u64(&mut self) -> nix::Result<u64> {
        self.array().map(u64::from_ne_bytes)
    }

    fn array<const N: usize>(&mut self) -> nix::Result<[u8; N]> {
        self.bytes(N)?.try_into().map_err(|_| Errno::EINVAL)
    }

    pub(crate) fn bytes(&mut self, length: usize) -> nix::Result<&'a [u8]> {
        self.0.split_off(..length).ok_or(Errno::EINVAL)
    }

    /// Reads a name. Fails with `EILSEQ` unless it is valid UTF-8.
    pub(crate) fn name(&mut self) -> nix::Result<&'a str> {
        let end = self.0.iter().position(|byte| *byte == 0).ok_or(Errno::EINVAL)?;
        std::str::from_utf8(&self.bytes(end + 1)?[..end]).map_err(|_| Errno::EILSEQ)
    }
}

/// Encodes a reply: the result of an operation, or its error.
pub(crate) fn encode_reply(unique: u64, result: Result<Vec<u8>, Errno>) -> Vec<u8> {
    const REPLY_HEADER_BYTES: u32 = 16;
    let (error, body) = match result {
        Ok(body) => (0, body),
        Err(errno) => (-(errno as i32), Vec::new()),
    };
    let mut bytes = Body::default();
    bytes.u32(REPLY_HEADER_BYTES + body.len() as u32).u32(error.cast_unsigned()).u64(unique);
    bytes.0.extend(body);
    bytes.0
}

/// A reply under construction.
#[derive(Default)]
struct Body(Vec<u8>);

impl Body {
    fn u32(&mut self, value: u32) -> &mut Self {
        self.0.extend(value.to_ne_bytes());
        self
    }

    fn u64(&mut self, value: u64) -> &mut Self {
        self.0.extend(value.to_ne_bytes());
        self
    }

    /// Appends a `struct fuse_attr`. It counts space in units of 512 bytes, and ends with the block
    /// size and a word of flags.
    fn attributes(&mut self, stat: Stat) -> &mut Self {
        self.u64(stat.inode).u64(stat.size).u64(stat.taken / 512);
        let Times { accessed, modified, changed } = stat.times;
        self.u64(accessed.as_secs()).u64(modified.as_secs()).u64(changed.as_secs());
        self.u32(accessed.subsec_nanos()).u32(modified.subsec_nanos()).u32(changed.subsec_nanos());
        self.u32(stat.mode).u32(stat.links).u32(stat.user).u32(stat.group);
        self.u32(stat.device).u32(4096).u32(0)
    }
}

/// Returns the reply to `INIT`, the first request. Fails if the kernel speaks an unsupported version.
pub(crate) fn init_reply(mut arguments: Arguments<'_>) -> nix::Result<Vec<u8>> {
    const TIME_GRANULARITY_NS: u32 = 1;
    const UNUSED_FIELDS: usize = 8;
    let major = arguments.u32()?;
    let minor = arguments.u32()?;
    let read_ahead = arguments.u32()?;
    let offered = arguments.u32()?;
    if major != MAJOR || minor < MINOR {
        return Err(Errno::EPROTO);
    }
    let mut body = Body::default();
    body.u32(MAJOR).u32(MINOR).u32(read_ahead).u32(offered & WANTED_FEATURES);
    // Allow 12 background requests, with a congestion threshold of 9.
    body.u32(12 | 9 << 16).u32(WRITE_LIMIT_BYTES as u32).u32(TIME_GRANULARITY_NS);
    let max_pages = (WRITE_LIMIT_BYTES / 4096) as u32;
    body.u32(max_pages);
    for _ in 0..UNUSED_FIELDS {
        body.u32(0);
    }
    Ok(body.0)
}

fn cache_ns(stat: Stat) -> u32 {
    match stat.mode & S_IFMT {
        S_IFDIR => DIRECTORY_CACHE_NS,
        // `lookup_reply` claims a link for such a file.
        _ if stat.links == 0 => 0,
        _ => FILE_CACHE_NS,
    }
}

/// Returns the reply to a lookup. The kernel may not cache the name, so a power loss is visible at once.
pub(crate) fn lookup_reply(stat: Stat) -> Vec<u8> {
    let mut body = Body::default();
    // The zeros are the generation, the seconds of both cache times, and the name's nanoseconds.
    body.u64(stat.inode).u64(0).u64(0).u64(0).u32(0).u32(cache_ns(stat));
    // The kernel expects one link even of a new temporary file.
    body.attributes(Stat { links: stat.links.max(1), ..stat });
    body.0
}

/// Returns the reply to a request for attributes.
pub(crate) fn attributes_reply(stat: Stat) -> Vec<u8> {
    let mut body = Body::default();
    body.u64(0).u32(cache_ns(stat)).u32(0).attributes(stat);
    body.0
}

/// Returns the reply to an open. It makes the kernel drop its cached content of the file.
pub(crate) fn open_reply(handle: u64) -> Vec<u8> {
    let mut body = Body::default();
    body.u64(handle).u32(0).u32(0);
    body.0
}

/// Returns the reply to a write, or to a question for the size of extended attributes.
pub(crate) fn size_reply(bytes: u32) -> Vec<u8> {
    let mut body = Body::default();
    body.u32(bytes).u32(0);
    body.0
}

/// A name in a directory, with its inode and its mode.
pub(crate) type DirectoryEntry = (String, u64, u32);

/// Returns the reply to a directory listing: as many entries as fit in `limit` bytes, starting at index `from`.
pub(crate) fn directory_reply(all: &[DirectoryEntry], from: u64, limit: usize) -> Vec<u8> {
    const ENTRY_HEADER_BYTES: usize = 24;
    let mut body = Body::default();
    let from = usize::try_from(from).unwrap_or(usize::MAX);
    for (place, (name, inode, mode)) in all.iter().enumerate().skip(from) {
        let size = (ENTRY_HEADER_BYTES + name.len()).next_multiple_of(8);
        let end = body.0.len() + size;
        if end > limit {
            break;
        }
        let next_offset = place as u64 + 1;
        // The type of a directory entry (`DT_*`) is bits 12 to 15 of the mode.
        let file_type = mode >> 12;
        body.u64(*inode).u64(next_offset).u32(name.len() as u32).u32(file_type);
        body.0.extend(name.as_bytes());
        body.0.resize(end, 0);
    }
    body.0
}

/// Returns the reply to a request for file system statistics. Both parameters are in bytes.
pub(crate) fn statfs_reply(capacity: u64, taken: u64) -> Vec<u8> {
    const BLOCK_BYTES: u32 = 4096;
    const INODES: u64 = 1 << 20;
    const LONGEST_NAME: u32 = 255;
    const UNUSED_FIELDS: usize = 7;
    let mut body = Body::default();
    let blocks = capacity / u64::from(BLOCK_BYTES);
    let free_blocks = capacity.saturating_sub(taken) / u64::from(BLOCK_BYTES);
    // Blocks: total, free, and free for ordinary users. Inodes: total and free.
    body.u64(blocks).u64(free_blocks).u64(free_blocks).u64(INODES).u64(INODES);
    body.u32(BLOCK_BYTES).u32(LONGEST_NAME).u32(BLOCK_BYTES);
    for _ in 0..UNUSED_FIELDS {
        body.u32(0);
    }
    body.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_have_the_sizes_that_the_kernel_expects() {
        // The sizes are those of the structs in `linux/fuse.h`.
        assert_eq!(lookup_reply(Stat::default()).len(), 128);
        assert_eq!(attributes_reply(Stat::default()).len(), 104);
        assert_eq!(
            (open_reply(0).len(), size_reply(1).len(), statfs_reply(1 << 20, 0).len()),
            (16, 8, 80)
        );

        let mut offer = Body::default();
        offer.u32(7).u32(40).u32(4096).u32(u32::MAX);
        assert_eq!(init_reply(Arguments(&offer.0)).unwrap().len(), 64);
        assert!(
            init_reply(Arguments(&[8, 0, 0, 0, 40, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0])).is_err(),
            "the major version 8 is unknown"
        );

        // An error is a bare header of 16 bytes, with the negated error number.
        let failed = encode_reply(3, Err(Errno::ENOENT));
        assert_eq!((failed.len(), &failed[4..8]), (16, &(-2_i32).to_ne_bytes()[..]));
    }

    #[test]
    fn a_directory_is_read_in_pieces() {
        let all: Vec<_> = (0..10).map(|n| (format!("name-{n}"), n + 2, 0o100_644)).collect();
        let piece = directory_reply(&all, 0, 70);
        assert_eq!(piece.len(), 64, "two entries of 32 bytes");
        assert_eq!(&piece[8..16], &1_u64.to_ne_bytes(), "where to go on");
        assert_eq!(directory_reply(&all, 9, 4096).len(), 32, "only the last entry is left");
        assert!(directory_reply(&all, 10, 4096).is_empty(), "no entry follows the tenth");
    }

    #[test]
    fn what_is_short_is_no_request() {
        assert!(Header::parse(&[0; 39]).is_err(), "a header has 40 bytes");
        let (_, mut arguments) = Header::parse(&[0; 47]).unwrap();
        assert!(arguments.u64().is_err(), "only 7 bytes follow the header");
        assert!(Arguments(b"name without end").name().is_err(), "a name ends with a zero byte");
        assert!(Arguments(&[0xff, 0]).name().is_err(), "a name must be UTF-8");
    }
}
