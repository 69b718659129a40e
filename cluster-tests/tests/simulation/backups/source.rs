//! Takes backups of a cluster under load. Some are interrupted, and the data key is rotated meanwhile.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join_all, join3};
use hikyaku_backup::{Backup, CreateOptions, Pace, Repository, create};
use rand::RngExt;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::admin::Admin;
use super::ledger::Ledger;
use super::timers;
use super::workload::Flow;
use crate::options::client::{Client, Message};
use crate::runner::FIRED;

/// With their pauses, they span the faults.
const BACKUPS: usize = 6;
const PAUSE_MS: Range<u64> = 300..1_500;

/// When an interrupted backup is dropped, as if its command were killed.
const INTERRUPTION_MS: Range<u64> = 100..1_500;

const ROTATION_PAUSE: Duration = Duration::from_secs(1);

/// The backups during which the tenant is at its storage limit.
const LIMITED: Range<usize> = 2..4;

/// Messages that nobody consumes, and that fill this limit.
pub const BALLAST_MESSAGES: usize = 40;
const BALLAST_BYTES: usize = 100;

/// What remains of a cluster.
pub struct Source {
    pub repository: Repository,
    /// Each with the time in which it was taken.
    pub backups: Vec<(Backup, Range<Duration>)>,
    /// One for each of [`Flow::ALL`].
    pub ledgers: Vec<Ledger>,
}

pub async fn run(client: Client, mut admin: Admin) -> Source {
    let queues = join_all(Flow::ALL.map(|flow| flow.create(client.clone())));
    join3(
        queues,
        timers::send(client.clone()),
        send_ballast(client.clone()),
    )
    .await;
    let (repository, is_over) = (Repository::in_memory(), Cell::new(false));
    let taken = Cell::new(0);
    let changes = change_tenant(admin.fork(), &taken);
    let backups = async {
        let mut backups = Vec::new();
        while backups.len() < BACKUPS {
            sleep(Duration::from_millis(admin.rng.random_range(PAUSE_MS))).await;
            let began = client.now();
            let backup = if admin.rng.random_bool(0.3) {
                let limit = Duration::from_millis(admin.rng.random_range(INTERRUPTION_MS));
                timeout(limit, back_up(&repository, &mut admin)).await.ok()
            } else {
                Some(back_up(&repository, &mut admin).await)
            };
            println!("{FIRED}InterruptedBackup {}", u8::from(backup.is_none()));
            backups.extend(backup.map(|backup| (backup, began..client.now())));
            taken.set(backups.len());
        }
        is_over.set(true);
        backups
    };
    let flows = join_all(Flow::ALL.map(|flow| flow.run(&client, &is_over)));
    let (backups, ledgers, ()) = join3(backups, flows, changes).await;
    Source {
        repository,
        backups,
        ledgers,
    }
}

async fn send_ballast(mut client: Client) {
    let url = client
        .create_queue("ballast", json!({ "Hikyaku.DeduplicationSeconds": "600" }))
        .await;
    for number in 0..BALLAST_MESSAGES {
        let message = Message {
            body: format!("{number:0BALLAST_BYTES$}"),
            group: Some("all".to_owned()),
            ..Message::default()
        };
        client.send_deduplicated(&url, &[message]).await;
    }
}

/// Rotates the default tenant's data key, and sets and lifts its storage limit. Publishes wait in an outbox while it is set.
async fn change_tenant(mut admin: Admin, taken: &Cell<usize>) {
    for (until, stored_bytes) in [
        (LIMITED.start, Some(BALLAST_MESSAGES * BALLAST_BYTES)),
        (LIMITED.end, None),
    ] {
        while taken.get() < until {
            admin
                .call(
                    "RotateDataKey",
                    json!({ "tenant": "default", "rotation": {} }),
                )
                .await;
            sleep(ROTATION_PAUSE).await;
        }
        let changes = json!({ "limits": { "stored_bytes": stored_bytes } });
        admin
            .call(
                "UpdateTenant",
                json!({ "tenant": "default", "changes": changes }),
            )
            .await;
    }
}

pub async fn back_up(repository: &Repository, admin: &mut Admin) -> Backup {
    let mut report = |_| ();
    let mut pace = Pace::new(None, &mut report);
    let created = Box::pin(create(
        repository,
        admin,
        CreateOptions::default(),
        &mut pace,
    ))
    .await;
    let created = created.expect("the backup succeeds");
    for warning in &created.warnings {
        println!("backup warning: {warning}");
    }
    let backup = created.backup;
    let contents = &backup.manifest.contents;
    assert!(contents.is_complete(), "incomplete: {contents:?}");
    let is_encrypted = contents.messages == 0 || !contents.sealing_keys.is_empty();
    assert!(is_encrypted, "not encrypted: {contents:?}");
    let manifest = serde_json::to_string(&backup.manifest).expect("a manifest is JSON");
    println!(
        "{FIRED}BackedUpOutbox {}",
        manifest.matches("\"outboxes\"").count()
    );
    backup
}
