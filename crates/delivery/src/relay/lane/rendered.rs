//! What a lane makes of an item before it sends it.

use bytes::Bytes;
use hikyaku_queue::{Forwarded, Item, SendMessage};
use hikyaku_trace_context::TraceContext;

/// An item as a message of its queue.
pub(super) struct Rendered {
    pub item: Item,
    pub message: SendMessage,
    /// Sealed, if the queue's owner encrypts.
    pub body: Bytes,
    /// Set for a forwarded message.
    pub forwarded: Option<Box<Forwarded>>,
    /// The parent of the delivery's span, if it gets one. Boxed, so that other items take little memory for it.
    pub producer: Option<Box<TraceContext>>,
}
