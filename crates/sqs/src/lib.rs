//! The SQS API: its actions, their validation, and its errors.
//!
//! A request passes through this crate in three steps, in the order in which AWS reports errors:
//!
//! 1. **Shape.** [`request::Request`] is read from the JSON body of one [`action::Action`], or from
//!    the form of a Query request. Errors of this step do not depend on the queue:
//!    unreadable JSON, a missing `QueueUrl`.
//! 2. **Queue.** The caller finds the queue that [`queue_url::QueueRef`] names. A missing queue is
//!    reported before any bad value.
//! 3. **Values.** The request's `check`, given the properties of that queue, turns text into domain
//!    types that are always valid, and words each refusal as AWS does.
//!
//! The response is a struct beside its request (one file per action under [`actions`]), and every
//! error is an [`error::SqsError`]. [`message::stored::StoredMessage`] is the only stored format.
//!
//! Signatures, the policy language and the wire protocols are in [`hikyaku_aws`].
//!
//! Never here: a clock, randomness, a socket, a lock, the state of a queue.

pub mod action;
pub mod actions;
pub mod arn;
pub mod batch;
mod envelope;
pub mod error;
pub mod message;
pub mod move_task;
pub mod policy;
mod protocol;
pub mod quantities;
pub mod queue_attributes;
pub mod queue_name;
pub mod queue_url;
pub mod request;
pub mod tags;
mod target;
