//! The stored definition of a schedule. Its timer has the name, the state and the ticks.
//!
//! The format is a version byte, one line of JSON, and the target's input, which escapes could make six times as long.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::arn::ScheduleArn;
use crate::expression::MINUTE_MS;
use crate::target::Target;

const VERSION: &str = "\x01";

/// How long a request may be retried.
const RETRY_WINDOW_MS: u64 = 10 * MINUTE_MS;

/// A valid definition. The names of the fields are a stored format, and times are milliseconds since the epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The region in its ARN.
    pub region: String,
    /// The endpoint that its writer used, for the URLs in what it sends.
    pub base_url: String,
    /// When it was created.
    pub created_ms: u64,
    /// When it was last written. A rate without a start counts from here.
    pub modified_ms: u64,
    /// Replaces `modified_ms` in that, if an update has kept the phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin_ms: Option<u64>,
    /// `ClientToken` of the last write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_token: Option<String>,
    /// `ScheduleExpression`, as written.
    pub expression: String,
    /// `ScheduleExpressionTimezone`, as written.
    pub timezone: String,
    /// `StartDate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_ms: Option<u64>,
    /// `EndDate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_ms: Option<u64>,
    /// The length of its flexible window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_minutes: Option<u32>,
    /// Whether its last tick deletes it.
    pub deletes_after_completion: bool,
    /// `Description`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Only stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kms_key_arn: Option<String>,
    /// Where it sends, and what.
    pub target: Target,
}

/// A definition that is corrupt, or needs a later release, for example for a new time zone.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the definition of the schedule is unreadable: {0}")]
pub struct UnreadableSchedule(pub(crate) String);

impl UnreadableSchedule {
    pub(crate) fn because(cause: impl ToString) -> Self {
        Self(cause.to_string())
    }
}

impl Schedule {
    /// The body of its timer.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let json = serde_json::to_string(self).expect("a definition has no maps");
        let input = self.target.input.as_deref().unwrap_or_default();
        [VERSION, &json, "\n", input].concat().into_bytes()
    }

    /// Reads what [`Self::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, UnreadableSchedule> {
        let parts = || {
            str::from_utf8(bytes)
                .ok()?
                .strip_prefix(VERSION)?
                .split_once('\n')
        };
        let (json, input) = parts().ok_or_else(|| UnreadableSchedule::because("unknown format"))?;
        let mut schedule: Self = serde_json::from_str(json).map_err(UnreadableSchedule::because)?;
        schedule.target.input = (!input.is_empty()).then(|| input.to_owned());
        Ok(schedule)
    }

    /// Whether its expression is an `at`.
    #[must_use]
    pub fn is_one_time(&self) -> bool {
        self.expression.starts_with("at(")
    }

    /// The length of its flexible window; 0 without one.
    #[must_use]
    pub fn window_ms(&self) -> u64 {
        u64::from(self.window_minutes.unwrap_or(0)) * MINUTE_MS
    }

    /// When it is deleted if no last tick does that.
    #[must_use]
    pub fn removed_at_ms(&self) -> Option<u64> {
        self.end_ms
            .filter(|_| self.deletes_after_completion && !self.is_one_time())
    }

    /// Until when a retry of its last write can be recognised.
    #[must_use]
    pub fn retried_until_ms(&self) -> Option<u64> {
        self.client_token
            .as_ref()
            .map(|_| self.modified_ms.saturating_add(RETRY_WINDOW_MS))
    }

    /// Identifies the request that wrote it, including its `ClientToken`.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let request = Self {
            base_url: String::new(),
            created_ms: 0,
            modified_ms: 0,
            origin_ms: None,
            ..self.clone()
        };
        let hash = Sha256::digest(request.encode());
        u64::from_be_bytes(std::array::from_fn(|position| hash[position]))
    }

    /// Whether this write, at `modified_ms`, is a retry of the one that stored `earlier`.
    #[must_use]
    pub fn repeats(&self, earlier: &Self) -> bool {
        Some(self.modified_ms) < earlier.retried_until_ms()
            && self.client_token == earlier.client_token
            && self.digest() == earlier.digest()
    }

    /// Its stored size without the fields that its owner cannot choose to omit.
    #[must_use]
    pub fn own_bytes(&self) -> usize {
        Self {
            origin_ms: None,
            client_token: None,
            ..self.clone()
        }
        .encode()
        .len()
    }

    /// Lets a rate continue as in the definition that this one replaces, if both have the same.
    pub fn keep_phase_of(&mut self, earlier: &Self) {
        if self.expression.starts_with("rate(")
            && (&self.expression, self.start_ms) == (&earlier.expression, earlier.start_ms)
        {
            self.origin_ms = Some(earlier.origin_ms.unwrap_or(earlier.modified_ms));
        }
    }

    /// Its ARN in what it sends.
    #[must_use]
    pub fn arn(&self, account: &str, group: &str, name: &str) -> ScheduleArn {
        ScheduleArn {
            region: self.region.clone(),
            account: account.to_owned(),
            group: group.to_owned(),
            name: name.to_owned(),
        }
    }
}
