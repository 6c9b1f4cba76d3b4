//! Recognises etcd in the services of a compose file.

use super::{CLIENT_PORT, Etcd, PROGRAM};
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use systems::compose::{Adapter, Recognizer, ServiceConfig};
use systems::{Selection, System, Timing};

pub(super) const RECOGNIZER: Recognizer = Recognizer { program: PROGRAM, images: &["etcd"], adapt };

/// The settings by which a member finds its cluster.
const CLUSTER_SETTINGS: [&str; 4] =
    ["initial-cluster", "discovery", "discovery-srv", "config-file"];

/// Returns a setting from the flags or the environment.
fn setting(node: &ServiceConfig, name: &str) -> Option<String> {
    let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
    let flag = node.option(&format!("--{name}")).or_else(|| node.option(&format!("-{name}")));
    flag.or_else(|| node.variable(&variable))
}

/// Reads the client port, the host names, the timing and the data folders of the members from their services.
fn adapt(nodes: &mut [ServiceConfig], _: &Selection) -> Result<Adapter, String> {
    let ports = nodes.iter().map(client_port).collect::<Result<BTreeSet<u16>, _>>()?;
    let [port] = Vec::from_iter(ports)[..] else {
        return Err("the members listen for clients on different ports".to_owned());
    };
    check_one_cluster(nodes)?;
    let hosts = nodes_by_host(nodes);
    let system = Etcd { hosts: Some(Arc::new(hosts)), ..Etcd::new(None, Vec::new()) };
    let millis = |name| setting(&nodes[0], name)?.parse().ok().map(Duration::from_millis);
    let usual = system.profile().nodes.timing;
    let timing = Timing {
        heartbeat: millis("heartbeat-interval").unwrap_or(usual.heartbeat),
        election: millis("election-timeout").unwrap_or(usual.election),
    };
    let folder = |node| setting(node, "data-dir").filter(|folder| folder.starts_with('/'));
    let data = nodes.iter().filter_map(|node| Some((node.name.clone(), folder(node)?))).collect();
    Ok(Adapter { system: Box::new(system), port, data, timing: Some(timing) })
}

/// Returns the node that each host name stands for. Every replica of a service is a node, numbered from n1.
fn nodes_by_host(nodes: &[ServiceConfig]) -> BTreeMap<String, NodeId> {
    let mut hosts = BTreeMap::new();
    let mut number = 1;
    for node in nodes {
        // The replicas of a service share their host names, so these identify no node.
        if node.service.replicas == 1 {
            hosts.extend(node.hosts().map(|host| (host, NodeId(number))));
        }
        number += node.service.replicas;
    }
    hosts
}

/// Returns the port on which a member accepts clients from outside its container, without TLS or a login.
fn client_port(node: &ServiceConfig) -> Result<u16, String> {
    let name = &node.name;
    if node.variable("ETCD_ROOT_PASSWORD").is_some() {
        return Err(format!("`{name}` enables authentication, and the client cannot log in"));
    }
    let Some(urls) = setting(node, "listen-client-urls") else { return Ok(CLIENT_PORT) };
    let is_local = |url: &&str| url.starts_with("127.") || url.starts_with("localhost");
    let mut plain = urls.split(',').filter_map(|url| url.strip_prefix("http://"));
    match plain.find(|url| !is_local(url)) {
        Some(url) => {
            let port = url.rsplit(':').next().and_then(|port| port.parse().ok());
            Ok(port.unwrap_or(CLIENT_PORT))
        }
        None if urls.contains("https://") => Err(format!(
            "`{name}` accepts clients only over TLS, which needs a `client` with `tls`"
        )),
        None => Err(format!("`{name}` accepts clients only from its own container")),
    }
}

/// Checks that the members form one cluster.
/// Separate clusters hold different data, so a history of them all would look wrong.
fn check_one_cluster(nodes: &[ServiceConfig]) -> Result<(), String> {
    let mut lists: Vec<BTreeSet<String>> = Vec::new();
    for node in nodes {
        if let Some(members) = setting(node, "initial-cluster") {
            lists.push(members.split(',').map(str::to_owned).collect());
        }
    }
    let is_alone = |node: &ServiceConfig| {
        // A bare program or a script may get its cluster from somewhere that the file does not show.
        let may_hide_settings =
            node.words.len() <= 1 || node.words.iter().any(|word| word.ends_with(".sh"));
        !may_hide_settings && CLUSTER_SETTINGS.iter().all(|name| setting(node, name).is_none())
    };
    let has_disjoint_lists = lists.iter().any(|list| list.is_disjoint(&lists[0]));
    let has_several_members = nodes.len() > 1 || nodes[0].service.replicas > 1;
    if has_several_members && (has_disjoint_lists || nodes.iter().any(is_alone)) {
        let why = "the members do not form one cluster; name those of one with `-- nodes=a,b,c`";
        return Err(why.to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn services(text: &str) -> Vec<ServiceConfig> {
        ServiceConfig::parse_all(text, &serde_json::Value::Null)
    }

    #[test]
    fn a_member_is_recognised_by_its_program_or_its_image() {
        for (keys, is_member) in [
            ("image: a, command: [sh, -c, 'sleep 1 && exec /bin/etcd --name a']", true),
            ("image: 'docker.io/bitnami/etcd:3.5'", true),
            // The image is that of etcd, but the program is its client.
            ("image: etcd, command: etcdctl put etcd 1", false),
            // The name of the image only begins like that of etcd.
            ("image: etcd-browser, command: --host etcd", false),
        ] {
            assert_eq!(
                RECOGNIZER.knows(&services(&format!("{{a: {{{keys}}}}}"))[0]),
                is_member,
                "{keys}"
            );
        }
    }

    #[test]
    fn settings_come_from_flags_and_variables() {
        let text = "{a: {command: etcd --data-dir /d --election-timeout=5000, \
            environment: {ETCD_LISTEN_CLIENT_URLS: 'http://127.0.0.1:1,http://0.0.0.0:4001'}}}";
        let found = adapt(&mut services(text), &Selection::default()).unwrap();
        assert_eq!((found.port, &*found.data["a"]), (4001, "/d"));
        assert_eq!(found.timing.unwrap().election, Duration::from_secs(5));
    }

    #[test]
    fn what_the_client_cannot_serve_is_refused() {
        for (text, why) in [
            ("{a: {command: 'etcd --listen-client-urls=https://0.0.0.0:2379'}}", "only over TLS"),
            ("{a: {environment: {ETCD_ROOT_PASSWORD: x}}}", "authentication"),
            ("{a: {command: etcd --name a}, b: {command: etcd --name b}}", "one cluster"),
            (
                "{a: {command: etcd --initial-cluster a}, b: {command: etcd --initial-cluster b}}",
                "one cluster",
            ),
        ] {
            let refusal = adapt(&mut services(text), &Selection::default()).err().unwrap();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
