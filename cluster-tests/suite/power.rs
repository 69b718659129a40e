//! The power of all nodes is cut at once, and nothing that was acknowledged is lost.
//!
//! The volumes of three nodes are on one ext4 file system of its own, on a loop device. A cut stops the
//! processes where they are, shuts the file system down without writing its journal (what was not synced
//! is gone), ends the processes and mounts it again. That needs root, so it runs only in CI and
//! with `cargo test -p hikyaku-suite -- --ignored power`; `HIKYAKU_CUTS` says how often.

use std::time::Duration;

use anyhow::ensure;
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::Wait;
use tokio::time::sleep;

use super::chaos::recording_clients::RecordingClients;
use super::volume::Volume;

const DEFAULT_CUTS: usize = 20;

/// Sparse; what three nodes write in such a run is a part of it.
const VOLUME_BYTES: u64 = 16 << 30;

/// How long clients work between two cuts.
const BETWEEN: Duration = Duration::from_secs(4);

/// Waits until the process is stopped: until then it may still be writing.
async fn stopped(pid: u32) -> anyhow::Result<()> {
    let path = format!("/proc/{pid}/stat");
    let is_stopped = async || Ok(std::fs::read_to_string(&path)?.contains(") T "));
    let wait = Wait::for_secs(150).every_ms(1);
    wait.until("a stopped process", is_stopped).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root, ext4, a loop device and Python"]
async fn nothing_acknowledged_is_lost_when_all_nodes_lose_their_power() -> anyhow::Result<()> {
    let cuts = std::env::var("HIKYAKU_CUTS").ok();
    let cuts = cuts.map_or(Ok(DEFAULT_CUTS), |text| text.parse())?;
    let volume = Volume::new("ext4", VOLUME_BYTES)?;
    let mut servers = Server::cluster(3)?;
    for (node, server) in servers.iter_mut().enumerate() {
        server.place(volume.mounted().join(node.to_string()));
    }
    Server::restart_all(&mut servers).await?;
    let router = Server::start_router(&servers).await?;
    let recording = RecordingClients::start(router.address()).await?;
    let busy = ["a", "b", "c"].map(|name| recording.busy(name));
    let mut moments = Vec::new();
    for _ in 0..cuts {
        sleep(BETWEEN).await;
        for server in &servers {
            server.pause(true)?;
        }
        for server in &servers {
            stopped(server.pid()).await?;
        }
        moments.push(recording.now_us());
        volume.shut_down()?;
        for server in &mut servers {
            server.kill()?;
        }
        volume.unmount()?;
        volume.mount()?;
        Server::restart_all(&mut servers).await?;
    }
    for busy in busy {
        busy.stop().await?;
    }
    let idle = moments.iter().filter(|at| recording.under_way(**at) == 0);
    ensure!(
        idle.count() == 0,
        "nothing was under way when the power went"
    );
    println!("{cuts} power cuts: {}", recording.summary());
    recording.settle().await
}
