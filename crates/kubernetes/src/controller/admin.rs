//! Reads and changes the cluster's membership through the admin port of any node that has a current view of it.

use super::identity_store::IdentityStore;
use super::membership::Membership;
use anyhow::{bail, ensure};
use hikyaku_net::tcp;
use hikyaku_proto::admin::{NodeState, Survey};
use std::time::Duration;
use tokio::time::timeout;

/// Longer than a node waits for peers that do not respond.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The calls of the admin API that the controller needs.
pub trait AdminClient {
    /// A connection to one admin port.
    type Connection: IdentityStore;

    /// The admin ports of the release, that of pod 0 first.
    fn addresses(&self) -> &[String];

    /// Connects to one node and reads its view of the cluster.
    fn survey(
        &self,
        address: &str,
    ) -> impl Future<Output = anyhow::Result<(Survey, Self::Connection)>>;

    /// Requests a state for a node, without waiting for its replicas to move.
    fn set_node_state(
        connection: &mut Self::Connection,
        node: u64,
        state: NodeState,
    ) -> impl Future<Output = anyhow::Result<()>>;

    /// Raises the condition `controller_blocked` on a node, or clears it if `detail` is empty.
    fn set_blocked(
        connection: &mut Self::Connection,
        detail: String,
    ) -> impl Future<Output = anyhow::Result<()>>;
}

/// The admin ports of a release.
pub struct Admin<C> {
    client: C,
    stateful_set: String,
}

/// A connection, and the membership at the time it was opened.
pub struct Session<C: AdminClient> {
    pub connection: C::Connection,
    pub membership: Membership,
}

impl<C: AdminClient> Admin<C> {
    /// The nodes are the pods of `stateful_set`.
    pub fn new(client: C, stateful_set: &str) -> Self {
        Self {
            client,
            stateful_set: stateful_set.to_owned(),
        }
    }

    pub(super) async fn connect(&self) -> anyhow::Result<Session<C>> {
        let mut failures = Vec::new();
        for address in self.client.addresses() {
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

    async fn connect_to(&self, address: &str) -> anyhow::Result<Session<C>> {
        let (survey, connection) = self.client.survey(address).await?;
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

    /// The view of `preferred`, or else the first current one. If there is none, an outdated one still shows which nodes are up.
    pub(super) async fn connect_to_any(&self, preferred: Option<&str>) -> Option<Session<C>> {
        let addresses = self.client.addresses().iter().map(String::as_str);
        let mut outdated = None;
        for address in preferred.into_iter().chain(addresses) {
            if let Ok(Ok((survey, connection))) =
                timeout(REQUEST_TIMEOUT, self.client.survey(address)).await
            {
                let is_final = survey.current || preferred == Some(address);
                let session = Session {
                    connection,
                    membership: Membership::new(survey, &self.stateful_set),
                };
                if is_final {
                    return Some(session);
                }
                outdated.get_or_insert(session);
            }
        }
        outdated
    }

    /// Whether pod 0, which no scale-in removes, accepts connections.
    pub(super) async fn first_node_is_up(&self) -> bool {
        match self.client.addresses().first() {
            Some(address) => accepts_connections(address).await,
            None => false,
        }
    }

    /// The admin ports of the first nodes by ordinal, and whether each accepts connections. This needs no credentials.
    pub(super) async fn probe(&self) -> Vec<(&str, bool)> {
        let mut ports = Vec::new();
        for address in self.client.addresses() {
            ports.push((address.as_str(), accepts_connections(address).await));
        }
        ports
    }
}

async fn accepts_connections(address: &str) -> bool {
    matches!(
        timeout(REQUEST_TIMEOUT, tcp::connect(address)).await,
        Ok(Ok(_))
    )
}

impl<C: AdminClient> Session<C> {
    /// Starts to decommission the nodes that a StatefulSet of this size does not have. Fails if that cannot make progress.
    pub async fn decommission(&mut self, replicas: u64) -> anyhow::Result<()> {
        for node in self.membership.departing(replicas)? {
            if node.state() != NodeState::Decommissioning {
                let request =
                    C::set_node_state(&mut self.connection, node.node, NodeState::Decommissioned);
                timeout(REQUEST_TIMEOUT, request).await??;
            }
        }
        self.membership.check_progress(replicas)
    }

    /// Cancels an unfinished decommission of a pod's node.
    pub async fn reactivate(&mut self, ordinal: u64) -> anyhow::Result<()> {
        for node in self.membership.nodes_of(ordinal) {
            if node.state() == NodeState::Decommissioning {
                let request = C::set_node_state(&mut self.connection, node.node, NodeState::Active);
                timeout(REQUEST_TIMEOUT, request).await??;
            }
        }
        Ok(())
    }
}
