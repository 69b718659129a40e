//! The names of the product's markers: trace events with the target `rare_path` or `crash_point`, whose message is the name.
//!
//! Only paths that some case can reach are marked, because a long run fails if one never was.

/// The recovery and race branches on which the guarantees depend.
pub const RARE_PATHS: &[&str] = &[
    // Opening the log.
    "torn_tail_cut",
    // Entries after the last durability marker are copied into a new segment.
    "unproven_tail_copied",
    "lost_log_end_detected",
    "log_salvaged",
    "footer_rebuilt_at_recovery",
    "interrupted_compaction_completed",
    "interrupted_install_completed",
    "older_checkpoint_used",
    // Corruption and full disks.
    "corrupted_active_segment_found",
    "corrupted_checkpoint_dropped",
    "corrupted_body_fetched_from_peer",
    "older_checkpoint_dropped_for_space",
    "send_rejected_for_full_disk",
    // Replication and membership.
    "conflicting_suffix_truncated",
    // A former leader's entry is truncated, or replaced by a snapshot, while its caller waits.
    "proposal_discarded",
    "leader_found_itself_cut_off",
    // Snapshots.
    "snapshot_transfer_interrupted",
    // The receiver continues with the pieces that it already has.
    "snapshot_transfer_resumed",
    "purge_held_by_snapshot_transfer",
    // A replica starts a purge while it receives or installs a snapshot.
    "purge_during_snapshot_install",
    // Stale volumes and forced recovery.
    "stale_volume_detected",
    "stale_replica_given_up",
    "unverified_replica_skipped_terms",
    "replica_became_only_voter",
    "lost_queue_recreated",
    // Requests and deliveries.
    "retry_answered_from_stored_result",
    "late_command_rejected",
    // A receive was cancelled, or its response was trimmed.
    "unread_deliveries_returned",
    // A queue's high-water mark rejects items that an outbox sends again.
    "duplicate_delivery_dropped",
    // Handovers of FIFO queues.
    "stale_send_rerouted",
    "id_found_in_former_partition",
    "item_found_in_former_partition",
];

/// The places at which a crash can be aimed, each named for its procedure and the step that has just ended.
pub const CRASH_POINTS: &[&str] = &[
    // The batch is not synced yet, so a power cut can tear it.
    "append_written",
    // Those of checkpoints are also reached when a snapshot is installed.
    "checkpoint_written",
    "checkpoint_renamed",
    "checkpoint_durable",
    "checkpoint_obsolete_removed",
    // The first two of a segment roll are also reached whenever a log is opened.
    "segment_roll_head_written",
    "segment_roll_renamed",
    "segment_roll_durable",
    "segment_roll_footer_written",
    "compaction_purge_durable",
    "compaction_footer_written",
    "compaction_copy_durable",
    // A compacted or empty segment has a spare's name, which is not durable yet.
    "compaction_segment_retired",
    // On the sender; the other three are on the receiver.
    "snapshot_bodies_sent",
    "snapshot_piece_received",
    "snapshot_bodies_durable",
    "snapshot_checkpoint_durable",
    // The leader is about to propose a step, which its followers may get although its own disk does not.
    "membership_step_begun",
    // A step before the last, usually the addition of a learner.
    "membership_step_committed",
    // On any replica, also when it replays its log.
    "membership_applied",
    // The group has its new voters, and the metadata does not know yet.
    "membership_change_committed",
    // The removal of a replica is in the log, and its checkpoints still exist.
    "membership_replica_forgotten",
    // The metadata leader has seen a new generation, and no partition has to know it yet.
    "handover_begun",
    // A partition's leader has applied a descriptor with a handover.
    "handover_descriptor_applied",
    // Between the lookup in the former partitions and the send.
    "handover_ids_read",
    "handover_remainders_read",
    "handover_remainders_stored",
    "handover_marks_read",
    // One part of a split batch is taken.
    "handover_part_delivered",
    "handover_message_forwarded",
];
