//! A zero-allocation tokenizer for micro-operations, and for the lines of EDN that hold them.
//!
//! JSON and EDN are similar enough for one parser: JSON writes `["append","x",1]` where EDN writes
//! `[:append :x 1]`. Every function returns `None` for text that it does not support, such as an
//! escaped character. The file is then left to the general reader.

/// The bytes that end a word.
const ENDS_WORD: [bool; 256] = {
    let mut ends = [false; 256];
    let mut place = 0;
    let bytes = b" ,\t\n[](){}\"";
    while place < bytes.len() {
        ends[bytes[place] as usize] = true;
        place += 1;
    }
    ends
};

/// Every number with this many digits fits into a `u64`.
const MAX_DIGITS: usize = 19;
/// The number of open brackets inside the result of a list read: `[[:r :x [1 2]]]`.
const LIST_DEPTH: i32 = 3;

/// A position in a line.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor<'a> {
    pub(super) rest: &'a str,
}

impl<'a> Cursor<'a> {
    #[inline]
    pub(super) fn new(rest: &'a str) -> Self {
        Self { rest }
    }

    /// Skips `text`, which must come next.
    #[inline]
    pub(super) fn expect(&mut self, text: &str) -> Option<()> {
        self.rest = self.rest.strip_prefix(text)?;
        Some(())
    }

    /// Skips `text` if it comes next. Returns whether it did.
    #[inline]
    pub(super) fn skip(&mut self, text: &str) -> bool {
        self.expect(text).is_some()
    }

    /// Skips blanks and commas.
    #[inline]
    pub(super) fn skip_separators(&mut self) {
        self.rest = self.rest.trim_start_matches([' ', ',', '\t']);
    }

    /// Reads an unsigned integer.
    #[inline]
    pub(super) fn natural(&mut self) -> Option<u64> {
        let digits = self.rest.bytes().take_while(u8::is_ascii_digit).count();
        let (text, rest) = self.rest.split_at(digits);
        if !(1..=MAX_DIGITS).contains(&digits) || (digits > 1 && text.starts_with('0')) {
            return None;
        }
        self.rest = rest;
        Some(text.bytes().fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0')))
    }

    /// Reads a word: a string without escapes, a keyword, or characters up to the next separator or bracket.
    #[inline]
    pub(super) fn word(&mut self) -> Option<Word<'a>> {
        if self.skip("\"") {
            return Some(Word { text: self.rest_of_string()?, is_name: true });
        }
        let is_name = self.skip(":");
        let end = self.rest.bytes().take_while(|byte| !ENDS_WORD[usize::from(*byte)]).count();
        let (text, rest) = self.rest.split_at(end);
        self.rest = rest;
        (end > 0).then_some(Word { text, is_name })
    }

    /// Reads a string without escapes, after its opening quote.
    #[inline]
    fn rest_of_string(&mut self) -> Option<&'a str> {
        let end = self.rest.bytes().position(|byte| matches!(byte, b'"' | b'\\'))?;
        let (text, rest) = self.rest.split_at(end);
        self.rest = rest.strip_prefix('"')?;
        Some(text)
    }

    /// Reads an arbitrary EDN value, such as an exception map, and returns its text.
    pub(super) fn any_value(&mut self) -> Option<&'a str> {
        let whole = self.rest;
        let mut depth = 0_usize;
        let mut is_quoted = false;
        // A space may separate a tag such as `#error` from its value.
        let mut is_tag = whole.starts_with('#') && !whole.starts_with("##");
        let mut bytes = whole.bytes().enumerate();

        loop {
            let (place, byte) = bytes.next()?;
            is_tag &= depth == 0 && !is_quoted;
            match byte {
                b'\\' => _ = bytes.next(),
                b'"' => is_quoted = !is_quoted,
                _ if is_quoted => {}
                b' ' if is_tag => is_tag = false,
                b' ' | b',' | b'\t' | b'}' if depth == 0 => {
                    self.rest = &whole[place..];
                    return (place > 0).then(|| &whole[..place]);
                }
                b'[' | b'(' | b'{' => depth += 1,
                b']' | b')' | b'}' => depth = depth.checked_sub(1)?,
                // A comment is not supported.
                b';' => return None,
                _ => {}
            }
        }
    }

    /// Reads a word or a list of micro-operations, and returns its text.
    #[inline]
    pub(super) fn value(&mut self) -> Option<&'a str> {
        let whole = self.rest;
        if !whole.starts_with('[') {
            self.word()?;
            return Some(&whole[..whole.len() - self.rest.len()]);
        }

        let mut depth = 0;
        loop {
            let next = self.rest.bytes().position(|byte| matches!(byte, b'[' | b']' | b'"'))?;
            let found = self.rest.as_bytes()[next];
            self.rest = &self.rest[next + 1..];
            match found {
                b'[' => depth += 1,
                b']' => depth -= 1,
                _ => _ = self.rest_of_string()?,
            }
            if depth == 0 {
                return Some(&whole[..whole.len() - self.rest.len()]);
            }

            // Fast path for the results of list reads, which are long and mostly numeric.
            if depth == LIST_DEPTH {
                let end = find(self.rest, b']')?;
                // Skip ahead only in numeric lists, because a string may contain a bracket. A list
                // that starts with numbers but contains other values is refused later, when its
                // elements are read.
                if !self.rest.starts_with(['"', '[']) {
                    self.rest = &self.rest[end..];
                }
            }
        }
    }
}

/// A word of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Word<'a> {
    pub(super) text: &'a str,
    /// Whether it is a string or a keyword, not a number.
    pub(super) is_name: bool,
}

impl Word<'_> {
    /// Returns whether the word is `null` or `nil`.
    #[inline]
    pub(super) fn is_null(self) -> bool {
        !self.is_name && matches!(self.text, "null" | "nil")
    }
}

/// Reads a list and returns its content without the brackets. The list must not contain other lists.
#[inline]
pub(super) fn flat_list<'a>(cursor: &mut Cursor<'a>) -> Option<&'a str> {
    cursor.expect("[")?;
    let end = find(cursor.rest, b']')?;
    let list = &cursor.rest[..end];
    cursor.rest = &cursor.rest[end + 1..];
    Some(list)
}

/// Returns the position of an ASCII character. Unlike `str::find`, this compiles to inline vector instructions.
#[inline]
pub(super) fn find(text: &str, wanted: u8) -> Option<usize> {
    const CHUNK: usize = 16;
    let has_wanted =
        |chunk: &[u8; CHUNK]| chunk.iter().fold(false, |has, byte| has | (*byte == wanted));
    let bytes = text.as_bytes();
    let (chunks, _) = bytes.as_chunks::<CHUNK>();
    let start = CHUNK * chunks.iter().take_while(|chunk| !has_wanted(chunk)).count();
    Some(start + bytes[start..].iter().position(|byte| *byte == wanted)?)
}
