//! The speed of a link, and how the link treats new connections.
//!
//! TCP never loses, repeats or reorders the bytes of a stream. A bad network therefore affects only timing: bytes
//! arrive late, in small pieces, or after a retransmission timeout. [`Pace`] describes these effects. Random values are
//! drawn per 10 ms slot, from the seed, the link and the slot number. They are not drawn per read, because read
//! boundaries depend on thread timing. As a result, all connections over a link are delayed together, and a seed gives
//! the same delays under any load.
//!
//! A link deliberately never drops bytes.

use crate::random::Random;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long the random delay of a link stays the same.
pub const SLOT: Duration = Duration::from_millis(10);
/// TCP's retransmission timeout on Linux. Each further loss doubles it.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// The maximum number of consecutive lost retransmissions. The longest stall is therefore 200 ms × 2⁴.
const MAX_DOUBLINGS: u32 = 4;
/// The upper limit of exponentially distributed delays, as a multiple of their mean.
const EXPONENTIAL_LIMIT: f64 = 8.0;

/// The distribution of the jitter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Distribution {
    /// Uniform between zero and the jitter.
    #[default]
    Uniform,
    /// Exponential, with the jitter as its mean, and at most eight times that. Most delays are short, and a few are
    /// long.
    Exponential,
}

/// Effects that slow a link down, in addition to a constant delay. The default has no effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Pace {
    /// Random extra delay, which is drawn anew for each [`SLOT`]. The order of the bytes is kept.
    #[serde(rename = "jitter_ms", with = "crate::entry::milliseconds")]
    pub jitter: Duration,
    /// The distribution of the extra delay.
    pub distribution: Distribution,
    /// The throughput limit for all connections of the link together; 0 for no limit.
    pub bytes_per_second: u64,
    /// The largest number of bytes in one write; 0 for no limit.
    pub slice_bytes: u32,
    /// The pause between two writes, if `slice_bytes` limits their size.
    #[serde(rename = "slice_pause_ms", with = "crate::entry::milliseconds")]
    pub slice_pause: Duration,
    /// The percentage of [`SLOT`]s whose data is delayed as if it had been lost and retransmitted. The delay is 200 ms,
    /// and doubles with each further loss.
    pub stall_percent: u8,
    /// The seed of all random values.
    pub seed: u64,
}

impl Pace {
    /// Returns whether the pace has no effect.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        *self == Self { seed: self.seed, distribution: self.distribution, ..Self::default() }
    }

    /// Returns the extra delay of data that is sent in this slot. `link_number` distinguishes the links.
    #[must_use]
    pub fn extra(&self, link_number: u32, slot: u64) -> Duration {
        if self.jitter.is_zero() && self.stall_percent == 0 {
            return Duration::ZERO;
        }
        // 32 bits of 10 ms slots last more than a year.
        let mut random =
            Random::new(self.seed, u64::from(link_number) << 32 | (slot & 0xffff_ffff));
        let jitter = self.jitter.mul_f64(self.drawn(&mut random));
        jitter + self.stall(&mut random)
    }

    /// Draws the extra delay, as a multiple of the jitter.
    fn drawn(&self, random: &mut Random) -> f64 {
        // A double holds 53 bits. The result is always below 1, so the logarithm is finite.
        let even = (random.draw() >> 11) as f64 / (1_u64 << 53) as f64;
        match self.distribution {
            Distribution::Uniform => even,
            Distribution::Exponential => (-(1.0 - even).ln()).min(EXPONENTIAL_LIMIT),
        }
    }

    /// Draws how long data waits for its retransmission. Zero if it is not lost.
    fn stall(&self, random: &mut Random) -> Duration {
        let percent = u64::from(self.stall_percent);
        if !random.chance(percent) {
            return Duration::ZERO;
        }
        let lost_again = (0..MAX_DOUBLINGS).take_while(|_| random.chance(percent)).count();
        RETRANSMISSION * (1 << lost_again)
    }

    /// Combines two paces: adds the delays and takes the stricter limits. If both have an effect, the seed of the
    /// first is used.
    #[must_use]
    pub(crate) fn and(self, other: Self) -> Self {
        if self.is_plain() || other.is_plain() {
            return if self.is_plain() { other } else { self };
        }
        // A limit of 0 means no limit.
        let narrower = |a: u64, b: u64| if a == 0 || b == 0 { a.max(b) } else { a.min(b) };
        let slice = narrower(self.slice_bytes.into(), other.slice_bytes.into());
        Self {
            jitter: self.jitter + other.jitter,
            distribution: self.distribution,
            bytes_per_second: narrower(self.bytes_per_second, other.bytes_per_second),
            slice_bytes: u32::try_from(slice).unwrap_or(u32::MAX),
            slice_pause: self.slice_pause.max(other.slice_pause),
            stall_percent: self.stall_percent.max(other.stall_percent),
            seed: self.seed,
        }
    }
}

