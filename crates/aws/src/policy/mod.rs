//! Access policies: who may do what.
//!
//! A [`ResourcePolicy`] is attached to a resource, an [`IdentityPolicy`] is what an
//! operator sets for an access key. Both are parsed once. An unknown element or operator refuses the
//! whole document, because an ignored part could be the one that denies. Conditions that are known
//! but cannot be decided here are accepted, and never grant anything. [`PolicyRequest`] is a request
//! and decides by both policies. [`PolicyEditor`] adds and removes statements for `AddPermission` and
//! `RemovePermission`.
//!
//! Not here: finding the resource.

mod action;
mod budget;
mod condition;
mod decide;
mod document;
mod edit;
mod fault;
mod ignored;
mod key;
mod limits;
mod mismatches;
mod moment;
mod pattern;
mod principal;
mod refusal;
mod request;
mod restrictions;
mod sender;
mod text;
mod wire;

pub use action::PolicyAction;
pub use budget::{OVER_BUDGET, steps_on_this_thread};
pub use decide::{Decision, Where};
pub use document::{IdentityPolicy, ResourcePolicy};
pub use edit::PolicyEditor;
pub use fault::{Limited, Mismatch, PolicyFault};
pub use ignored::ignored_path_or_tag;
pub use limits::PolicyLimits;
pub use principal::Principal;
pub use request::{ConditionContext, PolicyRequest};
pub use restrictions::KnownAction;
