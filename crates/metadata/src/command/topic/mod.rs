//! The commands of topics. Tags and deletion use those of queues.

pub(crate) mod add_certificate;
pub(crate) mod change_subscription;
pub(crate) mod create_topic;
pub(crate) mod error;
mod limits;
pub(crate) mod subscribe;
pub(crate) mod update_topic;
