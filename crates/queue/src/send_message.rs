//! A message in a command that carries bodies.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::ids::MessageId;
use crate::options::MessageOptions;

/// What the state machine knows of a sent message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendMessage {
    /// The message id that the sender gets, unless the message is a duplicate.
    pub id: MessageId,
    /// The size that counts towards the owner's stored bytes: body and attributes, as SQS measures a
    /// message. Entries of releases that did not count it have the length of the stored body.
    pub size_bytes: u32,
    /// Overrides the queue's delay, in milliseconds. A FIFO queue needs an option for it.
    pub delay_ms: Option<u64>,
    /// `MessageGroupId`. FIFO queues need one; standard queues use it for fairness.
    pub message_group: Option<String>,
    /// `MessageDeduplicationId`, or the hash of the content; FIFO queues need one.
    pub deduplication_id: Option<String>,
    /// Anything but the default requires [`crate::Feature::QueueOptions`].
    pub options: MessageOptions,
}

/// Announces options. It stands where the flag of the delay does otherwise, which is 0 or 1.
const HAS_OPTIONS: u8 = 2;

impl SendMessage {
    pub(crate) fn has_options(&self) -> bool {
        self.options != MessageOptions::default()
    }
}

impl Coded for SendMessage {
    fn write(&self, writer: &mut Writer) {
        self.id.write(writer);
        self.size_bytes.write(writer);
        if self.has_options() {
            writer.byte(HAS_OPTIONS);
            self.options.write(writer);
        }
        self.delay_ms.write(writer);
        self.message_group.write(writer);
        self.deduplication_id.write(writer);
    }

    fn read(reader: &mut Reader<'_>, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Self {
            id: Coded::read(reader, "id")?,
            size_bytes: Coded::read(reader, "size_bytes")?,
            options: match reader.skips(HAS_OPTIONS) {
                true => Coded::read(reader, "options")?,
                false => MessageOptions::default(),
            },
            delay_ms: Coded::read(reader, "delay_ms")?,
            message_group: Coded::read(reader, "message_group")?,
            deduplication_id: Coded::read(reader, "deduplication_id")?,
        })
    }
}
