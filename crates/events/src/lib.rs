//! The EventBridge API: its actions, their validation, its errors, and what targets receive.
//!
//! Parsing a [`request::Request`] checks all that does not depend on stored state. The metadata stores a
//! [`bus::BusSettings`], a [`rule::Rule`] and each [`target::Target`] as opaque text. An [`event::Event`] is matched against
//! the patterns of rules, and a [`transform::Transform`] turns it into the payload of a target.
//!
//! The crate is pure: no clock, randomness or I/O.

pub mod action;
pub mod arn;
pub mod bus;
pub mod error;
pub mod event;
mod json;
pub mod pattern;
pub mod put_events;
pub mod request;
pub mod response;
pub mod rule;
pub mod stored_target;
pub mod target;
pub mod transform;

#[cfg(test)]
mod tests;
