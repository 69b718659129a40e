//! Definitions of queues, topics, buses and schedules, as files and flags give them.

pub mod event_rules;
pub mod file_entry;
pub mod home;
pub mod place;
pub mod queue_attributes;
pub mod queue_file;
pub mod subscriber;
pub mod topic_rules;
pub mod tree;
