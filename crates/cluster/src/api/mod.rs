//! The methods of [`Node`](crate::Node) that the gateway and the admin port call.

mod accept_time;
mod background;
pub mod backup;
mod conditional;
pub mod encryption;
mod event_sources;
mod finalize;
mod identities;
pub mod inspection;
mod issuer_keys;
pub mod key_check;
pub mod messages;
pub mod operating;
pub mod queues;
pub mod restore;
pub mod status;
pub mod storage_quota;
pub mod tenant_limits;
pub mod tenants;
