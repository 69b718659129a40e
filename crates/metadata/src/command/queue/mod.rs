//! Commands about queues: what clients ask for, and what partitions confirm.

pub(crate) mod accept_transfers;
pub(crate) mod adopt_generations;
pub(crate) mod change_options;
pub(crate) mod create_queue;
pub(crate) mod delete_queue;
pub(crate) mod descriptor_delivered;
pub(crate) mod handover_reported;
pub(crate) mod partition_emptied;
pub(crate) mod pause_queue;
pub(crate) mod purge_queue;
pub(crate) mod replace_policy;
pub(crate) mod replace_replay;
pub(crate) mod respread;
pub(crate) mod set_attributes;
pub(crate) mod tag_queue;
pub(crate) mod untag_queue;
pub(crate) mod widen_spread;
