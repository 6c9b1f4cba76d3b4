//! Fuzzes format detection. If a format is detected in the first half of the input, the same format
//! must be detected in the whole input.

#![no_main]

use history::Format;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let whole = Format::detect(input);
    let half = Format::detect(&input[..input.len() / 2]);
    assert!(half.is_none() || half == whole);
});
