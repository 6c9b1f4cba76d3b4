//! Reads single fields from the wire format of protocol buffers.
//!
//! Only a few numbers of each message matter, and the relay's thread must not fall behind. So the wire format is read
//! directly, by the field numbers that the system's `.proto` file gives.

use faults::message::calls::{FieldPath, Integer, IntegerField};

/// One occurrence of a field.
#[derive(Clone, Copy, Debug)]
pub(super) enum FieldValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> FieldValue<'a> {
    pub(super) fn bytes(self) -> Option<&'a [u8]> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Number(_) => None,
        }
    }

    pub(super) fn number(self) -> Option<u64> {
        match self {
            Self::Number(number) => Some(number),
            Self::Bytes(_) => None,
        }
    }
}

/// The top-level fields of a message, each with its number. A method returns `None` if a nested message is malformed.
#[derive(Default)]
pub(super) struct Fields<'a>(Vec<(u64, FieldValue<'a>)>);

impl<'a> Fields<'a> {
    /// Returns `None` if the message is malformed, or has the groups of proto2.
    pub(super) fn parse(mut rest: &'a [u8]) -> Option<Self> {
        let mut fields = Vec::new();
        while !rest.is_empty() {
            let key = take_varint(&mut rest)?;
            // The low three bits of a key are the wire type, and the others are the number of the field.
            let value = match key & 7 {
                0 => FieldValue::Number(take_varint(&mut rest)?),
                1 => FieldValue::Number(take_fixed(&mut rest, 8)?),
                2 => {
                    let length = usize::try_from(take_varint(&mut rest)?).ok()?;
                    FieldValue::Bytes(rest.split_off(..length)?)
                }
                5 => FieldValue::Number(take_fixed(&mut rest, 4)?),
                _ => return None,
            };
            fields.push((key >> 3, value));
        }
        Some(Self(fields))
    }

    /// Returns all occurrences of the field at `path`. There are none if a message around it is absent.
    pub(super) fn values(&self, path: &[u32]) -> Option<Vec<FieldValue<'a>>> {
        let Some((first, inner)) = path.split_first() else { return Some(Vec::new()) };
        let own = self.0.iter().filter(|(number, _)| *number == u64::from(*first));
        let own = own.map(|(_, value)| *value);
        if inner.is_empty() {
            return Some(own.collect());
        }

        // A nested message that occurs twice is merged.
        let mut values = Vec::new();
        for message in own {
            values.extend(Self::parse(message.bytes()?)?.values(inner)?);
        }
        Some(values)
    }

    /// Returns the last value of a field, or 0 if it is absent.
    pub(super) fn number(&self, path: &[u32]) -> Option<u64> {
        Some(self.values(path)?.into_iter().rev().find_map(FieldValue::number).unwrap_or(0))
    }

    /// Returns whether a field is present, with another value than the number 0.
    pub(super) fn is_set(&self, path: &[u32]) -> Option<bool> {
        Some(self.values(path)?.last().is_some_and(|value| value.number() != Some(0)))
    }

    /// Returns a flag, or false if the system has no such field.
    pub(super) fn flag(&self, field: Option<&FieldPath>) -> Option<bool> {
        let Some(path) = field else { return Some(false) };
        Some(self.number(path)? != 0)
    }

    /// Returns an integer, or 0 if the system has no such field.
    pub(super) fn integer(&self, field: Option<&IntegerField>) -> Option<i64> {
        let Some(field) = field else { return Some(0) };
        let bits = self.number(&field.path)?;
        Some(match field.integer {
            Integer::Bits32 => (bits as i32).into(),
            Integer::Bits64 => bits as i64,
            Integer::Zigzag => (bits >> 1) as i64 ^ -((bits & 1) as i64),
        })
    }
}

fn take_varint(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = rest.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

fn take_fixed(rest: &mut &[u8], length: usize) -> Option<u64> {
    let little_endian = rest.split_off(..length)?;
    Some(little_endian.iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte)))
}
