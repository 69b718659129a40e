//! The targets: each reader of bytes from outside, those of clients first.

mod answers;
mod corpus;
mod event_patterns;
mod events_requests;
mod filters;
mod frames;
mod handler_responses;
mod handles;
mod json_slices;
mod metadata;
mod metadata_conditions;
mod metadata_events;
mod metadata_restore;
mod metadata_topics;
mod names;
mod policies;
mod postgres;
mod profile_files;
mod publications;
mod queue;
mod queue_handover;
mod queue_options;
mod queue_restore;
mod queue_timers;
mod queue_topics;
mod queue_turns;
mod requests;
mod schedules;
mod service_urls;
mod sigv4;
mod snapshots;
mod sns_corpus;
mod sns_requests;
mod trace_headers;
mod usage;
mod web_identity;
mod wire;

use crate::target::Target;

/// All of them.
pub const TARGETS: &[Target] = &[
    requests::JSON,
    requests::QUERY,
    sns_requests::QUERY,
    events_requests::REQUESTS,
    events_requests::TRANSFORMERS,
    filters::POLICIES,
    event_patterns::PATTERNS,
    schedules::EXPRESSIONS,
    schedules::REQUESTS,
    sigv4::HEADER,
    sigv4::PRESIGNED,
    web_identity::TOKENS,
    web_identity::CLAIMS,
    web_identity::KEY_SETS,
    web_identity::SESSION_TOKENS,
    web_identity::SESSION_STATES,
    names::NAMES,
    policies::POLICIES,
    json_slices::SLICES,
    trace_headers::HEADERS,
    handles::RECEIPT_HANDLES,
    handles::STORED_MESSAGES,
    publications::STORED,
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
    handler_responses::RESPONSES,
    postgres::CONNECTIONS,
    service_urls::URLS,
    profile_files::CONFIG,
];
