//! Reads and extends the files that have a header, and then one JSON value on each line.
//!
//! Damage costs only the lines that it touches. A line that is malformed or too long is skipped, and noted in a
//! [`LineDamage`]. The caller tells the user, and decides what the remaining lines prove.

use super::line_reader::{Line, LineReader};
use super::record::{Record, check_version};
use crate::values::text::label;
use history::LONGEST_LINE_BYTES;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;

/// How many damaged lines are named by their number.
const NAMED_LINES: usize = 5;
/// The limit for the reason of a damage, which may quote the line.
const REASON_CHARACTERS: usize = 120;

/// A file of JSON lines whose header states a format version, such as `{"faults":1}`.
#[derive(Clone, Debug)]
pub struct LineFile {
    path: PathBuf,
    /// The field of the header that holds the version.
    field: &'static str,
    version: u32,
    oldest_version: u32,
}

impl LineFile {
    pub fn new(path: PathBuf, field: &'static str, version: u32) -> Self {
        Self { path, field, version, oldest_version: version }
    }

    /// Also reads the versions from `oldest_version` on.
    #[must_use]
    pub fn readable_from(self, oldest_version: u32) -> Self {
        Self { oldest_version, ..self }
    }

    /// Returns a record of a run that has no constant of its own for its version.
    pub fn of_run(path: PathBuf, field: &'static str) -> Self {
        Self::new(path, field, 1)
    }

    /// Returns the values of all whole lines after the header, and what was skipped.
    pub fn read<T: DeserializeOwned>(&self) -> Record<(Vec<T>, LineDamage)> {
        self.open().map(|mut lines| (lines.values(), lines.damage))
    }

    /// Reads the header. A file of another version is unreadable.
    pub fn open(&self) -> Record<ValueReader> {
        let lines = match LineReader::open(&self.path) {
            Ok(lines) => lines,
            Err(error) if error.kind() == ErrorKind::NotFound => return Record::Absent,
            Err(error) => return Record::Unreadable(error.to_string()),
        };
        let damage = LineDamage::default();
        let mut reader = ValueReader { lines, header: None, damage, has_ended: false };

        // Without a header, the other lines still count if they parse.
        if let Some(header) = reader.parse_next_line::<Value>() {
            let is_older = (self.oldest_version..self.version).any(|old| header[self.field] == old);
            if !is_older && let Err(why) = check_version(&header, self.field, self.version) {
                return Record::Unreadable(why);
            }
            reader.header = Some(reader.lines.line().bytes.clone());
        }
        Record::Present(reader)
    }

    /// Appends a value with one write, so that several processes can share the file. The caller masks secrets.
    ///
    /// A new file gets its header first. A torn last line gets its newline first, so that it does not spoil the new line.
    pub fn append_unmasked(&self, value: &impl Serialize) -> io::Result<()> {
        let mut options = File::options();
        options.read(true).append(true).create(true).custom_flags(nix::libc::O_NOFOLLOW);
        let mut file = options.open(&self.path)?;

        let mut text = String::new();
        match file.metadata()?.len() {
            0 => text = format!("{}\n", json!({self.field: self.version})),
            length => {
                let mut last = [0];
                file.read_exact_at(&mut last, length - 1)?;
                if last != *b"\n" {
                    text.push('\n');
                }
            }
        }

        text += &serde_json::to_string(value)?;
        text.push('\n');
        file.write_all(text.as_bytes())
    }
}

/// Reads the values of a [`LineFile`] one at a time.
pub struct ValueReader {
    lines: LineReader,
    header: Option<Vec<u8>>,
    damage: LineDamage,
    has_ended: bool,
}

impl ValueReader {
    /// Returns the header, unless it is missing or damaged. Call this before the first value is read.
    pub fn header<H: DeserializeOwned>(&mut self) -> Option<H> {
        let parsed = serde_json::from_slice(self.header.as_ref()?);
        parsed.map_err(|error| self.reject(&error.to_string())).ok()
    }

    /// Returns the value of the next whole line, or `None` at the end of the file.
    pub fn next_value<T: DeserializeOwned>(&mut self) -> Option<T> {
        while !self.has_ended {
            if let Some(value) = self.parse_next_line() {
                return Some(value);
            }
        }
        None
    }

    /// Returns the values of all remaining whole lines.
    pub fn values<T: DeserializeOwned>(&mut self) -> Vec<T> {
        std::iter::from_fn(|| self.next_value()).collect()
    }

    /// Counts the line that was read last as damaged.
    pub fn reject(&mut self, why: &str) {
        self.damage.add(self.lines.line().number, why);
    }

    /// Returns what has been skipped so far.
    pub fn damage(&self) -> &LineDamage {
        &self.damage
    }

    /// Reads one line, and returns its value if it has one.
    fn parse_next_line<T: DeserializeOwned>(&mut self) -> Option<T> {
        let line = match self.lines.next_line() {
            Ok(Some(line)) if line.has_newline => line,
            end => {
                match end {
                    Ok(torn) => self.damage.torn = torn.map(TornLine::of),
                    Err(error) => self.reject(&format!("nothing can be read from here: {error}")),
                }
                self.has_ended = true;
                return None;
            }
        };

        let why = match parse(line) {
            Ok(value) => return Some(value),
            Err(why) => why,
        };
        // Two processes that append at the same time may both add the header, or the newline of a torn line.
        let is_repeat =
            self.header.as_ref().is_some_and(|header| line.length == 0 || line.bytes == *header);
        if !is_repeat {
            self.reject(&why);
        }
        None
    }
}

