//! Finds the members of the cluster when their addresses have changed.
//!
//! The metadata have the address of every member. A node announces its own at each start, and keeps a copy of
//! all in its volume. A new node or a router asks the addresses in `cluster.peers`, and the first member that
//! answers names the present ones. When nodes move, this follows:
//!
//! - *All founders were replaced, or one node grew to three:* new nodes learn the present members.
//! - *One node moves:* it knows the others from its copy. They accept it once no process answers at its old
//!   address (see the process checks in `hikyaku-raft`), and it announces the new one.
//! - *All nodes move:* no node answers at the addresses in the copies. While no leader of the metadata is
//!   heard, each node asks `cluster.peers`. A member that is found there counts as moved once no process
//!   answers at its old address. The first leader is then told the new addresses, and all copies get them.
//! - *All volumes were copied, and the originals run:* the originals answer at the addresses in the copies. A
//!   node whose id is used by another process does not start ([`process_elsewhere`]), and the originals would refuse
//!   it. The copies become a cluster of their own when their volumes are given another cluster id: the two
//!   clusters then refuse each other's requests, and the nodes of the copy find each other as if all had
//!   moved.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::{Peers, Process, until_tick};

use crate::founding::MemberAddress;
use crate::metadata::cluster_view::ClusterView;
use crate::node::Node;

/// How often the members are searched while no leader of the metadata is heard.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long a node may take to identify itself.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);

/// Searches for members at the configured addresses while no leader of the metadata is heard.
#[derive(Clone)]
pub struct AddressSearch {
    pub view: Arc<ClusterView>,
    /// The configured addresses.
    pub contacts: Vec<String>,
}

impl AddressSearch {
    /// Runs until it is dropped. Also logs when the leader is lost and found: without it the node is not
    /// ready.
    pub async fn run(self) {
        let mut had_leader = false;
        loop {
            let has_leader = self.view.control.has_leader();
            if had_leader && !has_leader {
                tracing::warn!("lost contact with the metadata leader; this node is not ready");
            } else if has_leader && !had_leader {
                tracing::info!("established contact with the metadata leader");
            }
            had_leader = has_leader;
            if !has_leader {
                let checks = self
                    .contacts
                    .iter()
                    .map(|contact| self.view.meet_members_at(contact, ANSWER_LIMIT));
                futures_util::future::join_all(checks).await;
            }
            tokio::time::sleep(until_tick(INTERVAL)).await;
        }
    }
}

impl ClusterView {
    /// Takes the address of the member that responds at `contact` within `limit`, and of the members that it knows at
    /// other addresses than this node does. Returns the ids of that member and of all members that it lists.
    pub async fn meet_members_at(&self, contact: &str, limit: Duration) -> Vec<u64> {
        let Some(found) = self.peers.member_at(contact, limit).await else {
            return Vec::new();
        };
        self.meet(found.node, found.process, contact).await;
        for member in &found.members {
            let known = self.peers.address(member.node);
            if member.node == found.node || known.as_ref() == Some(&member.address) {
                continue;
            }
            let process = self
                .peers
                .process_at(member.node, &member.address, ANSWER_LIMIT);
            if let Some(process) = process.await {
                self.meet(member.node, process, &member.address).await;
            }
        }
        let listed = found.members.iter().map(|member| member.node);
        listed.chain([found.node]).collect()
    }

    async fn meet(&self, node: u64, process: u64, address: &str) {
        if node != self.node {
            let process = Process {
                id: process,
                address: address.to_owned(),
            };
            self.peers.met(node, &process).await;
        }
    }
}

/// The address at which another process runs as this node, if there is one among these addresses. One of the
/// two volumes is a copy then.
pub async fn process_elsewhere(
    peers: &Peers,
    addresses: impl IntoIterator<Item = String>,
) -> Option<String> {
    let own = peers.identity().process()?.id;
    let node = peers.identity().node();
    let checks = addresses.into_iter().map(|address| async move {
        let process = peers.process_at(node, &address, ANSWER_LIMIT).await;
        process.filter(|process| *process != own).map(|_| address)
    });
    let found = futures_util::future::join_all(checks).await;
    found.into_iter().flatten().next()
}

impl Node {
    /// The members of the cluster, with the addresses at which this node reaches them.
    pub(crate) fn members(&self) -> Vec<MemberAddress> {
        let mut members = Vec::new();
        let cluster = self.catalogue().cluster();
        let records = cluster.iter().flat_map(|cluster| &cluster.nodes);
        for record in records.filter(|record| record.is_member()) {
            let own = self.announced().filter(|own| own.node == record.node);
            let address = match own {
                Some(own) => Some(own.address.clone()),
                None => self.view().peers.address(record.node),
            };
            members.push(MemberAddress {
                node: record.node,
                address: address.unwrap_or_else(|| record.address.clone()),
                certificate_name: record.certificate_name.clone(),
            });
        }
        members
    }
}
