//! Streams between nodes without HTTP/2 and gRPC, which cost more than all else that a small message needs.
//!
//! The connection carries one stream. The node that opened it sends [`GREETING`] and gets the same back; then it sends a
//! `StreamOpening` with the head of a gRPC request, which is checked as such a head is, and gets a `StreamOpened`. From
//! there on `Requests` go one way and `Answers` the other, each message with its length before it ([`frames`]).
//!
//! Both protocols are served on one port, by the first bytes of a connection. An earlier release begins with its HTTP/2
//! settings instead of the greeting, and is spoken to by gRPC.

pub mod frames;
pub mod server;
#[cfg(test)]
mod tests;

use std::io;

use futures_util::{SinkExt, StreamExt, TryStreamExt};
use hikyaku_proto::node as wire;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_util::codec::Framed;
use tonic::Status;
use tonic::metadata::{KeyAndValueRef, MetadataMap};

use self::frames::FrameCodec;
use super::connection::PeerStream;
use super::net::BoxedStream;

/// The first bytes of either side. HTTP/2 begins with others, so that each side recognizes it by the first one.
const GREETING: [u8; 8] = *b"HIKYAKU1";

/// The largest opening, which is read before its sender is known.
const OPENING_BYTES_MAX: usize = 16 << 10;

/// Why a connection did not become a plain stream.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("rejected: {0}")]
    Refused(String),
}

/// Exchanges the greeting and the opening. `None` when the peer knows only HTTP/2.
async fn handshake(
    mut stream: BoxedStream,
    head: &MetadataMap,
    message_bytes_max: usize,
) -> Result<Option<Framed<BoxedStream, FrameCodec<wire::StreamOpened>>>, OpenError> {
    stream.write_all(&GREETING).await?;
    stream.flush().await?;
    let mut greeting = [0; GREETING.len()];
    stream.read_exact(&mut greeting).await?;
    if greeting != GREETING {
        return Ok(None);
    }
    let mut stream = Framed::new(
        stream,
        FrameCodec::<wire::StreamOpened>::up_to(message_bytes_max),
    );
    stream.send(opening(head)).await?;
    let opened = stream.next().await.ok_or(io::ErrorKind::UnexpectedEof);
    let wire::StreamOpened { refusal } = opened.map_err(io::Error::from)??;
    if !refusal.is_empty() {
        return Err(OpenError::Refused(refusal));
    }
    Ok(Some(stream))
}

/// Opens the tunnel that `head` asks for.
pub async fn open_tunnel(
    stream: BoxedStream,
    head: &MetadataMap,
) -> Result<BoxedStream, OpenError> {
    let stream = handshake(stream, head, OPENING_BYTES_MAX).await?;
    let unsupported = || io::Error::from(io::ErrorKind::Unsupported);
    Ok(into_tunnel(stream.ok_or_else(unsupported)?))
}

/// The bytes after the opening. The certificate of the tunnel's far end is not passed on: it proves nothing about them.
fn into_tunnel<Codec>(stream: Framed<BoxedStream, Codec>) -> BoxedStream {
    let mut parts = stream.into_parts();
    parts.io.put_back(&parts.read_buf);
    BoxedStream::new(parts.io)
}

/// Opens a stream with the head of a request. `None` when the peer knows only HTTP/2.
pub async fn open(
    stream: BoxedStream,
    head: &MetadataMap,
    message_bytes_max: usize,
) -> Result<Option<PeerStream>, OpenError> {
    let Some(stream) = handshake(stream, head, message_bytes_max).await? else {
        return Ok(None);
    };
    let stream = stream
        .map_codec(|_| FrameCodec::<wire::Answers>::up_to(message_bytes_max).reporting_progress());
    let (outbound, inbound) = stream.split::<wire::Requests>();
    Ok(Some(PeerStream {
        outbound: Box::pin(outbound.sink_map_err(lost)),
        inbound: inbound.map_err(lost).boxed(),
    }))
}

fn opening(head: &MetadataMap) -> wire::StreamOpening {
    let fields = head.iter().filter_map(|field| match field {
        KeyAndValueRef::Ascii(name, value) => Some(wire::HeadField {
            name: name.to_string(),
            value: value.to_str().ok()?.to_owned(),
        }),
        KeyAndValueRef::Binary(..) => None,
    });
    wire::StreamOpening {
        head: fields.collect(),
    }
}

/// A connection failed, as gRPC would say it.
fn lost(error: io::Error) -> Status {
    Status::unavailable(error.to_string())
}
