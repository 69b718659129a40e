//! Commands about encryption at rest.

pub(crate) mod add_data_key;
pub(crate) mod enable;
pub(crate) mod error;
pub(crate) mod merge_key_ring;
pub(crate) mod reseal;
