//! What a run does with each key of a service. A key that is not listed here is refused, so none is dropped silently.

use super::Project;
use super::resolved::refusal;
use super::yaml::{entries, items, text};
use records::values::exit::Failure;
use serde_json::Value;

/// What a run does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Support {
    /// Compose applies it when it reads the file or creates the container.
    Compose,
    /// The harness applies it, alone or together with Compose.
    Harness,
    /// It has no effect in a run, and no server can tell.
    Harmless,
    /// The run is refused, for this reason.
    Refused(&'static str),
}

/// The keys of a service in the Compose specification. `docs/test/platforms.md` has the same rows.
const SERVICE_KEYS: [(Support, &str); 7] = [
    (
        Support::Compose,
        "annotations blkio_config build cap_add cap_drop cgroup cgroup_parent command cpu_count cpu_percent cpu_period \
         cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset credential_spec deploy device_cgroup_rules \
         devices dns dns_opt dns_search domainname entrypoint env_file environment expose extends extra_hosts gpus \
         group_add healthcheck hostname image init ipc isolation label_file labels links mac_address mem_limit \
         mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj pid pids_limit platform \
         privileged profiles read_only runtime scale security_opt shm_size stdin_open storage_opt sysctls tmpfs tty \
         ulimits user userns_mode uts volumes_from working_dir",
    ),
    (
        Support::Harness,
        "configs container_name depends_on network_mode networks post_start pre_start pre_stop pull_policy restart \
         secrets volumes",
    ),
    (
        Support::Harmless,
        "attach develop logging ports pull_refresh_after stop_grace_period stop_signal",
    ),
    (Support::Refused("containers outside the project cannot be reached"), "external_links"),
    (Support::Refused("the model runner cannot be reached"), "models"),
    (Support::Refused("a provider runs its service outside the test's network"), "provider"),
    (Support::Refused("the engine's socket leads out of the test's network"), "use_api_socket"),
];

const HOOK_KEYS: &str = "command environment privileged user working_dir";
/// The known keys in the entries of those keys that the harness applies by itself.
const ENTRY_KEYS: [(&str, &str); 7] = [
    ("configs", "gid mode source target uid"),
    ("secrets", "gid mode source target uid"),
    ("depends_on", "condition required restart"),
    (
        "networks",
        "aliases driver_opts gw_priority interface_name ipv4_address mac_address priority",
    ),
    ("post_start", HOOK_KEYS),
    ("pre_stop", HOOK_KEYS),
    ("pre_start", "command environment image per_replica privileged user working_dir"),
];
/// The keys of a network's entry that a replica loses when it is connected with its own address.
const LOST_BY_REPLICAS: &str = "driver_opts gw_priority interface_name mac_address";

fn is_among(key: &str, keys: &str) -> bool {
    keys.split_whitespace().any(|listed| listed == key)
}

/// Returns the keys of a mapping that ask for something. Extensions do not.
fn stated(keys: &Value) -> impl Iterator<Item = (&String, &Value)> {
    entries(keys).filter(|(key, value)| {
        let is_empty = value.is_null() || **value == false || value.as_array() == Some(&Vec::new());
        !(key.starts_with("x-") || is_empty)
    })
}

/// Refuses the first key of a service that a run cannot honour.
pub(super) fn check(
    project: &Project,
    name: &str,
    keys: &Value,
    replicas: u16,
) -> Result<(), Failure> {
    for (key, value) in stated(keys) {
        if let Some((what, why)) = obstacle(key, value, replicas) {
            let why = format!("service `{name}` has `{what}`, but {why}");
            return Err(refusal(project, &["services", name, key], &why).hint(
                "remove it in a copy of the file, or give the service a profile that is not active",
            ));
        }
    }
    Ok(())
}

