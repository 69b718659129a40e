//! The decoders of peer streams, without connections or disks. Public only for `cluster-tests/fuzz`.

use std::io;

use hikyaku_proto::node as wire;

use crate::consensus::codec;
pub use crate::snapshot::state_pieces::{PieceError, ReceivedState, split, summary};
use crate::transport::identity::{Identity, Process};
pub use crate::transport::plain::frames::FrameCodec;
use crate::transport::plain::server::head_of;

/// Checks the opening of a stream as the node `receiver` would; returns the sender's id and process.
pub fn opening(
    receiver: &Identity,
    opening: wire::StreamOpening,
) -> io::Result<(u64, Option<Process>)> {
    let head = head_of(opening.head);
    let sender = receiver.check(&head).map_err(io::Error::other)?;
    Ok((sender, Process::named_in(&head).map_err(io::Error::other)?))
}

/// Takes a received entry through the log's encoding, and returns it as this node would replicate it.
///
/// # Panics
/// When an accepted entry cannot be read back from the log.
pub fn entry(entry: wire::Entry) -> io::Result<wire::Entry> {
    let stored = codec::entry_to_storage(codec::entry_from_wire(entry)?);
    let read = codec::entry_from_storage(stored).expect("a stored entry can be read");
    Ok(codec::entry_to_wire(read))
}
