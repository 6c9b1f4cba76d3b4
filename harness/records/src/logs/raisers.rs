//! Tells the functions that only raise an error, such as `must` or a logger's `Panic`, from the place of the error.

use super::frames::{self, Frame};

/// The innermost function may only be a helper that raises errors. Further callers would split one bug by its paths.
pub(super) const FUNCTIONS: usize = 2;
/// How many frames a logger may have, from its entry to the panic.
const LOGGER_FRAMES: usize = 6;

/// The methods with which loggers end a program, in lower case and without a suffix such as `f`.
const LOGGER_METHODS: [&str; 4] = ["panic", "dpanic", "fatal", "critical"];
/// The words with which the names of helpers begin, as in `mustOpen`.
const HELPER_VERBS: [&str; 3] = ["assert", "must", "require"];
/// These words begin the name of a helper only before a general object: `checkState` is one, and `checkQuorum` is not.
const CHECKING_VERBS: [&str; 3] = ["check", "ensure", "verify"];
const GENERAL_OBJECTS: &str = "abort and arg argument assert cond condition crash die eq equal equals err errno error \
    exit fail failed failure fatal false ge greater gt halt if impl internal invariant is le less lt ne nil no not null \
    ok or panic precondition raise rc result state status success that throw true";
/// The words of which the names of other helpers are made.
const HELPER_WORDS: &str = "abort and assert assertion bail bug check cond crash die do ensure eq equal err error \
    exit expect fail failed failure fatal give halt handle if impl internal invariant is log new nil no not null ok on \
    or panic raise report require that throw true unreachable unwrap up verify with";

/// Removes a logger's method that ends the program, and the frames that it has called.
pub(super) fn remove_logger(frames: &mut Vec<Frame>) {
    let own = frames::own(frames);

    // The logger must have a caller, and a helper of one frame leaves room for that caller anyway.
    let called = &own[..own.len().saturating_sub(1).min(LOGGER_FRAMES)];
    if let Some(entry @ 1..) = called.iter().rposition(|frame| is_logger(frame)) {
        let line = own[entry].line;
        let last = frames.iter().position(|frame| frame.line == line).unwrap_or_default();
        frames.drain(..=last);
    }
}

/// Returns how many of the innermost frames only raise the error for a caller in the program's own code.
///
/// Ids depend on [`remove_logger`], which leaves a logger of one frame and that of a library. A reader needs neither.
pub(super) fn count(frames: &[Frame]) -> usize {
    let Some(last_own) = frames::own(frames).pop() else { return 0 };
    let called = frames.iter().take_while(|frame| frame.line != last_own.line).take(LOGGER_FRAMES);
    let raises = |frame: &Frame| is_logger(frame) || frame.function.contains(".Preconditions.");
    Vec::from_iter(called).into_iter().rposition(raises).map_or(0, |last| last + 1)
}

fn is_logger(frame: &Frame) -> bool {
    matches!(&name_words(&frame.function)[..], [word] if is_among(word, LOGGER_METHODS))
}

/// Returns the innermost frames of the program's own code, up to one that is no helper.
pub(super) fn place(frames: &[Frame]) -> Vec<&Frame> {
    let mut own = frames::own(frames);
    let helpers = own.iter().skip(FUNCTIONS - 1).take_while(|frame| is_helper(&frame.function));
    own.truncate(FUNCTIONS + helpers.count());
    own
}

/// Returns the helpers at the start of `own`, and the frame that has called them.
pub(super) fn up_to_caller<'a, 'b>(own: &'a [&'b Frame]) -> &'a [&'b Frame] {
    let helpers = own.iter().take_while(|frame| is_helper(&frame.function)).count();
    &own[..own.len().min(helpers + 1)]
}

fn is_helper(function: &str) -> bool {
    let words = name_words(function);
    let Some(first) = words.first() else { return false };
    if CHECKING_VERBS.contains(&first.as_str()) && words.len() > 1 {
        return words[1..].iter().all(|word| is_among(word, GENERAL_OBJECTS.split_whitespace()));
    }
    HELPER_VERBS.contains(&first.as_str())
        || words.iter().all(|word| is_among(word, HELPER_WORDS.split_whitespace()))
}

/// Returns whether a word is one of the `names`, or a variant that formats its arguments, such as `fatalf`.
fn is_among<'a>(word: &str, names: impl IntoIterator<Item = &'a str>) -> bool {
    let mut suffixes = names.into_iter().filter_map(|name| word.strip_prefix(name));
    suffixes.any(|suffix| ["", "f", "ln", "w"].contains(&suffix))
}

/// Splits the last part of a name into words in lower case: `db.(*Log).orDie` has `or` and `die`.
fn name_words(function: &str) -> Vec<String> {
    let name = function.trim_end_matches("[...]").rsplit(['.', ':']).next().unwrap_or_default();
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for c in name.chars() {
        if c.is_uppercase() && follows_lower_case {
            spaced.push(' ');
        }
        spaced.push(if c.is_alphabetic() { c.to_ascii_lowercase() } else { ' ' });
        follows_lower_case = c.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}
