//! Fair shares of background work, for the crates that do or cause it.

use std::pin::pin;
use std::time::Duration;

use hikyaku_metadata::TenantId;

use crate::limits::background::BackgroundLoad;
use crate::limits::copy_lanes::LaneCopies;
use crate::limits::fair_queue::NoTurn;
use crate::node::Node;

impl Node {
    /// Whether a tenant other than this one may be active in the cluster.
    pub fn is_contended(&self, tenant: TenantId) -> bool {
        self.view().background.is_contended(tenant)
    }

    /// Runs a job that processes about so many bytes in its tenant's turn. The turn lapses if the job stalls.
    pub async fn in_background_turn<F: Future>(
        &self,
        tenant: TenantId,
        bytes: usize,
        job: F,
    ) -> F::Output {
        let weight = self.catalogue().limits_of(tenant).weight();
        let turn = self.view().background.turn(tenant, weight, bytes).await;
        turn.run(pin!(job)).await
    }

    /// Charges a tenant for copies that the relay will deliver, and returns how long their publish has to wait.
    pub fn pace_copies(&self, tenant: TenantId, copies: &[LaneCopies]) -> Result<Duration, NoTurn> {
        let weight = self.catalogue().limits_of(tenant).weight();
        self.view().background.pace(tenant, weight, copies)
    }

    /// The use of this node's turns for background work.
    pub fn background_load(&self) -> BackgroundLoad {
        self.view().background.load()
    }
}
