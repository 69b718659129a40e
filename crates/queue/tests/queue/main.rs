//! The machine from outside: stories, a naive model, replays, pinned encodings and memory.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

mod blocked;
mod byte_limits;
mod clock_steps;
mod dead_letters;
mod debounce;
mod encodings;
mod exact_limits;
mod fair;
mod fifo;
mod forced;
mod formats;
mod full_subscribers;
mod handover_checkpoints;
mod handover_model;
mod handovers;
mod keyed_timers;
mod large_batches;
mod length_limits;
mod limit_script;
mod limits;
mod lost_entries;
mod memory;
mod model;
mod moves;
mod operators;
mod option_encodings;
mod option_guarantees;
mod option_script;
mod options;
mod partition;
mod pipelined_deliveries;
mod processing;
mod property;
mod replay_changes;
mod replays;
mod restore;
mod script;
mod standard;
mod stored_bytes;
mod support;
mod time_of_day;
mod timer_model;
mod topics;
mod turns;
mod unread;
