//! The catalogue of a cluster or of a backup.

use std::time::Duration;

use hikyaku_metadata::{RecordChange, RecordKind, Records};
use hikyaku_proto::{Message, admin as wire};

use crate::cluster::{Cluster, incomplete_response, snapshot};
use crate::error::{BackupError, Result};
use crate::manifest::Manifest;
use crate::object::Object;
use crate::pace::Pace;
use crate::repository::Repository;

/// For how many seconds a restore waits for a new cluster, which finalizes itself once all its nodes have joined.
const FINALIZE_SECONDS: u32 = 10;

/// The format level of 0.11.0, the last release that does not report which one it supports.
const UNREPORTED_LEVEL: u32 = 12;

/// The most records, and about the most bytes, in one request.
pub(crate) const REQUEST_RECORDS: usize = 256;
const REQUEST_BYTES: usize = 2 << 20;

/// The catalogue of a running cluster.
pub(crate) struct Catalogue {
    /// The cluster's id, in hexadecimal.
    pub cluster: String,
    pub partitions: u32,
    pub format_level: u32,
    /// The time of day on the node. A node of 0.9 does not report it.
    pub now_ms: Option<u64>,
    pub records: Records,
}

pub(crate) async fn of_cluster(
    cluster: &mut impl Cluster,
    pace: &mut Pace<'_>,
) -> Result<Catalogue> {
    let whole = snapshot(cluster, wire::ReadSnapshotRequest::default(), pace).await?;
    // An older router's catalogue lacks the records and fields that it does not know.
    if whole.format_level > whole.supported_format_level.max(UNREPORTED_LEVEL) {
        return Err(BackupError::Cluster(format!(
            "the admin address belongs to a router that does not support format level {}; upgrade it, or use a node's address",
            whole.format_level
        )));
    }
    // Releases up to 0.18.0 count the partitions in a catalogue that may still be empty. A backup would copy no message.
    if whole.partitions == 0 {
        return Err(BackupError::Cluster(
            "the server reported 0 partitions because it had not yet received the cluster's metadata; run the command again"
                .to_owned(),
        ));
    }
    let mut records = Records::default();
    add(
        &mut records,
        wire::SavedRecords::decode(whole.data).map_err(undecodable)?,
    )?;
    Ok(Catalogue {
        cluster: hex::encode(whole.cluster_id),
        partitions: whole.partitions,
        format_level: whole.format_level,
        now_ms: (whole.now_ms > 0).then_some(whole.now_ms),
        records,
    })
}

/// The catalogue of a cluster that has reached a format level.
pub(crate) async fn at_level(
    cluster: &mut impl Cluster,
    level: u32,
    pace: &mut Pace<'_>,
) -> Result<Catalogue> {
    for _ in 0..FINALIZE_SECONDS {
        let catalogue = of_cluster(cluster, pace).await?;
        if catalogue.format_level >= level {
            return Ok(catalogue);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Err(BackupError::Invalid(format!(
        "the restore needs format level {level}; upgrade the cluster and run `hikyaku cluster finalize`"
    )))
}

pub(crate) async fn of_backup(repository: &Repository, manifest: &Manifest) -> Result<Records> {
    let mut records = Records::default();
    for object in &manifest.catalogue {
        add(&mut records, repository.message(*object).await?)?;
    }
    Ok(records)
}

/// The records in one object of a backup's catalogue.
pub(crate) async fn part(repository: &Repository, object: Object) -> Result<Records> {
    let mut records = Records::default();
    add(&mut records, repository.message(object).await?)?;
    Ok(records)
}

fn add(records: &mut Records, saved: wire::SavedRecords) -> Result<()> {
    for record in saved.records {
        let kind = RecordKind::try_from(record.kind).map_err(undecodable)?;
        records.apply(RecordChange::decode(kind, &[], Some(&record.value)).map_err(undecodable)?);
    }
    Ok(())
}

/// Sends records in as many requests like `template` as they need. Returns one result for each.
pub(crate) async fn send_records(
    cluster: &mut impl Cluster,
    template: &wire::RestoreRecordsRequest,
    records: impl Iterator<Item = RecordChange>,
) -> Result<Vec<wire::RestoredRecord>> {
    let mut rest = records.map(|it| saved(&it)).peekable();
    let mut results = Vec::new();
    while rest.peek().is_some() {
        let (mut request, mut bytes) = (template.clone(), 0);
        while let Some(record) =
            rest.next_if(|_| request.records.len() < REQUEST_RECORDS && bytes < REQUEST_BYTES)
        {
            bytes += record.value.len();
            request.records.push(record);
        }
        let count = request.records.len();
        let response = cluster.restore_records(request).await?;
        if response.results.len() != count {
            return Err(incomplete_response());
        }
        results.extend(response.results);
    }
    Ok(results)
}

pub(crate) fn saved(record: &RecordChange) -> wire::SavedRecord {
    let encoded = record.encode();
    wire::SavedRecord {
        kind: encoded.kind as u32,
        value: encoded.value.unwrap_or_default().into(),
    }
}

/// Intact bytes that cannot be decoded are from a later release.
pub(crate) fn undecodable(error: impl std::fmt::Display) -> BackupError {
    BackupError::Invalid(format!(
        "cannot decode the cluster's state ({error}); use a hikyaku at least as new as the cluster that wrote it"
    ))
}
