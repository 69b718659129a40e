//! Commands about the cluster as a whole and its nodes.

pub(crate) mod change_settings;
pub(crate) mod found;
pub(crate) mod housekeep;
pub(crate) mod join_node;
pub(crate) mod raise_formats;
pub(crate) mod set_held_time;
pub(crate) mod set_node_state;
pub(crate) mod set_replication;
pub(crate) mod set_time_of_day;
