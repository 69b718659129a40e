//! Remembers expensive decisions about deliveries, so that a subscriber's policy is not evaluated for every copy.
//!
//! Conditions see the time in whole seconds. A decision therefore holds until the second ends or the queue's record changes.
//! The size of the cache is bounded by the expensive decisions that a process can make in one second.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use hikyaku_aws::policy::{Decision, steps_on_this_thread};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;

/// A decision of fewer steps is not cached. A usual policy takes less than a thousand.
const CACHED_STEPS_MIN: u64 = 20_000;

/// The expensive decisions of one second.
#[derive(Default)]
pub(super) struct DecisionCache {
    /// The second of all entries. It changes only under the lock, and lets other seconds skip the lock.
    second: AtomicU64,
    entries: Mutex<HashMap<QueueId, HashMap<Key, Entry>>>,
}

/// What a decision depends on, besides the queue's record and the time.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Key {
    pub source_arn: String,
    pub resource: String,
    pub must_name_sender: bool,
}

struct Entry {
    queue: Weak<QueueRecord>,
    decision: Decision,
}

impl DecisionCache {
    /// The cached decision, or else that of `decide`. It calls `key` only for a queue with an expensive policy.
    pub fn get_or_decide(
        &self,
        queue: &Arc<QueueRecord>,
        now_ms: u64,
        key: impl Fn() -> Key,
        decide: impl FnOnce() -> Decision,
    ) -> Decision {
        let second = now_ms / 1_000;
        if let Some(decision) = self.get(queue, second, &key) {
            return decision;
        }
        let steps_before = steps_on_this_thread();
        let decision = decide();
        if steps_on_this_thread() - steps_before >= CACHED_STEPS_MIN {
            let mut entries = self.entries.lock_ignoring_poison();
            if self.second.swap(second, Ordering::Relaxed) != second {
                entries.clear();
            }
            let entry = Entry {
                queue: Arc::downgrade(queue),
                decision,
            };
            entries
                .entry(queue.descriptor.id)
                .or_default()
                .insert(key(), entry);
        }
        decision
    }

    fn get(
        &self,
        queue: &Arc<QueueRecord>,
        second: u64,
        key: impl Fn() -> Key,
    ) -> Option<Decision> {
        if self.second.load(Ordering::Relaxed) != second {
            return None;
        }
        let entries = self.entries.lock_ignoring_poison();
        let entry = entries.get(&queue.descriptor.id)?.get(&key())?;
        let is_current = self.second.load(Ordering::Relaxed) == second
            && std::ptr::eq(entry.queue.as_ptr(), Arc::as_ptr(queue));
        is_current.then_some(entry.decision)
    }
}
