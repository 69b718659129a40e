//! Authentication and authorisation of requests.

pub(crate) mod authenticate;
pub(crate) mod authorise;
mod key_users;
pub(crate) mod targets;
pub(crate) mod tenant;
