//! Sends catalogue changes between nodes, in pages ordered by revision.
//!
//! The sender keeps no state: a record that changes during a transfer gets a higher revision and is sent again. The
//! receiver collects the pages of one sender and applies them together, so requests never read a partial catalogue.

use hikyaku_metadata::{
    Changes, ClusterRecord, DecodeError, FormatLevel, Metadata, QueueRecord, Replicas, TenantRecord,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::QueueId;

use super::catalogue::Catalogue;
use super::catalogue_change::Change;
use super::catalogue_state::Head;
use crate::state_machines::{group_number, group_with_number};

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
    let records = match page {
        (after, Changes::Since(difference)) => change_to_wire(readable_at(
            request.known_formats,
            Change::of(after, difference),
        )),
        (after, Changes::Ahead | Changes::FullResync) => wire::CatalogueChange {
            revision: after,
            ..wire::CatalogueChange::default()
        },
    };
    wire::CatalogueChange {
        synced,
        head_revision: Some(metadata.revision()),
        head_digest: Some(metadata.digest()),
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

/// The change in the formats of this level. Routers of earlier releases do not count for the level of the cluster.
fn readable_at(formats: u32, mut change: Change) -> Change {
    for record in &mut change.changed {
        record.descriptor.downgrade(FormatLevel(formats));
    }
    for record in &mut change.tenants {
        record.extensions.downgrade(FormatLevel(formats));
    }
    change
}

fn change_to_wire(change: Change) -> wire::CatalogueChange {
    let cluster = change.cluster.as_ref().map(|it| it.encode().into());
    let placed = change.replicas.iter();
    let placed = placed.map(|(group, replicas)| wire::PlacedGroup {
        group: group_number(*group),
        replicas: replicas.encode().into(),
    });
    wire::CatalogueChange {
        revision: change.revision,
        replace_all: change.replaces_all(),
        cluster: cluster.unwrap_or_default(),
        tenants: change.tenants.iter().map(|it| it.encode().into()).collect(),
        changed: change.changed.iter().map(|it| it.encode().into()).collect(),
        removed: change.removed.iter().map(|queue| queue.0).collect(),
        replicas: placed.collect(),
        ..wire::CatalogueChange::default()
    }
}

fn change_from_wire(asked: u64, change: wire::CatalogueChange) -> Result<Change, DecodeError> {
    let cluster = (!change.cluster.is_empty()).then(|| ClusterRecord::decode(&change.cluster));
    let changed = change.changed.iter().map(|it| QueueRecord::decode(it));
    let tenants = change.tenants.iter().map(|it| TenantRecord::decode(it));
    let replicas = change.replicas.iter().map(|placed| {
        let replicas = Replicas::decode(&placed.replicas)?;
        Ok((group_with_number(placed.group), replicas))
    });
    Ok(Change {
        since: if change.replace_all { 0 } else { asked },
        revision: change.revision,
        cluster: cluster.transpose()?,
        replicas: replicas.collect::<Result<_, DecodeError>>()?,
        tenants: tenants.collect::<Result<_, _>>()?,
        changed: changed.collect::<Result<_, _>>()?,
        removed: change.removed.into_iter().map(QueueId).collect(),
    })
}

#[cfg(test)]
mod tests;
