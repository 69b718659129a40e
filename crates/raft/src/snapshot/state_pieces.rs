//! Splits the terms, live runs and machine state of a checkpoint into pieces, and joins them again.

use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use hikyaku_proto::node as wire;
use hikyaku_storage::{Checkpoint, LeaderId, LiveRun, LogId};

/// Upper bound of the encoded size of a term or a live run.
const ITEM_BYTES: usize = 40;

/// The pieces received so far.
#[derive(Default)]
pub struct ReceivedState {
    /// `None` from an earlier release, which sends a single piece.
    announced: Option<wire::StateSummary>,
    leaders: Vec<(u64, LeaderId)>,
    live: Vec<LiveRun>,
    state: Vec<u8>,
}

/// Why pieces do not make a checkpoint.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PieceError {
    /// The announced size cannot be allocated.
    #[error("not enough memory for a state of {0} bytes")]
    NoMemory(u64),
    /// The pieces are larger or smaller than announced.
    #[error("the state does not have the size that the manifest announced")]
    WrongSize,
    /// A live run ends after the checkpoint's log id.
    #[error("the snapshot refers to message bodies of entries that it has not applied")]
    NotApplied,
}

impl ReceivedState {
    /// Starts a transfer. Earlier pieces are kept only if they are of the same state: two replicas may encode the
    /// state at one log id differently.
    pub fn begin(&mut self, announced: Option<wire::StateSummary>) -> Result<(), PieceError> {
        if announced.is_some() && announced == self.announced {
            return Ok(());
        }
        *self = Self::default();
        let bytes = announced.and_then(|it| it.size).map_or(0, |it| it.bytes);
        let reserved = self.state.try_reserve_exact(bytes as usize);
        reserved.map_err(|_| PieceError::NoMemory(bytes))?;
        self.announced = announced;
        Ok(())
    }

    /// How much was received.
    pub fn size(&self) -> wire::StateSize {
        wire::StateSize {
            terms: self.leaders.len() as u64,
            live: self.live.len() as u64,
            bytes: self.state.len() as u64,
        }
    }

    /// Adds a piece that is not the last.
    pub fn add(&mut self, piece: wire::SnapshotState) -> Result<(), PieceError> {
        let size = size_after(self.size(), &piece);
        let max = self.announced.and_then(|it| it.size).unwrap_or_default();
        if size.terms > max.terms || size.live > max.live || size.bytes > max.bytes {
            return Err(PieceError::WrongSize);
        }
        self.extend(piece);
        Ok(())
    }

    /// The checkpoint at `id` with only its terms and live runs. `None` until all pieces have arrived.
    pub fn outline(&self, id: LogId) -> Option<Checkpoint> {
        let is_complete = self.announced?.size? == self.size();
        let is_valid = is_complete && self.live.iter().all(|run| run.is_up_to(id));
        is_valid.then(|| Checkpoint {
            id,
            meta: Bytes::new(),
            leaders: self.leaders.clone(),
            live: self.live.clone(),
            state: Bytes::new(),
        })
    }

    /// Adds the last piece and returns the checkpoint at `id`.
    pub fn finish(
        mut self,
        last: wire::SnapshotState,
        id: LogId,
        meta: Bytes,
    ) -> Result<Checkpoint, PieceError> {
        self.extend(last);
        if self
            .announced
            .is_some_and(|it| it.size != Some(self.size()))
        {
            return Err(PieceError::WrongSize);
        }
        if !self.live.iter().all(|run| run.is_up_to(id)) {
            return Err(PieceError::NotApplied);
        }
        Ok(Checkpoint {
            id,
            meta,
            leaders: self.leaders,
            live: self.live,
            state: self.state.into(),
        })
    }

    fn extend(&mut self, piece: wire::SnapshotState) {
        let leader = |term| LeaderId { term, node: 0 };
        let starts = piece.terms.into_iter();
        self.leaders
            .extend(starts.map(|start| (start.first_index, leader(start.term))));
        self.live.extend(piece.live.into_iter().map(|run| LiveRun {
            first_index: run.first_index,
            entries: run.entries,
            ordinal: run.ordinal,
            count: run.count,
        }));
        self.state.extend_from_slice(&piece.state);
    }
}

/// What the manifest announces. Reads the whole state.
pub fn summary(checkpoint: &Checkpoint) -> wire::StateSummary {
    // Fingerprints are only compared. If another build hashes differently, the state is sent from its start.
    let mut hasher = DefaultHasher::new();
    (&checkpoint.leaders, &checkpoint.state).hash(&mut hasher);
    for run in &checkpoint.live {
        (run.first_index, run.entries, run.ordinal, run.count).hash(&mut hasher);
    }
    wire::StateSummary {
        fingerprint: hasher.finish(),
        size: Some(wire::StateSize {
            terms: checkpoint.leaders.len() as u64,
            live: checkpoint.live.len() as u64,
            bytes: checkpoint.state.len() as u64,
        }),
    }
}

