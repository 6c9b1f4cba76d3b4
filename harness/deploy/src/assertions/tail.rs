//! Follows a file of lines, and notices if its writers do anything but append whole lines to it.

use super::{PLAIN_FILE, SDK_FILE, gap_line};
use faults::disk::Confined;
use flate2::Crc;
use nix::libc::{O_NOFOLLOW, O_NONBLOCK};
use records::NODE_ASSERTIONS;
use serde::de::IgnoredAny;
use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::PathBuf;
use std::time::Duration;

/// The maximum length of a line, in bytes.
pub const LINE_LIMIT_BYTES: usize = 1 << 20;
/// How many of the bytes before the offset are compared at each read. All others are compared at the end.
const COMPARED_BYTES: usize = 256;
const CHUNK_BYTES: usize = 64 << 10;
/// An SDK writes its first line as soon as it has opened the file. If the file stays empty this long, it buffers.
const FIRST_LINE_LIMIT: Duration = Duration::from_millis(200);

const OVERWRITTEN: &str = "its processes overwrote each other's assertions; use an SDK that appends to the file \
    (`harness help own-model`)";
const BUFFERED: &str = "it was stopped while its file of assertions was empty or ended within a line, so it seems to \
    buffer them; use an SDK that writes each line at once (`harness help own-model`)";
const UNREADABLE: &str = "its file of assertions could not be opened";

/// A file that need not exist yet.
pub struct Tail {
    path: PathBuf,
    file: Option<File>,
    progress: Progress,
    /// Whether a writer has destroyed lines. Some of them may not have been read.
    is_overwritten: bool,
}

/// What has been read of a file.
#[derive(Default)]
struct Progress {
    offset: u64,
    /// The checksum of all bytes before `offset`.
    checksum: Crc,
    /// The last bytes before `offset`.
    last_read: Vec<u8>,
    /// The line that is not complete yet. It stops growing once it is too long.
    partial: Vec<u8>,
}

impl Tail {
    pub fn new(path: PathBuf) -> Self {
        Self { path, file: None, progress: Progress::default(), is_overwritten: false }
    }

    /// Passes each new complete line to `on_line`. A line that is too long is cut to one byte more than the limit.
    pub fn read(&mut self, on_line: &mut dyn FnMut(&[u8])) {
        self.read_open_file(on_line);
        let Ok(named) = self.path.symlink_metadata() else { return };
        let open = self.file.as_ref().and_then(|file| file.metadata().ok());
        let is_new_file = open.is_none_or(|open| open.ino() != named.ino());
        if named.is_file() && is_new_file {
            if self.file.is_some() {
                self.start_over(on_line);
            }
            // A container controls the folder, so a link must not lead to a file of this machine.
            let opened =
                File::options().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(&self.path);
            self.file = opened.ok();
            self.read_open_file(on_line);
        }
    }

    /// Reads the rest and removes the file, because its writers have ended. If they ended by themselves (`have_writers_flushed`),
    /// they have written all that they had buffered.
    ///
    /// If lines may have been lost, `on_line` receives a line that says so. Afterwards the tail is ready for a new
    /// file.
    pub fn finish(&mut self, have_writers_flushed: bool, on_line: &mut dyn FnMut(&[u8])) {
        self.read(on_line);
        if self.has_changed() {
            self.start_over(on_line);
            self.read_open_file(on_line);
        }
        let partial = &self.progress.partial;
        if self.file.is_none() && self.path.symlink_metadata().is_ok() {
            on_line(&gap_line(UNREADABLE));
        } else if !have_writers_flushed && self.seems_buffered() {
            on_line(&gap_line(BUFFERED));
        } else if !partial.is_empty() {
            on_line(partial);
        }
        if self.path.ends_with(PLAIN_FILE) {
            self.read_neighbours(on_line);
        }
        // The file may never have existed.
        let confined_names = 2;
        let _ = Confined::new(&self.path, confined_names).remove();
        *self = Self::new(std::mem::take(&mut self.path));
    }

