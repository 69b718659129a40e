//! Bits that rot on one of three nodes, while it runs and while it is down: each is found before what it
//! was part of is served, and the node is whole again afterwards.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_chaos::recorder::Recorder;
use hikyaku_cluster_tests::assertions::assert_kept;
use hikyaku_cluster_tests::fifo_messages::{message, take, take_rest};
use hikyaku_cluster_tests::process::{Server, connect};
use hikyaku_test_support::wait::{Wait, retry_unless};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use crate::cluster::{figure, has_replicas};

/// Flipped bits; 100 by hand.
const DEFAULT_FLIPS: usize = 10;

/// Messages sent between two of them.
const MESSAGES: usize = 20;

/// The node whose disk rots.
const VICTIM: usize = 1;

/// Until a bit is found, and until what it cost is mended: a replica may have to be made anew.
const MENDING: Wait = Wait::for_secs(120);

/// An idle log says within this time how much of it is durable; what it has not said so of may be taken
/// for the torn end of a write.
const MARKED: Duration = Duration::from_secs(1);

/// What a power cut keeps or loses as a whole.
const SECTOR: usize = 512;

/// Kinds of files, in turn.
const KINDS: [&str; 4] = ["seg", "idx", "ckpt", "cold"];

/// The files of a kind in a volume, oldest first.
fn files(volume: &Path, kind: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![volume.join("log"), volume.join("ckpt")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|it| it == kind) {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Where the last round of a log segment starts; what an earlier use of the file left is none of it. A
/// round starts on a sector, with its magic, a checksum and the number that names the segment.
fn last_round(path: &Path, bytes: &[u8]) -> anyhow::Result<usize> {
    let name = path.file_stem().and_then(|name| name.to_str());
    let epoch = u64::from_str_radix(name.context("a segment has a name")?, 16)?;
    let starts = |sector: &[u8]| {
        sector.starts_with(b"HYKR") && sector.get(8..16) == Some(epoch.to_le_bytes().as_slice())
    };
    Ok(bytes.chunks(SECTOR).rposition(starts).unwrap_or(0) * SECTOR)
}

/// Flips a bit of something that is written in the file, in a segment before the last round: that may be
/// a mark which nothing proves. Says which; `None` when there is nothing.
fn flip(path: &Path, rng: &mut StdRng) -> anyhow::Result<Option<String>> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let mut bytes = vec![0; usize::try_from(file.metadata()?.len())?];
    file.read_exact_at(&mut bytes, 0)?;
    let end = match path.extension().is_some_and(|it| it == "seg") {
        true => last_round(path, &bytes)?,
        false => bytes.len(),
    };
    let places: Vec<usize> = (0..end).filter(|at| bytes[*at] != 0).collect();
    if places.is_empty() {
        return Ok(None);
    }
    let at = places[rng.random_range(0..places.len())];
    let bit = rng.random_range(0..8);
    file.write_all_at(&[bytes[at] ^ (1 << bit)], at as u64)?;
    file.sync_all()?;
    Ok(Some(format!(
        "bit {bit} of byte {at} of {}",
        path.display()
    )))
}

/// Flips a bit in some file of the kind; of a log segment if there is none.
fn flip_some(volume: &Path, kind: &str, rng: &mut StdRng) -> anyhow::Result<String> {
    for kind in [kind, "seg"] {
        let files = files(volume, kind);
        if !files.is_empty()
            && let Some(flipped) = flip(&files[rng.random_range(0..files.len())], rng)?
        {
            return Ok(flipped);
        }
    }
    anyhow::bail!("nothing to flip in {}", volume.display())
}

/// Waits until the victim has found more damage than `before`.
async fn found(server: &Server, before: u64) -> anyhow::Result<()> {
    let detected = MENDING.until("the detection", async || {
        let found = figure(server, "hikyaku_damage_total").await.unwrap_or(0);
        Ok(found > before)
    });
    detected.await.with_context(|| server.log_tail())
}

/// Waits until nothing of the victim is left to mend and it has all of its replicas.
async fn whole(servers: &[Server], replicas: u64) -> anyhow::Result<()> {
    let victim = &servers[VICTIM];
    let repaired = MENDING.poll(async || {
        // In this order: lost replicas are replaced after they were reported, and damage is open until then.
        let reported = !victim.data_dir().join("lost-replicas").exists();
        let open = figure(victim, "hikyaku_damage_open ").await;
        let placed = has_replicas(servers, VICTIM, replicas).await;
        let state = format!("reported {reported}, open {open:?}, all replicas {placed:?}");
        let is_whole = matches!((reported, open, placed), (true, Ok(0), Ok(true)));
        retry_unless(is_whole, state)
    });
    repaired.await.with_context(|| victim.log_tail())
}

/// `HIKYAKU_FLIPS=100` makes a long run of it, `HIKYAKU_SEED=7` another one.
#[tokio::test(crate = "seeded")]
async fn bits_that_rot_on_one_node_are_found_and_mended() -> anyhow::Result<()> {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>());
    let flips = number("HIKYAKU_FLIPS").transpose()?;
    let flips = flips.map_or(DEFAULT_FLIPS, |flips| flips as usize);
    let seed = seeded::seed();
    let mut rng = StdRng::seed_from_u64(seed);
    let mut servers = Server::cluster(3)?;
    for server in &mut servers {
        server.argue(&["--storage-scrub-bytes-per-second", "500000000"]);
        server.argue(&["--storage-scrub-pause-ms", "200"]);
    }
    Server::restart_all(&mut servers).await?;
    let attributes = [("FifoQueue", "true"), ("VisibilityTimeout", "60")];
    let mut door = servers[0].connect().await?;
    let recorder = Recorder::new(0);
    let target = recorder
        .create_queue(&mut door, "orders.fifo", &attributes)
        .await?;
    let replicas = figure(&servers[0], "hikyaku_replicas ").await?;
    let (mut sent, mut taken) = (0, 0);
    for number in 0..flips {
        for step in 0..MESSAGES {
            let mut message = message(sent);
            message.body = format!("{sent} {}", "x".repeat(500));
            for result in target.send(&mut door, &[message]).await? {
                ensure!(result.is_ok(), "message {sent} was not taken: {result:?}");
            }
            sent += 1;
            if step % 4 == 0 {
                taken += take(&mut door, &target).await?;
            }
        }
        sleep(MARKED).await;
        let volume = servers[VICTIM].data_dir();
        let kind = KINDS[number % KINDS.len()];
        let mut flipped = format!("seed {seed}, flip {number}");
        if number % 2 == 0 {
            // Down, and every other time it had no time to say goodbye.
            match number % 4 {
                0 => drop(servers[VICTIM].terminate().await?),
                _ => servers[VICTIM].kill()?,
            }
            flipped += &format!(": down, {}", flip_some(&volume, kind, &mut rng)?);
            let restarted = servers[VICTIM].restart().await;
            restarted.with_context(|| flipped.clone())?;
            found(&servers[VICTIM], 0).await
        } else {
            let before = figure(&servers[VICTIM], "hikyaku_damage_total").await?;
            flipped += &format!(": up, {}", flip_some(&volume, kind, &mut rng)?);
            found(&servers[VICTIM], before).await
        }
        .with_context(|| flipped.clone())?;
        let mended = whole(&servers, replicas).await;
        mended.with_context(|| flipped.clone())?;
    }
    // What is left has to come from the victim's side as well.
    servers[2].kill()?;
    let mut last = connect(servers[VICTIM].address()).await?;
    let drain_from = recorder.now_us();
    take_rest(&mut last, &target, sent - taken).await?;
    target.drained(drain_from);
    assert_kept(&recorder.history());
    Ok(())
}
