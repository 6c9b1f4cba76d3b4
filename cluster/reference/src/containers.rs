//! Recognises the nodes of the reference cluster in the services of a compose file.

use super::Reference;
use records::values::duration;
use std::collections::BTreeSet;
use systems::compose::{Adapter, Recognizer, ServiceConfig};
use systems::{Selection, System, Timing};

pub(super) const RECOGNIZER: Recognizer = Recognizer { program: "harness", images: &[], adapt };

/// Sorts the services by node ID, and reads the client port, the timing and the data folders from their flags.
fn adapt(nodes: &mut [ServiceConfig], _: &Selection) -> Result<Adapter, String> {
    // A client follows a redirect by the ID of the leader, so the IDs must be the numbers of the nodes.
    let id = |node: &ServiceConfig| node.option("--id")?.parse::<usize>().ok();
    nodes.sort_by_key(id);
    let is_numbered_from_one =
        nodes.iter().enumerate().all(|(index, node)| id(node) == Some(index + 1));
    if !is_numbered_from_one {
        return Err(
            "the services must run `harness node` with the `--id`s 1, 2, 3 and so on".to_owned()
        );
    }

    let port =
        |node: &ServiceConfig| node.option("--listen-client")?.rsplit(':').next()?.parse().ok();
    let ports: BTreeSet<Option<u16>> = nodes.iter().map(port).collect();
    // With the port 0 a node would choose any port, which the clients could not know.
    let [Some(port @ 1..)] = Vec::from_iter(ports)[..] else {
        return Err("all nodes must have the same port in `--listen-client`".to_owned());
    };

    let time = |flag| duration::parse(&nodes[0].option(flag)?).ok();
    let usual = Reference.profile().nodes.timing;
    let timing = Timing {
        heartbeat: time("--heartbeat").unwrap_or(usual.heartbeat),
        election: time("--election").unwrap_or(usual.election),
    };

    let folder =
        |node: &ServiceConfig| node.option("--data").filter(|folder| folder.starts_with('/'));
    let data = nodes.iter().filter_map(|node| Some((node.name.clone(), folder(node)?))).collect();
    Ok(Adapter { system: Box::new(Reference), port, data, timing: Some(timing) })
}
