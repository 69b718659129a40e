//! Whose fair share a request counts towards, and when it waits for its turn.

use hikyaku_aws::error::AwsError;
use hikyaku_cluster::{BodyHolder, Work};
use hikyaku_delivery::cpu_bound;
use hikyaku_metadata::TenantId;

use super::{Pipeline, THROTTLING_ERRORS};
use crate::auth::authenticate::{Caller, CheckedHead};

impl Pipeline<'_> {
    /// The share of memory for a body whose signature is not verified yet.
    pub(super) fn holder_of(&self, checked: &CheckedHead) -> BodyHolder {
        let tenant = checked.claimed_tenant();
        BodyHolder {
            tenant,
            weight: self.gateway.weight_of(tenant),
            // Anyone can claim a key id, so the claim counts only where the tenant has authenticated before.
            is_verified: self.connection.tenant() == tenant,
        }
    }

    /// Hashes a large body in a turn: that of its tenant, or one that all unverified requests share. The request continues
    /// in its tenant's turn.
    pub(super) async fn verify_in_turn(
        &self,
        checked: CheckedHead,
        holder: BodyHolder,
        body: &[u8],
    ) -> Result<Caller, AwsError> {
        let work = Work::Other { bytes: body.len() };
        let payer = if holder.is_verified {
            holder.tenant
        } else {
            TenantId::NONE
        };
        self.take_turn(payer, work).await?;
        let queue = &self.gateway.limiter.fair_queue;
        let verified = cpu_bound::run(body.len(), || checked.verify(body));
        let caller = verified.inspect_err(|_| queue.note_activity(TenantId::NONE))?;
        if payer != holder.tenant {
            self.take_turn(holder.tenant, work).await?;
        }
        Ok(caller)
    }

    async fn take_turn(&self, tenant: TenantId, work: Work) -> Result<(), AwsError> {
        let (queue, weight) = (&self.gateway.limiter.fair_queue, || {
            self.gateway.weight_of(tenant)
        });
        let taken = self.turn.take(queue, tenant, weight, work).await;
        taken.map_err(|_| AwsError::throttled())
    }

    /// Waits for the turn to run an action, unless the request has it already.
    pub(super) async fn schedule(
        &self,
        caller: &Caller,
        work: Option<Work>,
    ) -> Result<(), AwsError> {
        if caller.is_exchange() {
            return Ok(());
        }
        if !caller.is_known() {
            self.gateway
                .limiter
                .fair_queue
                .note_activity(TenantId::NONE);
        }
        if work.is_none() && self.turn.is_taken() {
            return Ok(());
        }
        let work = work.unwrap_or(Work::Other { bytes: 0 });
        self.take_turn(caller.tenant().id, work).await
    }

    /// Ends the turn of a request that has its response, and delays a throttling error unless that would keep a
    /// counted connection from closing.
    pub(super) async fn end_turn(&self, error: Option<&'static str>) {
        self.turn.end(0);
        if let Some(due) = self.connection.rejection_time() {
            // Boxed, so that the futures of other requests do not grow by a timer.
            Box::pin(tokio::time::sleep_until(due)).await;
        } else if error.is_some_and(|name| THROTTLING_ERRORS.contains(&name))
            && !*self.stop.borrow()
        {
            self.gateway.limiter.fair_queue.delay_throttled().await;
        }
    }
}
