//! The index of a pack, by which a later or repeated backup finds the bodies that are stored already.
//!
//! No restore needs one, so a corrupted index is ignored.

use futures_util::{StreamExt, TryStreamExt, stream};
use hikyaku_proto::{Message, admin as wire};
use object_store::path::Path;

use crate::error::Result;
use crate::object::Digest;
use crate::repository::{CONCURRENT_READS, Repository};

/// The folder of all indexes. Each is named `CLUSTER/PARTITION/PACK.CHECKSUM`.
pub(crate) const INDEXES: &str = "indexes";

/// The pack of the index at a path.
pub(crate) fn pack_of(path: &Path) -> Option<Digest> {
    Digest::parse(path.filename()?.split_once('.')?.0)
}

/// The folder of a partition's indexes.
pub(super) fn folder(cluster: &str, partition: u32) -> String {
    format!("{INDEXES}/{cluster}/{partition}")
}

pub(super) fn encode(folder: &str, index: &wire::SavedPackIndex) -> (Path, Vec<u8>) {
    let bytes = index.encode_to_vec();
    (path(folder, &index.pack, &bytes), bytes)
}

fn path(folder: &str, pack: &[u8], index: &[u8]) -> Path {
    format!(
        "{folder}/{}.{:016x}",
        hex::encode(pack),
        Digest::of(index).short()
    )
    .into()
}

/// Keeps later backups from reusing the existing packs of a cluster, which may be altered. Without permission to delete,
/// it has no effect.
pub(super) async fn delete_all(repository: &Repository, cluster: &str) -> Result<()> {
    let files = repository.list(&format!("{INDEXES}/{cluster}")).await?;
    let delete = async |at: Path| repository.delete(&at).await;
    stream::iter(files)
        .map(Result::Ok)
        .try_for_each_concurrent(CONCURRENT_READS, |file| delete(file.location))
        .await
        .ok();
    Ok(())
}

/// The intact indexes in a folder that `is_wanted`, ordered by pack.
pub(super) async fn read_all(
    repository: &Repository,
    folder: &str,
    is_wanted: impl Fn(&wire::SavedPackIndex) -> bool,
) -> Result<Vec<wire::SavedPackIndex>> {
    let read = async |at: Path| {
        let bytes = repository.read(&at).await?.unwrap_or_default();
        let index = wire::SavedPackIndex::decode(&bytes[..]).ok().filter(|it| {
            let is_whole = it.names.len() == it.sizes.len() && it.names.len() == it.digests.len();
            is_whole && path(folder, &it.pack, &bytes) == at && is_wanted(it)
        });
        Result::Ok(index)
    };
    let files = stream::iter(repository.list(folder).await?);
    let all: Vec<_> = files
        .map(|it| read(it.location))
        .buffered(CONCURRENT_READS)
        .try_collect()
        .await?;
    let mut all: Vec<_> = all.into_iter().flatten().collect();
    all.sort_by(|one, other| one.pack.cmp(&other.pack));
    Ok(all)
}
