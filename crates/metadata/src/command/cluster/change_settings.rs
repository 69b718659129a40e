//! ChangeSettings: settings of the whole cluster.

use crate::coded::{fields, variants};
use crate::record::cluster::ClusterSettings;
use crate::state::{ClusterState, REMOVAL_MEMORY_MS};

/// Replaces the cluster's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangeSettings(pub ClusterSettings);

/// Why the settings were not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeSettingsError {
    /// The time is longer than deleted queues are remembered.
    #[error("cooldown_ms {0} exceeds the maximum of {REMOVAL_MEMORY_MS}")]
    CooldownTooLong(u64),
}

impl ChangeSettings {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), ChangeSettingsError> {
        let cooldown = self.0.cooldown_ms;
        if cooldown > REMOVAL_MEMORY_MS {
            return Err(ChangeSettingsError::CooldownTooLong(cooldown));
        }
        state.put_settings(self.0);
        Ok(())
    }
}

fields! { ChangeSettings { 0 } }

variants!(ChangeSettingsError, "error of changing settings", {
    1 => CooldownTooLong(cooldown),
});
