//! Damage on the disk: finding it, keeping account of it, repairing it, and the quarantine for a log
//! that cannot be repaired.

pub(crate) mod damage;
pub(crate) mod presence;
pub(crate) mod quarantine;
pub(crate) mod repair;
pub(crate) mod scrub;
