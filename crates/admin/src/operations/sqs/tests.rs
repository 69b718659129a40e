//! Actions on another tenant's queue whose client disconnects.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use hikyaku_admin_api::Role;
use hikyaku_metadata::{FormatLevel, QueueRecord, TenantId};
use hikyaku_proto::admin::SqsRequest;
use hikyaku_records::{AUDIT_OK, AuditQuery, Records};
use hikyaku_sqs::error::SqsError;
use hikyaku_storage::{LogConfig, SimDisk};
use hikyaku_test_node::NodeBuilder;
use hikyaku_test_support::wait::until;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::caller::Caller;
use crate::detached_actions::DETACHED_ACTIONS_MAX;
use crate::{
    AdminService, Assessment, BusSummary, QueueRequest, QueueResponse, StartupState, TenantActions,
    TopicSummary,
};

const OWNER: &str = "111111111111";

/// How long an action takes on the paused clock.
const ACTION_TIME: Duration = Duration::from_secs(10);

struct SlowActions;

impl TenantActions for SlowActions {
    fn admit(&self, _: TenantId, _: &str, _: u64) -> Result<(), String> {
        Ok(())
    }

    fn is_configured(&self, _: TenantId) -> bool {
        true
    }

    fn summarise_topics<'a>(
        &'a self,
        _: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<TopicSummary>>> {
        Box::pin(async { None })
    }

    fn summarise_buses<'a>(
        &'a self,
        _: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<BusSummary>>> {
        Box::pin(async { None })
    }

    fn assess_queues<'a>(
        &'a self,
        _: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<Assessment>>> {
        Box::pin(async { None })
    }

    fn run<'a>(
        &'a self,
        _: TenantId,
        _: Option<IpAddr>,
        _: QueueRequest<'a>,
    ) -> BoxFuture<'a, Result<QueueResponse, SqsError>> {
        Box::pin(async {
            sleep(ACTION_TIME).await;
            Ok(QueueResponse::Sqs(Vec::new()))
        })
    }
}

async fn start() -> AdminService {
    let mut builder = NodeBuilder::standalone(&Arc::new(SimDisk::new(1)));
    builder.log = LogConfig {
        segment_bytes: 8 << 20,
        max_entry_bytes: 2 << 20,
        max_batch_bytes: 2 << 20,
        purge_budget_bytes: 64 << 20,
        ..builder.log
    };
    let node = builder.start().await;
    let is_finalized = || node.is_ready() && node.catalogue().formats() == FormatLevel::LATEST;
    until("the cluster is finalized", is_finalized).await;
    let (_, state) = watch::channel(StartupState::Member(Records::start(node)));
    let (_, status) = watch::channel(String::new());
    AdminService::new(state, status, mpsc::channel(1).0).with_tenant_actions(Arc::new(SlowActions))
}

/// Returns whether the purge was still running when its client disconnected.
async fn purge_and_disconnect(service: &AdminService, caller: &str) -> bool {
    let request = SqsRequest {
        tenant: caller.to_owned(),
        action: "PurgeQueue".to_owned(),
        input: format!(r#"{{"QueueUrl":"/{OWNER}/shared"}}"#).into(),
    };
    let running = service.run(Caller::configured(Role::Admin), request);
    timeout(ACTION_TIME / 4, running).await.is_err()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_owner_gets_the_record_of_a_purge_whose_client_has_disconnected() {
    let service = start().await;

    assert!(purge_and_disconnect(&service, "222222222222").await);
    sleep(ACTION_TIME).await;

    let query = AuditQuery {
        range_ms: 0..u64::MAX,
        cursor: None,
        limit: 10,
    };
    let log = service.records().unwrap();
    let page = log.read_audit_log(&query, |record| record.tenant.as_deref() == Some(OWNER));
    let records = page.await.unwrap().records;
    assert_eq!(records.len(), 1);
    assert_eq!(records[0].outcome.as_deref(), Some(AUDIT_OK));
    assert_eq!(records[0].details["queue"], "shared");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn each_tenant_can_leave_a_bounded_number_of_actions_running() {
    let service = start().await;

    let purges = (0..=DETACHED_ACTIONS_MAX).map(|_| purge_and_disconnect(&service, "222222222222"));
    let running: usize = join_all(purges).await.into_iter().map(usize::from).sum();

    assert_eq!(running, DETACHED_ACTIONS_MAX);
    assert!(purge_and_disconnect(&service, "333333333333").await);
    sleep(ACTION_TIME).await;
    assert!(purge_and_disconnect(&service, "222222222222").await);
}
