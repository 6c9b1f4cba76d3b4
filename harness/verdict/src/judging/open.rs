//! Opens a file, a pipe or standard input as a stream of bytes that is decompressed and keeps the limits of the check.
//!
//! A history may be read several times, so what comes through a pipe is kept.

use super::limited::{LimitedPipe, LimitedReader, ReadLimits};
use flate2::read::MultiGzDecoder;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Cursor, Error, ErrorKind, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The path that means standard input.
pub const STDIN: &str = "-";

/// How many leading bytes are used to detect the format.
const BEGINNING_BYTES: u64 = 1 << 20;
/// The first bytes of a gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// How much of a pipe is kept. A longer input can be read only once.
const KEPT_BYTES: usize = 64 << 20;

/// The inputs that cannot be opened twice, by their paths.
#[derive(Clone, Debug, Default)]
pub(super) struct Pipes(Arc<Mutex<HashMap<PathBuf, Arc<Mutex<Pipe>>>>>);

#[derive(Debug)]
struct Pipe {
    file: File,
    /// All that has been read. `None` once that is too much.
    kept: Option<Vec<u8>>,
    /// A terminal would wait for more after its end.
    has_ended: bool,
}

impl Pipes {
    /// Returns whether each pipe can be read again from its start.
    pub(super) fn are_whole(&self) -> bool {
        self.0.lock().values().all(|pipe| pipe.lock().kept.is_some())
    }

    /// Returns the pipe at `path`, which is opened the first time.
    fn open(&self, path: &Path) -> io::Result<Arc<Mutex<Pipe>>> {
        let mut pipes = self.0.lock();
        if let Some(pipe) = pipes.get(path) {
            return match pipe.lock().kept {
                Some(_) => Ok(Arc::clone(pipe)),
                None => Err(Error::other("it is too long to be read twice; save it to a file")),
            };
        }
        let file = match path.to_str() {
            Some(STDIN) => io::stdin().as_fd().try_clone_to_owned()?.into(),
            // Without the flag, opening a named pipe waits for its writer.
            _ => File::options().read(true).custom_flags(libc::O_NONBLOCK).open(path)?,
        };
        let pipe = Arc::new(Mutex::new(Pipe { file, kept: Some(Vec::new()), has_ended: false }));
        pipes.insert(path.to_owned(), Arc::clone(&pipe));
        Ok(pipe)
    }
}

/// Reads a pipe from its start: first what is kept, and then the rest.
struct PipeReader<'a> {
    pipe: Arc<Mutex<Pipe>>,
    at: usize,
    limits: &'a ReadLimits<'a>,
}

impl Read for PipeReader<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let Pipe { file, kept, has_ended } = &mut *self.pipe.lock();
        let mut unread = kept.as_ref().map_or(&[][..], |kept| &kept[self.at..]);
        let count = if !unread.is_empty() || *has_ended || bytes.is_empty() {
            unread.read(bytes)?
        } else {
            let count = LimitedPipe { pipe: file, limits: self.limits }.read(bytes)?;
            *has_ended = count == 0;
            kept.take_if(|kept| kept.len() + count > KEPT_BYTES);
            if let Some(kept) = kept {
                kept.extend_from_slice(&bytes[..count]);
            }
            count
        };
        self.at += count;
        Ok(count)
    }
}

/// An open input.
pub(super) struct Input<'a> {
    /// The first bytes, after decompression.
    pub(super) beginning: Vec<u8>,
    pub(super) rest: Box<dyn Read + Send + 'a>,
}

impl<'a> Input<'a> {
    /// Opens the input at `path`, and reads its beginning.
    pub(super) fn open(path: &Path, limits: &'a ReadLimits<'a>) -> io::Result<Self> {
        let mut input = if path != Path::new(STDIN) && path.is_file() {
            Self::begin(File::open(path)?, limits)?
        } else {
            Self::begin(PipeReader { pipe: limits.pipes.open(path)?, at: 0, limits }, limits)?
        };
        // The limits apply on both sides of the decoder, because it may produce far more or far less than it consumes.
        if input.beginning.starts_with(&GZIP) {
            input = Self::begin(GzipReader(MultiGzDecoder::new(input.whole())), limits)?;
        }
        Ok(input)
    }

    /// Puts `input` under the limits, and reads its first [`BEGINNING_BYTES`].
    fn begin(input: impl Read + Send + 'a, limits: &'a ReadLimits<'a>) -> io::Result<Self> {
        let mut rest = LimitedReader::new(input, limits);
        let mut beginning = Vec::new();
        rest.by_ref().take(BEGINNING_BYTES).read_to_end(&mut beginning)?;
        Ok(Self { beginning, rest: Box::new(rest) })
    }

    /// Returns a reader of the whole input.
    pub(super) fn whole(self) -> impl Read + Send + 'a {
        Cursor::new(self.beginning).chain(self.rest)
    }
}

/// A decompressing reader whose errors say what is wrong with the compressed data.
struct GzipReader<R>(MultiGzDecoder<R>);

impl<R: Read> Read for GzipReader<R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes).map_err(|e| match e.kind() {
            ErrorKind::Interrupted => e,
            ErrorKind::UnexpectedEof => Error::other("its compressed data ends too early"),
            _ => Error::other(format!("its compressed data is damaged ({e})")),
        })
    }
}
