//! The seed: one number that determines a plan.
//!
//! Random choices are drawn from named streams of the seed, one stream per purpose. An additional
//! draw in one place therefore does not change the choices elsewhere. A seed determines the plan
//! but not the interleaving, because the operating system schedules the processes.
//!
//! Small seeds are written in decimal (`7`), larger ones as groups of four hex digits
//! (`5eed-a0b3-9d44`). Both forms can be parsed.

use super::hash::fnv1a;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::io::Read;
use std::str::FromStr;

/// The smallest seed that is written in hex groups instead of decimal.
const FIRST_HEX: u64 = 1 << 32;

/// The seed of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seed(pub u64);

impl Seed {
    /// Draws a fresh seed of 48 bits from the operating system.
    ///
    /// # Errors
    /// When the system's random source cannot be read.
    pub fn draw() -> std::io::Result<Self> {
        let mut bytes = [0; 8];
        std::fs::File::open("/dev/urandom")?.read_exact(&mut bytes)?;
        let bits = u64::from_le_bytes(bytes) & 0xffff_ffff_ffff;
        Ok(Self(bits | FIRST_HEX))
    }

    /// Returns the random stream for one purpose, such as `"schedule"`.
    #[must_use]
    pub fn stream(self, purpose: &str) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.0);
        rng.set_stream(fnv1a(purpose.as_bytes()));
        rng
    }

    /// Returns a number derived from the seed for one purpose, for components that take their own
    /// seed.
    #[must_use]
    pub fn derive(self, purpose: &str) -> u64 {
        self.stream(purpose).next_u64()
    }

    /// Returns the seed of run `n` of a series, counted from 0.
    #[must_use]
    pub fn nth(self, n: u64) -> Self {
        Self(self.0.wrapping_add(n))
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < FIRST_HEX {
            return write!(f, "{}", self.0);
        }
        let digits: usize = if self.0 < 1 << 48 { 12 } else { 16 };
        let hex = format!("{:0digits$x}", self.0);
        for (at, digit) in hex.chars().enumerate() {
            if at > 0 && at % 4 == 0 {
                f.write_str("-")?;
            }
            write!(f, "{digit}")?;
        }
        Ok(())
    }
}

/// The error returned when parsing a seed fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a seed; give a number such as `7`, or hex groups such as `5eed-a0b3-9d44`")]
pub struct ParseSeedError(String);

impl FromStr for Seed {
    type Err = ParseSeedError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let error = || ParseSeedError(text.to_owned());
        if !text.contains('-') {
            if !text.bytes().all(|byte| byte.is_ascii_digit()) {
                return Err(error());
            }
            return text.parse().map(Self).map_err(|_| error());
        }
        let groups: Vec<&str> = text.split('-').collect();
        let is_hex_group =
            |group: &&str| group.len() == 4 && group.bytes().all(|byte| byte.is_ascii_hexdigit());
        if groups.len() > 4 || !groups.iter().all(is_hex_group) {
            return Err(error());
        }
        u64::from_str_radix(&groups.concat(), 16).map(Self).map_err(|_| error())
    }
}

impl Serialize for Seed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Seed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::Seed;

    #[test]
    fn every_form_reads_back() {
        let cases = [
            (0, "0"),
            (7, "7"),
            (u64::from(u32::MAX), "4294967295"),
            // Beyond 32 bits, a seed is written in hexadecimal groups.
            (1 << 32, "0001-0000-0000"),
            (0x5eed_a0b3_9d44, "5eed-a0b3-9d44"),
            (u64::MAX, "ffff-ffff-ffff-ffff"),
        ];
        for (number, text) in cases {
            assert_eq!(Seed(number).to_string(), text);
            assert_eq!(text.parse(), Ok(Seed(number)));
        }

        for bad in ["", "-", "abc", "+7", "-7", "5eed-a0b", "1-2", "18446744073709551616"] {
            assert!(bad.parse::<Seed>().is_err(), "{bad}");
        }
    }

    #[test]
    fn streams_are_stable_and_apart() {
        assert_eq!(
            Seed(7).derive("schedule"),
            3_548_738_182_328_349_029,
            "a recorded seed must give the same plan in every release"
        );
        assert_ne!(Seed(7).derive("schedule"), Seed(7).derive("workload"));
    }

    #[test]
    fn a_drawn_seed_prints_in_three_groups() {
        let seed = Seed::draw().unwrap();
        assert_eq!(seed.to_string().len(), 14, "{seed}");
    }
}
