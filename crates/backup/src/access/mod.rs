//! Brings the access keys, IAM roles, suspensions and policies of a backup up to date, so that a restore returns nothing that was
//! revoked, in the backup's cluster or in one that is related to it by restores.
//!
//! Invariant: a cluster counts only if it is the backup's, the target, in the tenant's lineage, or has a later backup. So a
//! drill never affects the backups that production takes afterwards.

mod history;
pub(crate) mod identities;
mod identity_history;
mod relatives;
pub(crate) mod retention;
mod tenant;
mod update;
mod version;
mod wrappings;

pub(crate) use history::{History, cluster_number};
pub(crate) use tenant::TenantAccess;
pub(crate) use update::Access;
