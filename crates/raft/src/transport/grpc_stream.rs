//! Streams over gRPC, to peers of earlier releases.

use futures_util::{SinkExt, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_client::PeerClient;
use tokio::sync::mpsc;
use tokio_util::sync::PollSender;
use tonic::Status;

use super::connection::{PeerChannel, PeerStream, StreamKind};

/// Messages handed to the connection and not yet taken by it.
const MESSAGES_AHEAD: usize = 4;

/// Opens a stream.
pub async fn open(
    channel: PeerChannel,
    kind: StreamKind,
    message_bytes_max: usize,
) -> Result<PeerStream, Status> {
    let (outbound, messages) = mpsc::channel::<wire::Requests>(MESSAGES_AHEAD);
    let messages = futures_util::stream::unfold(messages, |mut messages| async move {
        messages.recv().await.map(|message| (message, messages))
    });
    let mut client = PeerClient::new(channel)
        .max_decoding_message_size(message_bytes_max)
        .max_encoding_message_size(message_bytes_max);
    let inbound = match kind {
        StreamKind::Control => client.control(messages).await,
        StreamKind::Append => client.append(messages).await,
        StreamKind::Forward => client.forward(messages).await,
    };
    let outbound = PollSender::new(outbound);
    let outbound = outbound.sink_map_err(|_| Status::cancelled("closed by the peer"));
    Ok(PeerStream {
        outbound: Box::pin(outbound),
        inbound: inbound?.into_inner().boxed(),
    })
}
