//! The kinds of conditions, and what an operator does about each.

/// A class of fault that a process reports about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConditionKind {
    /// The volume is older than what the node had acknowledged.
    StaleVolume,
    /// A replica holds committed entries that its group no longer has.
    DivergedReplica,
    /// The local catalogue does not follow the metadata.
    CatalogueStale,
    /// The tenant `lost-and-found` holds queues that the metadata had lost.
    OrphanedMessages,
    /// A replica cannot open, is corrupted, or keeps panicking at one entry.
    ReplicaFailed,
    /// No reachable replica can read the body of a message.
    MessageUnreadable,
    /// The metadata leader cannot verify that the next queue id is unused.
    QueueCreationBlocked,
    /// This process cannot connect to a node.
    PeerUnreachable,
    /// Other nodes cannot connect to this one.
    InboundUnreachable,
    /// The memory budget for queue state is used up.
    MemoryExhausted,
    /// The disk leaves reads or flushes pending for seconds.
    DiskStalled,
    /// Snapshot transfers fail repeatedly.
    SnapshotFailing,
    /// A joining replica makes no progress.
    JoinStalled,
    /// This process lacks a wrapping key, or one was destroyed.
    KeyMissing,
    /// The key service does not respond to this process, or rejects it.
    KeyServiceUnreachable,
    /// A policy file of a configured user has a name that matches nothing.
    PolicyMistake,
    /// This process rejects the certificate of a node, or the reverse.
    CertificateMismatch,
    /// The metadata leader cannot fetch the keys of an issuer.
    IssuerUnreachable,
    /// The wall clocks have jumped, or no majority of them agrees.
    TimeUncertain,
    /// A new cluster creates no queues, because it cannot enable encryption yet.
    EncryptionPending,
    /// All recent tokens of an issuer have keys that it does not publish.
    IssuerKeysUnknown,
    /// A background task has recently failed, and was restarted.
    TaskRestarted,
    /// The controller of a Helm release has reported to this node that it cannot complete a task.
    ControllerBlocked,
}

impl ConditionKind {
    /// Every kind.
    pub const ALL: [Self; 23] = [
        Self::StaleVolume,
        Self::DivergedReplica,
        Self::CatalogueStale,
        Self::OrphanedMessages,
        Self::ReplicaFailed,
        Self::MessageUnreadable,
        Self::QueueCreationBlocked,
        Self::PeerUnreachable,
        Self::InboundUnreachable,
        Self::MemoryExhausted,
        Self::DiskStalled,
        Self::SnapshotFailing,
        Self::JoinStalled,
        Self::KeyMissing,
        Self::KeyServiceUnreachable,
        Self::PolicyMistake,
        Self::CertificateMismatch,
        Self::IssuerUnreachable,
        Self::TimeUncertain,
        Self::EncryptionPending,
        Self::IssuerKeysUnknown,
        Self::TaskRestarted,
        Self::ControllerBlocked,
    ];

