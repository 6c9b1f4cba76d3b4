//! Opens a file, a pipe or standard input as a stream of bytes that is decompressed and keeps the limits of the check.

use super::limited::{LimitedPipe, LimitedReader, ReadLimits};
use flate2::read::MultiGzDecoder;
use std::fs::File;
use std::io::{self, Cursor, Error, ErrorKind, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The path that means standard input.
pub(crate) const STDIN: &str = "-";

/// How many leading bytes are used to detect the format.
const BEGINNING_BYTES: u64 = 1 << 20;
/// The first bytes of a gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// An open input.
pub(super) struct Input<'a> {
    /// The first bytes, after decompression.
    pub(super) beginning: Vec<u8>,
    pub(super) rest: Box<dyn Read + Send + 'a>,
}

impl<'a> Input<'a> {
    /// Opens the input at `path`, and reads its beginning.
    pub(super) fn open(path: &Path, limits: &'a ReadLimits<'a>) -> io::Result<Self> {
        let file = match path.to_str() {
            Some(STDIN) => io::stdin().as_fd().try_clone_to_owned()?.into(),
            // Without the flag, opening a named pipe waits for its writer.
            _ => File::options().read(true).custom_flags(libc::O_NONBLOCK).open(path)?,
        };
        let mut input = match file.metadata()?.is_file() {
            true => Self::begin(file, limits)?,
            false => Self::begin(LimitedPipe { pipe: file, limits }, limits)?,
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
