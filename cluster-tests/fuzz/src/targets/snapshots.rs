//! The state of a snapshot as it arrives in pieces. An input is a sequence of length-delimited chunks, in which a
//! further manifest stands for a resumed transfer.

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use hikyaku_proto::node;
use hikyaku_proto::node::snapshot_chunk::Part;
use hikyaku_raft::decoders::{ReceivedState, split, summary};
use hikyaku_storage::{Checkpoint, LeaderId, LiveRun, LogId};
use prost::Message;

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// The receiver reserves the size that a member of its cluster announces, so larger ones are not tried.
const STATE_BYTES_MAX: u64 = 64 << 10;

/// Room for two terms or live runs.
const PIECE_BYTES: usize = 80;

pub const PIECES: Target = Target {
    name: "snapshot_pieces",
    seeds,
    words: &[],
    memory: Bound {
        fixed: 2 * STATE_BYTES_MAX as usize,
        per_byte: 512,
    },
    judge: || {
        Box::new(|input| match receive(input) {
            Ok(checkpoint) => {
                let resent = receive(&encode(transfer(&checkpoint)));
                assert_eq!(resent.expect("the next replica accepts it"), checkpoint);
                let (terms, runs) = (checkpoint.leaders.len(), checkpoint.live.len());
                Seen::accepted([terms, runs, checkpoint.state.len()].map(magnitude))
            }
            Err(error) => Seen::refused(&error.to_string()),
        })
    },
};

fn receive(mut input: &[u8]) -> anyhow::Result<Checkpoint> {
    let mut received = ReceivedState::default();
    let (mut last, mut announced) = (None, None);
    loop {
        let chunk = node::SnapshotChunk::decode_length_delimited(&mut input)?;
        match chunk.part.context("a chunk without a part")? {
            Part::Manifest(manifest) => {
                announced = manifest.state.and_then(|it| it.size);
                let bytes = announced.map_or(0, |size| size.bytes);
                ensure!(bytes <= STATE_BYTES_MAX, "the state is too large to try");
                last = manifest.last;
                received.begin(manifest.state)?;
            }
            Part::Bodies(_) => bail!("bodies need a disk"),
            Part::StatePiece(piece) => {
                received.add(piece)?;
                let (size, max) = (received.size(), announced.unwrap_or_default());
                assert!(
                    size.terms <= max.terms && size.live <= max.live && size.bytes <= max.bytes,
                    "the receiver keeps more than was announced"
                );
            }
            Part::State(piece) => {
                let last = last.context("no manifest with a log id")?;
                let checkpoint = received.finish(piece, log_id(last), Bytes::new())?;
                assert!(announced.is_none() || announced == summary(&checkpoint).size);
                return Ok(checkpoint);
            }
        }
    }
}

fn log_id(node::LogId { term, index }: node::LogId) -> LogId {
    let leader = LeaderId { term, node: 0 };
    LogId { leader, index }
}

fn manifest(checkpoint: &Checkpoint, state: Option<node::StateSummary>) -> Part {
    Part::Manifest(node::SnapshotManifest {
        last: Some(node::LogId {
            term: checkpoint.id.leader.term,
            index: checkpoint.id.index,
        }),
        state,
        ..node::SnapshotManifest::default()
    })
}

/// What a sender writes for a checkpoint.
fn transfer(checkpoint: &Checkpoint) -> Vec<Part> {
    let pieces = split(checkpoint, node::StateSize::default(), PIECE_BYTES);
    let mut parts = vec![manifest(checkpoint, Some(summary(checkpoint)))];
    parts.extend(pieces.map(Part::StatePiece));
    parts.push(Part::State(node::SnapshotState::default()));
    parts
}

fn encode(parts: Vec<Part>) -> Vec<u8> {
    let chunk = |part| node::SnapshotChunk { part: Some(part) }.encode_length_delimited_to_vec();
    parts.into_iter().flat_map(chunk).collect()
}

/// A transfer in pieces, one that is resumed, and the single piece of version 0.1.0.
fn seeds() -> Vec<Vec<u8>> {
    let id = log_id(node::LogId { term: 3, index: 90 });
    let run = |first_index| LiveRun {
        first_index,
        entries: 2,
        ordinal: 0,
        count: 3,
    };
    let checkpoint = Checkpoint {
        id,
        meta: Bytes::new(),
        leaders: vec![(0, LeaderId { term: 1, node: 0 }), (40, id.leader)],
        live: vec![run(1), run(50), run(89)],
        state: (0..100).collect(),
    };
    let pieces = transfer(&checkpoint);
    let mut resumed = pieces.clone();
    resumed.insert(2, pieces[0].clone());
    let mut single = vec![manifest(&checkpoint, None)];
    single.extend(split(&checkpoint, node::StateSize::default(), usize::MAX).map(Part::State));
    [pieces, resumed, single].map(encode).into()
}
