//! An encrypted cluster is backed up under load, and a second one restores the backups. Both have random faults.
//!
//! The backup crate runs on the clients' host. Its location is in memory, and has no faults.

mod admin;
mod ledger;
mod source;
mod target;
mod timers;
mod workload;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use hikyaku_chaos::recorder::Recorder;
use serde_json::json;

use crate::clients::{CLIENTS, RecorderSlot};
use crate::cluster::{CLOCK_BOUND_MS, WALL_START, under_faults};
use crate::options::client::Client;
use crate::runner::Outcome;
use crate::site::Topology;
use crate::variation;
pub use admin::Admin;
pub use source::back_up;
pub use target::restore_fully;

pub const SOURCE: Topology = Topology {
    encrypts: true,
    entry_bytes: 32 << 10,
    ..Topology::THREE_REPLICAS.with_small_messages()
};

/// A restore writes larger log entries than clients do.
pub const TARGET: Topology = Topology {
    encrypts: true,
    entry_bytes: 128 << 10,
    ..Topology::THREE_REPLICAS
};

pub fn run(seed: u64) -> Outcome {
    ledger::check_violations_are_found();
    let source = simulate(seed, SOURCE, WALL_START, Duration::ZERO, source::run);
    let digest = simulate(
        !seed,
        TARGET,
        WALL_START,
        timers::TARGET_START,
        async move |client, admin| {
            let delivered = target::run(client, admin, &source).await;
            BuildHasherDefault::<DefaultHasher>::default().hash_one((&source.ledgers, delivered))
        },
    );
    Outcome::Checked { digest }
}

/// Runs `work` on the clients' host of a new cluster, whose clocks begin at `start`. Wall clocks show `wall_start` more.
pub fn simulate<T: 'static>(
    seed: u64,
    topology: Topology,
    wall_start: Duration,
    start: Duration,
    work: impl AsyncFnOnce(Client, Admin) -> T + 'static,
) -> T {
    let (sender, result) = mpsc::channel();
    under_faults(
        seed,
        &Arc::new(variation::site(seed, topology)),
        wall_start,
        |sim, servers, client| {
            client.slept.add(start);
            let slot = RecorderSlot::default();
            let recorder = Arc::clone(&slot);
            sim.client(CLIENTS, async move {
                recorder.get_or_init(|| Recorder::new(CLOCK_BOUND_MS));
                let mut admin = Admin::new(servers, seed);
                // The cluster has been bootstrapped when it creates a queue.
                client
                    .clone()
                    .create_queue(&format!("first-{}", start.as_secs()), json!({}))
                    .await;
                admin.ensure_encryption().await;
                drop(sender.send(work(client, admin).await));
                Ok(())
            });
            slot
        },
    );
    result.try_recv().expect("the clients have ended")
}
