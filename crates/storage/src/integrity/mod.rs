//! Damage on the disk: finding it, keeping account of it, repairing it, and the quarantine for files
//! that cannot be repaired.

pub(crate) mod damage;
pub(crate) mod loss_marker;
pub(crate) mod presence;
pub(crate) mod quarantine;
pub(crate) mod repair;
pub(crate) mod scrub;
