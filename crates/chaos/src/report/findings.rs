//! Accumulates what the histories of all rounds show, in bounded memory.

use std::collections::HashSet;
use std::path::PathBuf;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::evidence::describe;
use super::gaps::Percentiles;
use super::rules::NAMED_RULES;
use super::timeline::{Timeline, has_failed};
use crate::history::{Action, History};
use crate::history_checker::{Rule, check};
use crate::plan::Rules;

/// The violations of one rule that are kept with their evidence, and the operations of each.
pub(super) const EXAMPLES_MAX: u64 = 5;
const EVIDENCE_MAX: usize = 10;

/// The result for one rule.
#[derive(Clone, Debug, Serialize)]
pub struct Check {
    /// The rule's name.
    pub rule: &'static str,
    /// What it promises.
    pub guarantee: &'static str,
    /// The number of cases that could have violated it.
    pub checked: u64,
    /// The number that did.
    pub violations: u64,
}

impl Check {
    /// The result in words.
    pub fn result(&self) -> String {
        match (self.violations, self.checked) {
            (0, 0) => "not checked".to_owned(),
            (0, _) => "ok".to_owned(),
            (1, _) => "1 violation".to_owned(),
            (count, _) => format!("{count} violations"),
        }
    }
}

/// An example of a violation.
#[derive(Clone, Debug, Serialize)]
pub struct Violation {
    /// The rule's name.
    pub rule: &'static str,
    /// What happened.
    pub message: String,
    /// The operations that prove it.
    pub operations: Vec<String>,
}

/// The size of the load.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Traffic {
    /// Messages that were acknowledged, without deduplicated repeats.
    pub sent: u64,
    /// Those of them that were published to a topic.
    pub published: u64,
    /// Deliveries, including redeliveries.
    pub delivered: u64,
    /// Acknowledged deletes.
    pub deleted: u64,
    /// Acknowledged changes of the spread or the deduplication scope of a FIFO queue.
    pub spread_changes: u64,
    /// All requests.
    pub requests: u64,
    /// Requests with an error, for all their entries or some.
    pub failed_requests: u64,
    /// The latency of successful sends.
    pub send_latency_ms: Percentiles,
}

/// The results of the rounds so far.
pub struct Findings {
    rules: Rules,
    pub checks: Vec<Check>,
    pub violations: Vec<Violation>,
    traffic: Traffic,
    send_latency_us: Histogram<u64>,
    pub timeline: Timeline,
    /// Why the checks are incomplete.
    pub doubts: Vec<String>,
    /// Why the load has no topics.
    pub topics_skipped: Option<String>,
    /// Saved histories.
    pub files: Vec<PathBuf>,
}

impl Findings {
    pub fn new(rules: Rules) -> Self {
        let checks = NAMED_RULES.iter().map(|rule| Check {
            rule: rule.name,
            guarantee: rule.guarantee,
            checked: 0,
            violations: 0,
        });
        Self {
            rules,
            checks: checks.collect(),
            violations: Vec::new(),
            traffic: Traffic::default(),
            send_latency_us: Histogram::new(3).expect("three digits are a valid precision"),
            timeline: Timeline::default(),
            doubts: Vec::new(),
            topics_skipped: None,
            files: Vec::new(),
        }
    }

    /// Counts the traffic of a round.
    pub fn add_traffic(&mut self, history: &History) {
        self.timeline.add(history);
        self.traffic.delivered += history.deliveries() as u64;
        self.traffic.deleted += history.acknowledged_deletes() as u64;
        let mut published = HashSet::new();
        for operation in &history.operations {
            self.traffic.requests += 1;
            if let Action::Publish { entries, .. } = &operation.action {
                let acknowledged = entries.iter().filter(|it| it.outcome.ok().is_some());
                published.extend(acknowledged.map(|it| it.content.digest));
            }
            if let Action::SetAttributes { outcome, .. } = &operation.action {
                // Older releases reject them, which is no failure of the cluster.
                self.traffic.spread_changes += u64::from(outcome.ok().is_some());
            } else if has_failed(&operation.action) {
                self.traffic.failed_requests += 1;
            } else if matches!(
                operation.action,
                Action::Send { .. } | Action::Publish { .. }
            ) {
                // The histogram grows to any value that a timeout allows.
                self.send_latency_us
                    .record(operation.returned_us - operation.invoked_us)
                    .ok();
            }
        }
        self.traffic.published += published.len() as u64;
    }

