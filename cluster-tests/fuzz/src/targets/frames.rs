//! The frames of peer streams. The first byte of an input is the size of each read from the connection, minus one.

use std::fmt::Debug;
use std::io;

use bytes::BytesMut;
use hikyaku_proto::node;
use hikyaku_proto::node::peer_request::Request;
use hikyaku_raft::decoders::{self, FrameCodec};
use hikyaku_raft::{Identity, space_from_wire};
use prost::Message;
use tokio_util::codec::{Decoder, Encoder};

use super::wire;
use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// Below the longest input, so that complete frames can exceed it.
const FRAME_BYTES_MAX: usize = 8 << 10;

/// A length prefix may reserve one frame. An empty message takes two bytes and decodes to some hundred.
const MEMORY: Bound = Bound {
    fixed: 8 * FRAME_BYTES_MAX,
    per_byte: 1_024,
};

const NODE: u64 = 7;
const CLUSTER: u128 = 0xc1;

pub const REQUESTS: Target = Target {
    name: "peer_requests",
    seeds: || seeds(seed_message::<node::Requests>(0)),
    words: &[],
    memory: MEMORY,
    judge: || Box::new(|input| judge(input, check_requests)),
};

pub const RESPONSES: Target = Target {
    name: "peer_responses",
    seeds: || seeds(seed_message::<node::Answers>(1)),
    words: &[],
    memory: MEMORY,
    judge: || {
        Box::new(|input| {
            judge(input, |responses: node::Answers| {
                let has_space = space_from_wire(responses.space).is_some();
                Ok(responses.answers.len() + usize::from(has_space))
            })
        })
    },
};

pub const OPENINGS: Target = Target {
    name: "peer_openings",
    seeds: || seeds(opening()),
    words: &["hikyaku-", "-bin", "ffffffffffffffff", "+", "\t"],
    memory: MEMORY,
    judge: || {
        let receiver = Identity::new(NODE);
        receiver.belongs_to(CLUSTER).expect("it has no cluster");
        Box::new(move |input| {
            judge(input, |opening| {
                let (_, process) = decoders::opening(&receiver, opening)?;
                Ok(usize::from(process.is_some()))
            })
        })
    },
};

/// Decodes the frames of an input and passes each to `check`, which returns how many items it found.
fn judge<M>(input: &[u8], check: impl Fn(M) -> io::Result<usize>) -> Seen
where
    M: Message + Default + PartialEq + Clone + Debug,
{
    let Some((read_bytes, bytes)) = input.split_first() else {
        return Seen::refused("empty input");
    };
    let decoded = decode::<M>(bytes, usize::from(*read_bytes) + 1);
    assert_eq!(
        decoded,
        decode(bytes, usize::MAX),
        "the result depends on how the bytes arrive"
    );
    let (messages, error) = decoded;
    // A message may be longer when it is encoded again: a truncated negative number is sign-extended.
    let small = messages
        .iter()
        .all(|it| it.encoded_len() <= FRAME_BYTES_MAX);
    if small {
        let (again, error) = decode::<M>(&encode(&messages), usize::MAX);
        assert!(again == messages && error.is_none(), "a round trip differs");
    }
    let frames = messages.len();
    let items: io::Result<usize> = messages.into_iter().map(check).sum();
    match (items, error) {
        (Err(error), _) => Seen::refused(&error.to_string()),
        (Ok(_), Some(error)) => Seen::refused(&error),
        (Ok(items), None) => Seen::accepted((magnitude(frames), magnitude(items))),
    }
}

/// The messages up to the first error, and that error.
fn decode<M: Message + Default>(bytes: &[u8], read_bytes: usize) -> (Vec<M>, Option<String>) {
    let mut codec = FrameCodec::<M>::up_to(FRAME_BYTES_MAX);
    let (mut buffer, mut messages) = (BytesMut::new(), Vec::new());
    for read in bytes.chunks(read_bytes) {
        buffer.extend_from_slice(read);
        while let Some(message) = codec.decode(&mut buffer).transpose() {
            match message {
                Ok(message) => messages.push(message),
                Err(error) => return (messages, Some(error.to_string())),
            }
        }
    }
    let error = codec.decode_eof(&mut buffer).err();
    (messages, error.map(|error| error.to_string()))
}

fn encode<M: Message + Clone>(messages: &[M]) -> BytesMut {
    let mut codec = FrameCodec::<M>::up_to(FRAME_BYTES_MAX);
    let mut bytes = BytesMut::new();
    for message in messages {
        let encoded = codec.encode(message.clone(), &mut bytes);
        encoded.expect("the message is within the limit");
    }
    bytes
}

/// An entry that a follower accepts is one that it can store and replicate unchanged.
fn check_requests(requests: node::Requests) -> io::Result<usize> {
    let mut entries = 0;
    for request in requests.requests {
        let Some(Request::Append(append)) = request.request else {
            continue;
        };
        for received in append.entries {
            let id = received.id;
            let entry = decoders::entry(received)?;
            assert_eq!(entry.id, id);
            let replicated = decoders::entry(entry.clone()).expect("the next replica accepts it");
            assert_eq!(replicated, entry);
            entries += 1;
        }
    }
    Ok(entries)
}

fn seed_message<M: Message + Default>(kind: usize) -> M {
    M::decode(&wire::seeds()[kind][1..]).expect("a seed is valid")
}

fn opening() -> node::StreamOpening {
    let fields = [
        ("hikyaku-protocol", "1".to_owned()),
        ("hikyaku-cluster", format!("{CLUSTER:032x}")),
        ("hikyaku-sender", format!("{:016x}", 8)),
        ("hikyaku-receiver", format!("{NODE:016x}")),
        ("hikyaku-process", format!("{:016x}", 9)),
        ("hikyaku-address", "two:9325".to_owned()),
    ];
    let field = |(name, value): (&str, String)| node::HeadField {
        name: name.to_owned(),
        value,
    };
    node::StreamOpening {
        head: fields.map(field).into(),
    }
}

/// One frame that arrives byte by byte, and two whose reads end inside the frames.
fn seeds<M: Message + Clone>(message: M) -> Vec<Vec<u8>> {
    let messages = [message.clone(), message];
    vec![
        [&[0], &*encode(&messages[..1])].concat(),
        [&[40], &*encode(&messages)].concat(),
    ]
}
