//! Thirty nodes and ten routers.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_storage::SimDisk;
use turmoil::Sim;

use crate::machine::Machine;
use crate::ports::{MachineClocks, Slept};
use crate::runner::Outcome;
use crate::site::{Site, Topology, simulation};

const NODES: RangeInclusive<u64> = 1..=30;
const ROUTERS: RangeInclusive<u64> = 32..=41;

/// The product's default.
const PARTITIONS: u32 = 32;

const READY_WITHIN: Duration = Duration::from_secs(60);
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// It includes two requests for each node's load, and one report of each process's time series.
const MEASURED_TIME: Duration = Duration::from_secs(10);

/// What a node may send per second and other process, on average. Each process probes and watches each node.
const BYTES_PER_PEER_MAX: u64 = 1_000;

/// Prints what the processes of an idle cluster send, and checks that a node's traffic grows only with the number of its peers.
pub fn idle_traffic(seed: u64) -> Outcome {
    let mut site = Site::new(Topology {
        founders: *NODES.end(),
        entry_bytes: 64 << 10,
        purge_budget_bytes: 4 << 20,
        ..Topology::THREE_REPLICAS
    });
    site.config.cluster.partitions = PARTITIONS;
    let site = Arc::new(site);
    let mut sim = simulation(seed, Duration::from_mins(2), Duration::ZERO);
    sim.set_max_message_latency(Duration::from_millis(2));
    let mut machines = BTreeMap::new();
    for number in NODES.chain(ROUTERS) {
        let clocks = MachineClocks::new(0, 0, Slept::default());
        let machine = Machine::add(&mut sim, number, SimDisk::new(seed + number), clocks, &site);
        machine.admit();
        machines.insert(number, machine);
    }
    let is_ready = |machine: &Arc<Machine>| machine.node().is_some_and(|node| node.is_ready());
    while !machines.values().all(is_ready) {
        assert!(sim.elapsed() < READY_WITHIN, "the cluster is not ready");
        run_for(&mut sim, Duration::from_millis(200));
    }
    run_for(&mut sim, SETTLE_TIME);

    let sent_by = |from: u64| -> u64 {
        machines
            .keys()
            .map(|to| site.links.sent_bytes(from, *to))
            .sum()
    };
    let before: BTreeMap<u64, u64> = machines
        .keys()
        .map(|number| (*number, sent_by(*number)))
        .collect();
    run_for(&mut sim, MEASURED_TIME);
    let rates_of = |numbers: RangeInclusive<u64>| {
        let rates =
            numbers.map(|number| (sent_by(number) - before[&number]) / MEASURED_TIME.as_secs());
        let mut rates = Vec::from_iter(rates);
        rates.sort_unstable();
        rates
    };
    let nodes = rates_of(NODES);
    let routers = rates_of(ROUTERS);
    for (role, rates) in [("node", &nodes), ("router", &routers)] {
        let median = rates[rates.len() / 2];
        let most = rates[rates.len() - 1];
        println!("an idle {role} sends {median} bytes per second, and the busiest one {most}");
        let peers = machines.len() as u64 - 1;
        assert!(median <= BYTES_PER_PEER_MAX * peers && most <= 3 * BYTES_PER_PEER_MAX * peers);
    }
    Outcome::Checked {
        digest: nodes.iter().chain(&routers).sum(),
    }
}

fn run_for(sim: &mut Sim<'_>, duration: Duration) {
    let until = sim.elapsed() + duration;
    while sim.elapsed() < until {
        sim.step().expect("no host fails");
    }
}
