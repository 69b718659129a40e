//! Owns the actions that continue after their client has disconnected. Dropping the service cancels them.

use std::collections::BTreeMap;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The most such actions of one tenant. The limits on connections do not bound them.
pub(crate) const DETACHED_ACTIONS_MAX: usize = 128;

/// The running actions of each calling tenant.
#[derive(Default)]
pub(crate) struct DetachedActions(Mutex<BTreeMap<TenantId, JoinSet<()>>>);

impl DetachedActions {
    /// Forgets the finished actions, and returns whether a tenant may start another.
    pub(crate) fn has_room(&self, tenant: TenantId) -> bool {
        let mut tenants = self.0.lock();
        tenants.retain(|_, tasks| {
            while tasks.try_join_next().is_some() {}
            !tasks.is_empty()
        });
        tenants.get(&tenant).map_or(0, JoinSet::len) < DETACHED_ACTIONS_MAX
    }

    /// Starts an action. The receiver gets its result, or an error if it panics.
    #[allow(clippy::disallowed_methods, reason = "a panic fails one request")]
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        tenant: TenantId,
        action: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        self.0.lock().entry(tenant).or_default().spawn(async move {
            // The client may have disconnected.
            sender.send(action.await).ok();
        });
        receiver
    }
}