    /// Checks the history of a round, and returns it with the number of its violations.
    pub async fn check(&mut self, history: History) -> (History, u64) {
        let rules = self.rules;
        let checked =
            tokio::task::spawn_blocking(move || (check(&rules.weaken(&history)), history));
        let (mut verdict, history) = checked.await.expect("the checker does not panic");
        if verdict.broken().contains(&Rule::Sequence) {
            // These two rules take the order of a group from its sequence numbers.
            verdict
                .violations
                .retain(|it| !matches!(it.rule, Rule::GroupOrder | Rule::GroupInFlight));
        }
        let mut found = 0;
        for (rule, check) in NAMED_RULES.iter().zip(&mut self.checks) {
            if rules.promise(rule.parts[0], true) {
                check.checked += verdict.exercised(rule.parts[0]);
            }
            for violation in verdict
                .violations
                .iter()
                .filter(|it| rule.parts.contains(&it.rule))
            {
                let mut evidence: Vec<_> = violation
                    .evidence
                    .iter()
                    .map(|it| &history.operations[*it])
                    .collect();
                if !rules.promise(
                    violation.rule,
                    evidence.iter().all(|it| it.queue.ends_with(".fifo")),
                ) {
                    continue;
                }
                found += 1;
                check.violations += 1;
                if check.violations <= EXAMPLES_MAX {
                    evidence.sort_by_key(|it| it.invoked_us);
                    evidence.truncate(EVIDENCE_MAX);
                    self.violations.push(Violation {
                        rule: rule.name,
                        message: violation.message.clone(),
                        operations: evidence
                            .iter()
                            .map(|it| describe(it, &violation.message))
                            .collect(),
                    });
                }
            }
        }
        (history, found)
    }

    /// The traffic so far, with `sent` acknowledged messages.
    pub fn traffic(&self, sent: u64) -> Traffic {
        let at = |quantile| {
            self.send_latency_us
                .value_at_quantile(quantile)
                .div_ceil(1_000)
        };
        Traffic {
            sent,
            send_latency_ms: Percentiles {
                p50: at(0.5),
                p99: at(0.99),
                max: at(1.0),
            },
            ..self.traffic
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Content, Delivery, Operation, Outcome, Receive, SendEntry, Sent};

    /// Messages of one group with these sequence numbers, sent one after the other and then received in that order.
    fn history(sequences: [u128; 2]) -> History {
        let group = Some("g".to_owned());
        let sends = sequences.map(|sequence| Action::Send {
            entries: vec![SendEntry {
                content: Content::of(&sequence.to_string()),
                group: group.clone(),
                deduplication_id: Some(sequence.to_string()),
                delay_ms: None,
                outcome: Outcome::Ok(Sent {
                    message_id: sequence.to_string(),
                    sequence: Some(sequence),
                }),
                mentions: None,
            }],
        });
        let deliveries = sequences.map(|sequence| Delivery {
            message_id: sequence.to_string(),
            content: Content::of(&sequence.to_string()),
            receipt: sequence as u64,
            receive_count: 1,
            sent_ms: None,
            sequence: Some(sequence),
            group: group.clone(),
        });
        let receive = Action::Receive(Receive {
            max: 10,
            wait_ms: None,
            visibility_timeout_ms: None,
            attempt_id: None,
            outcome: Outcome::Ok(deliveries.to_vec()),
        });
        let operations = (0..)
            .zip(sends.into_iter().chain([receive]))
            .map(|(step, action)| Operation {
                client: 0,
                tenant: "t".to_owned(),
                queue: "q.fifo".to_owned(),
                invoked_us: 10 * step,
                returned_us: 10 * step + 5,
                action,
            });
        History {
            operations: operations.collect(),
            ..History::default()
        }
    }

    #[tokio::test(crate = "seeded")]
    async fn falling_sequence_numbers_are_not_reported_as_deliveries_out_of_order() {
        let mut findings = Findings::new(Rules::Sqs);
        assert_eq!(findings.check(history([1, 2])).await.1, 0);
        assert_eq!(findings.check(history([2, 1])).await.1, 1);
        assert!(
            findings.violations[0]
                .message
                .contains("lower sequence number")
        );
    }
}
