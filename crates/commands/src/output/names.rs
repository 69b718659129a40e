//! The search for a node by its id or address.

use anyhow::{bail, ensure};
pub use hikyaku_admin::status::names::*;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::NodeState;

/// Finds a node by its id, the beginning of its id, or its address. Of several nodes with the same address it is the one that is
/// not decommissioned.
pub fn find<'a>(nodes: &'a [wire::Node], meant: &str) -> anyhow::Result<&'a wire::Node> {
    let by_address = meant.contains(':');
    let is_meant = |node: &&wire::Node| {
        if by_address {
            node.address == meant.to_ascii_lowercase()
        } else {
            !meant.is_empty() && id(node.node).starts_with(&meant.to_ascii_lowercase())
        }
    };
    let mut found: Vec<&wire::Node> = nodes.iter().filter(is_meant).collect();
    if by_address && found.len() > 1 {
        found.retain(|node| node.state() != NodeState::Decommissioned);
    }
    ensure!(
        !found.is_empty(),
        "node {meant:?} not found; list nodes with `hikyaku node list --all`"
    );
    match *found {
        [node] => Ok(node),
        _ => {
            let ids: Vec<String> = found.iter().map(|node| id(node.node)).collect();
            bail!("{meant:?} is ambiguous: it matches {}", ids.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(node: u64, address: &str, state: NodeState) -> wire::Node {
        wire::Node {
            node,
            address: address.to_owned(),
            state: state.into(),
            ..wire::Node::default()
        }
    }

    #[test]
    fn a_node_is_meant_by_its_id_its_beginning_or_its_address() {
        let nodes = [
            node(0xa100_0000_0000_0000, "one:1", NodeState::Decommissioned),
            node(0xa200_0000_0000_0000, "one:1", NodeState::Active),
            node(0xb000_0000_0000_0000, "two:1", NodeState::Active),
        ];
        for (meant, index) in [
            ("a100000000000000", 0),
            ("A1", 0),
            ("b", 2),
            ("Two:1", 2),
            ("one:1", 1),
        ] {
            assert_eq!(find(&nodes, meant).expect(meant).node, nodes[index].node);
        }
        for (meant, said) in [
            ("a", "it matches a1"),
            ("", "not found"),
            ("c", "not found"),
        ] {
            let error = find(&nodes, meant).expect_err(meant).to_string();
            assert!(error.contains(said), "{error}");
        }
    }
}