/// Checks one key of a service with this many `replicas`. Returns the first part of it that a run cannot honour, such
/// as `networks.ipv6_address`, with the reason.
fn obstacle(key: &str, value: &Value, replicas: u16) -> Option<(String, &'static str)> {
    match SERVICE_KEYS.iter().find(|(_, keys)| is_among(key, keys)) {
        None => return Some((key.to_owned(), "the harness does not know this key")),
        Some((Support::Refused(why), _)) => return Some((key.to_owned(), why)),
        Some(_) => {}
    }
    if matches!(key, "pid" | "ipc")
        && let Some(mode) = text(value)
        && mode.starts_with("container:")
    {
        return Some((format!("{key}: {mode}"), "that container is no part of the run"));
    }
    // Some keys hold a list or a mapping of entries, whose own keys are checked too.
    let (_, known_keys) = ENTRY_KEYS.iter().find(|(name, _)| *name == key)?;
    let all_entries = items(value).chain(entries(value).map(|(_, entry)| entry));
    for (entry_key, _) in all_entries.flat_map(stated) {
        if let Some(why) = why_unsupported(entry_key, known_keys, replicas) {
            return Some((format!("{key}.{entry_key}"), why));
        }
    }
    None
}

/// Returns why a run cannot honour a key within an entry, or `None` if it can.
fn why_unsupported(entry_key: &str, known_keys: &str, replicas: u16) -> Option<&'static str> {
    match entry_key {
        "ipv6_address" => Some("IPv6 is not carried"),
        "link_local_ips" => Some("only one address of a container is carried in each network"),
        _ if !is_among(entry_key, known_keys) => Some("the harness does not know this key"),
        _ if replicas > 1 && is_among(entry_key, LOST_BY_REPLICAS) => {
            Some("the harness cannot apply it to replicas")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_key_of_the_specification_is_in_one_row_here_and_in_the_manual() {
        let specified = include_str!("../../testdata/service-keys.txt").lines().skip(1);
        let mut listed =
            Vec::from_iter(SERVICE_KEYS.iter().flat_map(|row| row.1.split_whitespace()));
        listed.sort_unstable();
        assert_eq!(listed, Vec::from_iter(specified));
        let manual = include_str!("../../../../docs/test/platforms.md");
        for (support, keys) in SERVICE_KEYS {
            let label = match support {
                Support::Compose => "| applied by Compose |",
                Support::Harness => "| applied by the harness |",
                Support::Harmless => "| without effect |",
                Support::Refused(_) => "| refused |",
            };
            for key in keys.split_whitespace() {
                let has_key =
                    |row: &str| row.starts_with(label) && row.contains(&format!("`{key}`"));
                assert!(manual.lines().any(has_key), "`{key}` is not in a row {label}");
                let is_refused = obstacle(key, &json!("x"), 1).is_some();
                assert_eq!(is_refused, matches!(support, Support::Refused(_)), "{key}");
            }
        }
    }

    #[test]
    fn an_unknown_key_and_an_impossible_value_are_named() {
        let refused = |keys: Value, replicas| {
            let failure = check(&Project::default(), "a", &keys, replicas).err();
            failure.map(|failure| failure.message.split('`').nth(3).unwrap().to_owned())
        };
        let named = json!({"networks": {"n": {"interface_name": "db0"}}});
        for (keys, wanted) in [
            // Unknown keys, at any depth.
            (json!({"post_stop": [{}]}), "post_stop"),
            (json!({"post_start": [{"command": "a", "retries": 2}]}), "post_start.retries"),
            (json!({"networks": {"n": {"ipv6_address": "fd00::2"}}}), "networks.ipv6_address"),
            // Values that a run cannot provide.
            (json!({"pid": "container:mine"}), "pid: container:mine"),
            (named.clone(), "networks.interface_name"),
        ] {
            assert_eq!(refused(keys, 2).as_deref(), Some(wanted));
        }
        assert_eq!(refused(named, 1), None, "a single container may name its interface");
        assert_eq!(
            refused(json!({"x-own": 1, "use_api_socket": false, "pid": "host"}), 1),
            None,
            "extensions and harmless values pass"
        );
    }
}
