//! Routes between nodes whose network is intact.

use std::time::Duration;

use tokio::time::sleep;

use crate::support::{Setup, disks};

/// The direct probe is refused at once, while the reverse probe of the same round waits until the node is back.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_returns_during_a_round_of_probes_is_reached_directly() {
    let setup = Setup::default();
    setup.wires.close_port(3);
    let members = setup.found(&disks()).await;
    let peers = |node: usize| members[node - 1].node.peers().clone();
    let probe_from = |node| {
        let peers = peers(node);
        tokio::spawn(async move { peers.maintain_routes().await })
    };
    let before_restart = probe_from(3);
    sleep(Duration::from_millis(500)).await;
    before_restart.abort();
    probe_from(1);
    sleep(Duration::from_millis(1_500)).await;
    setup.wires.open_port(3);
    probe_from(3);
    for _ in 0..50 {
        sleep(Duration::from_millis(100)).await;
        assert_eq!(peers(3).reverse_connected_nodes(), [0; 0]);
        assert_eq!(peers(1).relayed_nodes(), [0; 0]);
    }
}
