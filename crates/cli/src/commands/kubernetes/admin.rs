//! Reads and changes the cluster's membership through the admin port of any node that has a current view of it.

use super::membership::Membership;
use crate::connection::admin::Connection;
use crate::connection::context::Context as Target;
use anyhow::{bail, ensure};
use hikyaku_proto::admin::NodeState;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Longer than a node waits for peers that do not respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The admin ports of a release, that of pod 0 first.
pub struct Admin {
    target: Target,
    stateful_set: String,
}

/// A connection, and the membership at the time it was opened.
pub struct Session {
    connection: Connection,
    pub membership: Membership,
}

impl Admin {
    pub fn new(target: Target, stateful_set: &str) -> Self {
        Self {
            target,
            stateful_set: stateful_set.to_owned(),
        }
    }

    pub async fn connect(&self) -> anyhow::Result<Session> {
        let mut failures = Vec::new();
        for address in &self.target.admin {
            match timeout(REQUEST_TIMEOUT, self.connect_to(address)).await {
                Ok(Ok(session)) => return Ok(session),
                Ok(Err(error)) => failures.push(format!("{error:#}")),
                Err(_) => failures.push(format!("{address} timed out")),
            }
        }
        failures.dedup();
        bail!(
            "cannot read the cluster's membership: {}",
            failures.join("; ")
        )
    }

    async fn connect_to(&self, address: &str) -> anyhow::Result<Session> {
        let mut connection = Connection::open_at(&self.target, address).await?;
        let survey = connection.survey().await?;
        ensure!(
            survey.current,
            "the metadata has no leader; if nodes were removed, restore the previous number"
        );
        let membership = Membership::new(survey, &self.stateful_set);
        Ok(Session {
            connection,
            membership,
        })
    }

    /// Whether pod 0, which no scale-in removes, accepts connections.
    pub async fn first_node_is_up(&self) -> bool {
        let Some(address) = self.target.admin.first() else {
            return false;
        };
        matches!(
            timeout(REQUEST_TIMEOUT, TcpStream::connect(address)).await,
            Ok(Ok(_))
        )
    }
}

impl Session {
    /// Starts to decommission the nodes that a StatefulSet of this size does not have. Fails if that cannot make progress.
    pub async fn decommission(&mut self, replicas: u64) -> anyhow::Result<()> {
        for node in self.membership.departing(replicas)? {
            if node.state() != NodeState::Decommissioning {
                let request = self
                    .connection
                    .set_node_state(node.node, NodeState::Decommissioned);
                timeout(REQUEST_TIMEOUT, request).await??;
            }
        }
        self.membership.check_progress(replicas)
    }

    /// Cancels an unfinished decommission of a pod's node.
    pub async fn reactivate(&mut self, ordinal: u64) -> anyhow::Result<()> {
        for node in self.membership.nodes_of(ordinal) {
            if node.state() == NodeState::Decommissioning {
                let request = self.connection.set_node_state(node.node, NodeState::Active);
                timeout(REQUEST_TIMEOUT, request).await??;
            }
        }
        Ok(())
    }
}
