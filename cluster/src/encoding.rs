//! The parts of all binary formats: little-endian numbers and length-prefixed bytes.

use bytes::Bytes;

/// Appends a number.
#[inline]
pub(crate) fn put_number(bytes: &mut Vec<u8>, number: u64) {
    bytes.extend_from_slice(&number.to_le_bytes());
}

/// Appends several numbers.
#[inline]
pub(crate) fn put_numbers(bytes: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| put_number(bytes, *number));
}

/// Appends the length of a list.
#[inline]
pub(crate) fn put_length(bytes: &mut Vec<u8>, length: usize) {
    bytes.extend_from_slice(&(length as u32).to_le_bytes());
}

/// Appends a length-prefixed key or value.
#[inline]
pub(crate) fn put_field(bytes: &mut Vec<u8>, field: &[u8]) {
    put_length(bytes, field.len());
    bytes.extend_from_slice(field);
}

/// Takes bytes from the front of `input`.
pub(crate) fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = input.split_first_chunk()?;
    *input = rest;
    Some(*first)
}

/// Takes a number from the front of `input`.
#[inline]
pub(crate) fn take_number(input: &mut &[u8]) -> Option<u64> {
    take(input).map(u64::from_le_bytes)
}

/// Takes a `u32` from the front of `input`.
#[inline]
pub(crate) fn take_length(input: &mut &[u8]) -> Option<u32> {
    take(input).map(u32::from_le_bytes)
}

/// Takes a boolean from the front of `input`.
pub(crate) fn take_bool(input: &mut &[u8]) -> Option<bool> {
    match take(input)? {
        [0] => Some(false),
        [1] => Some(true),
        _ => None,
    }
}

/// Takes a key or value from the front of `input`. The bytes are copied, because a small value
/// would otherwise keep the whole input in memory.
pub(crate) fn take_field(input: &mut &[u8]) -> Option<Bytes> {
    take_slice(input).map(Bytes::copy_from_slice)
}

/// Takes a key or value from the front of `input`, without copying it.
#[inline]
pub(crate) fn take_slice<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_length(input)? as usize;
    let (field, rest) = input.split_at_checked(length)?;
    *input = rest;
    Some(field)
}

/// Takes a list from the front of `input`.
pub(crate) fn take_list<T>(
    input: &mut &[u8],
    item: impl Fn(&mut &[u8]) -> Option<T>,
) -> Option<Vec<T>> {
    // Do not preallocate the list: a corrupt length can be huge.
    (0..take_length(input)?).map(|_| item(input)).collect()
}

/// Reads the number at offset `at`. The caller must ensure that it is within bounds.
#[inline]
pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut field = [0; 8];
    field.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(field)
}

/// Like [`u64_at`], for a `u32`.
#[inline]
pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut field = [0; 4];
    field.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(field)
}
