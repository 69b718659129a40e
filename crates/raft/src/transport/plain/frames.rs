//! Messages on a plain stream: the length in four bytes, the highest first, and the message in protobuf.

use std::io;
use std::marker::PhantomData;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use tokio::time::Instant;
use tokio_util::codec::{Decoder, Encoder};

const LENGTH_BYTES: usize = 4;

/// The read buffer. A frame that exceeds it is read into an allocation of its own size, and smaller ones are copied out.
/// Either way, a body that stays in a cache holds no memory but that of its frame.
const READ_BUFFER_BYTES: usize = 16 << 10;

/// A larger write buffer is kept only while it is needed: there are as many as streams.
const BUFFER_BYTES_KEPT: usize = 64 << 10;

/// How long a large write buffer outlasts its use. On an idle stream, the next probe frees it.
const LARGE_BUFFER_LIFETIME: Duration = Duration::from_secs(1);

/// How often an incomplete message is reported while its bytes arrive: well within the timeout of a probe.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Reads messages of one kind, and writes any.
pub struct FrameCodec<Received> {
    bytes_max: usize,
    reports_progress: bool,
    /// When the incomplete message began to arrive, or was last reported.
    reported_at: Option<Instant>,
    /// When the write buffer last had to be large; `None` once it is small again.
    large_at: Option<Instant>,
    received: PhantomData<fn() -> Received>,
}

impl<Received> FrameCodec<Received> {
    /// Refuses messages of more bytes.
    pub fn up_to(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            reports_progress: false,
            reported_at: None,
            large_at: None,
            received: PhantomData,
        }
    }

    /// Also yields empty messages while a large one arrives, so that a slow link is not taken for a silent one.
    pub fn reporting_progress(mut self) -> Self {
        self.reports_progress = true;
        self
    }

    fn is_report_due(&mut self) -> bool {
        let now = Instant::now();
        let reported_at = self.reported_at.get_or_insert(now);
        let is_due = self.reports_progress && now - *reported_at >= PROGRESS_INTERVAL;
        if is_due {
            *reported_at = now;
        }
        is_due
    }

    fn shrink_unless_needed(&mut self, buffer: &mut BytesMut, message_bytes: usize) {
        let has_expired = |at: &mut Instant| at.elapsed() >= LARGE_BUFFER_LIFETIME;
        if buffer.len() + message_bytes > BUFFER_BYTES_KEPT {
            self.large_at = Some(Instant::now());
        } else if self.large_at.take_if(has_expired).is_some() {
            reallocate(buffer, 0);
        }
    }

    fn too_large(&self, bytes: usize, kind: io::ErrorKind) -> io::Error {
        let text = format!(
            "a message of {bytes} bytes exceeds the limit of {}",
            self.bytes_max
        );
        io::Error::new(kind, text)
    }
}

impl<Received: Message + Default> Decoder for FrameCodec<Received> {
    type Item = Received;
    type Error = io::Error;

