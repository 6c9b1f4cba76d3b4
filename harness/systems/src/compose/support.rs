//! The keys of a service that a run refuses. Compose validates and applies all others, also those of later versions.

use super::Project;
use super::resolved::refusal;
use super::yaml::{entries, items, text};
use records::values::exit::Failure;
use serde_json::Value;

/// The keys that lead out of the test's network, each with the reason.
const REFUSED_KEYS: [(&str, &str); 4] = [
    ("external_links", "containers outside the project cannot be reached"),
    ("models", "the model runner cannot be reached"),
    ("provider", "a provider runs its service outside the test's network"),
    ("use_api_socket", "the engine's socket leads out of the test's network"),
];

const HOOK_KEYS: &str = "command environment privileged user working_dir";
/// The keys that the harness applies in place of Compose, with what it implements of their entries. Anything else in
/// such an entry would be dropped silently.
const APPLIED_ENTRY_KEYS: [(&str, &str); 6] = [
    ("configs", "gid mode source target uid"),
    ("secrets", "gid mode source target uid"),
    ("depends_on", "condition required restart"),
    ("post_start", HOOK_KEYS),
    ("pre_stop", HOOK_KEYS),
    ("pre_start", "command environment image per_replica privileged user working_dir"),
];
/// The keys of a network's entry that a replica keeps when the harness connects it with its own address.
const KEPT_BY_REPLICAS: &str = "aliases ipv4_address priority";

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
    if let Some((_, why)) = REFUSED_KEYS.iter().find(|(refused, _)| *refused == key) {
        return Some((key.to_owned(), why));
    }
    if matches!(key, "pid" | "ipc")
        && let Some(mode) = text(value)
        && mode.starts_with("container:")
    {
        return Some((format!("{key}: {mode}"), "that container is no part of the run"));
    }
    // Some keys hold a list or a mapping of entries, whose own keys are checked too.
    let all_entries = items(value).chain(entries(value).map(|(_, entry)| entry));
    for (entry_key, _) in all_entries.flat_map(stated) {
        if let Some(why) = why_unsupported(key, entry_key, replicas) {
            return Some((format!("{key}.{entry_key}"), why));
        }
    }
    None
}

/// Returns why a run cannot honour `entry_key` in an entry of `key`, or `None` if it can.
fn why_unsupported(key: &str, entry_key: &str, replicas: u16) -> Option<&'static str> {
    if key != "networks" {
        let (_, applied) = APPLIED_ENTRY_KEYS.iter().find(|(name, _)| *name == key)?;
        let why = "the harness applies this entry in place of Compose, and lacks this key";
        return (!is_among(entry_key, applied)).then_some(why);
    }
    match entry_key {
        "ipv6_address" => Some("IPv6 is not carried"),
        "link_local_ips" => Some("only one address of a container is carried in each network"),
        _ if replicas > 1 && !is_among(entry_key, KEPT_BY_REPLICAS) => {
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
    fn only_what_a_run_cannot_honour_is_refused() {
        let refused = |keys: Value, replicas| {
            let failure = check(&Project::default(), "a", &keys, replicas).err();
            failure.map(|failure| failure.message.split('`').nth(3).unwrap().to_owned())
        };
        let named = json!({"networks": {"n": {"interface_name": "db0"}}});
        for (keys, wanted) in [
            (json!({"external_links": ["a"]}), "external_links"),
            // The harness runs hooks by itself.
            (json!({"post_start": [{"command": "a", "retries": 2}]}), "post_start.retries"),
            (json!({"networks": {"n": {"ipv6_address": "fd00::2"}}}), "networks.ipv6_address"),
            // Values that a run cannot provide.
            (json!({"pid": "container:mine"}), "pid: container:mine"),
            (named.clone(), "networks.interface_name"),
        ] {
            assert_eq!(refused(keys, 2).as_deref(), Some(wanted));
        }
        let later = json!({"umask": "0027", "networks": {"n": {"later_key": 1}}});
        assert_eq!(refused(later, 1), None, "Compose applies the keys that it has added");
        assert_eq!(refused(named, 1), None, "a single container may name its interface");
        assert_eq!(
            refused(json!({"x-own": 1, "use_api_socket": false, "pid": "host"}), 1),
            None,
            "extensions and harmless values pass"
        );
    }
}
