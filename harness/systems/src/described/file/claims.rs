//! The keys that say what a system claims to survive, beyond `survives`.

use super::Description;
use super::client::ClientKey;
use super::clocks::{ClockClaim, Tolerance};
use super::entry::{Entry, Parsed};
use crate::Profile;
use faults::disk::Promises;
use faults::{Budget, Capability, Fault, OwnClass, class_name};
use records::plan::ClaimPlan;

/// The possible values of the key `powers`: the ways in which faults can act on the nodes.
const CAPABILITIES: [(&str, Capability); 4] = [
    ("cut", Capability::Cut),
    ("kill", Capability::Kill),
    ("pause", Capability::Pause),
    ("disk", Capability::Disk),
];
/// The disk faults that `durable` does not cover. Many correct servers abort under them.
const BEYOND_DURABLE: [&str; 2] = [class_name::DISK_ERROR, class_name::DISK_FULL];

/// What the file claims.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct Claims {
    /// Whether acknowledged data outlives a crash or a power loss of all nodes at once.
    pub(super) durable: bool,
    /// Whether acknowledged data outlives damage to the files of as many nodes as may be down.
    pub(super) survives_damage: bool,
    /// Whether an upgraded node may return to the version that it ran before.
    pub(super) survives_downgrade: bool,
    /// Whether a repeated request is executed only once. `None` if the file lacks the key.
    pub(in super::super) detects_repeats: Option<bool>,
    /// Whether the nodes call each other by gRPC without TLS.
    pub(super) has_grpc_peers: bool,
    /// Whether their messages may be repeated, and lost or reordered within a stream.
    survives_replays: bool,
    /// Whether the file has the key `powers`.
    lists_capabilities: bool,
    pub(super) clocks: ClockClaim,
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
            if let Some((name, value)) = word.split_once('=')
                && let Some(claim) = self.flag(name)
            {
                let wrong = |_| format!("`{word}` after `--`: a claim is `true` or `false`");
                *claim = value.parse().map_err(wrong)?;
            } else if !self.clocks.take_override(word)? {
                others.push(word.clone());
            }
        }
        Ok([&others, passed].concat())
    }

    /// Returns the claim that the command line sets with `NAME=true` or `NAME=false`.
    pub(super) fn flag(&mut self, name: &str) -> Option<&mut bool> {
        match name {
            "durable" => Some(&mut self.durable),
            "survives_damage" => Some(&mut self.survives_damage),
            "survives_downgrade" => Some(&mut self.survives_downgrade),
            "detects_repeats" => self.detects_repeats.as_mut(),
            _ => None,
        }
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
        profile.clients.detects_repeats = self.detects_repeats == Some(true);
        let faults = &mut profile.faults;
        self.clocks.add_to(faults);
        faults.is_set_up_durable = true;
        faults.opens_with_outage = self.durable;
        faults.survives_damage_anywhere = self.survives_damage;
        faults.survives_downgrade = self.survives_downgrade;
        faults.has_grpc_peers = self.has_grpc_peers;
        faults.survives_replays = self.survives_replays;

        if self.has_grpc_peers {
            faults.capabilities.push(Capability::Message);
        } else {
            let why = "it needs nodes that call each other by gRPC without TLS, and `grpc_peers = true` in their file";
            faults.rule_out(Capability::Message, why);
        }

        if self.durable && !self.lists_capabilities {
            faults.capabilities.push(Capability::Disk);
            let why = "`durable` does not claim it; write `powers = [\"cut\", \"kill\", \"pause\", \"disk\"]` in the system's file";
            faults.not_survived.extend(BEYOND_DURABLE.map(|class| (class.to_owned(), why)));
        } else if !faults.capabilities.contains(&Capability::Disk) {
            let why = match self.lists_capabilities {
                true => "`powers` in the system's file does not list `disk`",
                false => "the system's file does not say `durable = true`",
            };
            faults.rule_out(Capability::Disk, why);
        }
    }
}

