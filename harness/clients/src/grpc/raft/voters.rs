//! The keys `raft.voters` and `raft.witnesses`.

use faults::message::calls::StatedVoters;
use history::NodeId;
use systems::described::ClientKey;

pub(super) fn voters(table: &ClientKey) -> Result<Option<StatedVoters>, String> {
    let Some(key) = table.get("voters") else { return Ok(None) };
    if key.value == "all" {
        return Ok(Some(StatedVoters::All));
    }
    if !key.value.is_array() || key.children.is_empty() {
        return Err(key.wrong(r#"expected "all", or a list of nodes such as ["n1", "n2", "n3"]"#));
    }
    Ok(Some(StatedVoters::Named(nodes(key)?)))
}

pub(super) fn witnesses(
    table: &ClientKey,
    voters: Option<&StatedVoters>,
) -> Result<Vec<NodeId>, String> {
    let Some(key) = table.get("witnesses") else { return Ok(Vec::new()) };
    if !key.value.is_array() {
        return Err(key.wrong(r#"expected a list of nodes such as ["n3"]"#));
    }

    let witnesses = nodes(key)?;
    if let Some(StatedVoters::Named(voters)) = voters
        && let Some(node) = witnesses.iter().find(|node| !voters.contains(node))
    {
        return Err(key.wrong(&format!("a witness votes, so add {node} to `raft.voters`")));
    }
    Ok(witnesses)
}

fn nodes(key: &ClientKey) -> Result<Vec<NodeId>, String> {
    let mut nodes = Vec::new();
    for item in key.items() {
        let node =
            item.text()?.parse::<NodeId>().map_err(|error| item.wrong(&error.to_string()))?;
        if node == NodeId(0) {
            return Err(item.wrong("there is no n0; the first node is n1"));
        }
        if nodes.contains(&node) {
            return Err(item.wrong(&format!("{node} is listed twice")));
        }
        nodes.push(node);
    }
    Ok(nodes)
}
