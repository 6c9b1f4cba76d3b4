//! Prepares recorded text and times for display, in the terminal and on pages.
//!
//! Keys, values and errors come from the system under test. They can have any length and contain any character.

use std::borrow::Cow;

/// The longest word that is shown in full, in characters.
const WORD_LIMIT: usize = 200;
/// The longest sentence or message that is shown in full, in characters.
const SENTENCE_LIMIT: usize = 1_500;
/// A shortened text drops the rest of a word at the cut, if that rest has fewer characters than this.
const CUT_WORD_LIMIT: usize = 24;
/// An invisible character that ends right-to-left text. Without it, `a → b` could be displayed as `b → a`.
const LEFT_TO_RIGHT_MARK: char = '\u{200e}';
/// The words around the count of [`and_more`].
const BEFORE_COUNT: &str = ", and ";
const AFTER_COUNT: &str = " more";

/// Returns the first of `texts`, and says how many more there are.
pub fn first_of(texts: &[String]) -> Option<String> {
    Some(and_more(texts.first()?, texts.len() - 1))
}

/// Says after a text how many more there are, if any.
pub fn and_more(text: &str, count: usize) -> String {
    if count == 0 { text.to_owned() } else { format!("{text}{BEFORE_COUNT}{count}{AFTER_COUNT}") }
}

/// Removes what [`and_more`] has added.
pub fn without_more(text: &str) -> &str {
    let counted = text.strip_suffix(AFTER_COUNT).and_then(|rest| rest.rsplit_once(BEFORE_COUNT));
    counted.map_or(text, |(first, _)| first)
}

/// Escapes the control characters in a sentence or message, and limits its length.
pub fn printable(text: &str) -> String {
    let words: Vec<String> = text.split(' ').map(|word| shorten(word, WORD_LIMIT)).collect();
    label(&words.join(" "), SENTENCE_LIMIT)
}

/// Shortens a text to `limit` characters, and escapes its control characters.
///
/// Each stretch of right-to-left text is ended with one left-to-right mark.
pub fn label(text: &str, limit: usize) -> String {
    let mut shown = String::new();
    let mut is_reversed = false;
    for c in shorten(text, limit).chars() {
        if is_reversed && c != ' ' && !is_right_to_left(c) {
            is_reversed = false;
            shown.push(LEFT_TO_RIGHT_MARK);
            // The text has its own mark here, which must not be doubled.
            if c == LEFT_TO_RIGHT_MARK {
                continue;
            }
        }
        is_reversed |= is_right_to_left(c);
        if is_control(c) { shown.extend(c.escape_default()) } else { shown.push(c) }
    }
    shown.extend(is_reversed.then_some(LEFT_TO_RIGHT_MARK));
    shown
}

/// Replaces the middle of a long text with `…`. The end is kept, because similar values often differ there. Only a
/// long word is cut.
fn shorten(text: &str, limit: usize) -> String {
    if text.len() <= limit || text.chars().nth(limit).is_none() {
        return text.to_owned();
    }
    // The head and the `…` take two thirds of the limit.
    let head_chars = limit * 2 / 3 - 1;
    let tail_chars = limit / 3;
    let head: String = text.chars().take(head_chars).collect();
    let tail_start = text.char_indices().nth_back(tail_chars - 1).map_or(0, |(at, _)| at);
    let tail = &text[tail_start..];
    // Each cut moves to a space, if that drops only a short part of a word.
    let is_short = |part: &str| part.chars().count() < CUT_WORD_LIMIT.min(tail_chars);
    let head = match head.rfind(' ') {
        Some(space) if is_short(&head[space + 1..]) => &head[..=space],
        _ => &head,
    };
    let tail = match tail.find(' ') {
        Some(space) if is_short(&tail[..space]) => &tail[space..],
        _ => tail,
    };
    format!("{head}…{tail}")
}

/// Returns whether a character moves the cursor, changes the direction of text, or is illegal in XML.
fn is_control(c: char) -> bool {
    c.is_control()
        || c == '\u{61c}'
        || matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        || matches!(c, '\u{fffe}' | '\u{ffff}')
}

/// Finds the control characters of a text that may already be [`printable`] in parts.
#[derive(Default)]
pub struct Controls {
    has_right_to_left: bool,
}

