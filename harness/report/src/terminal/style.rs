//! Colours: green for valid, red for invalid, yellow for unknown, cyan for paths, and dim for
//! context. On a dumb terminal, ASCII characters also replace the drawing characters.

use super::output::{colour_code, split_colour};
use super::{program, wrap};
use records::values::text::Controls;
use std::io::IsTerminal;
use std::os::fd::AsRawFd;
use verdict::Verdict;

/// The output width to assume if the stream's width is unknown.
pub(super) const DEFAULT_COLUMNS: usize = 80;
/// The minimum layout width.
const MIN_COLUMNS: usize = 50;

/// The style of one output stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Style {
    /// Whether to use colours.
    pub colour: bool,
    /// Whether to use ASCII characters only.
    pub dumb: bool,
    /// The width from `COLUMNS` or from the terminal, if known.
    pub columns: Option<usize>,
}

impl Style {
    /// Returns the style for stdout, detected from the environment.
    #[must_use]
    pub fn stdout() -> Self {
        Self::of(&std::io::stdout())
    }

    /// Returns the style for stderr, detected from the environment.
    #[must_use]
    pub fn stderr() -> Self {
        Self::of(&std::io::stderr())
    }

    fn of(stream: &(impl IsTerminal + AsRawFd)) -> Self {
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let stated = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
        let columns = stated.filter(|columns| *columns > 0).or_else(|| columns(stream));
        Self { colour: stream.is_terminal() && !dumb && !refused, dumb, columns }
    }

    /// Returns the number of columns that a line may take.
    pub(super) fn width(&self) -> usize {
        self.columns.unwrap_or(DEFAULT_COLUMNS).max(MIN_COLUMNS)
    }

    /// Returns a style that does not wrap lines in pipes and files, for output that is often searched with `grep`.
    #[must_use]
    pub fn unbroken_in_pipes(&self) -> Self {
        Self { columns: self.columns.or(Some(usize::MAX)), ..*self }
    }

    /// Returns `prefix` followed by `text`, wrapped with a hanging indent of the prefix's width. Control
    /// characters are escaped, so a newline in a quoted name does not start a line of its own. The commands in a
    /// hint name this program.
    pub fn hanging(&self, prefix: &str, text: &str) -> String {
        let text: &str = if prefix.contains("hint:") { &program::in_advice(text) } else { text };
        wrap::hanging(&escaped(&self.plain(prefix)), &escaped(&self.plain(text)), self.width())
    }

    /// Formats `text` with a status word as its label.
    pub fn labelled(&self, word: &str, text: &str) -> String {
        self.hanging(&format!("{word:>12} "), text)
    }

    /// Formats a command with a status word as its label. A long command is wrapped with `\` continuations, so that it
    /// can be pasted.
    pub fn command(&self, word: &str, command: &str) -> String {
        let label = format!("{word:>12} ");
        let width = self.width() - 2;
        let lines = wrap::command_lines(&program::in_command(command), width - label.len());
        let lines: Vec<String> = lines.iter().map(|line| self.path(line)).collect();
        wrap::indented(&label, &lines, width).replace('\n', " \\\n")
    }

    /// Returns the text in green, for good results.
    #[must_use]
    pub fn good(&self, text: &str) -> String {
        self.paint("32;1", text)
    }

    /// Returns the text in red, for bad results.
    #[must_use]
    pub fn bad(&self, text: &str) -> String {
        self.paint("31;1", text)
    }

    /// Returns the text in yellow, for unknown results.
    #[must_use]
    pub(crate) fn uncertain(&self, text: &str) -> String {
        self.paint("33;1", text)
    }

    /// Returns the text in cyan, for hints and paths.
    #[must_use]
    pub fn path(&self, text: &str) -> String {
        self.paint("36", text)
    }

    /// Returns the text dimmed, for context.
    #[must_use]
    pub(crate) fn dim(&self, text: &str) -> String {
        self.paint("2", text)
    }

    /// Returns the text in the colour of a verdict.
    #[must_use]
    pub fn ruling(&self, verdict: Verdict, text: &str) -> String {
        match verdict {
            Verdict::Valid => self.good(text),
            Verdict::Unknown => self.uncertain(text),
            Verdict::Error | Verdict::Invalid => self.bad(text),
        }
    }

    /// Returns a verdict as a status word, in its colour.
    pub fn verdict(&self, verdict: Verdict) -> String {
        self.ruling(verdict, &format!("{:>12}", verdict.to_string().to_uppercase()))
    }

    /// Returns a status line with its first word highlighted. The word is right-aligned in twelve
    /// columns.
    #[must_use]
    pub fn status(&self, line: &str) -> String {
        let at = line.char_indices().nth(12).map_or(line.len(), |(at, _)| at);
        let (word, rest) = line.split_at(at);
        let word = match word.trim() {
            "Fault" | "Warning" | "Stopping" => self.uncertain(word),
            _ => self.good(word),
        };
        self.hanging(&format!("{word} "), rest.trim_prefix(' '))
    }

    /// Returns a status line that is redrawn in place. It is truncated instead of wrapped.
    pub(super) fn live(&self, line: &str) -> String {
        let room = self.columns.unwrap_or(DEFAULT_COLUMNS).saturating_sub(1);
        let fitted = wrap::shortened(&escaped(&self.plain(line)), room);
        if line.contains(['━', '╸']) {
            fitted
        } else {
            Self { columns: Some(usize::MAX), ..*self }.status(&fitted)
        }
    }

    /// Returns the text, with drawing characters replaced on a dumb terminal.
    #[must_use]
    pub fn plain(&self, text: &str) -> String {
        if !self.dumb {
            return text.to_owned();
        }
        let mut plain = String::with_capacity(text.len());
        for c in text.chars() {
            match c {
                '·' | '─' | '━' | '–' => plain.push('-'),
                '├' | '┤' | '┃' | '│' => plain.push('|'),
                '≈' => plain.push('~'),
                '╸' => plain.push('>'),
                '░' => plain.push('.'),
                '→' => plain.push_str("->"),
                '✗' => plain.push('X'),
                '×' => plain.push('x'),
                '»' => plain.push_str(">>"),
                '«' => plain.push_str("<<"),
                '…' => plain.push_str("..."),
                other => plain.push(other),
            }
        }
        plain
    }

    fn paint(&self, code: &str, text: &str) -> String {
        if self.colour { colour_code(code) + text + &colour_code("0") } else { text.to_owned() }
    }
}

/// Escapes all control characters but the colours of a [`Style`], so that the text has a known width.
pub fn escaped(text: &str) -> String {
    let mut shown = String::new();
    let mut controls = Controls::default();
    for (at, c) in text.char_indices() {
        if controls.is_unsafe(c) && split_colour(&text[at..]).is_none() {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    shown
}

/// Returns the width of a stream, if it is a terminal.
pub(super) fn columns(stream: &impl AsRawFd) -> Option<usize> {
    window(stream).map(|size| usize::from(size.ws_col)).filter(|columns| *columns > 0)
}

/// Returns the height of a stream, if it is a terminal.
pub(super) fn rows(stream: &impl AsRawFd) -> Option<usize> {
    window(stream).map(|size| usize::from(size.ws_row)).filter(|rows| *rows > 0)
}

fn window(stream: &impl AsRawFd) -> Option<libc::winsize> {
    let mut size = libc::winsize { ws_row: 0, ws_col: 0, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: TIOCGWINSZ writes one `winsize` through the pointer, which is valid for that write.
    let answer = unsafe { libc::ioctl(stream.as_raw_fd(), libc::TIOCGWINSZ, &raw mut size) };
    (answer == 0).then_some(size)
}