    /// Passes on the assertions in the other `.jsonl` files of the folder. Their other lines are ignored.
    fn read_neighbours(&self, on_line: &mut dyn FnMut(&[u8])) {
        let Some(folder) = self.path.parent() else { return };
        let Ok(entries) = folder.read_dir() else { return };
        for path in entries.flatten().map(|entry| entry.path()) {
            let is_other =
                [PLAIN_FILE, SDK_FILE, NODE_ASSERTIONS].iter().all(|name| !path.ends_with(name));
            if is_other && path.extension().is_some_and(|end| end == "jsonl") {
                let mut on_assertion = |line: &[u8]| {
                    if String::from_utf8_lossy(line).contains("\"antithesis_assert\"") {
                        on_line(line);
                    }
                };
                let mut tail = Self::new(path);
                tail.read(&mut on_assertion);
                // The last line may lack its line end.
                on_assertion(&tail.progress.partial);
            }
        }
    }

    /// Returns whether the file ends within a line, or has stayed empty for [`FIRST_LINE_LIMIT`].
    fn seems_buffered(&self) -> bool {
        let Progress { offset, partial, .. } = &self.progress;
        let age = || self.file.as_ref()?.metadata().ok()?.modified().ok()?.elapsed().ok();
        let is_torn = !partial.trim_ascii().is_empty()
            && serde_json::from_slice::<IgnoredAny>(partial).is_err();
        is_torn || (*offset == 0 && age().is_some_and(|age| age >= FIRST_LINE_LIMIT))
    }

    /// Returns whether the file no longer holds the bytes that were read.
    fn has_changed(&self) -> bool {
        let Some(file) = &self.file else { return false };
        let mut checksum = Crc::new();
        let mut chunk = vec![0; CHUNK_BYTES];
        for start in (0..self.progress.offset).step_by(CHUNK_BYTES) {
            let chunk =
                &mut chunk[..(self.progress.offset - start).min(CHUNK_BYTES as u64) as usize];
            if file.read_exact_at(chunk, start).is_err() {
                return true;
            }
            checksum.update(chunk);
        }
        checksum.sum() != self.progress.checksum.sum()
    }

    /// Goes back to the start of a file whose content was destroyed, because the new content may hold a violation.
    fn start_over(&mut self, on_line: &mut dyn FnMut(&[u8])) {
        self.progress = Progress::default();
        self.report_overwritten(on_line);
    }

    fn report_overwritten(&mut self, on_line: &mut dyn FnMut(&[u8])) {
        if !std::mem::replace(&mut self.is_overwritten, true) {
            on_line(&gap_line(OVERWRITTEN));
        }
    }

    /// Reads the open file to its current end. Starts over if the bytes that were read last have changed.
    fn read_open_file(&mut self, on_line: &mut dyn FnMut(&[u8])) {
        let Some(file) = self.file.take() else { return };
        let mut seen = vec![0; self.progress.last_read.len()];
        let start = self.progress.offset - seen.len() as u64;
        if file.read_exact_at(&mut seen, start).is_err() || seen != self.progress.last_read {
            self.start_over(on_line);
        }
        // A fast writer must not keep the reader here for ever.
        let end = file.metadata().map_or(0, |file| file.len());
        while self.progress.offset < end {
            let mut chunk = vec![0; CHUNK_BYTES];
            let Ok(count @ 1..) = file.read_at(&mut chunk, self.progress.offset) else { break };
            // A writer that keeps its offset after another one has truncated the file leaves a hole.
            if chunk[..count].contains(&0) {
                self.report_overwritten(on_line);
            }
            self.progress.add(&chunk[..count], on_line);
        }
        self.file = Some(file);
    }
}

