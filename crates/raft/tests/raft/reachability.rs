//! Routes between nodes whose network is intact.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use hikyaku_raft::{BoxedStream, Net};
use tokio::time::sleep;

use crate::support::{Setup, disks};
use crate::wires::address;

/// Refuses connections to node 3 until its port is open.
struct LatePort(Arc<dyn Net>, Arc<AtomicBool>);

impl Net for LatePort {
    fn connect(&self, to: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        if to == address(3) && !self.1.load(Ordering::Relaxed) {
            return Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) });
        }
        self.0.connect(to)
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        self.0.listen(address)
    }
}

/// The direct probe is refused at once, while the reverse probe of the same round waits until the node is back.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_returns_during_a_round_of_probes_is_reached_directly() {
    let is_open = Arc::new(AtomicBool::new(false));
    let port = Arc::clone(&is_open);
    let setup = Setup {
        secured: Some(Arc::new(move |_, plug| {
            Arc::new(LatePort(plug, Arc::clone(&port)))
        })),
        ..Setup::default()
    };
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
    is_open.store(true, Ordering::Relaxed);
    probe_from(3);
    for _ in 0..50 {
        sleep(Duration::from_millis(100)).await;
        assert_eq!(peers(3).reverse_connected_nodes(), [0; 0]);
        assert_eq!(peers(1).relayed_nodes(), [0; 0]);
    }
}
