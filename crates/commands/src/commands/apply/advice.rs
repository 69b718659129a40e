//! Advice about the queues of a file, as they are after its changes.

use super::diff::Change;
use super::plan::Plan;
use super::state::{QueueState, Sqs};
use crate::output::{escape, note};
use hikyaku_admin_api::advice::{Advice, RedriveSettings};
use hikyaku_admin_api::consumption::ListAdvice;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;

/// Prints the advice. What cannot be read is left out: it must not fail a deployment.
pub async fn print(sqs: &mut impl Sqs, plan: &Plan) {
    let mut all = on_settings(sqs, plan).await;
    if sqs.is_admin() {
        all.extend(on_consumers(sqs, plan).await);
    }
    for Advice { queue, text, .. } in all {
        note(&escape::line(&format!("advice: queue {queue}: {text}")));
    }
}

/// Computed here, because a dry run stores nothing and an SQS endpoint gives no advice.
async fn on_settings(sqs: &mut impl Sqs, plan: &Plan) -> Vec<Advice> {
    let mut advice = Vec::new();
    for (queue, diff) in &plan.queues {
        let Some(policy) = diff.result.redrive_policy() else {
            continue;
        };
        let target = &policy.target().name;
        let target_retention_ms = match plan.queues.get(target.as_str()) {
            Some(declared) => Some(retention_ms(&declared.result)),
            None => {
                let existing = QueueState::read(sqs, target.as_str()).await.ok().flatten();
                existing.map(|existing| retention_ms(&existing.typed(target)))
            }
        };
        let settings = RedriveSettings {
            max_receive_count: policy.max_receive_count(),
            retention_ms: retention_ms(&diff.result),
            target: target.as_str(),
            target_retention_ms,
        };
        advice.extend(Advice::on_redrive(queue, settings));
    }
    advice
}

async fn on_consumers(sqs: &mut impl Sqs, plan: &Plan) -> Vec<Advice> {
    let still_applies = |advice: &Advice| {
        plan.queues.contains_key(&advice.queue)
            && match &*advice.code {
                Advice::SHORT_RETENTION | Advice::NO_RETRY | Advice::POLICY_MISTAKE => false,
                Advice::SHORT_TIMEOUT => !plan
                    .diff
                    .changes
                    .iter()
                    .any(|change| raises_timeout(change, &advice.queue)),
                _ => true,
            }
    };
    let (mut advice, mut request) = (Vec::new(), ListAdvice::default());
    while let Ok(page) = sqs.admin(&request).await {
        advice.extend(page.advice.into_iter().filter(still_applies));
        if page.next_token <= request.next_token {
            break;
        }
        request.next_token = page.next_token;
    }
    advice
}

fn raises_timeout(change: &Change, queue: &str) -> bool {
    let seconds = |text: &str| text.parse::<u32>().ok();
    change.table == queue
        && change.what == Attribute::VisibilityTimeout.as_str()
        && seconds(&change.after) > seconds(&change.before)
}

fn retention_ms(attributes: &QueueAttributes) -> u64 {
    let seconds = attributes.integer(Attribute::MessageRetentionPeriod);
    u64::from(seconds.unwrap_or_default()) * 1_000
}