    /// The stable name in logs, metrics, JSON and messages between nodes.
    pub fn name(self) -> &'static str {
        match self {
            Self::StaleVolume => "stale_volume",
            Self::DivergedReplica => "diverged_replica",
            Self::CatalogueStale => "catalogue_stale",
            Self::OrphanedMessages => "orphaned_messages",
            Self::ReplicaFailed => "replica_failed",
            Self::MessageUnreadable => "message_unreadable",
            Self::QueueCreationBlocked => "queue_creation_blocked",
            Self::PeerUnreachable => "peer_unreachable",
            Self::InboundUnreachable => "inbound_unreachable",
            Self::MemoryExhausted => "memory_exhausted",
            Self::DiskStalled => "disk_stalled",
            Self::SnapshotFailing => "snapshot_failing",
            Self::JoinStalled => "join_stalled",
            Self::KeyMissing => "key_missing",
            Self::KeyServiceUnreachable => "key_service_unreachable",
            Self::PolicyMistake => "policy_mistake",
            Self::CertificateMismatch => "certificate_mismatch",
            Self::IssuerUnreachable => "issuer_unreachable",
            Self::TimeUncertain => "time_uncertain",
            Self::EncryptionPending => "encryption_pending",
            Self::IssuerKeysUnknown => "issuer_keys_unknown",
            Self::TaskRestarted => "task_restarted",
            Self::ControllerBlocked => "controller_blocked",
        }
    }

    /// The kind with this name; `None` for one of a later release.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// What an operator should do.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::StaleVolume => {
                "its replicas are rebuilt while the other nodes run; if all nodes run and a group stays without a leader, run `hikyaku cluster recover`"
            }
            Self::DivergedReplica => {
                "back up its volume, which may hold the only copy of acknowledged messages, then replace the node"
            }
            Self::CatalogueStale => {
                "check its connection to the metadata leader, and upgrade it if it runs an older release"
            }
            Self::OrphanedMessages => {
                "list them with `hikyaku queue list --tenant lost-and-found`, return their messages to the owners before they expire at 14 days of age, then delete them"
            }
            Self::MessageUnreadable => {
                "start any nodes that are down; if none has an intact copy, run `hikyaku message delete QUEUE ID --tenant TENANT`"
            }
            Self::ReplicaFailed => {
                "start all nodes, so that it can be rebuilt; if its group stays without a leader, copy the volumes, then begin with `hikyaku cluster recover --dry-run`"
            }
            Self::QueueCreationBlocked => {
                "restore the quorum of every partition, and finish any upgrade in progress"
            }
            Self::PeerUnreachable => "check the network and firewalls between the two nodes",
            Self::InboundUnreachable => {
                "check `cluster.advertise` and the firewall in front of its peer port"
            }
            Self::MemoryExhausted => {
                "let consumers catch up, or raise the memory limit and `limits.memory_bytes`"
            }
            Self::DiskStalled => {
                "check the volume and the kernel log; the node recovers without a restart when its disk responds"
            }
            Self::SnapshotFailing => {
                "check the log, free disk space and release of the receiving node"
            }
            Self::JoinStalled => {
                "check its log, its free disk space and the connection from the group's leader"
            }
            Self::KeyMissing => {
                "restore the key, which even the latest messages need; until then, its tenants cannot send or receive through this process, and their messages still expire"
            }
            Self::KeyServiceUnreachable => {
                "check that Vault or OpenBao is running and unsealed, and that the token is valid; messages still expire meanwhile"
            }
            Self::IssuerUnreachable => {
                "see the error in `hikyaku issuer show`; until it is fixed, tokens signed with new keys are rejected, and withdrawn keys stay valid"
            }
            Self::IssuerKeysUnknown => {
                "compare the key id in the log with `hikyaku issuer show`, and correct the source of the issuer's keys"
            }
            Self::TimeUncertain => {
                "correct the clocks and start all nodes; if the clocks are right, run `hikyaku cluster accept-time`"
            }
            Self::TaskRestarted => {
                "find the cause among the errors in its log; if it keeps recurring, restart the process"
            }
            Self::ControllerBlocked => {
                "remove the named cause; the events of the StatefulSet and the controller's log have the full text"
            }
            Self::EncryptionPending => "start the named nodes with this release, or replace them",
            Self::PolicyMistake => {
                "correct the policy file and send SIGHUP; until then, it may allow more than intended"
            }
            Self::CertificateMismatch => {
                "give both a valid certificate, and the CAs of both in `cluster.tls.ca_file`; no node needs to be replaced"
            }
        }
    }

    /// Whether the node counts as failed when fault tolerance is computed.
    pub fn reduces_fault_tolerance(self) -> bool {
        match self {
            Self::StaleVolume
            | Self::DivergedReplica
            | Self::ReplicaFailed
            | Self::PeerUnreachable
            | Self::InboundUnreachable
            | Self::DiskStalled
            | Self::MemoryExhausted => true,
            Self::CatalogueStale
            | Self::OrphanedMessages
            | Self::MessageUnreadable
            | Self::QueueCreationBlocked
            | Self::SnapshotFailing
            | Self::JoinStalled
            | Self::PolicyMistake
            | Self::CertificateMismatch
            | Self::IssuerUnreachable
            | Self::IssuerKeysUnknown
            | Self::TimeUncertain
            | Self::TaskRestarted
            | Self::ControllerBlocked
            | Self::EncryptionPending
            | Self::KeyMissing
            | Self::KeyServiceUnreachable => false,
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_remedy_for_orphans_names_their_expiry() {
        let remedy = super::ConditionKind::OrphanedMessages.remedy();
        assert!(remedy.contains("14 days"), "{remedy}");
    }
}
