//! The only code that writes to standard output and standard error.
//!
//! Messages quote histories, file names and logs. So everything passes through [`inert`], which leaves nothing for a
//! terminal or a CI runner to execute. Its escapes are those of JSON and EDN, so documents in these formats keep their
//! meaning.
//!
//! A node's log may use the same colours as the harness. The harness's own colour codes therefore carry a random
//! key until they are described, and only codes with that key stay colours.
//!
//! The live view starts at the line of the cursor, and the cursor stays there. Erasing the view therefore needs no count
//! of its lines, which a resized window would make wrong. All other output erases the view first.

use records::values::exit::Failure;
use records::values::text::Controls;
use std::fmt::Write as _;
use std::hash::{BuildHasher, RandomState};
use std::io::{ErrorKind, IsTerminal, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use unicode_width::UnicodeWidthChar;

/// The parameters of all colour codes that `Style` uses.
const COLOURS: [&str; 6] = ["0", "2", "36", "31;1", "32;1", "33;1"];

/// Erases the line of the cursor and all below. In the top left corner, some terminals would save the screen in their
/// scrollback, so the cursor moves right first.
const ERASE_VIEW: &str = "\r\x1b[2K\x1b[C\x1b[J\r";

static COLOUR_KEY: OnceLock<String> = OnceLock::new();
/// Whether a live view is on the screen. It changes only under the lock of stderr.
static IS_VIEW_DRAWN: AtomicBool = AtomicBool::new(false);

/// Makes the colours of `Style` differ from all colours in quoted text. From then on, coloured text must be printed
/// through this module.
pub(crate) fn protect_colours() {
    COLOUR_KEY.get_or_init(|| RandomState::new().hash_one(0).to_string());
}

fn colour_key() -> &'static str {
    COLOUR_KEY.get().map_or("", String::as_str)
}

/// Returns the code that switches to a colour.
pub(super) fn colour_code(colour: &str) -> String {
    format!("\x1b{}[{colour}m", colour_key())
}

/// If the text starts with a code from [`colour_code`], returns its colour and the rest of the text.
pub(super) fn split_colour(text: &str) -> Option<(&'static str, &str)> {
    let code = text.strip_prefix('\x1b')?.strip_prefix(colour_key())?.strip_prefix('[')?;
    COLOURS.iter().find_map(|colour| Some((*colour, code.strip_prefix(colour)?.strip_prefix('m')?)))
}

/// Escapes control characters other than newlines and tabs, and both forms of GitHub's workflow commands: `::` at the
/// start of a line, and `##[` anywhere.
fn inert(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut controls = Controls::default();
    let mut is_line_start = true;
    let mut rest = text;

    while let Some(c) = rest.chars().next() {
        if let Some((colour, after)) = split_colour(rest) {
            let _ = write!(out, "\x1b[{colour}m");
            rest = after;
            continue;
        }

        let is_control = controls.is_unsafe(c) && !matches!(c, '\n' | '\t');
        let opens_ci_command = c == '[' && out.ends_with("##");
        if is_control || opens_ci_command {
            let _ = write!(out, "\\u{:04x}", u32::from(c));
        } else {
            if is_line_start && rest.starts_with("::") {
                out.push('\\');
            }
            out.push(c);
        }

        // GitHub's runner skips white space before `::`, and may ignore invisible characters.
        is_line_start = c == '\n' || (is_line_start && (c.is_whitespace() || c.width() == Some(0)));
        rest = &rest[c.len_utf8()..];
    }
    out
}

/// Prints to stdout, with control characters and workflow commands escaped. A closed pipe or terminal is not an error.
///
/// # Errors
/// When the text cannot be written, for example because the disk is full.
pub fn to_stdout(text: &str) -> Result<(), Failure> {
    write_stdout(&inert(text))
}

/// Like [`to_stdout`], for one part of a long output. Returns false once the pipe is closed.
pub(crate) fn stream_to_stdout(text: &str) -> Result<bool, Failure> {
    write_if_open(&inert(text))
}

/// Prints workflow commands for GitHub's runner. The caller escapes the text inside them.
///
/// # Errors
/// As [`to_stdout`].
pub(crate) fn annotate(commands: &str) -> Result<(), Failure> {
    write_stdout(commands)
}

/// Prints a stored value that the user asked for. A pipe or a file gets it unchanged.
pub fn print_value(value: &str) -> Result<(), Failure> {
    if std::io::stdout().is_terminal() { to_stdout(value) } else { write_stdout(value) }
}

fn write_stdout(text: &str) -> Result<(), Failure> {
    write_if_open(text).map(drop)
}

fn write_if_open(text: &str) -> Result<bool, Failure> {
    erase_view();
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(e) if !is_closed(&e, out.as_fd()) => {
            Err(Failure::environment(format!("cannot write to standard output: {e}")))
        }
        written => Ok(written.is_ok()),
    }
}

