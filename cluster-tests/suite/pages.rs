//! The manual: its commands work, and its tables are those of the product.
//!
//! Each block of shell commands on a page says in its first line what becomes of it:
//!
//! - `run=dev`: run here, page after page, against one server that accepts any credentials and has a sealing key.
//! - `run=cluster`: run here against a cluster of several nodes.
//! - `run=tenants`, `run=tenants-eventually`: run by `walkthrough`, which also checks the output.
//! - `run=replacement`: run by `replacement`, against a cluster of three nodes.
//! - `run=awscli`: run by `cluster-tests/clients/awscli_suite.sh`, which has AWS's command line.
//! - `skip="REASON"`: not run, or not from the page.

mod commands;
mod replacement;
mod tables;
mod walkthrough;

use hikyaku_sources::{Block, Page, manual};
