//! Tests that a run fails when a queue is stalled and the status is healthy.
//!
//! A correct server has no such stall. To the check, a message without a consumer looks the same.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_storage::SimDisk;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::{BEGIN_MS, Run, WALL_START};
use crate::clients::RecorderSlot;
use crate::faults::{FaultPlan, Faults, Victims};
use crate::machine::Machine;
use crate::place::{LONGEST_RUN, Place};
use crate::ports::{MachineClocks, Slept};
use crate::retry::retry;
use crate::runner::Outcome;
use crate::site::{Site, Topology, host, simulation};
use crate::tenants::{self, PROBED, Tenants};

/// The start of the node, the send and the stall all fit into this time.
const DEADLINE: Duration = Duration::from_secs(60);

pub fn is_noticed(seed: u64) -> Outcome {
    let site = Arc::new(Site::new(Topology {
        founders: 1,
        replication: 1,
        ..Topology::THREE_REPLICAS
    }));
    let mut sim = simulation(seed, LONGEST_RUN, WALL_START);
    let slept = Slept::default();
    let clocks = MachineClocks::new(0, 0, slept.clone());
    let machine = Machine::add(&mut sim, 1, SimDisk::new(seed), clocks, &site);
    let machines = BTreeMap::from([(host(1), Arc::clone(&machine))]);
    let rng = StdRng::seed_from_u64(seed);
    let place = Place::new(
        machines,
        Arc::clone(&site),
        slept,
        RecorderSlot::default(),
        rng,
    );
    let plan = FaultPlan {
        begin_ms: BEGIN_MS,
        faults: &[],
    };
    let victims = Victims {
        founders: &[host(1)],
        ..Victims::default()
    };
    let faults = Faults::of(seed, &plan, victims);
    let mut run = Run::new(&mut sim, &site, faults, place);
    while machine.node().is_none() {
        assert!(sim.elapsed() < DEADLINE, "the node does not start");
        run.advance(&mut sim);
    }

    let ledger = site.tenants.clone();
    machine.submit(Box::new(move |node| Box::pin(send_one(node, ledger))));
    let result = catch_unwind(AssertUnwindSafe(|| {
        while sim.elapsed() < DEADLINE {
            run.advance(&mut sim);
        }
    }));

    let Err(failure) = result else {
        panic!("the stall was not noticed; the status is {:?}", run.health);
    };
    let message = failure
        .downcast::<String>()
        .expect("the panic has a formatted message");
    let expected = format!("{:?} has delivered nothing for 30", PROBED[0]);
    assert!(message.starts_with(&expected), "{message}");
    // The runner expects different digests of different seeds.
    Outcome::Checked {
        digest: seed.rotate_left(32) ^ run.steps,
    }
}

async fn send_one(node: Arc<Node>, ledger: Tenants) {
    let send = async || {
        let created = tenants::create(&node, PROBED[0], BTreeMap::new()).await;
        created.ok_or("the queue is not created")?;
        let sent = ledger.send(&node, PROBED[0], 1, 0).await;
        sent.ok_or("the send fails")
    };
    retry("the message", send).await;
}
