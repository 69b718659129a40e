//! Contexts: named, saved connection settings.

mod file;
mod resolve;

pub use file::{Context, Contexts};
pub use resolve::resolve;
