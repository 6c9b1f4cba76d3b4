//! Word wrapping, so that the terminal does not break lines inside words.
//!
//! Colour codes have no width. Paths and `quoted commands` stay in one piece, so that they can be copied.

use unicode_width::UnicodeWidthChar;

/// A fact of a live line is left out if no more than this many of its columns fit.
const SHORT_FACT: usize = 22;

/// Returns each character with its display width.
fn cells(text: &str) -> impl Iterator<Item = (char, usize)> {
    let mut is_code = false;
    text.chars().map(move |c| {
        is_code |= c == '\x1b';
        let width = if is_code { 0 } else { c.width().unwrap_or(0) };
        is_code &= c != 'm';
        (c, width)
    })
}

/// Returns the display width of a text, in columns.
pub(super) fn width(text: &str) -> usize {
    cells(text).map(|(_, width)| width).sum()
}

/// Pads a text with spaces to `columns`.
pub(super) fn padded(text: &str, columns: usize) -> String {
    format!("{text}{}", " ".repeat(columns.saturating_sub(width(text))))
}

/// Shortens a line of facts, which are separated by several spaces. It ends after a whole fact, or after a word and `…`.
pub(super) fn shortened(line: &str, columns: usize) -> String {
    if width(line) <= columns {
        return line.to_owned();
    }
    // Returns the longest beginning of the line that ends before a `gap` and fits into `limit` columns.
    let start_before = |gap: &str, limit: usize| {
        let mut starts = line.rmatch_indices(gap).map(|(at, _)| line[..at].trim_end());
        starts.find(|start| width(start) <= limit).unwrap_or_default()
    };
    let facts = start_before("  ", columns);
    // If little room is left, the next fact is left out instead of being cut.
    if width(facts) + SHORT_FACT >= columns {
        return facts.to_owned();
    }
    format!("{} …", start_before(" ", columns - 2))
}

/// Puts `text` after `prefix`, and indents further lines by the width of the prefix.
pub(crate) fn hanging(prefix: &str, text: &str, columns: usize) -> String {
    indented(prefix, &lines(text, columns.saturating_sub(width(prefix)).max(10), true), columns)
}

/// Puts the first line after `prefix`, and indents the others by the width of the prefix.
pub(super) fn indented(prefix: &str, lines: &[String], columns: usize) -> String {
    let indent = width(prefix);
    let mut out = prefix.to_owned();
    for (number, line) in lines.iter().enumerate() {
        // A long line, such as a path, is indented less so that it fits. It then cannot follow the prefix.
        let line_indent = indent.min(columns.saturating_sub(width(line)));
        let needs_new_line = number > 0 || line_indent < indent;
        if needs_new_line {
            // Only the prefix is trimmed: a line of a command may end in an escaped space.
            if out == prefix {
                out.truncate(out.trim_end_matches(' ').len());
            }
            if !out.is_empty() {
                out.push('\n');
            }
            out.push_str(&" ".repeat(line_indent));
        }
        out.push_str(line);
    }
    if lines.last().is_none_or(String::is_empty) {
        out.truncate(out.trim_end().len());
    }
    out
}

/// Breaks a command between its words, which are quoted by [`history::shell_word`]. A long word stays whole.
pub(super) fn command_lines(command: &str, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line_start = 0;
    let mut line_end = 0;
    for word_end in word_ends(command) {
        let has_word = line_end > line_start;
        if has_word && width(&command[line_start..word_end]) > columns {
            lines.push(command[line_start..line_end].to_owned());
            line_start = line_end + 1;
        }
        line_end = word_end;
    }
    lines.push(command[line_start..].to_owned());
    lines
}

/// Returns the byte offset at which each word of a command ends.
fn word_ends(command: &str) -> impl Iterator<Item = usize> {
    let spaces = command.match_indices(' ').map(|(at, _)| at);
    let between_words = spaces.filter(move |&at| {
        // A space within a quoted word is escaped, or follows `printf`.
        let before = &command[..at];
        !before.ends_with('\\') && !before.ends_with("\"$(printf")
    });
    between_words.chain([command.len()])
}

