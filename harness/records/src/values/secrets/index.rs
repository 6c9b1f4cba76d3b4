//! Searches a text for all secrets in one pass.

use super::{MARK, PART_BYTES, RARE_BYTES, Scope, Secret, forms, is_number, is_word};

/// A part may begin at every such number of characters of a secret.
const PART_STEP: usize = 4;
/// How many bytes may stand between the name of a variable and its value, as in `"name": "A", "value": "…"`.
const NAME_DISTANCE_BYTES: usize = 24;
/// How many values of a byte the index tells apart.
const BYTE_VALUES: usize = 128;

pub(super) struct Index {
    pub(super) all: Vec<Secret>,
    /// For each [`pair`] of bytes, the places that may begin with it.
    starts: Vec<Vec<Place>>,
}

/// A place in a secret at which a match may begin.
#[derive(Clone, Copy)]
struct Place {
    /// The position of the secret among all.
    number: usize,
    offset: usize,
    /// The third byte of a match, unless an escape may have changed or moved it.
    third: Option<u8>,
}

/// A secret in a text.
pub(super) struct Occurrence<'a> {
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) secret: &'a Secret,
    /// False if the text may equal the value by chance.
    pub(super) is_certain: bool,
}

impl Index {
    /// Indexes the secrets by the two bytes with which they, or parts of them, may begin in a text.
    pub(super) fn new(all: Vec<Secret>) -> Self {
        let mut starts = vec![Vec::new(); BYTE_VALUES * BYTE_VALUES];
        for (number, secret) in all.iter().enumerate() {
            for offset in part_offsets(secret) {
                let rest = &secret.value.as_bytes()[offset..];
                let plain = rest.get(..3).filter(|it| it.iter().all(u8::is_ascii_alphanumeric));
                let place = Place { number, offset, third: plain.map(|bytes| bytes[2]) };
                first_pairs(rest).into_iter().for_each(|pair| starts[pair].push(place));
            }
        }
        Self { all, starts }
    }

    /// Returns the first chosen occurrence that begins at or after `from`.
    pub(super) fn first_from(
        &self,
        text: &[u8],
        from: usize,
        is_chosen: &impl Fn(&Occurrence<'_>) -> bool,
    ) -> Option<Occurrence<'_>> {
        // Every byte of every log passes these loops, so they call no iterator, which is slow in a debug build.
        let starts = &self.starts[..];
        let mut rest = &text[from..];
        while let [first, tail @ ..] = rest
            && let [second, later @ ..] = tail
        {
            let mut longest: Option<Occurrence<'_>> = None;
            let mut places = starts[pair(*first, *second)].as_slice();
            while let [place, others @ ..] = places {
                places = others;
                if let (Some(expected), [third, ..]) = (place.third, later)
                    && expected != *third
                {
                    continue;
                }
                let start = text.len() - rest.len();
                if let Some(found) =
                    occurrence_at(&self.all[place.number], place.offset, text, start)
                    && is_chosen(&found)
                    && longest.as_ref().is_none_or(|longest| longest.end <= found.end)
                {
                    longest = Some(found);
                }
            }
            if longest.is_some() {
                return longest;
            }
            rest = tail;
        }
        None
    }
}

fn pair(first: u8, second: u8) -> usize {
    first as usize % BYTE_VALUES * BYTE_VALUES + second as usize % BYTE_VALUES
}

/// Returns the pairs of bytes with which a spelling of `value` may begin.
fn first_pairs(value: &[u8]) -> Vec<usize> {
    match *value {
        [] => Vec::new(),
        [first, second, ..] if first.is_ascii_alphanumeric() => {
            forms::first_bytes(second).map(|second| pair(first, second)).collect()
        }
        // The second byte may belong to an escape of the first character.
        [first, ..] => {
            let with_any = |first| (0..=0x7f).map(move |second| pair(first, second));
            forms::first_bytes(first).flat_map(with_any).collect()
        }
    }
}

/// Returns the offsets in a secret at which a match may begin: 0, and each step that leaves room for a whole part.
fn part_offsets(secret: &Secret) -> impl Iterator<Item = usize> {
    let offsets = secret.value.char_indices().map(|(offset, _)| offset).step_by(PART_STEP);
    offsets.take_while(|offset| {
        *offset == 0 || secret.is_masked_everywhere() && offset + PART_BYTES <= secret.value.len()
    })
}

/// Compares the secret from `offset` on with the text from `start` on. Returns the match if it must be masked.
fn occurrence_at<'a>(
    secret: &'a Secret,
    offset: usize,
    text: &[u8],
    start: usize,
) -> Option<Occurrence<'a>> {
    let value = &secret.value;
    let (bytes_of_secret, bytes_of_text) = forms::common_start(&value[offset..], &text[start..]);
    let is_part = bytes_of_secret >= PART_BYTES;
    if bytes_of_secret < value.len() && !is_part {
        return None;
    }

    let end = start + bytes_of_text;
    let (before, after) = (&text[..start], &text[end..]);
    // A mask names its secret. That name must not be masked in turn.
    if before.ends_with(MARK.as_bytes()) || is_within_word(value, before, after) {
        return None;
    }

    let is_certain = secret.is_masked_everywhere() || ends_with_name(before, &secret.name);
    let is_whole = bytes_of_secret == value.len();
    let is_alone = secret.scope == Scope::Alone && is_whole && !is_within_name(before, after);
    (is_certain || is_alone).then_some(Occurrence { start, end, secret, is_certain })
}

/// Returns the byte with which a text ends. The last byte of `\n`, `%20` or a colour code belongs to no word.
fn last_plain_byte(text: &[u8]) -> Option<&u8> {
    let is_escaped = matches!(text, [.., b'\\', _] | [.., b'%', _, _] | [.., b'0'..=b'9', b'm']);
    if is_escaped { None } else { text.last() }
}

/// Returns whether a number or a short word is only a part of a longer one.
fn is_within_word(value: &str, before: &[u8], after: &[u8]) -> bool {
    let mut neighbours = last_plain_byte(before).into_iter().chain(after.first());
    (is_word(value, RARE_BYTES - 1) || is_number(value))
        && neighbours.any(u8::is_ascii_alphanumeric)
}

/// Returns whether the text between `before` and `after` is a part of a longer name or of a path.
fn is_within_name(before: &[u8], after: &[u8]) -> bool {
    let joins = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_/".contains(byte);
    let goes_on = match after {
        [b'.', next, ..] => next.is_ascii_alphanumeric(),
        [b':', b':', ..] => true,
        _ => after.first().is_some_and(joins),
    };
    goes_on || last_plain_byte(before).is_some_and(joins) || before.ends_with(b"::")
}

/// Returns whether a text ends with the name of a variable, and the signs that lead to its value.
fn ends_with_name(text: &[u8], name: &str) -> bool {
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let earliest_end = text.len().saturating_sub(NAME_DISTANCE_BYTES);
    (earliest_end..text.len()).any(|end| {
        let Some(earlier) = text[..end].strip_suffix(name.as_bytes()) else { return false };
        let between = &text[end..];
        !last_plain_byte(earlier).is_some_and(is_in_name)
            && !is_in_name(&between[0])
            && !between.contains(&b'\n')
    })
}
