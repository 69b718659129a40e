//! The commands that restore the records of a backup. Each can be repeated, and none replaces a record.

pub(crate) mod error;
pub(crate) mod grant;
pub(crate) mod identity;
pub(crate) mod queue;
pub(crate) mod rule;
pub(crate) mod subscription;
pub(crate) mod tenant;
