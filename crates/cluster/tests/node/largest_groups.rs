//! Held messages and the largest message groups, through the leader and through other nodes.

use hikyaku_cluster::Outgoing;
use hikyaku_metadata::Attributes;
use hikyaku_queue::{GroupBacklog, Limit, QueueOptions};
use hikyaku_test_node::Wires;

use super::support::{Expect, cluster, disks, message, queue_with, send, stop_all, up_to};

fn messages(group: &str, count: u8) -> Vec<Outgoing> {
    let grouped = |number| Outgoing {
        message_group: Some(group.to_owned()),
        ..message(number)
    };
    (0..count).map(grouped).collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_node_names_the_limits_that_hold_a_short_and_a_long_queue() {
    let nodes = cluster(&Wires::default(), &disks()).await;
    let mut attributes = Attributes {
        visibility_timeout_ms: Some(3_600_000),
        ..Attributes::default()
    };
    for (option, value) in [
        (QueueOptions::MAX_IN_FLIGHT, "1"),
        (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1"),
        (QueueOptions::MAXIMUM_BATCH_SIZE, "250"),
    ] {
        attributes.tagged.set(option, Some(value.into()));
    }
    let jobs = queue_with(&nodes[0], "jobs", false, attributes).await;
    send(&nodes[0], &jobs, messages("busy", 3)).await;
    assert_eq!(nodes[0].received(&jobs, up_to(10)).await.len(), 1);
    let group = |id: &str, waiting, in_flight, limit| GroupBacklog {
        id: id.to_owned(),
        waiting,
        in_flight,
        held_by: Some(limit),
    };
    // The second backlog is too long to be read under the machine's lock.
    for (batches, waiting) in [(1, 250), (16, 4_250)] {
        for _ in 0..batches {
            send(&nodes[0], &jobs, messages("large", 250)).await;
        }
        let expected = [
            group("large", waiting, 0, Limit::MaxInFlight),
            group("busy", 2, 1, Limit::MaxInFlightPerGroup),
        ];
        for node in &nodes {
            let largest = node.largest_groups(&jobs).await.expect("listed");
            assert_eq!(largest.groups, expected);
            assert_eq!(largest.queue_held_by, Some(Limit::MaxInFlight));
            assert_eq!(node.counts(&jobs).await.expect("counted").held, waiting + 2);
        }
    }
    stop_all(&nodes).await;
}