/// Returns whether a write has failed because nobody reads the stream any more.
fn is_closed(error: &std::io::Error, stream: BorrowedFd<'_>) -> bool {
    // A terminal that has hung up gives the error of a broken disk, and no longer says that it is a terminal.
    let is_device = || metadata(stream).is_some_and(|about| about.file_type().is_char_device());
    error.kind() == ErrorKind::BrokenPipe
        || (error.raw_os_error() == Some(libc::EIO) && is_device())
}

fn metadata(stream: BorrowedFd<'_>) -> Option<std::fs::Metadata> {
    std::fs::File::from(stream.try_clone_to_owned().ok()?).metadata().ok()
}

/// Prints to stderr, with control characters and workflow commands escaped. Ignores errors.
pub fn to_stderr(text: &str) {
    write_stderr(
        false,
        |was_drawn| {
            if was_drawn { ERASE_VIEW.to_owned() + &inert(text) } else { inert(text) }
        },
    );
}

/// Erases the live view, if there is one.
pub(super) fn erase_view() {
    if IS_VIEW_DRAWN.load(Ordering::Relaxed) {
        to_stderr("");
    }
}

/// Replaces the live view. The lines must fit the window.
pub(super) fn draw_view(lines: &[String]) {
    let Some((first, rest)) = lines.split_first() else { return };
    write_stderr(true, |_| format!("\r\x1b[2K{}{}\r", inert(first), below_cursor(rest)));
}

/// Replaces the live view by one below a prompt, and leaves what the user has typed there.
pub(super) fn draw_view_below(prompt: &str, lines: &[String]) {
    write_stderr(true, |was_drawn| {
        if was_drawn { below_cursor(lines) } else { inert(prompt) + &below_cursor(lines) }
    });
}

/// Returns the codes that replace everything after the cursor by `lines`, and leave the cursor in its place.
fn below_cursor(lines: &[String]) -> String {
    if lines.is_empty() {
        return "\x1b[J".to_owned();
    }

    // Scrolling would invalidate the saved position, so the room is made first. `ESC D` keeps the column.
    let mut codes = format!("\x1b[K{}\x1b[{}A\x1b7", "\x1bD".repeat(lines.len()), lines.len());
    for line in lines {
        let _ = write!(codes, "\r\x1b[B{}\x1b[K", inert(line));
    }
    codes + "\x1b[J\x1b8"
}

/// Writes the result of `text`, which is told whether a live view was on the screen.
fn write_stderr(is_view: bool, text: impl FnOnce(bool) -> String) {
    let mut out = std::io::stderr().lock();
    let was_drawn = IS_VIEW_DRAWN.swap(is_view, Ordering::Relaxed);
    let _ = out.write_all(text(was_drawn).as_bytes());
}

/// Returns whether stdout and stderr go to the same terminal, pipe or file.
pub(super) fn has_one_destination() -> bool {
    let identity =
        |stream: BorrowedFd<'_>| metadata(stream).map(|about| (about.dev(), about.ino()));
    let stdout = identity(std::io::stdout().as_fd());
    stdout.is_some() && stdout == identity(std::io::stderr().as_fd())
}

#[cfg(test)]
mod tests {
    use super::{below_cursor, inert};
    use serde_json::{Value, json};

    #[test]
    fn nothing_is_left_to_execute() {
        for (text, printed) in [
            // Control characters, and one that reverses the direction of the text.
            ("a\x1b]0;b\x07\r\u{9b}\u{202e}", r"a\u001b]0;b\u0007\u000d\u009b\u202e"),
            // `::` is a command only at the start of a line, even after invisible characters.
            ("::a\n \t\u{a0}\u{200b}::b::\n", "\\::a\n \t\u{a0}\u{200b}\\::b::\n"),
            // `##[` is a command anywhere.
            ("at [::1]:80 ###[error]", r"at [::1]:80 ###\u005berror]"),
            // Colours pass, but the code that hides text does not.
            ("\x1b[2m::a\x1b[0m\x1b[8m", "\x1b[2m\\::a\x1b[0m\\u001b[8m"),
            // A mark of direction passes only after right-to-left text.
            ("\u{200e}א \u{200e}→", "\\u200eא \u{200e}→"),
        ] {
            assert_eq!(inert(text), printed);
        }
    }

    #[test]
    fn a_view_makes_room_before_it_saves_the_cursor() {
        let codes = below_cursor(&["a".to_owned(), "b\x1b[H".to_owned()]);
        // `ESC 7` saves the cursor, and `ESC 8` restores it. The `ESC [H` in the second line would move it.
        let (room, view) = codes.split_once("\x1b7").unwrap();
        assert_eq!(room, "\x1b[K\x1bD\x1bD\x1b[2A", "two lines down, and as many up");
        assert_eq!(
            view, "\r\x1b[Ba\x1b[K\r\x1b[Bb\\u001b[H\x1b[K\x1b[J\x1b8",
            "no line moves the cursor"
        );
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = json!({"##[a]": ["::b", "\\\u{7f}\u{85}\u{2028}\u{202e}\x1b[0m"]});
        let printed = inert(&format!("{value:#}"));
        assert!(printed.is_ascii() && !printed.contains("##["), "{printed}");
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), value);
    }
}
