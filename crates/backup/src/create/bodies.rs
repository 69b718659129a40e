//! Puts the bodies that a snapshot names into packs, and reuses the packs of earlier and interrupted backups.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use hikyaku_proto::admin as wire;

use super::pack_index;
use super::writer::Writer;
use crate::cluster::{Cluster, incomplete_response};
use crate::error::Result;
use crate::object::{Digest, Object};
use crate::pace::Pace;

/// The size at which a pack is closed.
const PACK_BYTES: usize = 4 << 20;

/// A pack is reused while at least one in so many of its bytes is needed.
const REUSED_FRACTION: u64 = 4;

/// Packs below this size are merged once there are more than so many: each backup adds one.
const SMALL_PACK_BYTES: u64 = 128 << 10;
const SMALL_PACKS_MAX: usize = 64;

/// The most bodies in one request.
const REQUEST_BODIES_MAX: usize = 1_024;

/// Where the bodies of one snapshot are stored. A body that was deleted meanwhile has no location.
#[derive(Default)]
pub(super) struct StoredBodies {
    packs: Vec<Object>,
    locations: HashMap<u64, wire::SavedLocation>,
    pub corrupted: u64,
}

/// Reads the bodies of one snapshot.
pub(super) struct BodyReader<'a, 'b, C> {
    pub cluster: &'a mut C,
    pub pace: &'a mut Pace<'b>,
    pub partition: u32,
    pub version: u64,
}

impl<C: Cluster> BodyReader<'_, '_, C> {
    /// The bodies of the first names, and how many of them are corrupted.
    async fn read(&mut self, names: &[u64]) -> Result<(Vec<Bytes>, u64)> {
        let request = wire::ReadBodiesRequest {
            partition: self.partition,
            version: self.version,
            names: names[..names.len().min(REQUEST_BODIES_MAX)].to_vec(),
        };
        let read = self.cluster.read_bodies(request).await?;
        if !(1..=names.len()).contains(&read.bodies.len()) {
            return Err(incomplete_response());
        }
        let bytes = read.bodies.iter().map(Bytes::len).sum();
        self.pace.transferred(bytes, read.bodies.len()).await;
        Ok((read.bodies, read.corrupted.len() as u64))
    }
}

impl StoredBodies {
    /// Stores the bodies with these names, in their order. `folder` has the partition's indexes.
    pub async fn store(
        mut names: Vec<u64>,
        folder: &str,
        reader: &mut BodyReader<'_, '_, impl Cluster>,
        writer: &mut Writer<'_, '_>,
    ) -> Result<Self> {
        let mut stored = Self::default();
        let mut missing: HashSet<u64> = names.iter().copied().collect();
        if !missing.is_empty() {
            stored.reuse(&mut missing, folder, reader, writer).await?;
        }
        names.retain(|it| missing.remove(it));
        drop(missing);
        let (mut pack, mut index) = (Vec::new(), wire::SavedPackIndex::default());
        let mut rest = &names[..];
        while !rest.is_empty() {
            writer.keep_lease().await?;
            let (bodies, corrupted) = reader.read(rest).await?;
            stored.corrupted += corrupted;
            for (name, body) in rest
                .iter()
                .zip(&bodies)
                .filter(|(_, body)| !body.is_empty())
            {
                index.names.push(*name);
                index.sizes.push(body.len() as u32);
                index.digests.push(Digest::of(body).short());
                pack.extend_from_slice(body);
            }
            rest = &rest[bodies.len()..];
            if pack.len() >= PACK_BYTES || (rest.is_empty() && !pack.is_empty()) {
                let object = writer.object(std::mem::take(&mut pack)).await?;
                index.pack = object.sha256.0.to_vec().into();
                let (path, bytes) = pack_index::encode(folder, &index);
                writer.file(&path, bytes).await?;
                stored.add(object, &std::mem::take(&mut index), |_| true);
            }
        }
        Ok(stored)
    }

    /// Takes from `missing` what existing packs have.
    ///
    /// A forced recovery, or a start from old volumes, gives names to other bodies. So the highest needed body of each pack
    /// is compared with the cluster's: two logs that agree in an entry agree in all earlier ones.
    async fn reuse(
        &mut self,
        missing: &mut HashSet<u64>,
        folder: &str,
        reader: &mut BodyReader<'_, '_, impl Cluster>,
        writer: &mut Writer<'_, '_>,
    ) -> Result<()> {
        let is_wanted = |index: &wire::SavedPackIndex| {
            pack_of(index).is_some_and(|it| writer.has(it)) && is_dense(index, missing)
        };
        let mut indexes = pack_index::read_all(writer.repository, folder, is_wanted).await?;
        if indexes
            .iter()
            .filter(|it| size(it) < SMALL_PACK_BYTES)
            .count()
            > SMALL_PACKS_MAX
        {
            indexes.retain(|it| size(it) >= SMALL_PACK_BYTES);
        }
        indexes
            .sort_by_cached_key(|it| (size(it) - needed(it, missing), std::cmp::Reverse(size(it))));
        for index in indexes {
            let bodies = index.names.iter().zip(&index.digests);
            let highest = bodies.filter(|(name, _)| missing.contains(name)).max();
            let (Some((name, digest)), Some(pack)) = (highest, pack_of(&index)) else {
                continue;
            };
            writer.keep_lease().await?;
            if is_dense(&index, missing)
                && Digest::of(&reader.read(&[*name]).await?.0[0]).short() == *digest
            {
                self.add(pack, &index, |name| missing.remove(&name));
            }
        }
        Ok(())
    }

    fn add(
        &mut self,
        pack: Object,
        index: &wire::SavedPackIndex,
        mut takes: impl FnMut(u64) -> bool,
    ) {
        let mut offset = 0_u32;
        for ((name, size), digest) in index.names.iter().zip(&index.sizes).zip(&index.digests) {
            let location = wire::SavedLocation {
                pack: self.packs.len() as u32,
                offset,
                size: *size,
                digest: *digest,
            };
            if takes(*name) {
                self.locations.insert(*name, location);
            }
            offset = offset.saturating_add(*size);
        }
        self.packs.push(pack);
    }

    /// The pack and the place of a body.
    pub fn find(&self, name: u64) -> Option<(Object, wire::SavedLocation)> {
        let location = *self.locations.get(&name)?;
        Some((self.packs[location.pack as usize], location))
    }
}

fn pack_of(index: &wire::SavedPackIndex) -> Option<Object> {
    Some(Object {
        sha256: Digest(index.pack[..].try_into().ok()?),
        size: size(index),
    })
}

fn size(index: &wire::SavedPackIndex) -> u64 {
    index.sizes.iter().copied().map(u64::from).sum()
}

fn needed(index: &wire::SavedPackIndex, missing: &HashSet<u64>) -> u64 {
    let bodies = index.names.iter().zip(&index.sizes);
    bodies
        .filter(|(name, _)| missing.contains(name))
        .map(|(_, size)| u64::from(*size))
        .sum()
}

fn is_dense(index: &wire::SavedPackIndex, missing: &HashSet<u64>) -> bool {
    needed(index, missing) * REUSED_FRACTION >= size(index)
}
