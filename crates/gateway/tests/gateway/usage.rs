//! How soon usage is stored, which bounds what a crash can lose.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_records::{Metering, UsageQuery};
use serde_json::json;
use tokio::time::sleep;

use crate::harness::TestServer;

/// The report interval, and time for the append.
const UNREPORTED: Duration = Duration::from_millis(1_200);

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_request_is_stored_in_the_usage_within_the_report_interval() {
    let server = TestServer::start().await;
    server.node.finalize(false).await.unwrap();
    let metering = Metering::start(Arc::clone(&server.records));
    let mut client = server.client().await;
    let hour = server.node.clock().wall_ms() / 3_600_000;
    let query = UsageQuery {
        tenant: None,
        hours: hour..hour + 1,
        period_hours: None,
        by_queue: false,
        after: None,
        limit: 10,
    };
    for requests in 1..=5 {
        client.act("ListQueues", json!({})).await;
        sleep(UNREPORTED).await;
        let rows = server.records.usage(query.clone()).await.unwrap();
        let by_action = rows.iter().flat_map(|row| &row.usage.requests);
        assert_eq!(by_action.map(|(_, count)| count).sum::<u64>(), requests);
    }
    metering.stop().await;
}
