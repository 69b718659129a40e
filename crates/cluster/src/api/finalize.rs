//! Finalizes an upgrade on an operator's command.

use hikyaku_metadata::FormatLevel;

use crate::formats::finalize::{Finalization, FinalizeError, raise};
use crate::node::Node;

impl Node {
    /// Raises the format level to this release's, unless a member is older or unreachable. Idempotent.
    pub async fn finalize(&self, dry_run: bool) -> Result<Finalization, FinalizeError> {
        raise(self.view(), FormatLevel::LATEST, dry_run).await
    }
}