/// The pieces after `from`, each with at most `piece_bytes` of content.
pub fn split(
    checkpoint: &Checkpoint,
    mut from: wire::StateSize,
    piece_bytes: usize,
) -> impl Iterator<Item = wire::SnapshotState> {
    std::iter::from_fn(move || {
        let mut room = piece_bytes;
        let terms = take(&checkpoint.leaders, from.terms, ITEM_BYTES, &mut room);
        let live = take(&checkpoint.live, from.live, ITEM_BYTES, &mut room);
        let state = take(&checkpoint.state, from.bytes, 1, &mut room);
        let terms = terms.iter().map(|(first_index, leader)| wire::TermStart {
            first_index: *first_index,
            term: leader.term,
        });
        let live = live.iter().map(|run| wire::LiveRun {
            first_index: run.first_index,
            entries: run.entries,
            ordinal: run.ordinal,
            count: run.count,
        });
        let piece = wire::SnapshotState {
            terms: terms.collect(),
            live: live.collect(),
            state: checkpoint.state.slice_ref(state),
        };
        from = size_after(from, &piece);
        (room < piece_bytes).then_some(piece)
    })
}

/// The items after the first `skipped` that fit into `room`, which shrinks by them.
fn take<'a, T>(items: &'a [T], skipped: u64, item_bytes: usize, room: &mut usize) -> &'a [T] {
    let rest = items.get(skipped as usize..).unwrap_or_default();
    let count = rest.len().min(*room / item_bytes);
    *room -= count * item_bytes;
    &rest[..count]
}

fn size_after(size: wire::StateSize, piece: &wire::SnapshotState) -> wire::StateSize {
    wire::StateSize {
        terms: size.terms + piece.terms.len() as u64,
        live: size.live + piece.live.len() as u64,
        bytes: size.bytes + piece.state.len() as u64,
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    fn checkpoint(terms: u64, runs: u64, bytes: u8) -> Checkpoint {
        let leader = |term| LeaderId { term, node: 0 };
        let run = |first_index| LiveRun {
            first_index,
            entries: 1,
            ordinal: 2,
            count: 3,
        };
        Checkpoint {
            id: LogId {
                leader: leader(terms),
                index: 1_000,
            },
            meta: Bytes::new(),
            leaders: (0..terms).map(|term| (term * 2, leader(term))).collect(),
            live: (0..runs).map(run).collect(),
            state: (0..bytes).collect(),
        }
    }

    /// One connection, which breaks after `count` pieces.
    fn transfer(sent: &Checkpoint, received: &mut ReceivedState, bytes: usize, count: usize) {
        received.begin(Some(summary(sent))).unwrap();
        for piece in split(sent, received.size(), bytes).take(count) {
            assert!(piece.encoded_len() <= bytes + 3);
            received.add(piece).unwrap();
        }
    }

    fn finish(received: ReceivedState, id: LogId) -> Result<Checkpoint, PieceError> {
        received.finish(wire::SnapshotState::default(), id, Bytes::new())
    }

    #[test]
    fn any_split_with_any_interruption_restores_the_checkpoint() {
        for shape in 0..64_u8 {
            let sent = checkpoint(
                (shape % 4).into(),
                (shape / 4 % 4 * 3).into(),
                shape / 16 * 80,
            );
            for (bytes, count) in (40..200)
                .step_by(13)
                .flat_map(|it| (0..8).map(move |n| (it, n)))
            {
                let mut received = ReceivedState::default();
                transfer(&sent, &mut received, bytes, count);
                transfer(&sent, &mut received, bytes, usize::MAX);
                assert_eq!(finish(received, sent.id).as_ref(), Ok(&sent));
            }
        }
    }

    #[test]
    fn pieces_of_another_encoding_are_discarded() {
        let first = checkpoint(1, 1, 200);
        let second = Checkpoint {
            state: vec![9; 200].into(),
            ..first.clone()
        };
        let mut received = ReceivedState::default();
        transfer(&first, &mut received, 100, 2);
        transfer(&second, &mut received, 100, usize::MAX);
        assert_eq!(finish(received, first.id), Ok(second));
    }

    #[test]
    fn the_single_piece_of_an_earlier_release_replaces_a_partial_state() {
        let sent = checkpoint(2, 5, 200);
        let mut received = ReceivedState::default();
        transfer(&sent, &mut received, 100, 2);
        received.begin(None).unwrap();
        let whole = split(&sent, received.size(), usize::MAX).next().unwrap();
        assert_eq!(received.add(whole.clone()), Err(PieceError::WrongSize));
        assert_eq!(received.finish(whole, sent.id, Bytes::new()), Ok(sent));
    }

    #[test]
    fn rejects_an_incomplete_state_and_an_impossible_size() {
        let sent = checkpoint(2, 5, 200);
        let mut received = ReceivedState::default();
        let mut huge = summary(&sent);
        huge.size.as_mut().unwrap().bytes = u64::MAX;
        assert_eq!(
            received.begin(Some(huge)),
            Err(PieceError::NoMemory(u64::MAX))
        );
        transfer(&sent, &mut received, 100, 2);
        assert_eq!(finish(received, sent.id), Err(PieceError::WrongSize));
    }
}