/// Returns the claims of `file` that need faults of their own, each with the classes that test it.
pub(super) fn stated(file: &Description) -> Vec<(&'static str, Vec<&'static str>)> {
    let claims = &file.claims;
    let excludes_power_loss =
        file.does_not_survive.iter().any(|class| class == class_name::POWER_LOSS);
    // Such a file claims only that its data outlives its processes.
    let outage = if excludes_power_loss { class_name::KILL } else { class_name::POWER_LOSS };
    let has_wipe = file.own_faults.iter().any(|fault| fault.class.class().name == OwnClass::WIPE);

    let all = [
        (claims.durable, ClaimPlan::DURABLE, vec![outage]),
        (
            claims.survives_damage,
            "survives_damage",
            vec![class_name::BIT_FLIP, class_name::TRUNCATE],
        ),
        (claims.clocks.skew != Tolerance::None, "clock_skew", vec![class_name::CLOCK]),
        (claims.survives_replays, "survives_replays", vec![class_name::MESSAGE]),
        (has_wipe, OwnClass::WIPE, vec![OwnClass::WIPE]),
    ];
    let stated = all.into_iter().filter(|(is_stated, ..)| *is_stated);
    stated.map(|(_, key, classes)| (key, classes)).collect()
}

pub(super) fn powers(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    file.claims.lists_capabilities = true;
    file.capabilities.clear();
    for word in entry.words()? {
        let Some((_, capability)) = CAPABILITIES.iter().find(|(name, _)| name == word.get_ref())
        else {
            let known = CAPABILITIES.map(|(name, _)| name).join(", ");
            return Err(entry.wrong_at(&word, &format!("unknown `{word}`; write some of {known}")));
        };
        file.capabilities.push(*capability);
    }
    Ok(())
}

pub(super) fn does_not_survive(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    for name in entry.words()? {
        if faults::registry::by_name(name.get_ref()).is_none() {
            let why = format!("unknown fault `{name}`; see `harness list faults`");
            return Err(entry.wrong_at(&name, &why));
        }
        file.does_not_survive.push(name.into_inner());
    }
    Ok(())
}

pub(super) fn survives_replays(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    file.claims.survives_replays = entry.parse()?;
    if file.claims.survives_replays && !file.claims.has_grpc_peers {
        return Err(entry.wrong("only gRPC messages can be replayed; add `grpc_peers = true`"));
    }
    Ok(())
}

pub(super) fn raft(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    let key = ClientKey::of_entry(entry)?;
    if key.value.is_number() || key.value.is_boolean() {
        return Err(entry.wrong(&format!("expected a file; write it like {}", entry.key.example)));
    }
    if !file.claims.has_grpc_peers {
        return Err(entry.wrong("only gRPC messages can be read; add `grpc_peers = true`"));
    }
    file.raft = Some(key.into_table("proto"));
    Ok(())
}

pub(super) fn file_system(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    file.file_system = match entry.parse::<String>()?.as_str() {
        "ext4" => Promises::Ext4,
        "posix" => Promises::Posix,
        word => return Err(entry.wrong(&format!("`{word}` is neither \"ext4\" nor \"posix\""))),
    };
    Ok(())
}

pub(super) fn recovery_limit(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    file.recovery_limit = entry.limit()?;
    file.claims_recovery = true;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::tests::read_with;
    use super::*;

    #[test]
    fn the_command_line_overrides_a_claim() {
        let words = |line: &str| Vec::from_iter(line.split(' ').map(str::to_owned));
        let mut claims = read_with("durable = true").unwrap().claims;
        let others =
            claims.take_overrides(&words("durable=false a=1 survives_damage=true -- durable=true"));
        assert_eq!(others, Ok(words("a=1 -- durable=true")));
        assert_eq!(claims, read_with("survives_damage = true").unwrap().claims);
        assert!(claims.take_overrides(&words("durable=yes")).is_err());
    }

    #[test]
    fn each_key_extends_its_own_part_of_the_claim() {
        let claimed = |text: &str| {
            let claims = read_with(text).unwrap().claims;
            let mut profile = Profile::new("a", "b");
            claims.add_to(&mut profile);
            let budget = claims.extend(Budget { down: 2, crash: 2, ..Budget::default() }, 5);
            (budget.crash, budget.damaged, profile.faults.capabilities.contains(&Capability::Disk))
        };

        assert_eq!(
            claimed(""),
            (2, 0, false),
            "by default, only as many nodes may crash as may be down"
        );
        assert_eq!(
            claimed("durable = true"),
            (5, 0, true),
            "all nodes of a durable system may crash"
        );
        assert_eq!(
            claimed("durable = true\npowers = ['kill']"),
            (5, 0, false),
            "`powers` does not list `disk`"
        );
        assert_eq!(
            claimed("survives_damage = true"),
            (2, 2, false),
            "as many nodes may be damaged as may be down"
        );
    }
}
