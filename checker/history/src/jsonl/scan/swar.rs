//! Scans strings and digits eight bytes at a time, using SWAR (SIMD within a register).
//!
//! Most strings and numbers in a line are shorter than eight bytes, so they take a single step and
//! there is no loop exit to mispredict. The bytes are loaded as one little-endian word. The input
//! is padded with zeros, which are neither text nor digits.
//!
//! In the masks below, the high bit of a byte is set if the byte matches. A carry or borrow from a
//! matching byte may corrupt the following bytes, so only the first match is used.

/// The number of bytes examined at once.
pub(super) const BYTES: usize = 8;

const EACH: u64 = u64::from_le_bytes([1; BYTES]);
const HIGHEST: u64 = 0x80 * EACH;

/// Powers of ten, by the number of digits.
pub(super) const POWERS: [u64; BYTES + 1] =
    [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];

/// Returns the number of leading bytes that are plain text, at most eight. Plain text is printable
/// ASCII except quotes and backslashes.
#[inline]
pub(super) fn plain(bytes: &[u8]) -> usize {
    let word = word(bytes);
    // Each mask has the high bit set in the first byte that matches, and in no earlier byte.
    let equal_to = |byte: u8| {
        let difference = word ^ (u64::from(byte) * EACH);
        difference.wrapping_sub(EACH) & !difference
    };
    let below_space = word.wrapping_sub(u64::from(b' ') * EACH) & !word;
    let non_ascii = word;
    first(below_space | equal_to(b'"') | equal_to(b'\\') | equal_to(0x7f) | non_ascii)
}

/// Returns the number of leading digits, at most eight, and their value.
#[inline]
pub(super) fn digits(bytes: &[u8]) -> (usize, u64) {
    let word = word(bytes) ^ (u64::from(b'0') * EACH);
    // Digits are now the bytes 0 to 9. Any other byte has its high bit set before or after the addition.
    let digits = first(word.wrapping_add((0x80 - 10) * EACH) | word);
    if digits == 0 {
        return (0, 0);
    }
    let with_leading_zeros = word << (8 * (BYTES - digits));
    (digits, value_of_eight_digits(with_leading_zeros))
}

/// Returns the number that has a decimal digit in each byte of `digits`, the most significant in byte 0.
///
/// The digits 1 to 8 become the pairs 12, 34, 56 and 78 in the even bytes. Each multiplication then sums two pairs in the
/// upper half of a word: 12 × 1,000,000 + 56 × 100, and 34 × 10,000 + 78.
#[inline]
fn value_of_eight_digits(digits: u64) -> u64 {
    const BYTES_0_AND_4: u64 = 0x0000_00ff_0000_00ff;
    let pairs = digits.wrapping_mul(10).wrapping_add(digits >> 8);
    let first_and_third = (pairs & BYTES_0_AND_4).wrapping_mul(100 + (1_000_000 << 32));
    let second_and_fourth = ((pairs >> 16) & BYTES_0_AND_4).wrapping_mul(1 + (10_000 << 32));
    first_and_third.wrapping_add(second_and_fourth) >> 32
}

/// Returns the index of the first matching byte in a mask, or the number of bytes if there is none.
#[inline]
fn first(mask: u64) -> usize {
    (mask & HIGHEST).trailing_zeros() as usize / 8
}

#[inline]
fn word(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(bytes) => u64::from_le_bytes(*bytes),
        None => bytes.iter().rev().fold(0, |word, byte| (word << 8) | u64::from(*byte)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares against a byte-by-byte implementation, for every byte value at every position,
    /// preceded by digits and followed by various fillers.
    #[test]
    fn eight_bytes_are_what_they_are_one_by_one() {
        let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\');
        for filler in [b'0', b'9', b'a', b'/', b':', 0, 0x7f, 0x80, 0xff, b'"', b'\\', b' ', 0x1f] {
            for place in 0..BYTES + 2 {
                for byte in 0..=u8::MAX {
                    for length in place..=BYTES + 2 {
                        let mut bytes = vec![b'5'; place];
                        bytes.push(byte);
                        bytes.resize(bytes.len().max(length), filler);

                        let run =
                            bytes.iter().take(BYTES).take_while(|byte| is_plain(byte)).count();
                        assert_eq!(plain(&bytes), run, "{bytes:?}");

                        let run: Vec<u8> = bytes
                            .iter()
                            .take(BYTES)
                            .copied()
                            .take_while(u8::is_ascii_digit)
                            .collect();
                        let value =
                            run.iter().fold(0, |sum, digit| 10 * sum + u64::from(digit - b'0'));
                        assert_eq!(digits(&bytes), (run.len(), value), "{bytes:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn digits_keep_their_order() {
        // The result is the number of leading digits, and their value.
        assert_eq!(digits(b"12345678"), (8, 12_345_678));
        assert_eq!(digits(b"9071,"), (4, 9_071));
        assert_eq!(digits(b""), (0, 0));
    }
}
