//! Finds the settings within a longer value: the query of a URL, a connection string, options, headers or JSON.

use super::{MARK, is_token};

const QUOTES: [char; 2] = ['"', '\''];
/// The characters that may stand between two settings, besides spaces.
const DELIMITERS: [char; 3] = ['&', ';', ','];
/// The words that precede the credentials in a header of HTTP.
const SCHEMES: [&str; 4] = ["Bearer", "Basic", "Token", "ApiKey"];

/// Returns the name and the value of each `name=value`, `--name value`, `"name": "value"`, `name: token` and
/// `NAME 'value'` whose name is wanted.
pub(super) fn settings(
    text: &str,
    is_wanted: fn(&str) -> bool,
) -> impl Iterator<Item = (&str, &str)> {
    let signs = text.match_indices(['=', ':', ' ']);
    signs.filter_map(move |(at, sign)| setting(&text[..at], sign, &text[at + 1..], is_wanted))
}

/// Returns the setting whose name ends `before` the `sign`, and whose value begins `after` it.
fn setting<'a>(
    before: &'a str,
    sign: &str,
    after: &'a str,
    is_wanted: fn(&str) -> bool,
) -> Option<(&'a str, &'a str)> {
    let through_name = before.trim_end().trim_end_matches(QUOTES);
    let earlier = through_name.trim_end_matches(|c: char| c.is_alphanumeric() || "-_.".contains(c));
    let name = &through_name[earlier.len()..];
    if !is_wanted(name) || after.starts_with(MARK) {
        return None;
    }
    let value = first_value(after.trim_start(), earlier);
    let is_setting = match sign {
        // In `a= b`, the value is empty.
        "=" => before.ends_with(' ') || !after.starts_with(' '),
        // A sentence may have a colon too.
        ":" => before.ends_with(QUOTES) || after.starts_with(' ') && is_token(value),
        _ if name.starts_with('-') => !value.starts_with('-'),
        // SQL has `PASSWORD 'value'`.
        _ => before.ends_with(name) && after.starts_with('\''),
    };
    is_setting.then_some((name.trim_start_matches('-'), value))
}

/// Returns the value with which `text` begins. The text that is `earlier` than its name shows which delimiter ends it.
fn first_value<'a>(text: &'a str, earlier: &str) -> &'a str {
    if let Some(quoted) = text.strip_prefix(QUOTES) {
        return quoted.split(&text[..1]).next().unwrap_or_default();
    }
    let delimiters: &[char] = match earlier.trim_end().chars().next_back() {
        Some('?' | '&') => &['&'],
        Some(';') => &[';'],
        Some(',') => &[',', '}'],
        _ if earlier.ends_with(' ') => &[],
        _ => &DELIMITERS,
    };
    let is_end = |c: char| c.is_whitespace() || QUOTES.contains(&c) || delimiters.contains(&c);
    let value = credentials(text).unwrap_or(text).split(is_end).next().unwrap_or_default();
    value.trim_end_matches(DELIMITERS)
}

/// Returns what follows a scheme such as `Bearer`, if the value begins with one.
pub(super) fn credentials(value: &str) -> Option<&str> {
    let (first, rest) = value.split_once(' ')?;
    SCHEMES.iter().any(|scheme| scheme.eq_ignore_ascii_case(first)).then_some(rest)
}

/// Returns the name and the values of a line of a settings file: `name = value`, `name: value` or `name value`.
pub(super) fn line_settings(line: &str) -> Vec<(&str, &str)> {
    let line = line.trim_start_matches([' ', '\t', '-', '<']);
    let line = line.trim_prefix("export ");
    let after_name = line.trim_start_matches(|c: char| c.is_alphanumeric() || "-_.".contains(c));
    let name = &line[..line.len() - after_name.len()];

    let value = match after_name.trim_start().split_at_checked(1) {
        Some(("=" | ":", value)) => value.trim_start(),
        // XML has `<name>value</name>`.
        Some((">", value)) => value.split('<').next().unwrap_or_default(),
        // Without a sign, several words may be a sentence.
        _ if after_name.starts_with([' ', '\t']) && !after_name.trim().contains(' ') => {
            after_name.trim_start()
        }
        _ => return Vec::new(),
    };
    let without_comment = value.split(" #").next().unwrap_or_default().trim_end();
    match value.chars().next() {
        Some('"' | '\'') => vec![(name, first_value(value, ""))],
        Some('[') => quoted(without_comment).map(|item| (name, item)).collect(),
        _ => vec![(name, without_comment.trim_end_matches(DELIMITERS))],
    }
}

/// Returns the texts in quotes within a line.
pub(super) fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split(QUOTES).skip(1).step_by(2)
}

/// Returns the value, unless a shell or a template replaces it. Of `${NAME:-default}`, the default is returned.
pub(super) fn literal(value: &str) -> Option<&str> {
    if let Some(inner) = value.strip_prefix("${") {
        let (_, default) = inner.split('}').next()?.split_once(":-")?;
        return literal(default);
    }
    let rest = value.get(1..).unwrap_or_default();
    let name = rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()?;
    let has_one_case = name == name.to_uppercase() || name == name.to_lowercase();
    let is_name = name.starts_with(|c: char| !c.is_ascii_digit()) && has_one_case;
    let is_replaced = match value.chars().next()? {
        '$' => is_name || rest.starts_with('('),
        '{' => is_name || rest.starts_with('{'),
        first => first == '`',
    };
    (!is_replaced).then_some(value)
}
