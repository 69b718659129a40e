//! The commands of event buses, schedule groups and rules.

pub(crate) mod change_rule;
pub(crate) mod change_source;
pub(crate) mod create_source;
pub(crate) mod error;
pub(crate) mod limits;
