//! Policies of queues and topics, parsed once for all requests.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hikyaku_aws::policy::{PolicyFault, PolicyLimits, ResourcePolicy};
use hikyaku_metadata::{QueueRecord, QueueRole};
use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;

/// The bytes of policy texts that are added before the cache starts again; parsed, they take up to three times as much.
/// One publish may need those of thousands of queues.
const CACHED_BYTES_MAX: usize = 8 << 20;

/// The most queues that are remembered as checked for mistakes.
const CHECKED_MAX: usize = 1 << 19;

/// A cache of parsed policies by queue.
pub struct PolicyCache {
    cached: Mutex<HashMap<QueueId, CachedPolicy>>,
    cached_bytes: AtomicUsize,
    /// The check costs far more than parsing, so it is not repeated when the cache starts again.
    checked: Mutex<HashSet<QueueId>>,
    organisation: Option<String>,
}

/// A parsed policy and its text: the entry is out of date when the queue has another text.
struct CachedPolicy {
    text: String,
    policy: Arc<ResourcePolicy>,
}

impl PolicyCache {
    /// An empty cache. `organisation` is the one that all accounts belong to, if any.
    pub fn new(organisation: Option<String>) -> Self {
        Self {
            cached: Mutex::default(),
            cached_bytes: AtomicUsize::default(),
            checked: Mutex::default(),
            organisation,
        }
    }

    /// The organisation that all accounts belong to.
    pub fn organisation(&self) -> Option<&str> {
        self.organisation.as_deref()
    }

    /// The policy of a queue, if it has one. Earlier releases stored texts without parsing them: one that is no
    /// policy is ignored, and only the owner may use the queue.
    pub fn of(&self, record: &QueueRecord) -> Option<Arc<ResourcePolicy>> {
        let text = of_record(record)?;
        let queue = record.descriptor.id;
        if let Some(policy) = self.cached(queue, text) {
            return Some(policy);
        }
        let limits = match record.role() {
            QueueRole::Queue | QueueRole::Buffer | QueueRole::Bus | QueueRole::ScheduleGroup => {
                PolicyLimits::QUEUE
            }
            QueueRole::Topic => hikyaku_sns::policy::LIMITS,
        };
        let policy = match ResourcePolicy::parse_within(text, limits) {
            Ok(policy) => {
                // Logged once for each text, since the parsed policy is cached.
                for key in policy.undecidable(self.organisation.is_some()) {
                    let queue = &record.name;
                    tracing::warn!(%queue, key, "policy condition uses a key that cannot be evaluated");
                }
                if self.is_first_use(queue)
                    && let Some(fault) = mistake(record.role(), text)
                {
                    let (tenant, name) = (record.tenant, &record.name);
                    tracing::warn!(%tenant, %name, %fault, "a stored policy has a mistake, and may restrict less than it says");
                }
                Arc::new(policy)
            }
            Err(fault) => {
                tracing::warn!(%fault, queue = record.name, "ignoring an invalid stored policy");
                return None;
            }
        };
        let mut all = self.cached.lock_ignoring_poison();
        if self.cached_bytes.fetch_add(text.len(), Ordering::Relaxed) > CACHED_BYTES_MAX {
            // Each is parsed again on its next use. That is rare, and simpler than evicting the oldest.
            all.clear();
            self.cached_bytes.store(text.len(), Ordering::Relaxed);
        }
        let cached = CachedPolicy {
            text: text.to_owned(),
            policy: Arc::clone(&policy),
        };
        all.insert(queue, cached);
        Some(policy)
    }

    /// Later policies of the queue were validated when they were set.
    fn is_first_use(&self, queue: QueueId) -> bool {
        let mut checked = self.checked.lock_ignoring_poison();
        if checked.len() >= CHECKED_MAX {
            checked.clear();
        }
        checked.insert(queue)
    }

    fn cached(&self, queue: QueueId, text: &str) -> Option<Arc<ResourcePolicy>> {
        let all = self.cached.lock_ignoring_poison();
        let cached = all.get(&queue).filter(|cached| cached.text == text)?;
        Some(Arc::clone(&cached.policy))
    }
}

/// The policy of a queue, if it has one.
pub fn of_record(record: &QueueRecord) -> Option<&str> {
    let policy = &*record.settings.policy;
    (!policy.is_empty()).then_some(policy)
}

/// Why a new queue or topic could not have this policy. An earlier release or a restore may have stored it.
fn mistake(role: QueueRole, text: &str) -> Option<PolicyFault> {
    let (limits, known) = match role {
        QueueRole::Queue => (PolicyLimits::QUEUE, hikyaku_sqs::policy::known_actions()),
        QueueRole::Topic => (
            hikyaku_sns::policy::LIMITS,
            hikyaku_sns::policy::known_actions(),
        ),
        QueueRole::Buffer | QueueRole::Bus | QueueRole::ScheduleGroup => return None,
    };
    ResourcePolicy::check_restrictions(text, limits, &known).err()
}

#[cfg(test)]
mod tests {
    use super::{PolicyCache, QueueId, QueueRole, mistake};

    #[test]
    fn each_queue_is_checked_once() {
        let cache = PolicyCache::new(None);
        let uses = [1, 2, 1].map(|id| cache.is_first_use(QueueId(id)));
        assert_eq!(uses, [true, true, false]);
    }

    #[test]
    fn a_stored_deny_that_matches_nobody_is_a_mistake() {
        let deny = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"sns:Publish",
            "Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:role/team/*"}}}}"#;
        assert!(mistake(QueueRole::Topic, deny).is_some());
        assert_eq!(
            mistake(QueueRole::Topic, &deny.replace("team/", "team-")),
            None
        );
    }
}
