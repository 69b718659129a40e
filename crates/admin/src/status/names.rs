//! The texts for ids, states and sizes, as the command line and the console show them.

use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::{NodeState, Role, TenantState};

/// A node's id as text.
pub fn id(node: u64) -> String {
    format!("{node:016x}")
}

/// A node's id and address. A standalone node has no address.
pub fn id_and_address(node: &wire::Node) -> String {
    match node.address.as_str() {
        "" => id(node.node),
        address => format!("{} at {address}", id(node.node)),
    }
}

/// A cluster's id as text.
pub fn cluster_id(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A size in the largest unit that fits, with one decimal place.
pub fn size(bytes: u64) -> String {
    const UNITS: [(&str, u64); 4] = [
        ("TiB", 1 << 40),
        ("GiB", 1 << 30),
        ("MiB", 1 << 20),
        ("KiB", 1 << 10),
    ];
    match UNITS.iter().find(|(_, unit)| bytes >= *unit) {
        None => format!("{bytes} B"),
        Some((name, unit)) => {
            let tenths = u128::from(bytes) * 10 / u128::from(*unit);
            format!("{}.{} {name}", tenths / 10, tenths % 10)
        }
    }
}

/// The name of a node's state.
pub fn state(state: NodeState) -> &'static str {
    match state {
        NodeState::Unspecified => "unknown",
        NodeState::Active => "active",
        NodeState::Cordoned => "cordoned",
        NodeState::Draining => "draining",
        NodeState::Decommissioning => "decommissioning",
        NodeState::Decommissioned => "decommissioned",
    }
}

/// The name of a replica's role.
pub fn role(role: Role) -> &'static str {
    match role {
        Role::Unspecified => "unknown",
        Role::Voter => "voter",
        Role::Joining => "joining",
        Role::Leaving => "leaving",
        Role::Abandoned => "abandoned",
        Role::Damaged => "damaged",
    }
}

/// The name of a group.
pub fn group(group: &wire::Group) -> String {
    group_of(group.partition)
}

/// The name of a partition's group; `None` is the metadata.
pub fn group_of(partition: Option<u32>) -> String {
    match partition {
        None => "metadata".to_owned(),
        Some(partition) => format!("partition {partition}"),
    }
}

/// The name of a tenant's state.
pub fn tenant_state(state: TenantState) -> &'static str {
    match state {
        TenantState::Unspecified => "unknown",
        TenantState::Active => "active",
        TenantState::Suspended => "suspended",
        TenantState::Deleting => "deleting",
        TenantState::Deleted => "deleted",
    }
}

#[cfg(test)]
mod tests {
    use super::size;

    #[test]
    fn an_amount_of_bytes_has_the_largest_unit_that_it_fills() {
        for (bytes, shown) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1536, "1.5 KiB"),
            (u64::MAX, "16777215.9 TiB"),
        ] {
            assert_eq!(size(bytes), shown);
        }
    }
}
