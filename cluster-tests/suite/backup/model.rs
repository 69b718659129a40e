//! Random sequences of backups, restores, revocations, key rotations and prunes, checked against a ledger.
//!
//! One cluster at a time is in production, and all share one location. A new cluster has only the latest sealing key. At the
//! end of a sequence, every backup that was kept is restored. The seeds are selected as for the simulation.

mod cluster;
mod ledger;
mod sequence;

use std::ops::Range;

use anyhow::Context;

use sequence::Sequence;

const DEFAULT_SEEDS: u64 = 1;
const STEPS: usize = 60;

/// `default` of them, unless the environment selects others.
pub fn seeds(default: u64) -> anyhow::Result<Range<u64>> {
    let first = number("HIKYAKU_FIRST_SEED")?.unwrap_or(1);
    Ok(match number("HIKYAKU_SEED")? {
        Some(seed) => seed..seed + 1,
        None => first..first + number("HIKYAKU_SEEDS")?.unwrap_or(default),
    })
}

fn number(variable: &str) -> anyhow::Result<Option<u64>> {
    let number = std::env::var(variable).ok().map(|text| text.parse::<u64>());
    number.transpose().context(variable.to_owned())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn nothing_revoked_returns_and_every_kept_backup_opens() -> anyhow::Result<()> {
    for seed in seeds(DEFAULT_SEEDS)? {
        println!("seed {seed}");
        let result = Box::pin(Sequence::run(seed, STEPS)).await;
        result.with_context(|| format!("HIKYAKU_SEED={seed} repeats this"))?;
    }
    Ok(())
}
