//! Normalises text that was saved by an editor, a spreadsheet or a web page, so that the readers
//! can parse it.
//!
//! | as it was saved | as it is read |
//! |---|---|
//! | UTF-16 with its byte order mark | UTF-8 |
//! | lines that end in a carriage return alone | lines that end in `\n` |
//! | comment lines before the history: `# …`, `; …`, `// …` | blank lines |
//! | the code fence of a Markdown page around the history | blank lines |
//!
//! Lines keep their numbers, so an error names the line in the original file.

use crate::HistoryError;
use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
const FENCE: &[u8] = b"```";
/// How many bytes are processed before the caller is asked again whether to stop.
const STOP_INTERVAL_BYTES: usize = 1 << 20;

/// Asks the caller at intervals whether to stop a pass over a long text.
pub(crate) struct StopCheck<'a> {
    stop: &'a dyn Fn() -> bool,
    /// The offset at which to ask next.
    due: Cell<usize>,
}

impl<'a> StopCheck<'a> {
    pub(crate) fn new(stop: &'a dyn Fn() -> bool) -> Self {
        Self { stop, due: Cell::new(STOP_INTERVAL_BYTES) }
    }

    /// Fails if the caller wants to stop. `at` is the offset that the pass has reached.
    #[inline]
    pub(crate) fn proceed(&self, at: usize) -> Result<(), HistoryError> {
        if at < self.due.get() {
            return Ok(());
        }
        if (self.stop)() {
            return Err(HistoryError::Read { line: 1, source: std::io::Error::other("stopped") });
        }
        self.due.set(at + STOP_INTERVAL_BYTES);
        Ok(())
    }
}

/// Returns whether text that starts with these bytes can be read directly, without [`to_plain`].
#[must_use]
pub fn is_plain(start: &[u8]) -> bool {
    !is_utf16(start) && !has_returns_alone(start) && Preamble::of(start).length == 0
}

/// Converts text to UTF-8 with `\n` line endings, and blanks out everything before the history.
/// UTF-16 is only recognised by its byte order mark.
///
/// # Errors
/// [`HistoryError::Event`] at the first character that is not UTF-16, or at text that follows the
/// closing code fence.
pub fn to_plain(bytes: &[u8]) -> Result<Cow<'_, [u8]>, HistoryError> {
    to_plain_until(Cow::Borrowed(bytes), &|| false)
}

/// Like [`to_plain`], but calls `stop` about once per MiB, and converts owned UTF-8 in place.
///
/// # Errors
/// As [`to_plain`], and [`HistoryError::Read`] once `stop` returns true.
pub fn to_plain_until<'a>(
    bytes: Cow<'a, [u8]>,
    stop: &dyn Fn() -> bool,
) -> Result<Cow<'a, [u8]>, HistoryError> {
    let mut text = to_utf8(bytes, &StopCheck::new(stop))?;
    if has_returns_alone(&text) {
        for byte in text.to_mut() {
            *byte = if *byte == b'\r' { b'\n' } else { *byte };
        }
    }
    let preamble = Preamble::until(&text, &StopCheck::new(stop))?;
    // Blank the preamble instead of removing it, so that line numbers stay the same.
    if preamble.length > 0 {
        let after_byte_order_mark = text.len() - without_mark(&text).len();
        blank(&mut text.to_mut()[after_byte_order_mark..preamble.length]);
    }
    if preamble.opens_fence {
        close_fence(text.to_mut(), preamble.length, &StopCheck::new(stop))?;
    }
    Ok(text)
}

/// Converts a prefix of the text to UTF-8. A truncated last character is dropped.
pub(crate) fn start_to_utf8(start: &[u8]) -> Cow<'_, [u8]> {
    if !is_utf16(start) {
        return Cow::Borrowed(start);
    }
    let characters = char::decode_utf16(units(start)).map_while(Result::ok);
    Cow::Owned(characters.collect::<String>().into_bytes())
}

/// Returns the text after the byte order mark, the comment lines and the opening code fence.
pub(crate) fn without_preamble(text: &[u8]) -> &[u8] {
    without_mark(&text[Preamble::of(text).length..])
}

/// Strips the UTF-8 byte order mark, if there is one.
pub(crate) fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes)
}

/// The comments and the code fence that may come before the history.
#[derive(Default)]
struct Preamble {
    /// The number of bytes up to the end of the last comment or fence, including the byte order
    /// mark. 0 if there is neither a comment nor a fence.
    length: usize,
    opens_fence: bool,
}

impl Preamble {
    fn of(text: &[u8]) -> Self {
        Self::until(text, &StopCheck::new(&|| false)).unwrap_or_default()
    }

    /// Finds the preamble of `text`. Fails only if the caller wants to stop.
    fn until(text: &[u8], stop: &StopCheck<'_>) -> Result<Self, HistoryError> {
        let mut found = Self::default();
        let byte_order_mark_length = text.len() - without_mark(text).len();
        let mut at = byte_order_mark_length;
        for line in text[at..].split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
            stop.proceed(at)?;
            at += line.len();
            let line = line.trim_ascii();
            if line.is_empty() {
                continue;
            }
            // Only one fence can open. A second one would close the block.
            let is_fence = !found.opens_fence && opens_fence(line);
            if !is_fence && !is_comment(line) {
                break;
            }
            found.opens_fence |= is_fence;
            found.length = at;
        }
        Ok(found)
    }
}

