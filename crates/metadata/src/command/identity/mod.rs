//! The changes of issuers and IAM roles. They check names and sizes; the admin port checks what the texts mean.

pub(crate) mod change;
pub(crate) mod error;
mod issuer;
mod limits;
mod role;
