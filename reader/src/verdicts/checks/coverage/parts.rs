//! Each part of the check `coverage` has a result of its own: what was tested, or what is lacking.

use crate::verdicts::{Check, CheckName, Verdict};

/// Returns a part that says what was tested. The text may be empty.
pub(super) fn summary(text: impl Into<String>) -> Check {
    Check::of(CheckName::Coverage, Verdict::Valid, text)
}

/// Returns a part that says why the run has not tested enough.
pub(super) fn lack(text: impl Into<String>) -> Check {
    Check::of(CheckName::Coverage, Verdict::Unknown, text)
}

/// Returns the first lack, or else all summaries, with the warnings and facts of all parts.
pub(super) fn combine(parts: impl Into<Vec<Check>>) -> Check {
    let parts: Vec<Check> = parts.into();
    let first_lack = parts.iter().find(|part| part.verdict != Verdict::Valid);
    let reason = first_lack.and_then(Check::reason);
    let mut check = match first_lack {
        Some(part) => Check { hints: part.hints.clone(), ..lack(&part.message) },
        None => {
            let texts =
                parts.iter().map(|part| part.message.as_str()).filter(|text| !text.is_empty());
            summary(Vec::from_iter(texts).join(" · "))
        }
    };
    parts.into_iter().for_each(|part| check.absorb(part));
    check.set_reason(reason);
    check
}
