//! Delivers messages that no client sends to a queue itself: the fan-out of topics, HTTP subscriptions and replays.
//!
//! A publish matches its messages against the topic's [`Plan`], which yields a [`FanOut`]. The `relay` then
//! moves them to queues. Everything that outlives a request is a task of [`start`].
//!
//! All progress is in the cluster. This crate has no state but caches, connections and its signing key.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod address;
mod allowance;
mod bus_plan;
mod commands;
pub mod costs;
pub mod cpu_bound;
mod firing;
mod plan_cache;
pub mod policies;
pub mod policy_work;
pub mod ports;
mod relay;
mod replay;
pub mod restore;
pub mod routing;
pub mod target_inputs;
mod topics;
pub mod trace;
mod webhooks;

use std::sync::Arc;

use hikyaku_queue::PartitionId;
use hikyaku_tasks::Task;

pub use allowance::{Allowances, Copies, FullSubscriber};
pub use commands::emit::{EMIT_BODIES_MAX, EMIT_BYTES_MAX};
pub use commands::replays::{HistoryPage, ReplayStatus, RunningReplay};
pub use commands::ticks::{DuePage, DueSource, TickStatistics};
pub use commands::timers::{StoredTimer, TimerList};
pub use commands::topics::{PublishError, TopicStatistics};
pub use firing::FIRING_STATUS;
pub use firing::tick::tick_or_removal;
pub use relay::shared::TopicCounts;
pub use topics::fan_out::FanOut;
pub use topics::memory_slots::{BodyCharge, NoMemory, PARSED_BYTES};
pub use topics::plans::Plan;
pub use topics::queue_access::{DEAD_LETTER_QUEUE_NEEDS_POLICY, NamedQueue, QUEUE_NEEDS_POLICY};
pub use topics::render::outgoing;
pub use topics::signer::EnvelopeSigner;
pub use topics::{Delivery, TopicConfig, records};
pub use webhooks::budget::WebhookUsage;
pub use webhooks::config::WebhookConfig;
pub use webhooks::endpoint::Endpoint;

/// Relays outboxes, delivers to HTTP subscriptions, fires ticks and runs replays until the result is dropped.
pub fn start(delivery: &Arc<Delivery>) -> Vec<Task> {
    let node = &delivery.node;
    if !node.has_storage() {
        return Vec::new();
    }
    let mut tasks = vec![
        spawn(delivery, "webhooks", webhooks::supervisor::supervise),
        spawn(delivery, "ticks", firing::supervise),
        spawn(delivery, "rule_timers", firing::maintain_rule_timers),
        spawn(delivery, "skip_reports", routing::skipped::report),
        spawn(delivery, "replays", replay::supervise),
    ];
    for partition in (0..node.router().routes().len() as u32).map(PartitionId) {
        let relay = move |delivery| relay::relay(delivery, partition);
        tasks.push(spawn(delivery, "relay", relay));
    }
    tasks
}

/// The task needs a confirmed catalogue: that of the last run, or of a recovery, may lack a suspension or have a revoked grant.
fn spawn<F: Future<Output = ()> + Send + 'static>(
    delivery: &Arc<Delivery>,
    name: &'static str,
    run: impl Fn(Arc<Delivery>) -> F + Copy + Send + Sync + 'static,
) -> Task {
    let supervisor = delivery.node.supervisor();
    supervisor.spawn_restarting(name, Arc::clone(delivery), move |delivery| async move {
        let task = || run(Arc::clone(&delivery));
        delivery.node.catalogue().run_while_confirmed(task).await;
    })
}
