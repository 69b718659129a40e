//! The state of the admin service.

use std::sync::Arc;

use hikyaku_cluster::{Founding, Node};
use hikyaku_metadata::{IdempotencyKey, Precondition, SealingKeys};
use hikyaku_records::{AUDIT_OK, AuditRecord, AuditTrail, Records};
use hikyaku_tasks::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tonic::Status;

use crate::audit::{self, AuditEvent};
use crate::caller::Caller;
use crate::detached_actions::DetachedActions;
use crate::stop::StopOrder;
use crate::tenant_actions::TenantActions;

/// The state of this node's start.
#[derive(Clone)]
pub enum StartupState {
    /// It is opening its volume.
    Starting,
    /// It waits for a cluster to join, or to be founded.
    Waiting(Arc<Founding>),
    /// It is part of a cluster.
    Member(Arc<Records>),
}

/// The implementation of the service.
pub struct AdminService {
    startup_state: watch::Receiver<StartupState>,
    /// What the node waits for until it is part of a cluster.
    startup_status: watch::Receiver<String>,
    pub(crate) orders: mpsc::Sender<StopOrder>,
    /// Seals the secrets of new access keys; `None` if the node has no sealing keys.
    pub(crate) sealing: Option<SealingKeys>,
    /// Runs SQS actions for operators; `None` if the node answers none.
    pub(crate) actions: Option<Arc<dyn TenantActions>>,
    pub(crate) detached_actions: DetachedActions,
    /// The audit record of a bootstrap, until this node is a cluster member.
    early_audit: Mutex<JoinSet<()>>,
}

/// An authorised operation in progress.
pub(crate) struct Call<'a> {
    pub(crate) service: &'a AdminService,
    pub(crate) caller: Caller,
    pub(crate) audit: AuditEvent,
    /// The conditions of its change. Only HTTP requests have any.
    pub(crate) preconditions: Vec<Precondition>,
    pub(crate) idempotency_key: Option<IdempotencyKey>,
    /// The version of the resource in the response, if it has one.
    pub(crate) version: Option<u64>,
}

impl AdminService {
    /// A service for the node in `startup_state`; until that is part of a cluster, `startup_status` says what it waits
    /// for. Orders to stop the process go to `orders`.
    pub fn new(
        startup_state: watch::Receiver<StartupState>,
        startup_status: watch::Receiver<String>,
        orders: mpsc::Sender<StopOrder>,
    ) -> Self {
        Self {
            startup_state,
            startup_status,
            orders,
            sealing: None,
            actions: None,
            detached_actions: DetachedActions::default(),
            early_audit: Mutex::default(),
        }
    }

    /// Seals the secrets of new access keys with these keys. `None`: access keys cannot be created.
    #[must_use]
    pub fn with_sealing_keys(mut self, sealing: Option<SealingKeys>) -> Self {
        self.sealing = sealing;
        self
    }

    /// Runs SQS actions for operators with these.
    #[must_use]
    pub fn with_tenant_actions(mut self, actions: Arc<dyn TenantActions>) -> Self {
        self.actions = Some(actions);
        self
    }

    /// The state of the node's start, and its changes.
    pub(crate) fn startup_state(&self) -> watch::Receiver<StartupState> {
        self.startup_state.clone()
    }

    /// Records a successful operation as soon as this node is a cluster member.
    #[allow(clippy::disallowed_methods, reason = "the task stores one record")]
    pub(crate) fn audit_once_member(&self, caller: &Caller, action: &str) {
        let record = AuditRecord::new(audit::actor(caller), action);
        let mut state = self.startup_state();
        let mut tasks = self.early_audit.lock();
        tasks.spawn(async move {
            let state = state
                .wait_for(|it| matches!(it, StartupState::Member(_)))
                .await;
            if let Ok(StartupState::Member(records)) = state.as_deref() {
                AuditTrail::new(records, record).finish_now(AUDIT_OK);
            }
        });
    }

    /// This node, once it is a cluster member.
    pub(crate) fn node(&self) -> Result<Arc<Node>, Status> {
        Ok(Arc::clone(self.records()?.node()))
    }

    /// Its usage, audit log and time series, from then on.
    pub(crate) fn records(&self) -> Result<Arc<Records>, Status> {
        match &*self.startup_state.borrow() {
            StartupState::Member(records) => Ok(Arc::clone(records)),
            StartupState::Starting | StartupState::Waiting(_) => {
                let status = self.startup_status.borrow();
                let text = format!("this node is not part of a cluster yet: {}", *status);
                Err(Status::unavailable(text))
            }
        }
    }
}