/// Parses a line. The error is a clause that says what is wrong with it.
pub(super) fn parse<T: DeserializeOwned>(line: &Line) -> Result<T, String> {
    if line.length > LONGEST_LINE_BYTES {
        return Err(format!("it is longer than {} MiB", LONGEST_LINE_BYTES >> 20));
    }
    if line.is_shortened() {
        return Err("it contains zero bytes".to_owned());
    }
    // The parser sees only this line, so its own count of lines would mislead.
    serde_json::from_slice(&line.bytes)
        .map_err(|error| error.to_string().replace(" at line 1 column ", " at column "))
}

/// A last line without a newline, as a writer leaves it that is killed or has a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TornLine {
    pub number: u64,
    /// The length of the file without this line.
    pub offset: u64,
}

impl TornLine {
    fn of(line: &Line) -> Self {
        Self { number: line.number, offset: line.offset }
    }
}

/// The lines of a file that were skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineDamage {
    /// The numbers of the first damaged lines.
    numbers: Vec<u64>,
    count: u64,
    first_reason: String,
    /// This line does not count as damaged, because the file may still be written.
    pub torn: Option<TornLine>,
}

impl LineDamage {
    fn add(&mut self, number: u64, why: &str) {
        if self.count == 0 {
            self.first_reason = label(why, REASON_CHARACTERS);
        }
        if self.numbers.len() < NAMED_LINES {
            self.numbers.push(number);
        }
        self.count += 1;
    }

    /// Returns whether a line before the end was skipped. Otherwise the values are all that was written up to some time.
    pub fn has_damaged_lines(&self) -> bool {
        self.count > 0
    }

    /// Names the skipped lines in words that follow the name of the file, such as `is damaged in line 7 (…)`.
    pub fn problem(&self) -> Option<String> {
        let Self { numbers, count, first_reason, torn } = self;
        let named = Vec::from_iter(numbers.iter().map(u64::to_string)).join(", ");
        let damaged = match (count, count - numbers.len() as u64) {
            (0, _) => None,
            (1, _) => Some(format!("is damaged in line {named} ({first_reason})")),
            (_, 0) => Some(format!("is damaged in lines {named} (the first: {first_reason})")),
            (_, more) => Some(format!(
                "is damaged in lines {named} and {more} more (the first: {first_reason})"
            )),
        };
        let torn = torn.map(|line| format!("is cut short in line {}", line.number));

        match (damaged, torn) {
            (Some(damaged), Some(torn)) => Some(format!("{damaged}, and {torn}")),
            (damaged, torn) => damaged.or(torn),
        }
    }

    /// Returns a warning that names the `file` and the skipped lines, if there are any.
    pub fn warning(&self, file: impl std::fmt::Display) -> Option<String> {
        Some(format!("{file} {}; its other lines were read", self.problem()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use faults::Random;
    use std::fs;

    fn file_with(content: impl AsRef<[u8]>) -> (tempfile::TempDir, LineFile) {
        let folder = tempfile::tempdir().unwrap();
        let file = LineFile::new(folder.path().join("file"), "numbers", 1);
        fs::write(&file.path, content).unwrap();
        (folder, file)
    }

    fn read(file: &LineFile) -> (Vec<[u32; 1]>, String) {
        let (values, damage) = file.read().present().unwrap();
        (values, damage.problem().unwrap_or_default())
    }

    #[test]
    fn damage_costs_its_own_lines_and_is_named() {
        for (lines, problem, why) in [
            ("[1]\n[2]\n", "", "the file is whole"),
            ("[1]\n\n{\"numbers\":1}\n[2]\n", "", "two writers have raced"),
            ("[1]\n[2]\n[3]", "is cut short in line 4", "only a newline completes a line"),
            ("[1]\n\0\0\n[2]\n", "is damaged in line 3 (expected value at column 1)", "zeros"),
            (
                "x\n[1]\nx\n[2]\n[",
                "is damaged in lines 2, 4 (the first: expected value at column 1), and is cut short in line 6",
                "both kinds are named",
            ),
            (
                "x\nx\nx\nx\nx\nx\nx\n[1]\n[2]\n",
                "is damaged in lines 2, 3, 4, 5, 6 and 2 more (the first: expected value at column 1)",
                "the list has a limit",
            ),
        ] {
            let (_folder, file) = file_with(format!("{{\"numbers\":1}}\n{lines}"));
            assert_eq!(read(&file), (vec![[1], [2]], problem.to_owned()), "{why}");
        }
    }

    #[test]
    fn a_line_above_the_limit_is_damaged_even_if_its_start_parses() {
        let padding = " ".repeat(LONGEST_LINE_BYTES as usize);
        let (_folder, file) = file_with(format!("{{\"numbers\":1}}\n[1]{padding}\n[2]\n"));
        let problem = "is damaged in line 2 (it is longer than 64 MiB)";
        assert_eq!(read(&file), (vec![[2]], problem.to_owned()));
    }

    #[test]
    fn a_file_of_another_version_is_not_read() {
        let (_folder, file) = file_with("{\"numbers\":2}\n[1]\n");
        let why = "its format version is 2, and this harness reads 1";
        assert_eq!(file.read::<Value>(), Record::Unreadable(why.to_owned()));
    }

    #[test]
    fn an_appended_line_is_whole_wherever_the_file_was_cut() {
        let whole = "{\"numbers\":1}\n[1]\n[2]\n";
        let mut random = Random::new(1, 0);
        for length in 0..=whole.len() {
            let zeros = "\0".repeat(random.below(3) as usize);
            let start = format!("{}{zeros}", &whole[..length]);
            let (_folder, file) = file_with(&start);
            let (before, _) = read(&file);

            file.append_unmasked(&[3]).unwrap();

            let (after, _) = read(&file);
            assert!(after.starts_with(&before) && after.ends_with(&[[3]]), "{start:?}: {after:?}");
        }
    }
}
