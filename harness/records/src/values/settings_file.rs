//! Reads the small text files that users write by hand, such as schedules and nightly plans.

use super::characters::Lookalike;
use std::fs::File;
use std::io::Read;
use std::path::Path;

const LIMIT_BYTES: u64 = 16 << 20;

/// Reads a UTF-8 or UTF-16 text file.
pub fn read_settings(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(LIMIT_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|e| e.to_string())?;
    if bytes.len() as u64 > LIMIT_BYTES {
        return Err(format!("it is larger than the limit of {} MiB", LIMIT_BYTES >> 20));
    }
    let text = history::decode(&bytes).map_err(|e| e.to_string())?;
    // TOML keeps the carriage returns in a string of several lines, which may be a shell script.
    Ok(text.replace("\r\n", "\n"))
}

/// Returns the line number of the byte at `offset`.
pub fn line_of(text: &str, offset: usize) -> usize {
    text.as_bytes().iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

/// Returns the offset and the message of an error in a TOML text. If the line only looks right, the message says why.
pub fn toml_error(text: &str, error: &toml::de::Error) -> (usize, String) {
    let span = error.span().unwrap_or_default();
    let why = error.message();
    let why = match nearest_lookalike(text, span.start) {
        Some((column, lookalike)) => {
            format!("column {column} has {}; {} ({why})", lookalike.name(), lookalike.remedy())
        }
        None => why.to_owned(),
    };
    (span.start, why)
}

/// Returns the lookalike character that is nearest to the byte at `offset` in the same line, after its column.
fn nearest_lookalike(text: &str, offset: usize) -> Option<(usize, Lookalike)> {
    let (before, after) = text.split_at_checked(offset).unwrap_or((text, ""));
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    let line_end = before.len() + after.find('\n').unwrap_or(after.len());
    let line = &text[line_start..line_end];
    let error_column = before[line_start..].chars().count() + 1;
    let found = (1..).zip(line.chars()).filter_map(|(column, c)| Some((column, Lookalike::of(c)?)));
    found.min_by_key(|(column, _)| error_column.abs_diff(*column))
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_error_names_the_character_that_cannot_be_seen() {
        for (line, told) in [
            ("a =\u{a0}1", "column 4 has a no-break space (U+00A0); type a plain space instead"),
            ("\u{feff}a = 1", "column 1 has an invisible byte order mark (U+FEFF); delete it"),
            ("a = \"x”", "column 7 has a typographic quote (U+201D)"),
            ("a = ['–',\u{2003}'b']", "column 10 has an unusual space (U+2003)"),
            ("\u{200b}", "column 1 has an invisible zero-width space"),
            // The odd character in the line above does not explain this error.
            ("a", "key with no value"),
        ] {
            let text = format!("b = '\u{a0}'\n{line}\nc = 2\n");
            let error = toml::from_str::<toml::Table>(&text).unwrap_err();
            let (at, why) = super::toml_error(&text, &error);
            assert!(super::line_of(&text, at) == 2 && why.starts_with(told), "{line}: {why}");
        }
    }
}
