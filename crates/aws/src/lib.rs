//! What AWS APIs have in common, independent of any one service.
//!
//! | module | provides | the service supplies |
//! |---|---|---|
//! | [`sigv4`] | signing and signature verification | its signing name |
//! | [`protocol`] | the JSON, Query and REST protocols | an [`action::ApiAction`]: action and member names, XML namespace |
//! | [`policy`] | IAM policy parsing and evaluation | a [`policy::PolicyAction`] and the resource's ARN |
//! | [`error`] | the errors that any request can cause | a [`protocol::ServiceError`], which adds its own |
//! | [`constraint`], [`page`], [`tag_list`] | validation of members, pages and tags | the bounds in its model |
//! | [`arn`] | ARNs, account ids and regions | the resource part of its ARNs |
//!
//! The crate is pure: no clock, randomness or I/O.

pub mod action;
pub mod arn;
pub mod constraint;
pub mod distinct_keys;
pub mod error;
pub mod hex;
pub mod network;
pub mod page;
pub mod policy;
pub mod protocol;
pub mod scan;
pub mod sigv4;
pub mod tag_list;
mod timestamp;
