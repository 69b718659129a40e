//! A debounced message that is replaced during a backup.

use hikyaku_backup::Repository;
use hikyaku_proto::admin as wire;

use super::node::Node;
use super::port::{self, Client, Interceptor};

/// An admin port on which every message is gone before its body is read.
struct Replaced;

impl Interceptor for Replaced {
    async fn read_bodies(
        &mut self,
        client: &mut Client,
        request: wire::ReadBodiesRequest,
    ) -> anyhow::Result<wire::StoredBodies> {
        let mut read = client.read_bodies(request).await?.into_inner();
        read.bodies.fill(Vec::new().into());
        Ok(read)
    }
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_warns_of_a_debounced_message_that_it_missed() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    node.run_all(&[
        "queue create edits Hikyaku.DebounceSeconds=86400:86400",
        "send edits first --deduplication-id key",
        "queue create plain",
        "send plain consumed",
    ])
    .await?;
    let repository = Repository::in_memory();
    let warnings = port::create(&node, &repository, Replaced).await?.warnings;
    assert!(
        warnings.concat().ends_with("with any replacements: 1"),
        "{warnings:?}"
    );
    Ok(())
}
