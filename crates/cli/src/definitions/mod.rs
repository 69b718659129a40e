//! Definitions of queues, topics and subscriptions, as files and flags give them.

pub mod file_entry;
pub mod home;
pub mod queue_file;
pub mod subscriber;
pub mod topic_file;
pub mod topic_rules;
