//! What a group needs from the state machine it replicates, and from the clock beside it.

use std::time::Duration;

use hikyaku_storage::LiveRun;

/// A deterministic state machine: the same entries in the same order give the same state everywhere.
///
/// It is synchronous and sees neither clock nor disk. Calls never overlap.
pub trait Machine: Send + 'static {
    /// The answer to one entry.
    type Reply: Send + Sync + 'static;

    /// Whether requests wait for followers to apply entries. If not, the followers of a busy group apply them in batches.
    const IS_READ_ON_FOLLOWERS: bool = false;

    /// Applies the entry at `index`. An error means the entry cannot be understood: the group stops
    /// rather than guess, since replicas that skip different entries diverge.
    fn apply(&mut self, index: u64, head: &[u8]) -> Result<Self::Reply, MachineError>;

    /// An estimate of the state's memory, which a checkpoint does not exceed. It is read for every entry. A machine whose
    /// state grows by no more than the size of its commands need not report it.
    fn memory_bytes(&self) -> usize {
        0
    }

    /// Every message body still needed, in order of name.
    fn live_runs(&self) -> Vec<LiveRun>;

    /// The whole state without bodies, in the machine's own versioned encoding.
    fn encode(&self) -> Vec<u8>;

    /// Captures the state for a checkpoint. Apply waits for this call, but not for the encoder. The default encodes at
    /// once, which suits a machine that has no cheaper copy.
    fn capture(&self) -> Encoder {
        let encoded = (self.live_runs(), self.encode());
        Box::new(move || encoded)
    }

    /// Replaces the state by an encoded one.
    fn restore(&mut self, state: &[u8]) -> Result<(), MachineError>;

    /// Called on the replica that a forced recovery continues from, before the checkpoint that all other replicas
    /// start from. The machine moves its counters past those that lost entries may have used.
    fn begin_incarnation(&mut self) {}

    /// Called on the same replica before an entry whose predecessor is lost. Returns whether the machine can apply such
    /// entries. If not, the recovery drops them.
    fn skip_lost_entries(&mut self) -> bool {
        false
    }

    /// The number of such entries whose data the machine had to drop. The recovery reports them as lost.
    fn rejected_entries(&self) -> u64 {
        0
    }
}

/// Returns [`Machine::live_runs`] and [`Machine::encode`] of a captured state.
pub type Encoder = Box<dyn FnOnce() -> (Vec<LiveRun>, Vec<u8>)>;

/// An entry or checkpoint that the machine cannot read.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MachineError(pub String);

/// A log time (the time that the entries of a partition carry) and the time of day when it was that, both in
/// milliseconds; the latter since the epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DatedTime {
    /// The log time; 0 when it is not known.
    pub time_ms: u64,
    /// The time of day; 0 when it is not known.
    pub day_ms: u64,
}

/// A replica's estimate of the log time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BelievedTime {
    /// The log time; 0 when the replica has received none since its start.
    pub time_ms: u64,
    /// The term of the leader whose log time the estimate continues. Releases before 0.34.10 report 0.
    pub term: u64,
}

/// What a follower's clocks show, as it answers an append request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerClock {
    /// Its wall clock, milliseconds since the epoch.
    pub wall_clock_ms: u64,
    /// Its estimate of the log time.
    pub believed: BelievedTime,
    /// See [`GroupClock::noted_time`].
    pub noted: DatedTime,
    /// The time from the request to the response. The follower read its clocks at some moment of that time.
    pub round_trip: Duration,
}

/// The partition's clock, as far as replication carries it.
///
/// Called on every append request, so it must be cheap and must not block.
pub trait GroupClock: Send + Sync + 'static {
    /// The log time now, which a leader sends with every append request. Unknown when this replica does not
    /// lead or does not know it yet.
    fn leader_time(&self) -> DatedTime;

    /// The log time of the leader of `term` was just received.
    fn heard_leader(&self, term: u64, time: DatedTime);

    /// This replica's estimate of the log time, which it sends to the leader.
    fn believed_time(&self) -> BelievedTime;

    /// The latest log time whose time of day this replica knows, for a leader that knows neither. After a stop of the
    /// whole cluster it is the one that the volume had noted.
    fn noted_time(&self) -> DatedTime;

    /// The time since an arbitrary moment, by which round trips are measured. It includes pauses of the machine.
    fn elapsed(&self) -> Duration;

    /// A follower answered.
    fn heard_follower(&self, node: u64, clock: FollowerClock);
}
