//! Tells the prefix that a wrapper adds to each line from a sentence that only mentions a report.

/// Returns whether the start of a line is empty, or like `12:00:01 `, `store | ` or `Jan 2 host store[7]: `.
pub(super) fn is_prefix(start: &str) -> bool {
    let has_digit = |word: &str| word.contains(|c: char| c.is_ascii_digit());
    let Some(last) = start.split_whitespace().next_back() else { return start.is_empty() };
    let plain_words = start.split_whitespace().filter(|word| !has_digit(word)).count();
    let ends_like_prefix = has_digit(last) || last.trim_end_matches(':').ends_with([']', '|', '>']);
    !start.ends_with(['"', '\'', '`']) && (ends_like_prefix || plain_words == 1)
}
