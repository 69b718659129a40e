//! Access keys, sealing keys, operators' tokens and certificates. Most follow changes of their files.

pub(crate) mod access_keys;
pub(crate) mod issuers;
pub(crate) mod operator_token;
pub(crate) mod reload;
pub(crate) mod sealing_keys;
pub(crate) mod tls;
pub(crate) mod transit;