    fn decode(&mut self, buffer: &mut BytesMut) -> io::Result<Option<Received>> {
        let Some(length) = buffer.first_chunk::<LENGTH_BYTES>() else {
            make_room(buffer, LENGTH_BYTES);
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        if length > self.bytes_max {
            return Err(self.too_large(length, io::ErrorKind::InvalidData));
        }
        let end = LENGTH_BYTES + length;
        if buffer.len() < end {
            make_room(buffer, end);
            return Ok(self.is_report_due().then(Received::default));
        }
        self.reported_at = None;
        Received::decode(take_frame(buffer, end))
            .map(Some)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

impl<Sent: Message, Received> Encoder<Sent> for FrameCodec<Received> {
    type Error = io::Error;

    fn encode(&mut self, message: Sent, buffer: &mut BytesMut) -> io::Result<()> {
        let length = message.encoded_len();
        let Some(told) = u32::try_from(length)
            .ok()
            .filter(|_| length <= self.bytes_max)
        else {
            return Err(self.too_large(length, io::ErrorKind::InvalidInput));
        };
        self.shrink_unless_needed(buffer, length);
        buffer.reserve(LENGTH_BYTES + length);
        buffer.put_u32(told);
        message.encode(buffer).map_err(io::Error::other)
    }
}

/// Moves the bytes to a new allocation of exactly this capacity; `reserve` might double it.
fn reallocate(buffer: &mut BytesMut, capacity: usize) {
    let old = std::mem::replace(buffer, BytesMut::with_capacity(capacity));
    buffer.extend_from_slice(&old);
}

/// Makes room for the rest of a frame of so many bytes.
fn make_room(buffer: &mut BytesMut, frame_bytes: usize) {
    let capacity = frame_bytes.max(READ_BUFFER_BYTES);
    if !buffer.try_reclaim(capacity - buffer.len()) {
        reallocate(buffer, capacity);
    }
}

/// Removes a complete frame of so many bytes, and returns its message.
fn take_frame(buffer: &mut BytesMut, frame_bytes: usize) -> Bytes {
    if frame_bytes <= READ_BUFFER_BYTES {
        let message = Bytes::copy_from_slice(&buffer[LENGTH_BYTES..frame_bytes]);
        buffer.advance(frame_bytes);
        return message;
    }
    let frame = buffer.split_to(frame_bytes).freeze();
    reallocate(buffer, READ_BUFFER_BYTES);
    frame.slice(LENGTH_BYTES..)
}

#[cfg(test)]
mod tests {
    use hikyaku_proto::node as wire;

    use super::*;
    use crate::config::MESSAGE_BYTES_MAX;

    fn body(bytes: usize) -> wire::SnapshotBody {
        wire::SnapshotBody {
            body: Bytes::from(vec![7; bytes]),
            ..wire::SnapshotBody::default()
        }
    }

    fn codec() -> FrameCodec<wire::SnapshotBody> {
        FrameCodec::up_to(MESSAGE_BYTES_MAX)
    }

    #[test]
    fn messages_come_out_as_they_went_in_however_the_bytes_come() {
        let sent = [body(0), body(5), body(300_000), body(1)];
        let mut bytes = BytesMut::new();
        for message in &sent {
            codec().encode(message.clone(), &mut bytes).expect("small");
        }
        for step in [1, 7, 100_000, usize::MAX] {
            let (mut left, mut buffer, mut read) = (&bytes[..], BytesMut::new(), Vec::new());
            while !left.is_empty() {
                let (come, rest) = left.split_at(step.min(left.len()));
                buffer.extend_from_slice(come);
                left = rest;
                while let Some(message) = codec().decode(&mut buffer).expect("whole") {
                    read.push(message);
                }
            }
            assert_eq!(read, sent, "{step} bytes at once");
        }
    }

    #[test]
    fn a_message_over_the_limit_is_neither_sent_nor_read() {
        let mut buffer = BytesMut::new();
        let refused = codec().encode(body(MESSAGE_BYTES_MAX), &mut buffer);
        assert!(refused.is_err() && buffer.is_empty());
        buffer.put_u32(u32::try_from(MESSAGE_BYTES_MAX + 1).expect("small"));
        assert!(codec().decode(&mut buffer).is_err());
        let mut buffer = BytesMut::new();
        codec().encode(body(100), &mut buffer).expect("small");
        let mut small = FrameCodec::<wire::SnapshotBody>::up_to(50);
        assert!(small.decode(&mut buffer).is_err());
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_large_write_buffer_is_kept_only_while_it_is_needed() {
        let (mut codec, mut buffer) = (codec(), BytesMut::new());
        let mut capacity_after = |bytes| {
            codec.encode(body(bytes), &mut buffer).expect("small");
            buffer.clear();
            buffer.capacity()
        };
        assert_eq!(capacity_after(1 << 20), capacity_after(1));
        tokio::time::advance(LARGE_BUFFER_LIFETIME).await;
        assert!(capacity_after(1) <= BUFFER_BYTES_KEPT);
    }

    #[test]
    fn a_body_shares_no_memory_with_the_read_buffer() {
        for bytes in [10, 1 << 20] {
            let mut buffer = BytesMut::new();
            codec().encode(body(bytes), &mut buffer).expect("small");
            let message = codec().decode(&mut buffer).expect("valid").expect("whole");
            assert!(message.body.is_unique());
        }
    }

    #[test]
    fn a_large_buffer_is_let_go() {
        let mut buffer = BytesMut::new();
        codec().encode(body(1 << 20), &mut buffer).expect("small");
        assert_eq!(
            codec().decode(&mut buffer).expect("whole"),
            Some(body(1 << 20))
        );
        assert_eq!(codec().decode(&mut buffer).expect("nothing"), None);
        assert!(buffer.capacity() <= BUFFER_BYTES_KEPT);
    }
}