/// Returns whether a line is a comment. In EDN, `#` may also start a tagged map, which is not a
/// comment.
fn is_comment(line: &[u8]) -> bool {
    match line {
        // These are the titles of a table whose first column has none.
        [b';', b'"' | b'A'..=b'Z' | b'a'..=b'z', ..] => {
            line.split(|byte| *byte == b';').count() < 5
        }
        [b';', ..] | [b'/', b'/', ..] | [b'#'] => true,
        [b'#', next, ..] => matches!(next, b' ' | b'\t' | b'#'),
        _ => false,
    }
}

/// Returns whether a line opens a code fence, with or without the name of a language.
fn opens_fence(line: &[u8]) -> bool {
    let name = line.iter().skip_while(|byte| **byte == b'`');
    line.starts_with(FENCE) && !name.copied().any(|byte| byte == b'`')
}

fn closes_fence(line: &[u8]) -> bool {
    line.starts_with(FENCE) && line.iter().all(|byte| *byte == b'`')
}

/// Blanks out the closing code fence, searching from the offset `at`. The fence may be missing, for
/// example at the end of a page.
fn close_fence(text: &mut [u8], at: usize, stop: &StopCheck<'_>) -> Result<(), HistoryError> {
    let Some(fence) = closing_fence(text, at, stop)? else { return Ok(()) };
    if let Some(blanks) = text[fence.end..].iter().position(|byte| !byte.is_ascii_whitespace()) {
        let before_extra_text = &text[..fence.end + blanks];
        return Err(HistoryError::Event {
            line: 1 + before_extra_text.iter().filter(|byte| **byte == b'\n').count() as u64,
            column: 1,
            problem: "text follows the code block; keep only the lines between its fences".into(),
        });
    }
    blank(&mut text[fence]);
    Ok(())
}

/// Returns the offsets of the first line from `start` on that closes a code fence.
fn closing_fence(
    text: &[u8],
    mut start: usize,
    stop: &StopCheck<'_>,
) -> Result<Option<Range<usize>>, HistoryError> {
    for line in text[start..].split_inclusive(|byte| *byte == b'\n') {
        let end = start + line.len();
        stop.proceed(end)?;
        if closes_fence(line.trim_ascii()) {
            return Ok(Some(start..end));
        }
        start = end;
    }
    Ok(None)
}

fn blank(lines: &mut [u8]) {
    lines.iter_mut().for_each(|byte| *byte = if byte.is_ascii_whitespace() { *byte } else { b' ' });
}

/// Returns whether the text uses bare carriage returns as line endings. The last line may still end
/// in a newline. In that case one carriage return is not enough, because it may come from an error
/// message that overwrites its own line, such as a progress bar.
fn has_returns_alone(text: &[u8]) -> bool {
    let lines = text.trim_ascii_end();
    let fewest = if text.ends_with(b"\n") { 2 } else { 1 };
    !lines.contains(&b'\n')
        && lines.contains(&b'\r')
        && lines.iter().filter(|byte| **byte == b'\r').nth(fewest - 1).is_some()
}

/// Returns whether the text begins with a UTF-16 byte order mark.
fn is_utf16(start: &[u8]) -> bool {
    start.starts_with(b"\xff\xfe") || start.starts_with(b"\xfe\xff")
}

/// Decodes text that has a UTF-16 byte order mark. Returns other text unchanged.
fn to_utf8<'a>(bytes: Cow<'a, [u8]>, stop: &StopCheck<'_>) -> Result<Cow<'a, [u8]>, HistoryError> {
    if !is_utf16(&bytes) {
        return Ok(bytes);
    }
    let mut text = String::with_capacity(bytes.len() / 2);
    for character in char::decode_utf16(units(&bytes)) {
        stop.proceed(text.len())?;
        match character {
            Ok(character) => text.push(character),
            Err(_) => return Err(not_utf16(&text)),
        }
    }
    // An odd length means that the last code unit is cut off.
    match bytes.len() % 2 {
        0 => Ok(Cow::Owned(text.into_bytes())),
        _ => Err(not_utf16(&text)),
    }
}

/// Returns the UTF-16 code units after the byte order mark.
fn units(bytes: &[u8]) -> impl Iterator<Item = u16> {
    let is_little = bytes.starts_with(b"\xff\xfe");
    let pairs = bytes.as_chunks::<2>().0;
    pairs.iter().skip(1).map(move |pair| match is_little {
        true => u16::from_le_bytes(*pair),
        false => u16::from_be_bytes(*pair),
    })
}

/// Returns the error for invalid UTF-16. `before` is the text decoded so far.
fn not_utf16(before: &str) -> HistoryError {
    let line = before.rsplit('\n').next().unwrap_or_default();
    HistoryError::Event {
        line: 1 + before.matches('\n').count() as u64,
        column: 1 + line.chars().count() as u64,
        problem: "the byte order mark says UTF-16, but the text is not valid UTF-16".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_long_pass_can_be_stopped() {
        let times = STOP_INTERVAL_BYTES + 2;
        for bytes in [
            // Empty lines, comments, a fenced block, and UTF-16.
            b"\n".repeat(times),
            b"#\n".repeat(times),
            [b"```\n", &b"x\n".repeat(times)[..]].concat(),
            [b"\xff\xfe", &b"x\0".repeat(times)[..]].concat(),
        ] {
            assert!(to_plain_until(Cow::Borrowed(&bytes), &|| false).is_ok());
            let stopped = to_plain_until(Cow::Borrowed(&bytes), &|| true);
            assert!(matches!(stopped, Err(HistoryError::Read { .. })), "{:?}", &bytes[..4]);
        }
    }
}
