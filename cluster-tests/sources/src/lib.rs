//! Reads the repository's sources, manifests and manual for tests.
//!
//! This package depends on no part of the product, so its own tests run before anything else is built.

mod files;
mod pages;

pub use files::{root, walk};
pub use pages::{Block, Page, docs, manual};
