//! How far a replica has come: its term and a position in its log.

use std::fmt;

use hikyaku_proto::node as wire;
use hikyaku_storage::{GroupLog, LeaderId, LogId};

use crate::consensus::codec;

/// Both parts only ever rise. They are compared each by itself: a replica may vote in a new term without
/// an entry, and get entries without a new term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The highest term in which it voted.
    pub term: u64,
    /// An entry, by the term that wrote it and its index.
    pub last: Option<LogId>,
}

impl Progress {
    /// How far the records of a replica reach.
    pub fn end_of(log: &GroupLog) -> Self {
        let state = log.state();
        Self {
            term: term_of(state.vote.as_deref()),
            last: state.last,
        }
    }

    /// What a replica will never take back, once all that is submitted now is durable.
    pub fn confirmed(log: &GroupLog) -> Self {
        let state = log.state();
        Self {
            term: term_of(state.vote.as_deref()),
            last: state.committed,
        }
    }

    /// The further of each part.
    pub fn max(self, other: Self) -> Self {
        Self {
            term: self.term.max(other.term),
            last: self.last.max(other.last),
        }
    }

    /// Whether something of `confirmed` is not here.
    pub fn lacks(self, confirmed: Self) -> bool {
        self.max(confirmed) != self
    }

    pub fn to_wire(self, group: u64, replica: u64) -> wire::ReplicaProgress {
        wire::ReplicaProgress {
            group,
            replica,
            term: self.term,
            last: self.last.map(|id| wire::LogId {
                term: id.leader.term,
                index: id.index,
            }),
        }
    }

    pub fn from_wire(progress: &wire::ReplicaProgress) -> Self {
        let last = progress.last.map(|id| LogId {
            leader: LeaderId {
                term: id.term,
                node: 0,
            },
            index: id.index,
        });
        Self {
            term: progress.term,
            last,
        }
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "term {}", self.term)?;
        match self.last {
            Some(last) => write!(
                formatter,
                ", entry {} of term {}",
                last.index, last.leader.term
            ),
            None => formatter.write_str(", no entry"),
        }
    }
}

/// Whether an item of a request asks about a replica, instead of reporting its progress.
pub fn is_query(report: &wire::ReplicaProgress) -> bool {
    Progress::from_wire(report) == Progress::default()
}

/// The term of a stored vote; 0 without one.
pub fn term_of(vote: Option<&[u8]>) -> u64 {
    let vote = vote.and_then(|bytes| codec::decode_vote(bytes).ok());
    vote.map_or(0, |vote| vote.leader_id.term)
}
