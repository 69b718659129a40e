//! Brings the grants of a backup up to date, so that a restore returns nothing that was revoked, in the backup's cluster or
//! in one that is related to it by restores. This collects the evidence, and [`hikyaku_metadata::decide`] weighs it.
//!
//! Invariant: a cluster counts only if it is the backup's, the target, in the tenant's lineage, or has a later backup. So a
//! drill never affects the backups that production takes afterwards.

mod choice;
mod cluster_history;
mod deleted_roles;
mod evidence;
mod history;
mod later_changes;
mod namesakes;
mod relatives;
mod replacement;
pub(crate) mod retention;
mod rulings;
mod tenant;
mod update;
mod withheld;
mod wrappings;

pub use choice::LaterChanges;
pub(crate) use history::{History, cluster_number};
#[cfg(test)]
pub(crate) use tenant::TenantAccess;
pub(crate) use update::Access;