/// How a link treats new connections. Existing connections are not affected.
///
/// If two faults disagree, the variant that comes later in this list wins.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum AcceptPolicy {
    /// The connection is accepted. It is connected to the target unless the link is held.
    #[default]
    Serve,
    /// The connection is accepted and reset at once, as by a load balancer without a backend.
    Reset,
    /// The connection is refused (`ECONNREFUSED`), as by a machine on which the process is gone.
    Refuse,
    /// The connection attempt gets no answer, as if the machine were gone. The caller's kernel
    /// retries after 1 s, and then at growing intervals.
    Hang,
}

/// The timing of a flapping link, which alternates between holding and delivering.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FlapPeriod {
    /// How long the link is held each time, at least 1 ms.
    #[serde(rename = "held_ms", with = "crate::entry::milliseconds")]
    pub held: Duration,
    /// How long the link delivers between two holds, at least 1 ms.
    #[serde(rename = "free_ms", with = "crate::entry::milliseconds")]
    pub free: Duration,
}

impl FlapPeriod {
    /// Returns whether the link is held at this offset from the start, and the offset of the next transition.
    #[must_use]
    pub fn at(&self, since: Duration) -> (bool, Duration) {
        let least = Duration::from_millis(1);
        let held = self.held.max(least).as_nanos();
        let free = self.free.max(least).as_nanos();
        let into = since.as_nanos() % (held + free);
        let (holds, left) =
            if into < held { (true, held - into) } else { (false, held + free - into) };
        (holds, since + Duration::from_nanos(u64::try_from(left).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pace(distribution: Distribution, stall_percent: u8) -> Pace {
        let jitter = Duration::from_millis(20);
        Pace { jitter, distribution, stall_percent, seed: 7, ..Pace::default() }
    }

    fn mean(pace: &Pace, slots: u64) -> f64 {
        let total: Duration = (0..slots).map(|slot| pace.extra(1 << 16 | 2, slot)).sum();
        total.as_secs_f64() * 1000.0 / slots as f64
    }

    #[test]
    fn draws_never_change_their_values() {
        let extra = |pace: Pace, link_number| -> Vec<u128> {
            (0..6).map(|slot| pace.extra(link_number, slot).as_micros()).collect()
        };
        let uniform = extra(pace(Distribution::Uniform, 0), 1);
        assert_eq!(uniform, GOLDEN_UNIFORM);
        assert_eq!(extra(pace(Distribution::Exponential, 60), 1), GOLDEN_STALLS);
        assert_ne!(uniform, extra(pace(Distribution::Uniform, 0), 2), "links differ");
    }

    const GOLDEN_UNIFORM: [u128; 6] = [7350, 5871, 15238, 6172, 18450, 8305];
    const GOLDEN_STALLS: [u128; 6] = [809161, 1606950, 28702, 7382, 251150, 10732];

    #[test]
    fn distributions_have_the_means_they_say() {
        let uniform = mean(&pace(Distribution::Uniform, 0), 4000);
        assert!((9.5..10.5).contains(&uniform), "{uniform}");
        let exponential = mean(&pace(Distribution::Exponential, 0), 4000);
        assert!((18.5..21.5).contains(&exponential), "{exponential}");
    }

    #[test]
    fn stalls_are_as_frequent_as_asked_and_as_long_as_retransmissions() {
        let stalls = Pace { stall_percent: 10, seed: 3, ..Pace::default() };
        let drawn: Vec<u128> = (0..4000).map(|slot| stalls.extra(9, slot).as_millis()).collect();
        let stalled = drawn.iter().filter(|&&ms| ms > 0).count();
        let again = drawn.iter().filter(|&&ms| ms > 200).count();

        // A tenth of the 4000 slots stall, and a tenth of those stall again.
        assert!((320..480).contains(&stalled), "{stalled}");
        assert!((20..70).contains(&again), "{again}");
        assert!(
            drawn.iter().all(|ms| [0, 200, 400, 800, 1600, 3200].contains(ms)),
            "each retransmission doubles the wait"
        );
    }

    #[test]
    fn a_flap_holds_first_and_then_lets_go() {
        let ms = Duration::from_millis;
        let flap = FlapPeriod { held: ms(30), free: ms(70) };

        // Each result says whether the link is held, and when that changes.
        assert_eq!(flap.at(ms(0)), (true, ms(30)));
        assert_eq!(flap.at(ms(30)), (false, ms(100)));
        assert_eq!(flap.at(ms(129)), (true, ms(130)), "the second period began at 100 ms");
        assert_eq!(FlapPeriod { held: ms(0), free: ms(0) }.at(ms(4)), (true, ms(5)), "never stuck");
    }

    #[test]
    fn two_paces_are_as_slow_as_both() {
        let one = Pace { bytes_per_second: 10, slice_bytes: 5, ..Pace::default() };
        let other = Pace { bytes_per_second: 3, stall_percent: 2, seed: 9, ..Pace::default() };
        let both = one.and(other);
        assert_eq!(
            (both.bytes_per_second, both.slice_bytes, both.stall_percent),
            (3, 5, 2),
            "the lower rate wins, and a limit that only one pace has is kept"
        );
        assert_eq!(Pace::default().and(other), other);
        assert_eq!(other.and(Pace::default()), other);
    }
}
