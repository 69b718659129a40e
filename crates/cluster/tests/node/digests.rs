//! Who gets the stored digest of a body, and who gets the message alone.

use hikyaku_cluster::{Node, Outgoing};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::submit_response::Result as Submitted;
use hikyaku_queue::Reply;

use super::formats::{cluster_and_outsider, submit_as_outsider};
use super::support::{Expect, command, hosted, message, queue, receive_operation, send, waiting};

/// Begins like a ciphertext.
pub const DIGEST: [u8; 16] = *b"\xe1 digest of body";

/// `message(1)`, stored with [`DIGEST`].
pub fn message_with_digest(node: &Node) -> Outgoing {
    let mut body = node.digest_prefix(1 << 10, || DIGEST);
    body.extend(message(1).body);
    Outgoing {
        body: body.into(),
        ..message(1)
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_on_any_node_gets_the_digest() {
    let (nodes, _) = cluster_and_outsider().await;
    for node in &nodes {
        let orders = queue(node, "orders", false).await;
        send(node, &orders, vec![message_with_digest(node), message(2)]).await;
        let received = node.received(&orders, waiting(5)).await;
        let received: Vec<_> = received
            .into_iter()
            .map(|message| (message.digest, message.body))
            .collect();
        assert_eq!(
            received,
            [(Some(DIGEST), message(1).body), (None, message(2).body)]
        );
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn peeks_older_routers_and_backups_get_the_message_alone() {
    let (nodes, outsider) = cluster_and_outsider().await;
    let (node, orders) = (&nodes[0], queue(&nodes[0], "orders", false).await);
    send(node, &orders, vec![message_with_digest(node)]).await;

    let page = node
        .peek(&orders, &node.first_position(&orders), None, 1, 1 << 10)
        .await;
    assert_eq!(page.expect("peeked").messages[0].body, message(1).body);

    let partition = orders.descriptor.spread[0];
    let receive = command(&orders, 1, receive_operation(1));
    let result = submit_as_outsider(&outsider, &hosted(node, partition), receive, 11).await;
    let Submitted::Answer(answer) = result else {
        panic!("{result:?}");
    };
    assert_eq!(answer.bodies, [message(1).body]);

    let Ok(Reply::Received(deliveries)) = Reply::decode(&answer.reply) else {
        panic!("{answer:?}");
    };
    let request = wire::BackupBodiesRequest {
        partition: partition.0,
        applied_index: 0,
        names: vec![deliveries[0].body().index << 16],
    };
    let exported = node.read_bodies(&request).await.expect("has a leader");
    let stamped = [&answer.sent_at_ms[0].to_be_bytes()[..], &message(1).body].concat();
    assert_eq!(exported.bodies, [stamped]);
}
