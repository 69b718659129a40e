//! Remembers which stored queue policies have a mistake. Every open console polls the advice about all queues, and a
//! check costs far more than the rest of that advice.
//!
//! There is at most one entry for each queue. Those of deleted queues are dropped whenever the number has doubled.

use std::collections::HashMap;
use std::sync::Arc;

use hikyaku_aws::policy::{PolicyLimits, ResourcePolicy};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::QueueId;
use hikyaku_tasks::Mutex;

/// The entries below which those of deleted queues are kept.
const FIRST_EVICTION_ENTRIES: usize = 1_024;

/// The results of checking the policies of queues.
#[derive(Default)]
pub(crate) struct PolicyMistakes(Mutex<Verdicts>);

#[derive(Default)]
struct Verdicts {
    by_queue: HashMap<QueueId, Verdict>,
    /// The entries that the latest eviction left.
    retained: usize,
}

#[derive(Clone)]
struct Verdict {
    /// That of the queue's record.
    revision: u64,
    mistake: Option<Arc<str>>,
}

impl PolicyMistakes {
    /// Whether [`Self::of`] would have to check a policy.
    pub(crate) fn needs_check(&self, queue: &QueueRecord) -> bool {
        self.known(queue).is_none()
    }

    /// The mistake in a queue's policy, if any. `exists` says whether another queue still exists.
    pub(crate) fn of(
        &self,
        queue: &QueueRecord,
        exists: impl Fn(QueueId) -> bool,
    ) -> Option<Arc<str>> {
        if let Some(verdict) = self.known(queue) {
            return verdict.mistake;
        }
        let verdict = Verdict {
            revision: queue.revision,
            mistake: find_mistake(&queue.settings.policy),
        };
        let mut verdicts = self.0.lock_ignoring_poison();
        verdicts.insert(queue.descriptor.id, verdict.clone(), exists);
        verdict.mistake
    }

    fn known(&self, queue: &QueueRecord) -> Option<Verdict> {
        if queue.settings.policy.is_empty() {
            return Some(Verdict {
                revision: queue.revision,
                mistake: None,
            });
        }
        let verdicts = self.0.lock_ignoring_poison();
        let verdict = verdicts.by_queue.get(&queue.descriptor.id)?;
        (verdict.revision == queue.revision).then(|| verdict.clone())
    }
}

impl Verdicts {
    fn insert(&mut self, queue: QueueId, verdict: Verdict, exists: impl Fn(QueueId) -> bool) {
        if self.by_queue.len() >= FIRST_EVICTION_ENTRIES.max(2 * self.retained) {
            self.by_queue.retain(|queue, _| exists(*queue));
            self.retained = self.by_queue.len();
        }
        self.by_queue.insert(queue, verdict);
    }
}

/// Only new policies are validated, so a stored or restored one can have a mistake.
fn find_mistake(policy: &str) -> Option<Arc<str>> {
    let known = hikyaku_sqs::policy::known_actions();
    let fault = ResourcePolicy::check_restrictions(policy, PolicyLimits::QUEUE, &known).err()?;
    Some(fault.to_string().into())
}

#[cfg(test)]
mod tests {
    use super::{FIRST_EVICTION_ENTRIES, QueueId, Verdict, Verdicts, find_mistake};

    #[test]
    fn a_deny_of_an_unknown_action_is_a_mistake() {
        let deny = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:Prge*"}}"#;
        assert!(find_mistake(deny).unwrap().contains("sqs:Prge*"));
        assert_eq!(find_mistake(&deny.replace("Prge", "Purge")), None);
    }

    #[test]
    fn only_deleted_queues_are_forgotten() {
        let mut verdicts = Verdicts::default();
        let kept = QueueId(0);
        for id in 0..3 * FIRST_EVICTION_ENTRIES as u64 {
            let verdict = Verdict {
                revision: 1,
                mistake: None,
            };
            verdicts.insert(QueueId(id), verdict, |queue| queue == kept);
            assert!(verdicts.by_queue.len() <= FIRST_EVICTION_ENTRIES);
        }
        assert!(verdicts.by_queue.contains_key(&kept));
    }
}
