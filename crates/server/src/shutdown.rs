//! The orderly stop of a node: its reason, its deadlines and its report.
//!
//! First load balancers are told to send clients to other nodes, and the node serves as before until they have noticed.
//! Then the port of clients closes, requests and long polls under way are answered, and every leadership is transferred.
//! What is not done by the deadline is cut off and reported.

use hikyaku_admin::{StopOrder, StopReport};
use hikyaku_cluster::{Node, TransferReport};
use hikyaku_metadata::JoinNodeError;
use std::future::Future;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The time that is reserved for the transfer of leaderships; half of a shorter stop.
const TRANSFER_RESERVE: Duration = Duration::from_secs(5);

/// Why a node stops.
pub(crate) enum StopReason {
    /// The process got a signal.
    Signal,
    /// An operator ordered it.
    Order(StopOrder),
    /// The cluster refuses the node.
    Refused(JoinNodeError),
}

/// The configured times of an orderly stop.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StopTimes {
    /// How long the port of clients stays open after load balancers are told that the node is not ready.
    pub delay: Duration,
    /// How long the rest may take; an operator's order may set another limit.
    pub limit: Duration,
}

impl StopTimes {
    /// The times of a node that does not serve clients yet: without a delay.
    pub(crate) fn at_once(self) -> Self {
        Self {
            delay: Duration::ZERO,
            ..self
        }
    }
}

/// An orderly stop under way.
pub(crate) struct Shutdown {
    began: Instant,
    /// When the port of clients closes.
    clients_close_at: Instant,
    /// How long the rest may take from then on.
    limit: Duration,
    order: Option<StopOrder>,
    refusal: Option<JoinNodeError>,
    report: StopReport,
}

/// Waits for a signal or for an operator's order to stop.
pub(crate) async fn stop_requested(
    signal: impl Future<Output = ()>,
    orders: &mut mpsc::Receiver<StopOrder>,
) -> StopReason {
    tokio::select! {
        () = signal => StopReason::Signal,
        Some(order) = orders.recv() => StopReason::Order(order),
    }
}

impl Shutdown {
    /// Starts now. An operator's order may have its own limit.
    pub(crate) fn start(reason: StopReason, configured: StopTimes) -> Self {
        let began = Instant::now();
        let (order, refusal) = match reason {
            StopReason::Signal => (None, None),
            StopReason::Order(order) => (Some(order), None),
            StopReason::Refused(refusal) => (None, Some(refusal)),
        };
        // A node that the cluster refuses cannot serve clients any more.
        let delay = match refusal {
            Some(_) => Duration::ZERO,
            None => configured.delay,
        };
        let ordered = order.as_ref().and_then(|it| it.limit);
        Self {
            began,
            clients_close_at: began + delay,
            limit: ordered.unwrap_or(configured.limit),
            order,
            refusal,
            report: StopReport::default(),
        }
    }

    /// When the port of clients closes.
    pub(crate) fn clients_close_at(&self) -> Instant {
        self.clients_close_at
    }

    /// When requests under way are cut off.
    pub(crate) fn clients_deadline(&self) -> Instant {
        self.clients_close_at + self.limit - TRANSFER_RESERVE.min(self.limit / 2)
    }

    /// Reports that the port of clients is closed.
    pub(crate) fn clients_closed(&mut self, polls_ended: u64, connections_left: usize) {
        self.report.polls_ended = polls_ended;
        self.report.connections_left = connections_left;
    }

    /// Transfers every leadership for which there is time.
    pub(crate) async fn transfer_leaderships(&mut self, node: &Node) {
        let rest = (self.clients_close_at + self.limit).saturating_duration_since(Instant::now());
        let TransferReport {
            handed_over,
            alone,
            left,
        } = node.transfer_leadership(rest).await;
        self.report.handed_over = handed_over;
        self.report.alone = alone;
        self.report.left = left;
    }

    /// Logs the report and sends it to the operator who ordered the stop. An error if the cluster refused the node.
    pub(crate) fn finish(mut self) -> Result<(), JoinNodeError> {
        self.report.took = self.began.elapsed();
        let StopReport {
            handed_over,
            alone,
            left,
            polls_ended,
            connections_left,
            took,
        } = &self.report;
        let left: Vec<String> = left.iter().map(ToString::to_string).collect();
        let took_ms = took.as_millis();
        tracing::info!(
            handed_over,
            alone,
            ?left,
            polls_ended,
            connections_left,
            took_ms,
            "graceful shutdown complete"
        );
        if let Some(order) = self.order {
            // The operator's connection may be closed.
            order.report.send(self.report).ok();
        }
        self.refusal.map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    const TIMES: StopTimes = StopTimes {
        delay: Duration::from_secs(5),
        limit: Duration::from_secs(25),
    };

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_limit_of_a_stop_begins_after_its_delay() {
        let began = Instant::now();
        let signalled = Shutdown::start(StopReason::Signal, TIMES);
        assert_eq!(signalled.clients_close_at() - began, TIMES.delay);
        assert_eq!(
            signalled.clients_deadline() - began,
            Duration::from_secs(25)
        );
        let order = StopOrder {
            limit: Some(Duration::from_secs(4)),
            report: oneshot::channel().0,
        };
        let ordered = Shutdown::start(StopReason::Order(order), TIMES);
        assert_eq!(ordered.clients_close_at() - began, TIMES.delay);
        assert_eq!(ordered.clients_deadline() - began, Duration::from_secs(7));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_node_that_the_cluster_refuses_closes_at_once() {
        let refusal = JoinNodeError::Decommissioned(7);
        let refused = Shutdown::start(StopReason::Refused(refusal), TIMES);
        assert_eq!(refused.clients_close_at(), Instant::now());
    }
}
