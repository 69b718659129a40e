//! The RPCs that `hikyaku backup create` reads the cluster with.

use hikyaku_metadata::{EncodedChange, FormatLevel};
use hikyaku_proto::{Message, admin as wire, node};
use hikyaku_records::AuditRule;
use tonic::Status;

use super::request::unavailable;
use crate::service::Call;

pub(super) async fn read_snapshot(
    call: &mut Call<'_>,
    request: wire::ReadSnapshotRequest,
) -> Result<wire::SnapshotPage, Status> {
    let node = call.service.node()?;
    let partitions = node.router().routes().len() as u32;
    if let Some(partition) = request.partition {
        check_partition(call, partition, partitions)?;
    }
    call.audit.begin(AuditRule::Buffered).await?;
    let page = match request.partition {
        None => {
            let page = node.read_catalogue((request.offset, request.version), encode_records);
            page.await.map_err(unavailable)?
        }
        Some(partition) => {
            let page = node.read_snapshot(node::BackupSnapshotRequest {
                partition,
                offset: request.offset,
                version: request.version,
                only_with_outboxes: request.only_with_outboxes,
            });
            page.await
                .map_err(|it| Status::unavailable(it.to_string()))?
        }
    };
    Ok(wire::SnapshotPage {
        version: page.version,
        size: page.size,
        data: page.data,
        cluster_id: node.cluster_id().to_be_bytes().to_vec().into(),
        partitions,
        format_level: node.catalogue().formats().0,
        now_ms: node.clock().wall_ms(),
        supported_format_level: FormatLevel::LATEST.0,
    })
}

fn encode_records<T: From<Vec<u8>>>(records: Vec<EncodedChange>) -> T {
    let records = records.into_iter().map(|it| wire::SavedRecord {
        kind: it.kind as u32,
        value: it.value.unwrap_or_default().into(),
    });
    let records = records.collect();
    wire::SavedRecords { records }.encode_to_vec().into()
}

pub(super) async fn read_bodies(
    call: &mut Call<'_>,
    request: wire::ReadBodiesRequest,
) -> Result<wire::StoredBodies, Status> {
    let node = call.service.node()?;
    let partitions = node.router().routes().len() as u32;
    check_partition(call, request.partition, partitions)?;
    call.audit.begin(AuditRule::Buffered).await?;
    let mut rest = node::BackupBodiesRequest {
        partition: request.partition,
        applied_index: request.version,
        names: request.names,
    };
    // A leader sends little at a time, and each request here costs an audit record.
    let (mut response, mut bytes) = (wire::StoredBodies::default(), 0);
    while !rest.names.is_empty() && bytes < RESPONSE_BYTES {
        let read = node.read_bodies(&rest).await;
        let read = read.map_err(|it| Status::unavailable(it.to_string()))?;
        if read.bodies.is_empty() || read.bodies.len() > rest.names.len() {
            return Err(Status::internal(
                "the leader returned a wrong number of bodies",
            ));
        }
        let before = response.bodies.len() as u32;
        response
            .corrupted
            .extend(read.corrupted.iter().map(|it| it + before));
        rest.names.drain(..read.bodies.len());
        bytes += read.bodies.iter().map(|it| it.len()).sum::<usize>();
        response.bodies.extend(read.bodies);
    }
    Ok(response)
}

/// About the most bytes of bodies in one response.
const RESPONSE_BYTES: usize = 1 << 20;

fn check_partition(call: &mut Call<'_>, partition: u32, partitions: u32) -> Result<(), Status> {
    call.audit.record("partition", partition);
    match partition < partitions {
        true => Ok(()),
        false => Err(Status::invalid_argument(format!(
            "partition {partition} does not exist"
        ))),
    }
}

pub(super) async fn record(
    call: &mut Call<'_>,
    request: wire::RecordBackupRequest,
) -> Result<wire::RecordBackupResponse, Status> {
    let node = call.service.node()?;
    call.audit.record("backup", request.backup);
    call.audit.begin(AuditRule::Always).await?;
    match node.record_backup().await.map_err(unavailable)? {
        true => Ok(wire::RecordBackupResponse {}),
        false => Err(Status::failed_precondition(
            "the cluster's format level is too low; run `hikyaku cluster finalize`",
        )),
    }
}
