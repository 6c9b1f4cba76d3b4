//! The values of placeholders, and how they are filled into a text.

use super::template::{self, NodeList, Piece};
use crate::NodeSpec;
use history::NodeId;
use mechanisms::netns;
use records::{node_work_folder, shared_folder};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

/// The values that replace the placeholders in a text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Values {
    named: BTreeMap<String, String>,
    /// The words of `{args}`.
    args: Vec<String>,
    /// The address at which the other nodes reach each node.
    addresses: BTreeMap<NodeId, IpAddr>,
    /// The nodes of each kind, the main one first. Empty if there is only one kind.
    kinds: Vec<(String, Vec<NodeId>)>,
    /// The node that the text belongs to, and the address on which it listens.
    own: Option<(NodeId, IpAddr)>,
}

impl Values {
    /// Creates the values for commands that do not belong to a node.
    pub(super) fn of_file(here: &Path, bin: Option<&Path>, args: &[String]) -> Self {
        let values = Self { args: args.to_vec(), ..Self::default() };
        values
            .with([("here", here.display().to_string()), ("args", args.join(" "))])
            .with(bin.map(|bin| ("bin", bin.display().to_string())))
    }

    /// Adds or replaces values.
    pub(super) fn with(
        mut self,
        named: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Self {
        self.named.extend(named.into_iter().map(|(name, value)| (name.into(), value.into())));
        self
    }

    /// Adds a path, unless a variable hides its name.
    pub(super) fn with_default(mut self, name: &str, path: &Path) -> Self {
        self.named.entry(name.to_owned()).or_insert_with(|| path.display().to_string());
        self
    }

    /// Says which nodes are of which kind. This must precede the addresses.
    pub(super) fn with_kinds(self, kinds: Vec<(String, Vec<NodeId>)>) -> Self {
        Self { kinds, ..self }
    }

    /// Adds the addresses of all nodes, and the folder that they share. `data` is the data folder of any node.
    pub(super) fn with_cluster(mut self, addresses: BTreeMap<NodeId, IpAddr>, data: &Path) -> Self {
        self.addresses = addresses;
        let nodes = Vec::from_iter(self.of_kind(None).map(|(node, at)| format!("{node}={at}")));
        self.with_default(template::SHARED, &shared_folder(data)).with([("nodes", nodes.join(" "))])
    }

    /// Returns the nodes of a kind with their addresses. `None` means the kind of the own node, or else the main kind.
    fn of_kind(&self, name: Option<&str>) -> impl Iterator<Item = (&NodeId, &IpAddr)> {
        let kind = self.kinds.iter().find(|(kind, nodes)| match (name, self.node()) {
            (Some(name), _) => kind == name,
            (None, own) => own.is_none_or(|own| nodes.contains(&own)),
        });
        let is_member = move |node| kind.is_none_or(|(_, nodes)| nodes.contains(node));
        self.addresses.iter().filter(move |(node, _)| is_member(node))
    }

    /// Adds the values for commands of this node.
    pub(super) fn with_node(self, spec: &NodeSpec) -> Self {
        // The node listens on `own`, and its peers dial `known`. These may differ if the nodes share a network.
        let fixed = spec.addresses.map(|fixed| (fixed.own.peer.ip(), fixed.known.ip()));
        // The default is never used, because the nodes of a system file always have fixed
        // addresses.
        let (own, known) = fixed.unwrap_or([netns::address(spec.node); 2].map(IpAddr::from).into());
        let peers = spec.peers.iter().map(|(peer, at)| (*peer, at.ip()));
        Self { own: Some((spec.node, own)), ..self }
            .with_cluster(peers.chain([(spec.node, known)]).collect(), &spec.data)
            .with_listed(spec.node, known)
            .with([("data", spec.data.display().to_string())])
            .with([("folder", node_work_folder(&spec.data).display().to_string())])
    }

    /// Adds the node's direct address, which bypasses the proxies.
    pub(super) fn with_probe_address(self, address: SocketAddr) -> Self {
        self.with([("probe", address.to_string()), ("probe_port", address.port().to_string())])
    }

    /// Adds the node's process ID.
    pub(super) fn with_pid(self, pid: i32) -> Self {
        self.with([("pid", pid.to_string())])
    }

    /// Makes `{node}` and the like describe `node`.
    fn with_listed(self, node: NodeId, known: IpAddr) -> Self {
        let address = self.address(node).unwrap_or(known);
        let values = [node.to_string(), node.0.to_string(), address.to_string(), known.to_string()];
        self.with(template::LISTED.into_iter().zip(values))
    }

    /// Returns the address on which the own node listens, or the address at which it dials another.
    fn address(&self, node: NodeId) -> Option<IpAddr> {
        let own = self.own.filter(|(own, _)| *own == node).map(|(_, address)| address);
        own.or_else(|| self.addresses.get(&node).copied()).or_else(|| self.unused_address(node))
    }

    /// Returns the address for a node that is not in the cluster. Nothing listens there.
    fn unused_address(&self, node: NodeId) -> Option<IpAddr> {
        let IpAddr::V4(any) = self.addresses.values().next()? else { return None };
        let [first, second, usual_third, _] = any.octets();
        let [number_high, number_low] = node.0.to_be_bytes();
        let third = if number_high == 0 { usual_third } else { number_high };
        Some(Ipv4Addr::new(first, second, third, number_low).into())
    }

    /// Returns the node that the text belongs to.
    pub(super) fn node(&self) -> Option<NodeId> {
        self.own.map(|(node, _)| node)
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        match template::addressed_node(name) {
            Some(node) => self.address(node).map(|address| address.to_string()),
            None => self.named.get(name).cloned(),
        }
    }

    /// Replaces all known placeholders in a text.
    pub fn fill(&self, text: &str) -> String {
        let mut filled = String::new();
        for piece in template::pieces(text) {
            let part = match piece {
                Piece::Text(text) => text.to_owned(),
                Piece::Name(name) => self.get(name).unwrap_or_else(|| format!("{{{name}}}")),
                Piece::Doubled(name) => {
                    format!("{{{}}}", self.get(name).as_deref().unwrap_or(name))
                }
                Piece::List(list) => {
                    // Without a separator, each item gets a line of its own, indented like the first.
                    let new_line =
                        format!("\n{}", template::indentation(&filled).unwrap_or_default());
                    self.items(list).join(list.separator.unwrap_or(&new_line))
                }
            };
            filled.push_str(&part);
        }
        filled
    }

    /// Like [`fill`](Self::fill), for a word of a command, which may become several words or none.
    pub(super) fn fill_word(&self, word: &str) -> Vec<String> {
        match template::pieces(word)[..] {
            [Piece::Name("args")] => self.args.clone(),
            [Piece::List(list)] if list.separator.is_none() => self.items(list),
            _ => vec![self.fill(word)],
        }
    }

    /// Returns whether a text uses only values that are known here. Names that the harness never fills do not count.
    pub(super) fn can_fill(&self, text: &str) -> bool {
        template::pieces(text).into_iter().all(|piece| match piece {
            Piece::Name(name) => self.get(name).is_some() || !template::is_built_in(name),
            Piece::List(list) => !self.addresses.is_empty() && !list.is_nested(),
            Piece::Text(_) | Piece::Doubled(_) => true,
        })
    }

    fn items(&self, list: NodeList<'_>) -> Vec<String> {
        let left_out = if list.is_of_peers { self.own.map(|(own, _)| own) } else { None };
        let listed = self.of_kind(list.kind).filter(|(node, _)| Some(**node) != left_out);
        listed
            .map(|(node, known)| self.clone().with_listed(*node, *known).fill(list.item))
            .collect()
    }

    /// Returns the values as environment variables.
    pub(super) fn environment(&self) -> impl Iterator<Item = (String, String)> {
        self.named.iter().map(|(name, value)| (variable_of(name), value.clone()))
    }
}

/// Returns the environment variable that holds the value of a placeholder.
pub(super) fn variable_of(name: &str) -> String {
    format!("HARNESS_{}", name.to_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::spec;
    use crate::{FixedAddresses, NodeAddresses};

    fn values(spec: &NodeSpec) -> Values {
        Values::of_file(Path::new("/here"), None, &["-v".to_owned(), "a b".to_owned()])
            .with_node(spec)
    }

    #[test]
    fn a_node_that_shares_a_network_listens_elsewhere_than_others_know() {
        let at = |text: &str| text.parse::<SocketAddr>().unwrap();
        let own = NodeAddresses { peer: at("127.130.5.2:7000"), client: at("127.130.5.2:7001") };
        let values = values(&NodeSpec {
            addresses: Some(FixedAddresses { own, known: at("127.130.4.2:7000") }),
            peers: BTreeMap::from([(NodeId(1), at("127.130.4.1:7000"))]),
            ..spec(2)
        });
        assert_eq!(
            values.fill("{address} {address:n2} {known_as}"),
            "127.130.5.2 127.130.5.2 127.130.4.2"
        );
        assert_eq!(values.fill("{address:n1} {address:n3}"), "127.130.4.1 127.130.4.3");
        assert_eq!(values.fill("{nodes}"), "n1=127.130.4.1 n2=127.130.4.2");
        assert_eq!(values.fill("{all:{known_as}}"), "127.130.4.1,127.130.4.2");
    }

    #[test]
    fn placeholders_are_filled_and_other_braces_stay() {
        let values =
            values(&spec(2)).with_probe_address("127.0.0.1:4001".parse().unwrap()).with_pid(7);
        for (text, filled) in [
            // A value is not filled in again, even if it looks like a placeholder.
            ("{here} {data} {folder}", "/here /run/a {node}/data /run/a {node}/work"),
            ("{probe} {probe_port} {pid} {args}", "127.0.0.1:4001 4001 7 -v a b"),
            ("{address:n4} {address:n300} {known_as}", "10.77.0.4 10.77.1.44 10.77.0.2"),
            // Lists of nodes, with their separators.
            ("gcomm://{all:{node}}?me={node}", "gcomm://n1,n2,n3?me=n2"),
            ("{peers(; ):{address}:1}", "10.77.0.1:1; 10.77.0.3:1"),
            ("{each:server.{number}={node}}\n", "server.1=n1\nserver.2=n2\nserver.3=n3\n"),
            (r#"{"m":[{peers:{"id":{number}}}]}"#, r#"{"m":[{"id":1},{"id":3}]}"#),
            // A list of lines repeats the indentation and the dash.
            ("a:\n  {each_peer:{node}: 1}", "a:\n  n1: 1\n  n3: 1"),
            ("a:\n  - {each_peer:{node}}", "a:\n  - n1\n  - n3"),
            ("a = [{each_peer:{number},}]", "a = [1,\n3,]"),
            // Other braces stay, and double braces escape.
            ("cluster { name: {node} }", "cluster { name: n2 }"),
            ("{{w:1}} {{node}} {all: true} {}{x", "{w:1} {n2} {all: true} {}{x"),
            // A list that is never closed is plain text.
            ("{all:{node}", "{all:n2"),
        ] {
            assert_eq!(values.fill(text), filled);
        }

        assert_eq!(values.fill_word("{each_peer:{node}:6379}"), ["n1:6379", "n3:6379"]);
        assert_eq!(values.fill_word("{all( ):{node}}"), ["n1 n2 n3"]);
        assert_eq!(values.fill_word("{args}"), ["-v", "a b"]);
    }
}
