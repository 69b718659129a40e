//! Reads the messages of a backup, and their bodies.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use hikyaku_proto::admin as wire;
use object_store::ObjectStore;

use crate::error::{BackupError, Corruption, Result};
use crate::manifest::{LIST_MESSAGES_MAX, Manifest};
use crate::object::{ALTERED, Digest, Object};
use crate::repository::{CONCURRENT_READS, Inventory, Repository};

/// A message of a list, with its pack.
pub(super) struct Listed {
    pub message: wire::SavedMessage,
    pack: Object,
    location: wire::SavedLocation,
}

/// The lists and packs of one backup.
pub(super) struct Reader<'a> {
    repository: &'a Repository,
    packs: BTreeMap<Digest, Object>,
    inventory: Inventory,
    /// With `--skip-unreadable`, the corrupted objects so far.
    pub skipped: Option<BTreeSet<Corruption>>,
}

impl Listed {
    pub fn size(&self) -> usize {
        self.location.size as usize
    }

    fn range(&self) -> Range<u64> {
        let start = u64::from(self.location.offset);
        start..start + u64::from(self.location.size)
    }
}

impl<'a> Reader<'a> {
    pub fn new(
        repository: &'a Repository,
        manifest: &Manifest,
        inventory: Inventory,
        skips: bool,
    ) -> Self {
        Self {
            repository,
            packs: manifest.packs.iter().map(|it| (it.sha256, *it)).collect(),
            inventory,
            skipped: skips.then(BTreeSet::new),
        }
    }

    fn tolerate(&mut self, error: BackupError) -> Result<()> {
        match (error, &mut self.skipped) {
            (BackupError::Corrupted(corruption), Some(skipped)) => _ = skipped.insert(corruption),
            (error, _) => return Err(error),
        }
        Ok(())
    }

    /// The messages of a list; none if it is corrupted and skipped.
    pub async fn list(&mut self, object: Object) -> Result<VecDeque<Listed>> {
        match self
            .repository
            .message(object)
            .await
            .and_then(|it| self.resolve(object, it))
        {
            Ok(messages) => Ok(messages),
            Err(error) => self.tolerate(error).map(|()| VecDeque::new()),
        }
    }

    fn resolve(&self, object: Object, list: wire::SavedMessages) -> Result<VecDeque<Listed>> {
        let fits = list.messages.len() <= LIST_MESSAGES_MAX;
        let resolved = list.messages.into_iter().map(|mut message| {
            let location = message.location.take()?;
            let digest = Digest(
                list.packs.get(location.pack as usize)?[..]
                    .try_into()
                    .ok()?,
            );
            let pack = *self.packs.get(&digest)?;
            let listed = Listed {
                message,
                pack,
                location,
            };
            (location.size > 0 && listed.range().end <= pack.size).then_some(listed)
        });
        let resolved = resolved.collect::<Option<_>>().filter(|_| fits);
        Ok(resolved.ok_or_else(|| {
            object
                .sha256
                .corruption("malformed: it names bodies that the backup lacks")
        })?)
    }

    /// The checked body of each message; `None` for one that is corrupted and skipped.
    pub async fn bodies(&mut self, messages: &[&Listed]) -> Result<Vec<Option<Bytes>>> {
        let mut by_pack = BTreeMap::<Object, Vec<usize>>::new();
        for (position, message) in messages.iter().enumerate() {
            by_pack.entry(message.pack).or_default().push(position);
        }
        let read = async |(pack, positions): (Object, Vec<usize>)| {
            let ranges: Vec<_> = positions.iter().map(|it| messages[*it].range()).collect();
            (pack, positions, self.ranges(pack, &ranges).await)
        };
        let all: Vec<_> = stream::iter(by_pack)
            .map(read)
            .buffered(CONCURRENT_READS)
            .collect()
            .await;
        let mut bodies = vec![None; messages.len()];
        for (pack, positions, read) in all {
            let read = read.or_else(|error| self.tolerate(error).map(|()| Vec::new()))?;
            for (position, body) in positions.into_iter().zip(read) {
                match Digest::of(&body).short() == messages[position].location.digest {
                    true => bodies[position] = Some(body),
                    false => self.tolerate(pack.sha256.corruption(ALTERED).into())?,
                }
            }
        }
        Ok(bodies)
    }

    /// One read covers all the ranges: a pack is small. They are copied, so that they do not keep the rest in memory.
    async fn ranges(&self, pack: Object, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        pack.check_size(self.inventory.get(&pack.sha256).copied())?;
        let start = ranges.iter().map(|it| it.start).min().unwrap_or(0);
        let end = ranges.iter().map(|it| it.end).max().unwrap_or(0);
        let path = pack.sha256.path();
        let span = match self
            .repository
            .store
            .get_ranges(&path, std::slice::from_ref(&(start..end)))
            .await
        {
            Err(object_store::Error::NotFound { .. }) => {
                return Err(pack.sha256.corruption("missing").into());
            }
            read => read?.pop().unwrap_or_default(),
        };
        let copy =
            |it: &Range<u64>| span.get((it.start - start) as usize..(it.end - start) as usize);
        Ok(ranges
            .iter()
            .map(|it| Bytes::copy_from_slice(copy(it).unwrap_or_default()))
            .collect())
    }
}
