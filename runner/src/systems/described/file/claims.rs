//! The keys that say what a system claims to survive, beyond `survives`.

use super::clocks::ClockClaim;
use super::keys::{self, FileError};
use crate::systems::Profile;
use faults::{Budget, Capability};
use serde::Deserialize;

/// The keys of this module, each with an example.
pub(super) const KEYS: &[(&str, &str)] = &[
    ("durable", "durable = true"),
    ("survives_damage", "survives_damage = true"),
    ("survives_downgrade", "survives_downgrade = true"),
];
/// The disk faults that `durable` does not cover. Many correct servers abort under them.
const BEYOND_DURABLE: [&str; 2] = ["disk-error", "disk-full"];

/// What the file claims.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(in super::super) struct Claims {
    /// Whether acknowledged data outlives a crash or a power loss of all nodes at once.
    #[serde(default)]
    durable: bool,
    /// Whether acknowledged data outlives damage to the files of as many nodes as may be down.
    #[serde(default)]
    survives_damage: bool,
    /// Whether an upgraded node may return to the version that it ran before.
    #[serde(default)]
    survives_downgrade: bool,
    /// The key `powers`, which the main module checks. Only its presence matters here.
    powers: Option<Vec<String>>,
    #[serde(skip)]
    clocks: ClockClaim,
}

impl Claims {
    /// Applies words such as `durable=false` from the command line, because a claim depends on the system's settings.
    /// Returns the other words. Those after a further `--` are not looked at.
    pub(in super::super) fn take_overrides(
        &mut self,
        words: &[String],
    ) -> Result<Vec<String>, String> {
        let (own, passed) = words.split_at(words.iter().take_while(|word| *word != "--").count());
        let mut others = Vec::new();
        for word in own {
            let (claim, value) = match word.split_once('=') {
                Some(("durable", value)) => (&mut self.durable, value),
                Some(("survives_damage", value)) => (&mut self.survives_damage, value),
                Some(("survives_downgrade", value)) => (&mut self.survives_downgrade, value),
                _ if self.clocks.take_override(word)? => continue,
                _ => {
                    others.push(word.clone());
                    continue;
                }
            };
            *claim = value
                .parse()
                .map_err(|_| format!("`{word}` after `--`: a claim is `true` or `false`"))?;
        }
        Ok([&others, passed].concat())
    }

    /// Adds the claims to the budget of a cluster of `nodes` nodes.
    pub(super) fn extend(&self, mut budget: Budget, nodes: u16) -> Budget {
        if self.survives_damage {
            // A single node has no peer to repair it.
            budget.damaged = budget.down.min(usize::from(nodes).saturating_sub(1));
        }
        if self.durable {
            budget.crash = nodes.into();
            budget.down = if nodes == 1 { 1 } else { budget.down };
        }
        self.clocks.extend(budget)
    }

    /// Adds the claims to the system's profile.
    pub(in super::super) fn add_to(&self, profile: &mut Profile) {
        let faults = &mut profile.faults;
        self.clocks.add_to(faults);
        faults.is_set_up_durable = true;
        faults.opens_with_outage = self.durable;
        faults.survives_damage_anywhere = self.survives_damage;
        faults.survives_downgrade = self.survives_downgrade;
        if self.durable && self.powers.is_none() {
            faults.capabilities.push(Capability::Disk);
            let why =
                "`durable` does not claim it; list `disk` under `powers` in the system's file";
            faults.not_survived.extend(BEYOND_DURABLE.map(|class| (class.to_owned(), why)));
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Claims, FileError> {
    Ok(Claims { clocks: ClockClaim::parse(text)?, ..keys::read(text)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_overrides_a_claim() {
        let words = |line: &str| Vec::from_iter(line.split(' ').map(str::to_owned));
        let mut claims = parse("durable = true").unwrap();
        let others =
            claims.take_overrides(&words("durable=false a=1 survives_damage=true -- durable=true"));
        assert_eq!(others, Ok(words("a=1 -- durable=true")));
        assert_eq!(claims, parse("survives_damage = true").unwrap());
        assert!(claims.take_overrides(&words("durable=yes")).is_err());
    }

    #[test]
    fn each_key_extends_its_own_part_of_the_claim() {
        let claimed = |text: &str| {
            let claims = parse(text).unwrap();
            let mut profile = Profile::new("a", "b");
            claims.add_to(&mut profile);
            let budget = claims.extend(Budget { down: 2, crash: 2, ..Budget::default() }, 5);
            (budget.crash, budget.damaged, profile.faults.capabilities.contains(&Capability::Disk))
        };
        assert_eq!(claimed(""), (2, 0, false));
        assert_eq!(claimed("durable = true"), (5, 0, true));
        assert_eq!(claimed("durable = true\npowers = ['kill']"), (5, 0, false));
        assert_eq!(claimed("survives_damage = true"), (2, 2, false));
    }
}
