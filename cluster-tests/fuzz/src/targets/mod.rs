//! The targets: each reader of bytes from outside, those of clients first.

mod answers;
mod corpus;
mod frames;
mod handles;
mod metadata;
mod names;
mod policies;
mod queue;
mod requests;
mod sigv4;
mod snapshots;
mod usage;
mod wire;

use crate::target::Target;

/// All of them.
pub const TARGETS: &[Target] = &[
    requests::JSON,
    requests::QUERY,
    sigv4::HEADER,
    sigv4::PRESIGNED,
    names::NAMES,
    policies::POLICIES,
    handles::RECEIPT_HANDLES,
    handles::STORED_MESSAGES,
    queue::CHECKPOINTS,
    queue::ENTRIES,
    queue::VALUES,
    metadata::CHECKPOINTS,
    metadata::ENTRIES,
    metadata::VALUES,
    usage::ENTRIES,
    wire::MESSAGES,
    frames::REQUESTS,
    frames::RESPONSES,
    frames::OPENINGS,
    snapshots::PIECES,
];
