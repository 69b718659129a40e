//! A schedule and a rule are backed up while the clocks show a later time than the cluster, and restored in another cluster.

use std::time::Duration;

use hikyaku_backup::{Repository, RestoreOptions};

use super::driver::Driver;
use super::outage::accept_time;
use super::restart_clocks::{JUMP, JUMP_MS, expect_hold, jump_all, restart_all};
use crate::backups::{Admin, TARGET, back_up, restore_fully};
use crate::events::outage::PendingTicks;
use crate::runner::Outcome;
use crate::site::HOSTS;

/// Long enough for the nodes to note their log time, or for due ticks to fire.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// They are created after a boot with clocks that are ahead. The restored ones skip no tick.
pub fn from_wrong_clocks(seed: u64) -> Outcome {
    let mut source = start(seed);
    restart_all(&mut source, |cluster| jump_all(cluster, JUMP_MS));
    expect_hold(&mut source);
    let ticks = source.through_router(PendingTicks::at_next_noon);
    expect_after_restore(source, ticks, seed)
}

/// They are created while a real outage is held. The restored ones fire no tick from that outage.
pub fn from_a_real_outage(seed: u64) -> Outcome {
    let mut source = start(seed);
    restart_all(&mut source, |cluster| cluster.sleep(JUMP));
    expect_hold(&mut source);
    let ticks = source.through_router(PendingTicks::at_next_noon);
    expect_after_restore(source, ticks, seed)
}

/// They fire early, because the cluster accepts clocks that are ahead. The restored ones fire at the right time.
pub fn from_an_accepted_jump(seed: u64) -> Outcome {
    let mut source = start(seed);
    let ticks = source.through_router(PendingTicks::at_next_noon);
    jump_all(&source, JUMP_MS);
    expect_hold(&mut source);
    accept_time(&mut source);
    source.run_for(SETTLE_TIME);
    source.through_router(async |client| PendingTicks::discard_arrived(&client).await);
    expect_after_restore(source, ticks, seed)
}

fn start(seed: u64) -> Driver {
    let mut cluster = Driver::new(seed, TARGET);
    cluster.through_router(async move |_| admin(seed).ensure_encryption().await);
    cluster.run_for(SETTLE_TIME);
    cluster
}

fn admin(seed: u64) -> Admin {
    Admin::new(&HOSTS[..TARGET.founders as usize], seed)
}

/// Backs up the source, and restores it in a new cluster whose clocks are right.
fn expect_after_restore(mut source: Driver, ticks: PendingTicks, seed: u64) -> Outcome {
    let (repository, backup, backed_up_at) = source.through_router(async move |client| {
        let repository = Repository::in_memory();
        let backup = back_up(&repository, &mut admin(seed)).await;
        (repository, backup, client.now())
    });
    drop(source);

    let mut target = Driver::before_bootstrap(!seed, TARGET);
    target.sleep(backed_up_at);
    target.begin_load();
    target.through_router(async move |_| {
        let mut admin = admin(seed);
        admin.ensure_encryption().await;
        // Both clusters have the queues of the driver's load.
        let options = RestoreOptions {
            skips_existing: true,
            ..RestoreOptions::default()
        };
        restore_fully(&repository, &backup, &mut admin, &options).await;
    });
    target.run_for(SETTLE_TIME);
    target.through_router(async move |client| ticks.expect_next(client).await);
    target.finish()
}
