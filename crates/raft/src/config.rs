//! Timing and sizes of the Raft groups of one node.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// The default of [`RaftConfig::message_bytes_max`], and the limit in every release so far.
pub const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// How long a transfer of entries or of a snapshot may make no progress. Its total duration is not limited.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A leader accepts writes until no majority has responded for this many times `election_max_ms`.
const LEASE_FACTOR: u64 = 5;

/// Settings shared by all groups of a node. Times in milliseconds.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// How often a leader sends heartbeats.
    pub heartbeat_ms: u64,
    /// Lower bound of the random part of an election timeout.
    pub election_min_ms: u64,
    /// Upper bound of the random part; also the silence after which a follower counts it.
    pub election_max_ms: u64,
    /// Deadline of one request to another node, other than a snapshot. It grows with the observed latency.
    pub rpc_timeout_ms: u64,
    /// Most bytes that this node sends in snapshots, per second.
    pub snapshot_bytes_per_second: u64,
    /// Largest message sent to or accepted from a peer, in bytes; the same on all nodes. Batch, page and piece sizes
    /// derive from it. One command, and the response to it, must fit into half of it.
    pub message_bytes_max: usize,
    /// Most bytes of entries in one append request (one entry always fits).
    pub append_bytes: usize,
    /// How often checkpoints and purges are considered.
    pub maintenance_interval_ms: u64,
    /// A group that applied this many entries since its newest checkpoint gets another one, so that
    /// a restart replays little.
    pub checkpoint_every_entries: u64,
    /// Groups are checkpointed sooner if a restart of the node would replay more than about so many bytes of commands.
    pub replay_bytes_max: u64,
}

impl Default for RaftConfig {
    fn default() -> Self {
        Self {
            heartbeat_ms: 200,
            election_min_ms: 600,
            election_max_ms: 1_000,
            rpc_timeout_ms: 1_000,
            snapshot_bytes_per_second: 64 << 20,
            message_bytes_max: MESSAGE_BYTES_MAX,
            append_bytes: 1 << 20,
            maintenance_interval_ms: 500,
            checkpoint_every_entries: 200_000,
            replay_bytes_max: 32 << 20,
        }
    }
}

/// Deadline of a request whose response waits for a flush. A dead peer is detected much sooner, by the probes of the
/// request stream.
pub const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// Two settings that contradict each other.
#[derive(Debug, thiserror::Error)]
pub enum RaftConfigError {
    /// A follower would campaign between two heartbeats.
    #[error(
        "election_min_ms {election_min_ms} must be more than twice heartbeat_ms {heartbeat_ms}"
    )]
    ElectionWithinHeartbeats {
        /// The lower bound given.
        election_min_ms: u64,
        /// The heartbeat interval given.
        heartbeat_ms: u64,
    },
    /// The bounds are the wrong way round.
    #[error("election_max_ms {max} must be more than election_min_ms {min}")]
    EmptyElectionRange {
        /// The lower bound given.
        min: u64,
        /// The upper bound given.
        max: u64,
    },
    /// openraft refused what was derived from the settings.
    #[error("invalid Raft settings: {0}")]
    Refused(String),
}

impl RaftConfig {
    /// The longest silence after which a follower campaigns, on a fast network.
    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.election_max_ms.saturating_mul(2))
    }

    pub(crate) fn rpc_timeout(&self) -> Duration {
        Duration::from_millis(self.rpc_timeout_ms)
    }

    pub(crate) fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms)
    }

    /// More than two heartbeats.
    pub(crate) fn silence_max(&self) -> Duration {
        Duration::from_millis(self.election_min_ms)
    }

    pub(crate) fn maintenance_interval(&self) -> Duration {
        Duration::from_millis(self.maintenance_interval_ms)
    }

    /// Only has to pass openraft's validation: it sends no heartbeats by itself here.
    fn openraft_heartbeat_ms(&self) -> u64 {
        (self.election_min_ms - self.heartbeat_ms / 2) * 3 / 4
    }

    pub(crate) fn openraft(&self) -> Result<Arc<Config>, RaftConfigError> {
        if self.election_min_ms <= 2 * self.heartbeat_ms {
            return Err(RaftConfigError::ElectionWithinHeartbeats {
                election_min_ms: self.election_min_ms,
                heartbeat_ms: self.heartbeat_ms,
            });
        }
        if self.election_max_ms <= self.election_min_ms {
            return Err(RaftConfigError::EmptyElectionRange {
                min: self.election_min_ms,
                max: self.election_max_ms,
            });
        }
        let lease_ms = self.election_max_ms.saturating_mul(LEASE_FACTOR);
        let config = Config {
            cluster_name: "hikyaku".to_owned(),
            // Heartbeats of all groups are sent at one moment (`group::heartbeats`), so that they travel together.
            enable_heartbeat: false,
            heartbeat_interval: self.openraft_heartbeat_ms(),
            // The election timer is ours (`group::election_timer`).
            enable_elect: false,
            enable_tick: false,
            // What was answered lately needs no heartbeat.
            heartbeat_min_interval: Some(self.heartbeat_ms / 2),
            election_timeout_min: self.election_min_ms,
            election_timeout_max: lease_ms,
            enable_pre_vote: Some(true),
            // A leader without a quorum pauses its heartbeats and entries, or the followers that it still reaches would reject
            // every candidate. The pause covers their lease, their election timeout and the election.
            quorum_loss_probe_interval: Some(lease_ms.saturating_mul(2)),
            // Checkpoints and purges are decided per node (`group::maintenance`).
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // A restarted leader must not campaign before it has been checked for staleness (`old_copy`).
            enable_leader_restore: Some(false),
            // A follower on an old image can return to a leader that has kept running (`old_copy`). That leader must
            // forget what the follower had acknowledged, or it would never resend those entries.
            allow_log_reversion: Some(true),
            ..Config::default()
        };
        config
            .validate()
            .map(Arc::new)
            .map_err(|error| RaftConfigError::Refused(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_elections_within_heartbeats() {
        let config = RaftConfig {
            heartbeat_ms: 400,
            ..RaftConfig::default()
        };
        assert!(matches!(
            config.openraft(),
            Err(RaftConfigError::ElectionWithinHeartbeats { .. })
        ));
    }

    #[test]
    fn defaults_are_accepted() {
        assert!(RaftConfig::default().openraft().is_ok());
    }
}
