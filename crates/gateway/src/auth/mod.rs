//! Authentication and authorisation of requests.

pub(crate) mod authenticate;
pub(crate) mod authorise;
pub(crate) mod key_holder;
mod key_users;
mod opened_keys;
pub(crate) mod sessions;
pub(crate) mod targets;
pub(crate) mod tenant;