/// Breaks a text into lines. With `keeps_paths`, a line that holds only a path or a command may be longer than `columns`.
pub(super) fn lines(text: &str, columns: usize, keeps_paths: bool) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    let mut used = 0;
    for word in words(text, columns, keeps_paths) {
        if used > 0 && used + width(word.trim_end()) > columns {
            lines.push(std::mem::take(&mut line));
            used = 0;
        }
        let is_path = word.contains('/') && !word.contains(['…', '"', '<']);
        let stays_whole = keeps_paths && (is_command(word) || is_path);
        // Any other word that is longer than a line is broken between characters.
        for (c, width) in cells(word) {
            if used + width > columns && c != ' ' && !stays_whole {
                lines.push(std::mem::take(&mut line));
                used = 0;
            }
            line.push(c);
            used += width;
        }
    }
    lines.push(line);
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// Returns whether a text has a span in backticks that holds flags or a command.
fn is_command(text: &str) -> bool {
    let span = text.split_once('`').and_then(|(_, rest)| rest.rsplit_once('`'));
    span.is_some_and(|(span, _)| {
        let program = word_ends(span).find(|end| *end < span.len()).map(|end| &span[..end]);
        let is_name = |name: &str| {
            name.contains('/') || name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-')
        };
        (span.starts_with('-') || program.is_some_and(is_name)) && !span.contains('…')
    })
}

/// Splits a text after each unescaped space. A span in backticks stays whole if it fits on one line, and with
/// `keeps_commands` also if it is a command.
fn words(text: &str, columns: usize, keeps_commands: bool) -> impl Iterator<Item = &str> {
    split_outside_backticks(text).flat_map(move |part| {
        let is_long_span = part.contains('`') && width(part) > columns;
        let must_split = is_long_span && !(keeps_commands && is_command(part));
        part.split_inclusive(move |c| must_split && c == ' ')
    })
}

/// Splits a text after each space that is neither escaped by a backslash nor between backticks.
pub(super) fn split_outside_backticks(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    text.split_inclusive(move |c: char| {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '`' => is_quoted = !is_quoted,
            ' ' => return !is_quoted,
            _ => {}
        }
        false
    })
}

#[cfg(test)]
mod tests {
    use super::{command_lines, hanging, indented, shortened};

    #[test]
    fn a_live_line_ends_after_a_fact_or_a_word() {
        let line = "4 s   fault: partition n1 n3, kill n2   p99 31 ms";
        // Only 7 columns are left for the last fact, so it is left out.
        assert_eq!(shortened(line, 44), "4 s   fault: partition n1 n3, kill n2");
        // 30 columns are left for the second fact, which is enough to show its beginning.
        assert_eq!(shortened(line, 33), "4 s   fault: partition n1 n3, …");
        assert_eq!(shortened(line, 0), "");
    }

    #[test]
    fn a_command_is_broken_only_between_words() {
        // The command has three words: an escaped space, or one within `"$(printf …)"`, ends none.
        let lines = command_lines(r#"ls a\ b\  "$(printf 'c')""#, 5);
        assert_eq!(indented("", &lines, 5), "ls\na\\ b\\ \n\"$(printf 'c')\"");
    }

    #[test]
    fn commands_and_paths_stay_whole() {
        assert_eq!(hanging("a: ", "try it `--keys 3` now", 18), "a: try it\n   `--keys 3` now");
        assert_eq!(hanging("", "try `chmod +x a\\`\\ b` now", 10), "try\n`chmod +x a\\`\\ b`\nnow");
        // The path takes 16 of the 17 columns, so it gets a line of its own with a smaller indent.
        assert_eq!(hanging("a: ", "results/latest/x", 17), "a:\n results/latest/x");
        // Any other long word is broken. Each of these characters takes two of the 10 columns after the prefix.
        assert_eq!(hanging("a: ", "日本語日本語", 13), "a: 日本語日本\n   語");
    }
}
