//! What a slice knows of its messages, packed so that a backlog needs few bytes per message: those
//! that were never received, those that were, those that came from another queue, and their sizes.

pub(crate) mod chunked_map;
pub(crate) mod expiries;
pub(crate) mod history;
pub(crate) mod keyed_timers;
pub(crate) mod live_run;
pub(crate) mod oldest;
pub(crate) mod scheduled;
pub(crate) mod sizes;
pub(crate) mod tracked;
pub(crate) mod transferred;
pub(crate) mod untouched;
