//! Quotes the words of commands that are printed for a user to paste into a shell.
//!
//! A quoted word survives being displayed. It has no control character and no run of spaces, and
//! nothing that a terminal, a page or a CI service would replace or interpret.

use std::fmt::Write;

/// Quotes a text so that a POSIX shell reads it as one word.
///
/// Special characters get a backslash each. Several of them get single quotes instead, unless the text has a space, a
/// single quote, a backtick or a `#`.
#[must_use]
pub fn shell_word(text: &str) -> String {
    let is_displayable = text.chars().all(|c| c.is_alphanumeric() || matches!(c, ' '..='~'));
    if !is_displayable {
        return printed(text);
    }
    let special = text.char_indices().filter(|&(at, character)| !is_plain(character, at)).count();
    let prefers_quotes = special > 1 && !text.contains([' ', '\'', '`', '#']);
    if text.is_empty() || prefers_quotes {
        return format!("'{text}'");
    }
    let mut word = String::new();
    for (at, character) in text.char_indices() {
        if !is_plain(character, at) {
            word.push('\\');
        }
        word.push(character);
    }
    word
}

/// Returns whether a character needs no quoting at the offset `at` of a word.
fn is_plain(character: char, at: usize) -> bool {
    match character {
        // In zsh, a leading `=` expands to the path of a command.
        '=' => at > 0,
        _ => character.is_alphanumeric() || "/.-_+:,@%".contains(character),
    }
}

/// Returns a word that `printf` expands to the text. Unlike `$'…'`, that also works in older
/// versions of dash.
fn printed(text: &str) -> String {
    let body = text.trim_end_matches('\n');
    let mut format = String::new();
    for (at, c) in body.char_indices() {
        // `printf` would take a leading hyphen for an option. Unsafe bytes become octal escapes.
        if c.is_alphanumeric() || "/._+:,=@".contains(c) || (c == '-' && at > 0) {
            format.push(c);
        } else {
            for byte in c.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(format, "\\{byte:03o}");
            }
        }
    }
    // Command substitution drops trailing newlines, so only `$'…'` can express them.
    let newlines = "$'\\n'".repeat(text.len() - body.len());
    format!("\"$(printf '{format}')\"{newlines}")
}

#[cfg(test)]
mod tests {
    use super::shell_word;

    #[test]
    fn each_word_gets_the_plainest_form() {
        for (text, word) in [
            ("results/größe=1", "results/größe=1"),
            ("", "''"),
            // Zsh expands a leading `=`.
            ("=ls", r"\=ls"),
            ("it's  $x", r"it\'s\ \ \$x"),
            ("[7,8]", "'[7,8]'"),
            ("##[a]", r"\#\#\[a\]"),
            // A control character is spelled out, so that the command stays on one line.
            ("-a\n%→", r#""$(printf '\055a\012\045\342\206\222')""#),
            // A command substitution drops a final newline, so the newline is added outside it.
            ("a\n", r#""$(printf 'a')"$'\n'"#),
        ] {
            assert_eq!(shell_word(text), word);
        }
    }
}
