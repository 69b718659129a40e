//! The number of partitions that a server reports to a backup.

use anyhow::ensure;
use hikyaku_proto::admin as wire;

use super::node::Node;
use super::port::{self, Client, Interceptor};

/// An admin port that reports no partitions, as releases up to 0.18.0 do until they have received the catalogue.
struct NoPartitions;

impl Interceptor for NoPartitions {
    async fn read_snapshot(
        &mut self,
        client: &mut Client,
        request: wire::ReadSnapshotRequest,
    ) -> anyhow::Result<wire::SnapshotPage> {
        let page = client.read_snapshot(request).await?;
        Ok(wire::SnapshotPage {
            partitions: 0,
            ..page.into_inner()
        })
    }
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn no_backup_is_created_if_the_server_reports_no_partitions() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    let created = port::create(&node, &port::open(&node.location(), true)?, NoPartitions).await;
    ensure!(created.is_err_and(|error| error.to_string().contains("reported 0 partitions")));
    Ok(())
}
