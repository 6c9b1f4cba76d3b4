//! Splits Rust source into words, signs and bracketed groups. Comments and quoted literals are dropped.

/// A word, a sign, or an opening bracket with everything up to its partner.
pub(crate) struct Token<'a> {
    pub(crate) text: &'a str,
    pub(crate) inner: Vec<Token<'a>>,
}

/// Takes tokens from `rest`, up to its end or the bracket that closes the current group.
pub(crate) fn take_group<'a>(rest: &mut &'a str) -> Vec<Token<'a>> {
    let mut tokens = Vec::new();
    loop {
        *rest = rest.trim_ascii_start();
        if let Some(after) = after_comment_or_literal(rest) {
            *rest = after;
            continue;
        }
        let (text, after) = rest.split_at(token_length(rest));
        *rest = after;
        let inner = match text.as_bytes() {
            b"" | b")" | b"]" | b"}" => return tokens,
            b"(" | b"[" | b"{" => take_group(rest),
            _ => Vec::new(),
        };
        tokens.push(Token { text, inner });
    }
}

fn token_length(text: &str) -> usize {
    let is_in_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii();
    match text.as_bytes() {
        [] => 0,
        [b':', b':', ..] | [b'-', b'>', ..] => 2,
        _ => text.bytes().take_while(is_in_word).count().max(1),
    }
}

/// Returns the rest of `text` if it begins with a comment, a string or a character.
fn after_comment_or_literal(text: &str) -> Option<&str> {
    match text.as_bytes() {
        [b'/', b'/', ..] => after(text, "\n"),
        [b'/', b'*', ..] => after(text, "*/"),
        [b'\'', b'\\', ..] => after(&text[3..], "'"),
        // A lifetime has no closing quote.
        [b'\'', ..] => text[1..].strip_prefix(|_: char| true)?.strip_prefix('\''),
        [b'r', b'"' | b'#', ..] | [b'b' | b'c', b'r', b'"' | b'#', ..] => {
            let opening = after(text, "r")?;
            let quoted = opening.trim_start_matches('#');
            let hashes = opening.strip_suffix(quoted)?;
            after(quoted.strip_prefix('"')?, &format!("\"{hashes}"))
        }
        [b'"', ..] => {
            let mut end = 1;
            loop {
                match text.as_bytes().get(end)? {
                    b'"' => return Some(&text[end + 1..]),
                    b'\\' => end += 2,
                    _ => end += 1,
                }
            }
        }
        _ => None,
    }
}

fn after<'a>(text: &'a str, end: &str) -> Option<&'a str> {
    text.split_once(end).map(|(_, rest)| rest)
}
