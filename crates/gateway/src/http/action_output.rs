//! The output of an action, which counts in the node's memory for message bodies until it is sent.

use bytes::Bytes;
use hikyaku_cluster::BodyPermit;

/// The output of an action.
pub(crate) struct ActionOutput {
    /// The bytes.
    pub(crate) body: Vec<u8>,
    /// The memory that is counted for the messages in it; empty for an output without messages.
    pub(crate) permits: Vec<BodyPermit>,
}

/// Bytes that return their permits when they are dropped.
struct CountedBytes {
    body: Vec<u8>,
    _permits: Vec<BodyPermit>,
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl ActionOutput {
    /// The bytes as the body of an HTTP response; dropping the last reference to them frees the memory. They count
    /// by their own length, which is more than that of the messages: an escaped character takes up to six bytes.
    pub(crate) fn into_bytes(self) -> Bytes {
        let Self { body, mut permits } = self;
        let Some(memory) = permits.first().map(BodyPermit::memory) else {
            return Bytes::from(body);
        };
        let messages: usize = permits.iter().map(BodyPermit::bytes).sum();
        permits.push(memory.count(body.len().saturating_sub(messages)));
        Bytes::from_owner(CountedBytes {
            body,
            _permits: permits,
        })
    }
}
