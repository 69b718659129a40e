//! Gathers on the chosen replica what only other replicas have, because those are dropped after the recovery.
//!
//! Nothing is given up while a node that may have it fails to respond, or gets read errors.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hikyaku_proto::node as wire;
use hikyaku_storage::{Entry, GroupLog};

use super::intact_entries;
use super::lineage::lineage;
use crate::blocking::on_disk;
use crate::consensus::codec;
use crate::consensus::state_machine::AppliedPoint;
use crate::group::fetch::{ASKED_AT_ONCE, BodyFetcher, log_id};
use crate::group::merged_tail::MergedTail;
use crate::transport::peer_requests::PeerError;

/// How long a node may take to list its replicas.
const PROBE_LIMIT: Duration = Duration::from_secs(5);

/// The replica, open or failed, that a recovery continues from.
pub struct ChosenReplica {
    /// The group's id.
    pub id: u64,
    pub log: GroupLog,
    pub fetcher: BodyFetcher,
    pub applied: AppliedPoint,
}

/// A replica of the group, with its entries that the chosen replica has not applied.
struct Source {
    node: u64,
    runs: Vec<wire::EntryRun>,
}

/// An entry with the intact bodies of all its copies.
struct MergedEntry {
    entry: Entry,
    /// Whether all of it came from the chosen replica.
    is_local: bool,
}

impl ChosenReplica {
    /// Repairs the replica's bodies from `nodes`, and returns the entries that replace the end of its log.
    pub async fn gather(&self, nodes: &[u64]) -> io::Result<Option<Box<MergedTail>>> {
        let mut others = nodes.to_vec();
        others.retain(|node| *node != self.node());
        // The local replica comes first, so that only what it lacks is fetched.
        let mut sources = Vec::from_iter(self.source_on(self.node()).await?);
        for node in std::mem::take(&mut others) {
            if let Some(source) = self.source_on(node).await? {
                others.push(node);
                sources.push(source);
            }
        }
        self.repair_bodies(&others).await?;
        self.merge_tail(&sources).await
    }

    /// The other nodes that respond and have a replica of the group.
    pub async fn nodes_with_replica(&self) -> Vec<u64> {
        let peers = &self.fetcher.peers;
        let probe = |node: u64| async move {
            let survivors = peers.survivors(node, PROBE_LIMIT).await.ok()?;
            let has_replica = survivors.iter().any(|survivor| survivor.group == self.id);
            has_replica.then_some(node)
        };
        let responses = join_all(peers.nodes().into_iter().map(probe)).await;
        responses.into_iter().flatten().collect()
    }

    /// Succeeds once each damaged body is repaired, or all of `nodes` have responded that they lack it.
    pub async fn repair_bodies(&self, nodes: &[u64]) -> io::Result<()> {
        if self.log.is_in_salvaged_log() {
            let log = self.log.clone();
            on_disk(self.fetcher.work, move || log.check_newest_segment()).await?;
        }
        if nodes.is_empty() {
            return Ok(());
        }
        // If the command times out, the next one continues the check.
        loop {
            let log = self.log.clone();
            if !on_disk(self.fetcher.work, move || log.check_more_bodies()).await? {
                break;
            }
        }
        // The list of damage is bounded, so a repair may reveal more.
        let mut may_find_more = true;
        while may_find_more {
            may_find_more = false;
            let log = self.log.clone();
            let names = on_disk(self.fetcher.work, move || log.find_damaged_bodies()).await;
            for names in names.chunks(ASKED_AT_ONCE) {
                let (found, responded) = self
                    .fetcher
                    .fetch_from(nodes.to_vec(), self.id, names)
                    .await;
                let is_complete = names.iter().all(|name| found.contains_key(name));
                may_find_more |= !found.is_empty();
                self.fetcher.write(self.id, &self.log, found).await;
                let silent = nodes.iter().find(|node| !responded.all.contains(*node));
                if !is_complete && let Some(node) = silent {
                    return Err(blocked_by(
                        *node,
                        "it cannot read a message, or does not respond",
                    ));
                }
            }
        }
        Ok(())
    }

    fn node(&self) -> u64 {
        self.fetcher.peers.identity().node()
    }

    async fn request(
        &self,
        node: u64,
        request: wire::IntactEntriesRequest,
    ) -> Result<wire::IntactEntriesResponse, PeerError> {
        if node != self.node() {
            return intact_entries::request_from(&self.fetcher.peers, node, request).await;
        }
        let response = intact_entries::respond(self.log.clone(), request, usize::MAX).await;
        response.map_err(|error| PeerError::Failed {
            node,
            message: error.to_string(),
        })
    }

    async fn source_on(&self, node: u64) -> io::Result<Option<Source>> {
        let request = wire::IntactEntriesRequest {
            group: self.id,
            list_after: Some(self.applied.index),
            wanted: Vec::new(),
        };
        let runs = match self.request(node, request).await {
            Ok(response) if response.hosted => response.runs,
            Ok(_) => return Ok(None),
            Err(error @ PeerError::Unsupported(_)) => {
                let survivors = self.fetcher.peers.survivors(node, PROBE_LIMIT).await;
                let survivors = survivors.map_err(|error| blocked_by(node, error))?;
                match survivors.iter().find(|survivor| survivor.group == self.id) {
                    Some(survivor) if survivor.is_old => return Err(blocked_by(node, error)),
                    // An intact log with more entries would have been chosen.
                    Some(_) => Vec::new(),
                    None => return Ok(None),
                }
            }
            Err(error) => return Err(blocked_by(node, error)),
        };
        Ok(Some(Source { node, runs }))
    }

