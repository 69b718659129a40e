//! The SNS API: its actions, their validation, its errors, and what subscribers receive.
//!
//! A [`request::Request`] is parsed from a Query form; that checks what does not depend on stored state. The modules for
//! attributes and messages check the rest, given the topic. A published message is stored once as a
//! [`publication::Publication`], which is rendered for each subscriber.
//!
//! The crate is pure: no clock, randomness or I/O.

pub mod action;
pub mod archive;
pub mod arn;
pub mod confirmation;
pub mod delivery_policy;
pub mod endpoint;
pub mod envelope;
pub mod error;
pub mod filter;
mod map_names;
pub mod message;
mod message_attributes;
pub mod policy;
pub mod publication;
pub mod redaction;
pub mod request;
pub mod response;
pub mod subscription_attributes;
pub mod tags;
pub mod topic_attributes;
pub mod webhook;
mod wire;