impl Progress {
    /// Takes the next bytes, and passes on each line that they complete. The zeros of a hole are skipped.
    fn add(&mut self, bytes: &[u8], on_line: &mut dyn FnMut(&[u8])) {
        self.offset += bytes.len() as u64;
        self.checksum.update(bytes);
        self.last_read = bytes[bytes.len().saturating_sub(COMPARED_BYTES)..].to_vec();
        for &byte in bytes.iter().filter(|byte| **byte != 0) {
            if byte == b'\n' {
                on_line(&std::mem::take(&mut self.partial));
            } else if self.partial.len() <= LINE_LIMIT_BYTES {
                self.partial.push(byte);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::time::SystemTime;

    /// Returns the lines that `step` passes on. A gap is shown by its name.
    fn passed(step: impl FnOnce(&mut dyn FnMut(&[u8]))) -> Vec<String> {
        let gaps =
            [(OVERWRITTEN, "overwritten"), (BUFFERED, "buffered"), (UNREADABLE, "unreadable")];
        let mut lines = Vec::new();
        step(&mut |line| {
            let gap = gaps.iter().find(|(why, _)| gap_line(why) == line);
            lines.push(gap.map_or(String::from_utf8_lossy(line), |gap| gap.1.into()).into_owned());
        });
        lines
    }

    fn lines(tail: &mut Tail) -> Vec<String> {
        passed(|on_line| tail.read(on_line))
    }

    fn last_lines(tail: &mut Tail, is_whole: bool) -> Vec<String> {
        passed(|on_line| tail.finish(is_whole, on_line))
    }

    fn tail() -> (tempfile::TempDir, PathBuf, Tail) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("out");
        (folder, path.clone(), Tail::new(path))
    }

    #[test]
    fn each_line_is_read_once_although_the_file_is_truncated_and_replaced() {
        let (_folder, path, mut tail) = tail();
        assert!(lines(&mut tail).is_empty());

        let mut first = File::create(&path).unwrap();
        first.write_all(b"a\nb").unwrap();
        assert_eq!(lines(&mut tail), ["a"], "the second line has no end yet");
        first.write_all(b"c\n").unwrap();
        assert_eq!(lines(&mut tail), ["bc"]);

        std::fs::write(&path, "longer than before\n").unwrap();
        assert_eq!(lines(&mut tail), ["overwritten", "longer than before"]);

        // The first writer keeps its offset, so it leaves a hole in the truncated file.
        std::fs::write(&path, "").unwrap();
        first.write_all(b"after a hole\n").unwrap();
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "new\n").unwrap();
        assert_eq!(lines(&mut tail), ["after a hole", "new"]);
    }

    #[test]
    fn a_line_that_replaces_one_far_from_the_end_is_read_at_last() {
        let (_folder, path, mut tail) = tail();
        let long = "x".repeat(CHUNK_BYTES + COMPARED_BYTES);
        std::fs::write(&path, format!("old\n{long}\n")).unwrap();
        assert_eq!(lines(&mut tail).len(), 2);
        assert!(!tail.has_changed());

        File::options().write(true).open(&path).unwrap().write_all(b"new\n").unwrap();
        assert_eq!(last_lines(&mut tail, true)[..2], ["overwritten", "new"]);
    }

    #[test]
    fn a_stopped_writer_that_leaves_an_empty_or_torn_file_seems_to_buffer() {
        for (text, is_whole, expected) in [
            // An empty file is suspicious only if it may be incomplete.
            ("", false, &["buffered"][..]),
            ("", true, &[]),
            // The same holds for a last line that is torn.
            ("{}\n{\"a\":{}", false, &["{}", "buffered"]),
            ("{}\n{\"a\":{}", true, &["{}", "{\"a\":{}"]),
            // A complete object needs no newline.
            ("{}\n{}", false, &["{}", "{}"]),
        ] {
            let (_folder, path, mut tail) = tail();
            let mut file = File::create(&path).unwrap();
            file.write_all(text.as_bytes()).unwrap();
            file.set_modified(SystemTime::now() - FIRST_LINE_LIMIT).unwrap();
            assert_eq!(last_lines(&mut tail, is_whole), expected, "{text} {is_whole}");
        }
    }

    #[test]
    fn a_link_is_not_followed() {
        let (folder, path, mut tail) = tail();
        let secret = folder.path().join("secret");
        std::fs::write(&secret, "secret\n").unwrap();
        std::os::unix::fs::symlink(&secret, &path).unwrap();
        assert_eq!(last_lines(&mut tail, true), ["unreadable"]);
    }

    #[test]
    fn assertions_in_a_file_of_another_name_are_heard_at_the_end() {
        let folder = tempfile::tempdir().unwrap();
        let assertion = r#"{"antithesis_assert": {}}"#;
        for name in ["sdk-7.jsonl", SDK_FILE] {
            std::fs::write(folder.path().join(name), format!("an event\n{assertion}")).unwrap();
        }
        assert_eq!(last_lines(&mut Tail::new(folder.path().join(PLAIN_FILE)), true), [assertion]);
    }
}
