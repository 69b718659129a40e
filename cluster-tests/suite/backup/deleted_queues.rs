//! Publishes that still wait for a queue when it is deleted during a backup.

use hikyaku_backup::{
    BackupError, Cluster, CreateOptions, Pace, Repository, RestoreOptions, create, restore,
};
use hikyaku_client::query::Form;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::admin_client::AdminClient;
use serde_json::json;
use tonic::transport::Channel;

use super::node::{Node, WAIT, bodies};

/// When the backlog of the deleted queue reaches the dead-letter queue.
#[derive(Clone, Copy, PartialEq)]
enum Arrival {
    BeforeItsCopy,
    AfterItsCopy,
    /// The backup keeps seeing the outbox as it first was, as if the relay had stalled.
    Never,
}

/// The admin port of a node. Once a backup has read the outboxes, it deletes the subscribed queue between two requests.
struct Port<'a> {
    node: &'a Node,
    client: AdminClient<Channel>,
    arrival: Arrival,
    first_outboxes: Option<wire::SnapshotPage>,
    is_deleted: bool,
}

impl<'a> Port<'a> {
    async fn connect(node: &'a Node, arrival: Arrival) -> anyhow::Result<Self> {
        let admin = Channel::from_shared(format!("http://{}", node.server.admin()))?;
        Ok(Self {
            node,
            client: AdminClient::new(admin.connect().await?),
            arrival,
            first_outboxes: None,
            is_deleted: false,
        })
    }
}

macro_rules! forward {
    ($($name:ident($request:ident) -> $response:ident;)+) => {
        $(async fn $name(&mut self, request: wire::$request) -> Result<wire::$response, BackupError> {
            Ok(self.client.$name(request).await.expect("responds").into_inner())
        })+
    };
}

impl Cluster for Port<'_> {
    async fn read_snapshot(
        &mut self,
        request: wire::ReadSnapshotRequest,
    ) -> Result<wire::SnapshotPage, BackupError> {
        if let Some(first) = &self.first_outboxes {
            if request.only_with_outboxes && self.arrival == Arrival::Never {
                return Ok(first.clone());
            }
            let is_due = self.arrival == Arrival::BeforeItsCopy || request.partition.is_none();
            if is_due && !std::mem::replace(&mut self.is_deleted, true) {
                delete_subscriber(self.node).await.expect("deleted");
            }
        }
        let page = self
            .client
            .read_snapshot(request)
            .await
            .expect("responds")
            .into_inner();
        if request.only_with_outboxes {
            self.first_outboxes.get_or_insert_with(|| page.clone());
        }
        Ok(page)
    }

    forward! {
        read_bodies(ReadBodiesRequest) -> StoredBodies;
        record_backup(RecordBackupRequest) -> RecordBackupResponse;
        restore_records(RestoreRecordsRequest) -> RestoreRecordsResponse;
        restore_messages(RestoreMessagesRequest) -> RestoreMessagesResponse;
        finish_restore(FinishRestoreRequest) -> FinishRestoreResponse;
    }
}

async fn delete_subscriber(node: &Node) -> anyhow::Result<()> {
    node.run_all(&[
        "queue delete inbox.fifo --yes",
        "tenant limits default --stored-bytes unlimited",
    ])
    .await?;
    WAIT.until("the dead letters", async || {
        Ok(node.count("dead.fifo").await? == 3)
    })
    .await
}

/// Leaves three publishes of another tenant waiting for `inbox.fifo`, whose own tenant is full.
async fn build_backlog(node: &Node) -> anyhow::Result<()> {
    let allow = |action: &str| json!({ "Statement": [{ "Effect": "Allow", "Principal": "*", "Action": action }] });
    node.run_all(&[
        &format!(
            "queue create inbox.fifo Policy={}",
            allow("sqs:SendMessage")
        ),
        &format!("queue create dead.fifo Policy={}", allow("sqs:SendMessage")),
        "queue create filler",
        "send filler text",
        "tenant create acme --id 111111111111",
        &format!(
            "topic create news.fifo Policy={} --tenant acme",
            allow("sns:Subscribe")
        ),
        "tenant limits default --stored-bytes 1",
    ])
    .await?;
    let redrive = json!({ "deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:dead.fifo" })
        .to_string();
    let subscribe = Form::new("Subscribe")
        .with("TopicArn", "arn:aws:sns:us-east-1:111111111111:news.fifo")
        .with("Protocol", "sqs")
        .with("Endpoint", "arn:aws:sqs:us-east-1:000000000000:inbox.fifo")
        .with_attributes(&[
            ("RawMessageDelivery", "true"),
            ("RedrivePolicy", redrive.as_str()),
        ]);
    node.server.connect().await?.query(subscribe).await?;
    let send = json!({ "QueueUrl": "http://localhost/000000000000/filler", "MessageBody": "text" });
    WAIT.until("the limit", async || {
        Ok(node.call("SendMessage", send.clone()).await.is_err())
    })
    .await?;
    for body in ["a", "b", "c"] {
        node.run(&format!(
            "publish news.fifo {body} --group g --deduplication-id {body} --tenant acme"
        ))
        .await?;
    }
    Ok(())
}

async fn back_up_and_restore(arrival: Arrival) -> anyhow::Result<()> {
    let (node, target) = tokio::try_join!(Node::start(1), Node::start(2))?;
    build_backlog(&node).await?;
    let mut source = Port::connect(&node, arrival).await?;
    let repository = Repository::in_memory();
    let created = create(
        &repository,
        &mut source,
        CreateOptions::default(),
        &mut Pace::new(None, &mut |_| ()),
    )
    .await?;
    assert_eq!(
        created.warnings.len(),
        usize::from(arrival == Arrival::Never)
    );
    restore(
        &repository,
        &created.backup,
        &mut Port::connect(&target, arrival).await?,
        &RestoreOptions::default(),
        &mut Pace::new(None, &mut |_| ()),
    )
    .await?;
    assert_eq!(
        bodies(&target.messages("dead.fifo").await?),
        ["a", "b", "c"]
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn the_backlog_of_a_deleted_queue_is_restored_as_dead_letters_once_and_in_order()
-> anyhow::Result<()> {
    tokio::try_join!(
        back_up_and_restore(Arrival::BeforeItsCopy),
        back_up_and_restore(Arrival::AfterItsCopy),
        back_up_and_restore(Arrival::Never),
    )?;
    Ok(())
}
