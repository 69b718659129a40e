//! Lists and reads the entries of a replica for a forced recovery, whether or not that replica opens.

use std::io;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_client::PeerClient;
use hikyaku_storage::GroupLog;
use prost::Message;
use tonic::Request;

use super::lineage::join_runs;
use crate::blocking::on_disk;
use crate::consensus::codec;
use crate::group::fetch::log_id;
use crate::transport::peer_requests::PeerError;
use crate::transport::peers::Peers;

/// How long a node may take to respond.
const RESPONSE_LIMIT: Duration = Duration::from_secs(10);

/// Responds with up to `bytes_max` of entries. One entry always fits.
pub async fn respond(
    log: GroupLog,
    request: wire::IntactEntriesRequest,
    bytes_max: usize,
) -> io::Result<wire::IntactEntriesResponse> {
    if log.watchdog().is_hung() {
        return Err(io::Error::other("the disk hangs"));
    }
    on_disk(log.work(), move || read(&log, &request, bytes_max)).await
}

fn read(
    log: &GroupLog,
    request: &wire::IntactEntriesRequest,
    bytes_max: usize,
) -> io::Result<wire::IntactEntriesResponse> {
    let mut response = wire::IntactEntriesResponse::default();
    if let Some(index) = request.list_after {
        let ids = log.entry_ids_after(index)?;
        response.runs = join_runs(ids.into_iter().map(|id| wire::EntryRun {
            term: id.leader.term,
            first_index: id.index,
            last_index: id.index,
        }));
    }
    response.hosted = log.state().last.is_some() || !response.runs.is_empty();
    let mut bytes = 0;
    for id in &request.wanted {
        match log.read_intact_parts(log_id(*id)) {
            Ok(Some(stored)) => {
                let entry = codec::entry_to_wire(codec::entry_from_storage(stored)?);
                bytes += entry.encoded_len();
                if bytes > bytes_max && !response.entries.is_empty() {
                    break;
                }
                response.entries.push(entry);
            }
            Ok(None) => {}
            Err(_) => response.unread.push(id.index),
        }
        response.examined += 1;
    }
    Ok(response)
}

/// Sends a request to another node.
pub async fn request_from(
    peers: &Peers,
    node: u64,
    request: wire::IntactEntriesRequest,
) -> Result<wire::IntactEntriesResponse, PeerError> {
    let channel = peers.channel(node).ok_or(PeerError::Unknown(node))?;
    let mut client = PeerClient::new(channel).max_decoding_message_size(peers.message_bytes_max());
    let call = client.intact_entries(Request::new(request));
    peers.within(node, RESPONSE_LIMIT, call).await
}
