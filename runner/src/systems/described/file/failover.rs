//! The keys that fit drawn faults to a system: how long it needs to replace a leader, and whether it uses UDP.

use super::keys::{self, FileError};
use crate::systems::Profile;
use records::values::duration;
use serde::Deserialize;
use std::ops::RangeInclusive;
use std::time::Duration;
use toml::Spanned;

/// The keys of this module, each with an example.
pub(super) const KEYS: &[(&str, &str)] =
    &[("failover", r#"failover = "5s""#), ("udp", "udp = true")];
/// The value of `failover` for a system in which no node takes over from another.
const NONE: &str = "none";
const TIMES: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(600);

/// What the file says about leaders and packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct Failover {
    /// How long the other nodes need to take over from a node that is cut off.
    time: Option<Duration>,
    is_leaderless: bool,
    uses_udp: bool,
}

#[derive(Deserialize)]
struct FailoverKeys {
    failover: Option<Spanned<String>>,
    #[serde(default)]
    udp: bool,
}

impl Failover {
    /// Adds what the file says to the system's profile.
    pub(in super::super) fn add_to(&self, profile: &mut Profile) {
        profile.failover = self.time;
        profile.is_leaderless = self.is_leaderless;
        profile.uses_udp = self.uses_udp;
    }
}

pub(super) fn parse(text: &str) -> Result<Failover, FileError> {
    let FailoverKeys { mut failover, udp } = keys::read(text)?;
    let is_leaderless = failover.take_if(|value| value.get_ref() == NONE).is_some();
    Ok(Failover { time: failover.as_ref().map(time).transpose()?, is_leaderless, uses_udp: udp })
}

fn time(value: &Spanned<String>) -> Result<Duration, FileError> {
    let wrong = |why: String| (value.span().start, format!("`failover`: {why}"));
    let time = duration::parse(value.get_ref())
        .map_err(|error| wrong(format!("{error}; a system without a leader says \"{NONE}\"")))?;
    if !TIMES.contains(&time) {
        return Err(wrong(format!("`{}` is out of range: 10ms to 10m", value.get_ref())));
    }
    Ok(time)
}

#[cfg(test)]
mod tests {
    use super::{Duration, parse};

    #[test]
    fn a_failover_is_a_duration_within_limits() {
        assert_eq!(parse("failover = '2.5s'").unwrap().time, Some(Duration::from_millis(2500)));
        assert_eq!(parse("").unwrap().time, None);
        let none = parse("failover = 'none'\nudp = true").unwrap();
        assert!(none.time.is_none() && none.is_leaderless && none.uses_udp);
        for (value, why) in
            [("'0s'", "out of range"), ("'soon'", "not a duration"), ("5", "\"5s\"")]
        {
            let (_, error) = parse(&format!("failover = {value}")).unwrap_err();
            assert!(error.starts_with("`failover`: ") && error.contains(why), "{error}");
        }
    }
}
