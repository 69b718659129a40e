//! Fetching message bodies that are damaged here from other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_client::PeerClient;
use hikyaku_storage::{BodyName, GroupLog, LeaderId, LogId, Work};
use tonic::Request;

use crate::blocking::on_disk;
use crate::transport::peers::Peers;

/// Bodies asked for at once.
pub const ASKED_AT_ONCE: usize = 64;

/// Bodies by name.
pub type Found = BTreeMap<BodyName, Bytes>;

/// The nodes whose replica has responded to a fetch without reporting a read error.
#[derive(Default)]
pub struct Responders {
    pub all: BTreeSet<u64>,
    /// Excludes releases before 0.21.0, which respond to a read error as if they lacked the body.
    pub certain: BTreeSet<u64>,
}

/// Fetches bodies from other nodes. Cheap to clone.
#[derive(Clone)]
pub struct BodyFetcher {
    pub peers: Peers,
    pub work: Work,
    timeout: Duration,
}

impl BodyFetcher {
    /// A node that sends nothing for `timeout` is skipped.
    pub fn new(peers: Peers, work: Work, timeout: Duration) -> Self {
        Self {
            peers,
            work,
            timeout,
        }
    }

    /// Fetches bodies that are damaged here and writes them again. Gives those that were found, written
    /// or not.
    pub fn repair<'a>(
        &'a self,
        group: u64,
        log: &'a GroupLog,
        names: &'a [BodyName],
    ) -> BoxFuture<'a, Found> {
        // Boxed: it is rare, and everything that reads a body would have to hold it.
        Box::pin(async move {
            let (found, _) = self.fetch(group, names).await;
            self.write(group, log, found.clone()).await;
            found
        })
    }

    /// Writes bodies again that are damaged here.
    pub async fn write(&self, group: u64, log: &GroupLog, found: Found) {
        if found.is_empty() {
            return;
        }
        let log = log.clone();
        let written = on_disk(self.work, move || {
            log.repair_bodies(found.into_iter().collect())
        })
        .await;
        if let Err(error) = written {
            // They stay on the list of damage.
            tracing::warn!(group, %error, "failed to write repaired message bodies");
        }
    }

    /// Asks one node after the other for what is still missing. Also gives the nodes whose replica of the
    /// group has answered.
    pub async fn fetch(&self, group: u64, names: &[BodyName]) -> (Found, Responders) {
        self.fetch_from(self.peers.nodes(), group, names).await
    }

    /// Like [`Self::fetch`], from the given nodes only.
    pub async fn fetch_from(
        &self,
        nodes: Vec<u64>,
        group: u64,
        names: &[BodyName],
    ) -> (Found, Responders) {
        let mut found = Found::new();
        let mut answered = Responders::default();
        for node in nodes {
            loop {
                let missing = names.iter().filter(|name| !found.contains_key(name));
                let missing: Vec<BodyName> = missing.take(ASKED_AT_ONCE).copied().collect();
                if missing.is_empty() {
                    return (found, answered);
                }
                let before = found.len();
                let Some(answer) = self.ask(node, group, &missing).await else {
                    break;
                };
                found.extend(bodies_of(answer.bodies, &missing));
                if found.len() > before {
                    tracing::trace!(target: "rare_path", "corrupted_body_fetched_from_peer");
                }
                if answer.more && found.len() > before {
                    continue;
                }
                if answer.hosted {
                    answered.all.insert(node);
                    if answer.reports_read_errors {
                        answered.certain.insert(node);
                    }
                }
                break;
            }
        }
        (found, answered)
    }

    /// Whether a node has a replica of the group on a disk that does not hang. Reads nothing from that disk.
    pub async fn serves_reads(&self, node: u64, group: u64) -> bool {
        let response = self.ask(node, group, &[]).await;
        response.is_some_and(|response| response.hosted)
    }

    async fn ask(&self, node: u64, group: u64, names: &[BodyName]) -> Option<wire::BodiesResponse> {
        let channel = self.peers.channel(node)?;
        let wanted = names.iter().map(|(entry, ordinal)| wire::WantedBody {
            entry: Some(wire::LogId {
                term: entry.leader.term,
                index: entry.index,
            }),
            ordinal: *ordinal,
        });
        let request = Request::new(wire::BodiesRequest {
            group,
            wanted: wanted.collect(),
        });
        let mut client = PeerClient::new(channel)
            .max_decoding_message_size(self.peers.message_bytes_max())
            .max_encoding_message_size(self.peers.message_bytes_max());
        let response = client.bodies(request);
        match self
            .peers
            .while_receiving(node, self.timeout, response)
            .await?
        {
            Ok(answer) => Some(answer.into_inner()),
            Err(error) => {
                tracing::debug!(node = format_args!("{node:016x}"), %error, "failed to fetch message bodies from a peer");
                None
            }
        }
    }
}

/// The bodies of an answer that were asked for. An empty body stands for one that was beyond repair.
fn bodies_of(bodies: Vec<wire::SnapshotBody>, asked: &[BodyName]) -> Found {
    let bodies = bodies.into_iter();
    bodies
        .filter_map(|it| Some(((log_id(it.entry?), it.ordinal), it.body)))
        .filter(|(name, body)| asked.contains(name) && !body.is_empty())
        .collect()
}

/// An entry as the log names it.
pub fn log_id(id: wire::LogId) -> LogId {
    LogId {
        leader: LeaderId {
            term: id.term,
            node: 0,
        },
        index: id.index,
    }
}
