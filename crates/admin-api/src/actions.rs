//! Finds the declaration of an action by its name.

use crate::declaration::{Declaration, Permission, RequestKind};
use crate::operations::QueueRequest;

impl<'a> Declaration<'a> {
    /// The declaration of an action that runs for a tenant: one of [`crate::operations`], or else an SQS action.
    pub fn of_action(name: &'a str) -> Self {
        let declared = QueueRequest::DECLARATIONS.iter().find(|it| it.name == name);
        declared.copied().unwrap_or_else(|| Self::of_sqs(name))
    }

    fn of_sqs(name: &'a str) -> Self {
        let is_read = name.starts_with("Get") || name.starts_with("List");
        // The messages of a lost receive become visible again, and a receipt handle deletes only its own message.
        let is_consumption = name == "ReceiveMessage" || name.starts_with("DeleteMessage");
        let (permission, kind) = match (is_read, is_consumption) {
            (true, _) => (Permission::View, RequestKind::Repeatable),
            (false, true) => (Permission::ManageQueues, RequestKind::Repeatable),
            (false, false) => (Permission::ManageQueues, RequestKind::Change),
        };
        Self {
            name,
            permission,
            kind,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RequestKind::{Change, Repeatable};
    use super::{Declaration, Permission};

    #[test]
    fn changes_and_reads_of_messages_are_audited() {
        for (action, is_audited, kind) in [
            ("ListQueueNumbers", false, Repeatable),
            ("GetQueueAttributes", false, Repeatable),
            ("PeekMessages", true, Repeatable),
            ("ReceiveMessage", true, Repeatable),
            ("DeleteMessageBatch", true, Repeatable),
            ("RemoveMessages", true, Change),
            ("PauseQueue", true, Change),
            ("DeleteQueue", true, Change),
            ("ListTopics", false, Repeatable),
            ("DescribeTopic", false, Repeatable),
            ("Subscribe", true, Change),
            ("Publish", true, Change),
        ] {
            let declaration = Declaration::of_action(action);
            assert_eq!(declaration.is_audited(), is_audited, "{action}");
            assert_eq!(declaration.kind, kind, "{action}");
        }
    }

    #[test]
    fn an_unknown_action_counts_as_a_change() {
        let declaration = Declaration::of_action("Frobnicate");
        assert_eq!(declaration.permission, Permission::ManageQueues);
        assert_eq!(declaration.kind, Change);
    }
}
