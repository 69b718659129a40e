//! Delivers messages that no client sends to a queue itself: the fan-out of topics, HTTP subscriptions and replays.
//!
//! A publish matches its messages against the topic's [`Plan`], which yields a [`FanOut`]. The cluster's relay then
//! moves them to queues with [`render`]. Everything that outlives a request is a task of [`run`].
//!
//! All progress is in the cluster. This crate has no state but caches, connections and its signing key.

pub mod address;
mod bus_plan;
pub mod costs;
pub mod cpu_bound;
mod firing;
mod plan_cache;
pub mod policies;
pub mod ports;
mod replay;
pub mod routing;
pub mod target_inputs;
mod topics;
mod webhooks;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_cluster::Node;

pub use firing::FIRING_STATUS;
pub use topics::fan_out::FanOut;
pub use topics::plans::Plan;
pub use topics::queue_access::{DEAD_LETTER_QUEUE_NEEDS_POLICY, NamedQueue, QUEUE_NEEDS_POLICY};
pub use topics::render::{outgoing, render};
pub use topics::restored::describe;
pub use topics::signer::EnvelopeSigner;
pub use topics::{TopicConfig, Topics, records};
pub use webhooks::budget::WebhookUsage;
pub use webhooks::config::WebhookConfig;
pub use webhooks::endpoint::Endpoint;

/// Delivers to HTTP subscriptions, fires ticks and runs replays until the future is dropped. It is boxed so that it is
/// compiled in this crate, in parallel with the caller's.
#[inline(never)]
pub fn run(node: Arc<Node>, topics: Arc<Topics>) -> BoxFuture<'static, ()> {
    Box::pin(async {
        let pushers = webhooks::supervisor::supervise(Arc::clone(&node), Arc::clone(&topics));
        let ticks = firing::run(Arc::clone(&node), Arc::clone(&topics));
        tokio::join!(pushers, ticks, replay::supervise(node, topics));
    })
}