impl Controls {
    /// Returns whether the next character of the text must be escaped. The marks that [`label`] adds may stay.
    pub fn is_unsafe(&mut self, c: char) -> bool {
        self.has_right_to_left |= is_right_to_left(c);
        is_control(c) && !(c == LEFT_TO_RIGHT_MARK && self.has_right_to_left)
    }
}

fn is_right_to_left(c: char) -> bool {
    matches!(c, '\u{590}'..='\u{8ff}' | '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}')
}

/// Returns [`printable`] text, escaped for an XML element or attribute.
pub fn escape(text: &str) -> String {
    escape_whole(&printable(text))
}

/// Like [`escape`], but for a name or a command, which must be neither shortened nor given direction marks.
pub fn escape_whole(text: &str) -> String {
    let mut escaped = String::new();
    let mut controls = Controls::default();
    for (at, c) in text.char_indices() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            // If the document is printed, these would start workflow commands of GitHub.
            '[' if escaped.ends_with("##") => escaped.push_str("&#91;"),
            ':' if text[at..].starts_with("::") && escaped.trim().is_empty() => {
                escaped.push_str("&#58;")
            }
            _ if controls.is_unsafe(c) => escaped.extend(c.escape_default()),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Starts a message with a capital letter, unless its first word is a name such as `n2`.
pub fn capitalized(text: &str) -> String {
    let first = text.split(' ').next().unwrap_or_default();
    if first.is_empty() || !first.bytes().all(|byte| byte.is_ascii_lowercase()) {
        return text.to_owned();
    }
    text[..1].to_uppercase() + &text[1..]
}

/// Formats nanoseconds in the unit that suits their size.
pub fn duration(nanos: u64) -> String {
    let number = nanos as f64;
    match nanos {
        0..1_000 => format!("{nanos} ns"),
        1_000..1_000_000 => format!("{:.3} ms", number / 1e6),
        1_000_000..1_000_000_000 => format!("{:.1} ms", number / 1e6),
        _ => format!("{:.3} s", number / 1e9),
    }
}

/// Quotes a path for a shell, so that no command takes it for a flag.
pub fn shell_path(path: &str) -> String {
    history::shell_word(&if path.starts_with('-') { format!("./{path}") } else { path.to_owned() })
}

/// Removes the colour codes from a program's output, so that a pattern matches what a terminal shows.
///
/// That includes two codes that accompany colours: `ESC [ K` of GNU's tools, and `ESC ( B` of `tput sgr0`.
pub fn without_colours(text: &str) -> Cow<'_, str> {
    let Some((start, rest)) = text.split_once('\x1b') else { return text.into() };
    let is_parameter = |c: char| c.is_ascii_digit() || c == ';' || c == ':';
    let mut plain = start.to_owned();
    for part in rest.split('\x1b') {
        let code = part.strip_prefix('[').map(|code| code.trim_start_matches(is_parameter));
        match code.map_or(part.strip_prefix("(B"), |code| code.strip_prefix(['m', 'K'])) {
            Some(shown) => plain.push_str(shown),
            None => plain.extend(["\x1b", part]),
        }
    }
    plain.into()
}

/// Formats a number with thousands separators: `73,110`.
#[must_use]
pub fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Returns a number with its noun, such as `1 fault` or `1,200 crashes`.
pub fn counted(count: u64, noun: &str) -> String {
    let ending = match count {
        1 => "",
        _ if noun.ends_with(['s', 'h', 'x']) => "es",
        _ => "s",
    };
    format!("{} {noun}{ending}", thousands(count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_colour_codes_are_removed() {
        let line = "\x1b[1;38:5:9m\x1b[KWA\x1b(B\x1b[mRN\x1b[0m [3m \x1b[2Jm \x1b[3";
        assert_eq!(without_colours(line), "WARN [3m \x1b[2Jm \x1b[3");
    }

    #[test]
    fn recorded_text_stays_text() {
        assert_eq!(escape("<a href=\"x\">'&"), "&lt;a href=&quot;x&quot;&gt;&#39;&amp;");
        assert_eq!(printable("a\x1b[2J\n\u{202e}"), "a\\u{1b}[2J\\n\\u{202e}");
        assert_eq!(label("0123456789abcdef", 9), "01234…def");
        assert_eq!(label("append 1000, append 2000, append 3000", 24), "append 1000, … 3000");
        let once = printable("cas א → ב");
        assert_eq!(once, "cas א \u{200e}→ ב\u{200e}");
        assert_eq!(printable(&once), once);
    }
}
