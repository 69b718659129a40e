//! Sends catalogue changes between nodes, in pages ordered by revision.
//!
//! The sender keeps no state: a record that changes during a transfer gets a higher revision and is sent again. The
//! receiver collects the pages of one sender and applies them together, so requests never read a partial catalogue.

use hikyaku_metadata::{
    Changes, DecodeError, EncodedChange, FormatLevel, Metadata, RecordChange, RecordKey, RecordKind,
};
use hikyaku_proto::node as wire;

use super::catalogue::Catalogue;
use super::catalogue_change::Change;
use super::catalogue_state::Head;

/// A page of this size crosses a link of 1 Mbit/s before the request times out.
const PAGE_BYTES: usize = 256 << 10;

/// The next page for a request, from a replica that has applied log index `synced`. Releases without paging get as
/// much as one message holds.
pub fn page(
    metadata: &Metadata,
    request: &wire::WatchRequest,
    synced: u64,
    message_bytes_max: usize,
) -> wire::CatalogueChange {
    let bytes = match request.pages {
        true => PAGE_BYTES.min(message_bytes_max / 4),
        false => message_bytes_max,
    };
    let page_after = |after, base| {
        let end = metadata.page_end(after, bytes);
        (after, metadata.changes_between(after, end, base))
    };
    let mut page = page_after(request.revision, request.base_revision);
    if page.1 == Changes::FullResync {
        page = page_after(0, 0);
    }
    // Routers of older releases do not count for the level of the cluster. The first release sends no level.
    let level = FormatLevel(request.known_formats).max(FormatLevel::FIRST);
    let records = match page {
        (after, Changes::Since(difference)) => change_to_wire(Change::of(after, difference), level),
        (after, Changes::Ahead | Changes::FullResync) => wire::CatalogueChange {
            revision: after,
            ..wire::CatalogueChange::default()
        },
    };
    wire::CatalogueChange {
        synced,
        head_revision: Some(metadata.revision()),
        head_digest: Some(metadata.digest(level)),
        ..records
    }
}

/// Whether more pages follow.
pub fn is_partial(page: &wire::CatalogueChange) -> bool {
    page.head_revision.is_some_and(|head| page.revision < head)
}

/// The pages received so far from one node.
#[derive(Default)]
pub struct Download {
    pages: Option<Change>,
    /// For a full reload, the sender's revision at the first page: earlier removals do not matter.
    base_revision: u64,
    /// The sender's revision at the latest page.
    head_revision: u64,
}

impl Download {
    /// The catalogue fields of the next request.
    pub fn request(&self, catalogue: &Catalogue) -> wire::WatchRequest {
        let (revision, synced) = match &self.pages {
            Some(pages) => (pages.revision, 0),
            None => (catalogue.revision(), *catalogue.watch_synced().borrow()),
        };
        wire::WatchRequest {
            revision,
            synced,
            pages: true,
            known_formats: FormatLevel::LATEST.0,
            base_revision: self.base_revision,
            ..wire::WatchRequest::default()
        }
    }

    /// Adds the response to a request for revision `asked`, and updates the catalogue after the last page.
    ///
    /// # Errors
    /// When a record cannot be decoded. The pages before it are kept.
    pub fn receive(
        &mut self,
        catalogue: &Catalogue,
        asked: u64,
        page: wire::CatalogueChange,
    ) -> Result<(), DecodeError> {
        let head = Head {
            index: page.synced,
            revision: page.head_revision.unwrap_or(page.revision),
            digest: page.head_digest,
        };
        if head.revision < self.head_revision {
            // The sender restarted and is replaying its log.
            *self = Self::default();
            return Ok(());
        }
        let is_last = !is_partial(&page);
        let change = change_from_wire(asked, page)?;
        self.head_revision = head.revision;
        match &mut self.pages {
            Some(pages) if !change.replaces_all() => pages.extend(change),
            Some(_) | None => {
                self.base_revision = if change.replaces_all() {
                    head.revision
                } else {
                    0
                };
                self.pages = Some(change);
            }
        }
        if is_last {
            catalogue.take(std::mem::take(self).pages, head);
        }
        Ok(())
    }
}

/// The change as a process of this level can read it. The kinds of the first release have fields of their own.
fn change_to_wire(change: Change, level: FormatLevel) -> wire::CatalogueChange {
    let mut page = wire::CatalogueChange {
        revision: change.revision,
        replace_all: change.replaces_all(),
        ..wire::CatalogueChange::default()
    };
    let number = |key: &[u8]| u64::from_bytes(key).expect("groups and queues have numeric keys");
    for record in change
        .records
        .into_iter()
        .filter_map(|it| it.downgrade(level))
    {
        let EncodedChange { kind, key, value } = record.encode();
        match (kind, value.map(Into::into)) {
            (RecordKind::Cluster, Some(cluster)) => page.cluster = cluster,
            (RecordKind::Replicas, Some(replicas)) => {
                let group = number(&key);
                page.replicas.push(wire::PlacedGroup { group, replicas });
            }
            (RecordKind::Tenant, Some(tenant)) => page.tenants.push(tenant),
            (RecordKind::Queue, Some(queue)) => page.changed.push(queue),
            (RecordKind::Queue, None) => page.removed.push(number(&key)),
            (kind, value) => page.records.push(wire::CatalogueRecord {
                kind: kind as u32,
                key: key.into(),
                value,
            }),
        }
    }
    page
}

fn change_from_wire(asked: u64, page: wire::CatalogueChange) -> Result<Change, DecodeError> {
    let mut records = Vec::new();
    let mut add = |kind, key: &[u8], value: Option<&[u8]>| {
        RecordChange::decode(kind, key, value).map(|record| records.push(record))
    };
    if !page.cluster.is_empty() {
        add(RecordKind::Cluster, &[], Some(&page.cluster))?;
    }
    for placed in &page.replicas {
        add(
            RecordKind::Replicas,
            &placed.group.to_bytes(),
            Some(&placed.replicas),
        )?;
    }
    for tenant in &page.tenants {
        add(RecordKind::Tenant, &[], Some(tenant))?;
    }
    for queue in &page.removed {
        add(RecordKind::Queue, &queue.to_bytes(), None)?;
    }
    for queue in &page.changed {
        add(RecordKind::Queue, &[], Some(queue))?;
    }
    for record in &page.records {
        add(
            record.kind.try_into()?,
            &record.key,
            record.value.as_deref(),
        )?;
    }
    Ok(Change {
        since: if page.replace_all { 0 } else { asked },
        revision: page.revision,
        records,
    })
}

#[cfg(test)]
mod tests;
