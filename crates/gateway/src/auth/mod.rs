//! Authentication and authorisation of requests.

pub(crate) mod authenticate;
pub(crate) mod authorise;
pub(crate) mod policies;
pub(crate) mod tenant;
