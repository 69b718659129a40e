//! How far a move task has skipped the messages that have nowhere to go.

use crate::ids::PackedName;

/// A lane, and a message in it.
pub(crate) type ScanPosition = (u64, PackedName);

pub(crate) const SCAN_START: ScanPosition = (0, PackedName::BEFORE_ALL);
