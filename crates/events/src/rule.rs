//! The stored definition of a rule. Its record in the metadata also has its schedule, state, targets and tags.

use serde::Deserialize;

use crate::json::{self, shapes};

pub(crate) const ENABLED: &str = "ENABLED";
pub(crate) const DISABLED: &str = "DISABLED";

/// Has the effect of [`ENABLED`], because there are no CloudTrail events.
pub(crate) const ENABLED_WITH_CLOUDTRAIL: &str = "ENABLED_WITH_ALL_CLOUDTRAIL_MANAGEMENT_EVENTS";

shapes! {
    /// What `PutRule` replaces.
    #[derive(Deserialize)]
    Rule {
        /// The region of its ARN.
        region: String,
        /// The server's URL as the writer saw it, for the links in a topic's envelopes: a tick has no request.
        base_url: String;
        event_pattern: String,
        description: String,
        role_arn: String,
        /// Its `State` while it is enabled, unless that is `ENABLED`.
        enabled_state: String,
    }
}

impl Rule {
    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> String {
        json::encode(self)
    }

    /// Reads the stored form; `None` if its version is unknown.
    #[must_use]
    pub fn decode(stored: &str) -> Option<Self> {
        json::decode(stored)
    }

    /// The member `State`.
    #[must_use]
    pub fn state(&self, is_enabled: bool) -> &str {
        match is_enabled {
            true => self.enabled_state.as_deref().unwrap_or(ENABLED),
            false => DISABLED,
        }
    }
}
