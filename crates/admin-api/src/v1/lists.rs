//! Queues, their advice, topics and event buses across tenants.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::page::list_request;
use crate::advice::Advice;

list_request! {
    /// Lists queues with their statistics, by tenant id and name.
    ListQueues {
        /// Only this tenant, by id or name.
        tenant: Option<String>,
        /// Only queues whose names start with this.
        prefix: Option<String>,
    }
}

/// A queue with its statistics.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Queue {
    /// The id of its tenant.
    pub tenant: String,
    /// The name of its tenant; null for a tenant that exists only in a node's configuration.
    pub tenant_name: Option<String>,
    /// Its name.
    pub name: String,
    /// Whether it is a FIFO queue.
    pub fifo: bool,
    /// Messages that are neither in flight nor delayed.
    pub visible: u64,
    /// The visible messages that a cap or rate holds.
    #[serde(default)]
    pub held: u64,
    /// The other visible messages, or 0 while the queue is paused.
    #[serde(default)]
    pub receivable: u64,
    /// Messages that were received and not yet deleted.
    pub in_flight: u64,
    /// Messages whose delay has not expired.
    pub delayed: u64,
    /// The age of the oldest message.
    pub oldest_seconds: Option<f64>,
    /// Stored bytes of bodies and attributes.
    pub bytes: u64,
    /// How much of `Hikyaku.MaxMessages` or `Hikyaku.MaxBytes` its fullest partition uses. Null without a limit.
    #[serde(default)]
    pub limit_used_percent: Option<u64>,
    /// The send rate, averaged over a few seconds.
    pub sent_per_second: f64,
    /// The delete rate, averaged over a few seconds.
    pub deleted_per_second: f64,
    /// Whether messages wait, and in the last few seconds more were sent or came as dead letters than were deleted or
    /// dead-lettered. Redrives, moves and expiry are not counted.
    #[serde(default)]
    pub growing: bool,
    /// The name of its dead-letter queue.
    pub dead_letter_queue: Option<String>,
    /// Whether delivery from the whole queue is paused.
    pub paused: bool,
    /// The number of its message groups that are paused.
    pub paused_groups: u64,
    /// The id of a backup, while the queue's restore from it is unfinished.
    pub restoring_from: Option<String>,
    /// Whether every partition leader responded. Otherwise the counts may be too low.
    pub complete: bool,
}

list_request! {
    /// Lists the queues that have advice, by tenant id and name. A page examines `limit` queues, so it may be empty.
    ListAllAdvice {
        /// Only this tenant, by id or name.
        tenant: Option<String>,
        /// Only queues whose names start with this.
        prefix: Option<String>,
    }
}

/// A queue that has advice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AdvisedQueue {
    /// The id of its tenant.
    pub tenant: String,
    /// Its name.
    pub name: String,
    /// Problems come first.
    pub advice: Vec<QueueAdvice>,
}

/// One piece of advice about a queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct QueueAdvice {
    /// Its kind, such as `NewDeadLetters`. Later releases may add kinds.
    pub code: String,
    /// A few words for a list. The wording may change.
    pub summary: String,
    /// A sentence without a full stop. The wording may change.
    pub text: String,
    /// False for a setting that is risky, but may be intended.
    pub is_problem: bool,
}

impl From<Advice> for QueueAdvice {
    fn from(advice: Advice) -> Self {
        Self {
            code: advice.code,
            summary: advice.summary,
            text: advice.text,
            is_problem: advice.is_problem,
        }
    }
}

impl QueueAdvice {
    /// The form that a tenant's operations have.
    #[must_use]
    pub fn about(self, queue: &str) -> Advice {
        Advice {
            queue: queue.to_owned(),
            code: self.code,
            text: self.text,
            summary: self.summary,
            is_problem: self.is_problem,
        }
    }
}

list_request! {
    /// Lists topics by tenant id and name.
    ListAllTopics {
        /// Only this tenant, by id or name.
        tenant: Option<String>,
        /// Only topics whose names start with this.
        prefix: Option<String>,
    }
}

/// A topic in a list.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Topic {
    /// The id of its tenant.
    pub tenant: String,
    /// The name of its tenant; null for a tenant that exists only in a node's configuration.
    pub tenant_name: Option<String>,
    /// Its name, which ends in `.fifo` for a FIFO topic.
    pub name: String,
    /// Its ARN.
    pub arn: String,
    /// The number of its subscriptions.
    pub subscriptions: u64,
    /// Its subscriptions whose endpoint is missing, denies the topic, or has recently failed.
    #[serde(default)]
    pub failing_subscriptions: u64,
}

list_request! {
    /// Lists event buses by tenant id and name. A default bus is listed once it has had a rule or a setting.
    ListAllBuses {
        /// Only this tenant, by id or name.
        tenant: Option<String>,
        /// Only buses whose names start with this.
        prefix: Option<String>,
    }
}

/// An event bus in a list.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Bus {
    /// The id of its tenant.
    pub tenant: String,
    /// The name of its tenant; null for a tenant that exists only in a node's configuration.
    pub tenant_name: Option<String>,
    /// Its name.
    pub name: String,
    /// Its ARN.
    pub arn: String,
    /// The number of its rules.
    pub rules: u64,
    /// Its enabled rules with a target that is missing, denies them, or has recently failed.
    pub failing_rules: u64,
}
