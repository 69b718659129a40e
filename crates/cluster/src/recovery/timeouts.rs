//! How long a recovery waits for nodes and for the metadata.

use std::time::Duration;

/// How long a node may take to say what it has.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// How long the metadata may take to have a leader again, and a new replica to be opened.
pub const SETTLE_LIMIT: Duration = Duration::from_secs(60);

/// How often that is checked.
pub const SETTLE_INTERVAL: Duration = Duration::from_millis(200);
