//! Tells the words that a generator has drawn from those that a person or a program would write.

/// A shorter word may occur by chance.
const SHORTEST_BYTES: usize = 8;
/// The length from which one digit makes a word random, as in `AKIAEXAMPLE7EXAMPLE`.
const LONG_BYTES: usize = 16;
/// The fewest runs in a short random word. `Base64Decoder` has three.
const RUNS_MIN: usize = 4;
/// The words of a name in camel case have at least this mean length.
const CAMEL_RUN_BYTES: usize = 3;

/// Returns the random words of a text. A word consists of letters and digits.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| is_random(word))
}

fn is_random(word: &str) -> bool {
    if word.len() < SHORTEST_BYTES {
        return false;
    }

    // A run is a number, or letters up to the next capital that follows a small letter.
    let begins_run = |[previous, next]: &&[u8; 2]| {
        previous.is_ascii_digit() != next.is_ascii_digit()
            || previous.is_ascii_lowercase() && next.is_ascii_uppercase()
    };
    let runs = 1 + word.as_bytes().array_windows().filter(begins_run).count();
    let is_long = word.len() >= LONG_BYTES;
    if word.contains(|c: char| c.is_ascii_digit()) {
        runs >= RUNS_MIN || is_long && runs > 1
    } else {
        is_long && word.len() <= runs * CAMEL_RUN_BYTES
    }
}