    async fn merge_tail(&self, sources: &[Source]) -> io::Result<Option<Box<MergedTail>>> {
        let lists: Vec<&[wire::EntryRun]> = sources
            .iter()
            .map(|source| source.runs.as_slice())
            .collect();
        let mut ids = Vec::new();
        for run in lineage(self.applied, &lists) {
            let term = run.term;
            ids.extend((run.first_index..=run.last_index).map(|index| wire::LogId { term, index }));
        }
        let Some(last) = ids.last().copied().map(log_id) else {
            return Ok(None);
        };
        let own = self.log.state();
        let has_everything = own.last >= Some(last) && !self.log.is_lost();
        let has_lost_checkpoints = self.applied.index == 0 && own.last_purged.is_some();
        if has_everything || has_lost_checkpoints {
            return Ok(None);
        }
        let mut tail = Box::new(MergedTail {
            applied_index: self.applied.index,
            last,
            entries: Vec::new(),
            install: self.log.begin_install(),
        });
        // Incomplete entries at the very end are the remains of a write that was cut off.
        let mut kept_index = 0;
        for ids in ids.chunks(ASKED_AT_ONCE) {
            let merged = self.merge_entries(sources, ids).await?;
            for (index, found) in &merged {
                if found.is_complete() || Some(found.entry.id) <= own.last {
                    kept_index = *index;
                }
            }
            tail = on_disk(self.fetcher.work, move || {
                append(&mut tail, merged).map(|()| tail)
            })
            .await?;
        }
        tail.entries
            .retain(|entry| entry.log_id.index() <= kept_index);
        Ok(Some(tail))
    }

    /// Reads each entry from one source after the other, until it is complete. Returns the entries by index.
    async fn merge_entries(
        &self,
        sources: &[Source],
        ids: &[wire::LogId],
    ) -> io::Result<BTreeMap<u64, MergedEntry>> {
        let mut merged: BTreeMap<u64, MergedEntry> = BTreeMap::new();
        let mut unread = BTreeMap::new();
        for source in sources {
            let node = source.node;
            let mut wanted = ids.to_vec();
            wanted.retain(|id| {
                source.lists(*id) && !merged.get(&id.index).is_some_and(MergedEntry::is_complete)
            });
            while !wanted.is_empty() {
                let request = wire::IntactEntriesRequest {
                    group: self.id,
                    list_after: None,
                    wanted: wanted.clone(),
                };
                let response = self.request(node, request).await;
                let response = response.map_err(|error| blocked_by(node, error))?;
                let examined = (response.examined as usize).clamp(1, wanted.len());
                wanted.drain(..examined);
                unread.extend(response.unread.iter().map(|index| (*index, node)));
                for entry in response.entries {
                    let entry = codec::entry_to_storage(codec::entry_from_wire(entry)?);
                    let is_local = node == self.node();
                    merged
                        .entry(entry.id.index)
                        .and_modify(|found| found.fill_from(&entry))
                        .or_insert(MergedEntry { entry, is_local });
                }
            }
        }
        for (index, node) in unread {
            if !merged.get(&index).is_some_and(MergedEntry::is_complete) {
                return Err(blocked_by(
                    node,
                    format!("its disk cannot read entry {index}"),
                ));
            }
        }
        Ok(merged)
    }
}

impl Source {
    fn lists(&self, id: wire::LogId) -> bool {
        let mut runs = self.runs.iter();
        runs.any(|run| {
            run.term == id.term && (run.first_index..=run.last_index).contains(&id.index)
        })
    }
}

impl MergedEntry {
    fn is_complete(&self) -> bool {
        !self.entry.bodies.iter().any(Bytes::is_empty)
    }

    fn fill_from(&mut self, copy: &Entry) {
        for (body, other) in self.entry.bodies.iter_mut().zip(&copy.bodies) {
            if body.is_empty() && !other.is_empty() {
                *body = other.clone();
                self.is_local = false;
            }
        }
    }
}

/// Adds entries to the tail, and writes the bodies that the chosen replica lacks. Blocks.
fn append(tail: &mut MergedTail, merged: BTreeMap<u64, MergedEntry>) -> io::Result<()> {
    for MergedEntry {
        mut entry,
        is_local,
    } in merged.into_values()
    {
        let bodies = std::mem::take(&mut entry.bodies);
        if !is_local {
            for (ordinal, body) in (0..).zip(bodies) {
                let added = tail.install.add(entry.id, ordinal, body);
                added.map_err(io::Error::other)?;
            }
        }
        tail.entries.push(codec::entry_from_storage(entry)?);
    }
    Ok(())
}

fn blocked_by(node: u64, cause: impl Display) -> io::Error {
    io::Error::other(format!(
        "node {node:016x} may have the last copy of some data ({cause}); repair or upgrade that node and run the command again, or stop it and add `--lost {node:016x}`"
    ))
}
