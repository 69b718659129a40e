//! The commands and reads of topics, buses, timers and replays, which the gateway and the background work share.

pub(crate) mod emit;
mod pairing;
pub(crate) mod replays;
pub(crate) mod ticks;
pub(crate) mod timers;
pub(crate) mod topics;
