//! Where a restored queue came from. It is kept in the descriptor, so that a repeated restore recognises its own queues.

use hikyaku_queue::{ExtensionTag, Feature, QueueId};

use crate::record::queue::QueueRecord;

pub(crate) const RESTORE_ORIGIN: ExtensionTag = ExtensionTag::new(Feature::Restore, 1);

/// Begins the stored text while the restore is in progress, and after it.
const RESTORING: &str = "restoring";
const RESTORED: &str = "restored";

/// The origin of a restored queue or topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreOrigin {
    /// The id of the backup.
    pub backup: String,
    /// The queue's id in the backup.
    pub queue: QueueId,
    /// Whether it has all its messages.
    pub is_complete: bool,
}

impl RestoreOrigin {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let state = if self.is_complete {
            RESTORED
        } else {
            RESTORING
        };
        format!("{state} {} {}", self.queue, self.backup).into_bytes()
    }
}

impl QueueRecord {
    /// Its origin, if a restore created it.
    pub fn restore_origin(&self) -> Option<RestoreOrigin> {
        let (state, rest) = self
            .descriptor
            .extensions
            .text(RESTORE_ORIGIN)?
            .split_once(' ')?;
        let (queue, backup) = rest.split_once(' ')?;
        Some(RestoreOrigin {
            backup: backup.to_owned(),
            queue: QueueId(queue.parse().ok()?),
            is_complete: state == RESTORED,
        })
    }

    /// The id of the backup that a restore is still adding its messages from.
    pub fn restoring_from(&self) -> Option<String> {
        let origin = self.restore_origin().filter(|it| !it.is_complete);
        origin.map(|it| it.backup)
    }

    /// Whether a restore is still adding its messages. It is paused meanwhile, and takes no others.
    pub fn is_restoring(&self) -> bool {
        let origin = self.descriptor.extensions.get(RESTORE_ORIGIN);
        origin.is_some_and(|it| it.starts_with(RESTORING.as_bytes()))
    }
}
