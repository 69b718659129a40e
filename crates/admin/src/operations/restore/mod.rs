//! The RPCs of `hikyaku backup restore`. Each can be repeated.

pub(super) mod messages;
pub(super) mod records;
mod target;
