//! Writes bodies again that are damaged here, with the bytes of another replica.
//!
//! They become a cold segment, as survivors of compaction do: readers look at newer segments first,
//! so from then on they find the good copy. The segment with the damage is written anew by compaction
//! and freed.

use crate::checkpoint::install::Install;
use crate::error::CheckpointError;
use crate::log::engine::Engine;
use crate::log::shared::Shared;
use crate::types::{BodyName, GroupId};
use bytes::Bytes;
use std::sync::Arc;

pub(crate) fn repair_bodies(
    engine: &Arc<Engine>,
    group: GroupId,
    incarnation: u64,
    mut bodies: Vec<(BodyName, Bytes)>,
) -> Result<(), CheckpointError> {
    bodies.sort_by_key(|((entry, ordinal), _)| (entry.index, entry.leader, *ordinal));
    bodies.retain(|(name, body)| engine.shared.is_body(group, *name, body));
    if bodies.is_empty() {
        return Ok(());
    }
    let names: Vec<BodyName> = bodies.iter().map(|(name, _)| *name).collect();
    let mut install = Install::new(engine.clone(), group, incarnation);
    for ((entry, ordinal), body) in bodies {
        install.add_copy(entry, ordinal, body)?;
    }
    install.finish_bodies()?;
    engine.shared.damage.resolved(group, &names, true);
    tracing::info!(%group, bodies = names.len(), "repaired corrupted message bodies");
    engine.shared.reclaim_signal.raise();
    if engine.shared.is_known_to_lack_bodies() {
        engine.shared.scrub_signal.raise();
    }
    Ok(())
}

impl Shared {
    /// Whether these are the bytes of a body: the footer lines here have its length and checksum. Where no
    /// line is left, the check of the replica that sent the body has to do.
    fn is_body(&self, group: GroupId, (id, ordinal): BodyName, body: &[u8]) -> bool {
        let lines = self.copies(group, id).unwrap_or_default();
        // An empty body only stands for one that was beyond repair.
        let known = lines
            .iter()
            .filter_map(|copy| copy.at.body(ordinal))
            .find(|(_, line)| line.length > 0);
        let right = known.is_none_or(|(_, line)| {
            line.length as usize == body.len() && line.crc == crc32c::crc32c(body)
        });
        if !right {
            tracing::error!(%group, %id, ordinal, "a message body from another replica does not match the local checksum");
        }
        right
    }
}
