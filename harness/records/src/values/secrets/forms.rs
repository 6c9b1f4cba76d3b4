//! The spellings of a secret: as it is, escaped as in JSON or in a string literal, and encoded as in a URL or in HTML.
//!
//! Encoders differ in which characters they change, so each character is compared by itself. None changes a letter or
//! a digit of ASCII.

const ENTITIES: [(char, &str); 6] = [
    ('&', "&amp;"),
    ('<', "&lt;"),
    ('>', "&gt;"),
    ('"', "&quot;"),
    ('\'', "&#39;"),
    ('\'', "&#x27;"),
];

/// Returns the bytes with which a spelling of a character may begin, given the character's own first byte.
pub(super) fn first_bytes(own: u8) -> impl Iterator<Item = u8> {
    let others = b"\\%&+".iter().copied();
    others.filter(move |byte| !own.is_ascii_alphanumeric() && *byte != own).chain([own])
}

/// Finds the longest prefix of `value` with which `text` begins, in any spelling. Returns its length in `value` and
/// its length in `text`: `(3, 5)` for `a/b` and `a%2Fb`.
pub(super) fn common_start(value: &str, text: &[u8]) -> (usize, usize) {
    if text.starts_with(value.as_bytes()) && !value.ends_with('\\') {
        return (value.len(), value.len());
    }
    let mut length = 0;
    for (offset, character) in value.char_indices() {
        match spelling(character, &text[length..]) {
            Some(bytes) => length += bytes,
            // The previous backslash of `value` has already matched the whole run of backslashes in `text`.
            None if character == '\\' && value[..offset].ends_with('\\') => {}
            None => return (offset, length),
        }
    }
    (value.len(), length)
}

/// If `text` begins with `character`, plain or escaped, returns how many bytes that takes.
fn spelling(character: char, text: &[u8]) -> Option<usize> {
    let mut buffer = [0; 4];
    let utf8 = character.encode_utf8(&mut buffer).as_bytes();
    let unescaped_length = |text: &[u8]| text.starts_with(utf8).then_some(utf8.len());
    if character.is_ascii_alphanumeric() {
        return unescaped_length(text);
    }

    if let Some(length) = numeric_escape(character, utf8, text) {
        return Some(length);
    }

    let entity = ENTITIES
        .iter()
        .find(|(escaped, name)| *escaped == character && text.starts_with(name.as_bytes()));
    if let Some((_, name)) = entity {
        return Some(name.len());
    }

    // Text that was escaped twice has more backslashes.
    let slashes = leading_backslashes(text);
    match (character, &text[slashes..]) {
        ('\\', _) if slashes > 0 => Some(slashes),
        ('\t', [b't', ..]) if slashes > 0 => Some(slashes + 1),
        // A URL's query spells a space as a plus sign.
        (' ', [b'+', ..]) => Some(slashes + 1),
        (_, rest) => unescaped_length(rest).map(|length| slashes + length),
    }
}

/// If `text` begins with `character` as in `%2F`, `\x2f` or `\u002f`, returns how many bytes that takes. `utf8` is
/// the encoding of the character.
fn numeric_escape(character: char, utf8: &[u8], text: &[u8]) -> Option<usize> {
    let mut units = [0; 2];
    let units = character.encode_utf16(&mut units).iter().copied();
    let bytes = || utf8.iter().copied().map(u16::from);
    hexadecimal(bytes(), b'%', 2, text)
        .or_else(|| hexadecimal(bytes(), b'x', 2, text))
        .or_else(|| hexadecimal(units, b'u', 4, text))
}

fn leading_backslashes(text: &[u8]) -> usize {
    /// Each round of escaping doubles a backslash, so this allows for four rounds.
    const LIMIT: usize = 16;
    text.iter().take(LIMIT).take_while(|byte| **byte == b'\\').count()
}

/// Returns the length of these numbers at the start of a text, each written as in `%2F`, `\x2f` or `\u002f`. `mark` is
/// the `%`, `x` or `u`, and `digits` is the number of hexadecimal digits after it.
fn hexadecimal(
    mut numbers: impl Iterator<Item = u16>,
    mark: u8,
    digits: usize,
    text: &[u8],
) -> Option<usize> {
    numbers.try_fold(0, |from, number| {
        let at = from + leading_backslashes(&text[from..]);
        let (first, written) = text.get(at..=at + digits)?.split_first()?;
        let written = u16::from_str_radix(str::from_utf8(written).ok()?, 16).ok()?;
        (*first == mark && written == number).then_some(at + 1 + digits)
    })
}
