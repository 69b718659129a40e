//! Journals from backups: each entry once, by its original position, and in the audit log.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::Node;
use hikyaku_queue::Name;
use hikyaku_records::{
    AuditCursor, AuditQuery, AuditReadError, JournalError, JournalId, JournalPosition,
    JournalSource, PositionMap, RestoredEntry,
};
use hikyaku_storage::SimDisk;

use super::journals::finalized;
use super::support::{records, start};

const DAY_MS: u64 = 86_400_000;

const AUDIT: JournalId = JournalId {
    name: "audit",
    retention: Duration::from_millis(90 * DAY_MS),
};

async fn node() -> Arc<Node> {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    finalized(&node).await;
    node
}

/// An entry of the audit log with one request, whose id is `id`.
fn body(id: u64, time_ms: u64) -> Bytes {
    let fields = r#""node":1,"actor":{"kind":"token"},"action":"PurgeQueue","outcome":"Ok""#;
    format!("\x01{{\"id\":\"{id}\",\"time_ms\":{time_ms},{fields}}}\n").into()
}

fn entry(index: u64, at_ms: u64) -> RestoredEntry {
    RestoredEntry {
        position: Name { index, ordinal: 0 },
        at_ms,
        body: body(index, at_ms),
    }
}

fn position(index: u64) -> JournalPosition {
    format!("{index:010x}0000").parse().expect("a position")
}

/// The entries as a backup of a cluster has them that had restored them before.
fn second_generation(entries: &[RestoredEntry]) -> Vec<RestoredEntry> {
    let stored = |(ordinal, it): (u32, &RestoredEntry)| RestoredEntry {
        position: Name {
            index: 1 << 30,
            ordinal,
        },
        at_ms: it.at_ms,
        body: [&[1], &(it.position.index << 16).to_be_bytes()[..], &it.body]
            .concat()
            .into(),
    };
    (0..).zip(entries).map(stored).collect()
}

async fn restore(node: &Arc<Node>, cluster: u128, journal: &str, entries: &[RestoredEntry]) {
    let journal = journal.to_owned();
    let restored = records(node)
        .restore_journal(JournalSource { cluster, journal }, entries.to_vec())
        .await;
    restored.expect("restored");
}

/// The ids in all pages. Like the admin API without `from`, it gives the start only with the first page.
async fn ids(node: &Arc<Node>, range_ms: Range<u64>, limit: usize) -> Vec<u64> {
    let mut query = AuditQuery {
        range_ms,
        cursor: None,
        limit,
    };
    let mut ids = Vec::new();
    loop {
        let page = records(node)
            .read_audit_log(&query, |_| true)
            .await
            .expect("read");
        assert!(page.records.len() <= limit);
        let records = page.records.iter();
        ids.extend(records.map(|it| it.id.parse::<u64>().expect("a number")));
        let Some(next) = page.next else {
            return ids;
        };
        query.cursor = Some(next.to_string().parse().expect("a cursor"));
        query.range_ms.start = 0;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn repeated_batches_are_read_once_by_their_original_positions() {
    let node = node().await;
    let now_ms = node.clock().wall_ms();
    let entries: Vec<_> = (1..=40)
        .map(|it| entry(it * 3, now_ms - 100 + it))
        .collect();
    for (count, size) in [(20, 7), (10, 3), (40, 9)] {
        for batch in entries[..count].chunks(size) {
            restore(&node, 7, "audit", batch).await;
            restore(&node, 7, "audit", batch).await;
        }
    }

    let log = records(&node);
    let journal = log.restored_journal(AUDIT, 7).expect("restored");
    let shared = PositionMap::default();
    for index in (0..125).map(|it| it * 38 % 125) {
        for known in [&PositionMap::default(), &shared] {
            let read = journal.read_original(position(index), 1, known).await;
            let read = read.expect("read").pop();
            let next = entries.iter().find(|it| it.position.index > index);
            assert_eq!(
                read.map(|it| (it.position, it.at_ms, it.body)),
                next.map(|it| (position(it.position.index), it.at_ms, it.body.clone()))
            );
        }
    }
    let expected: Vec<_> = entries.iter().map(|it| it.position.index).collect();
    assert_eq!(ids(&node, 0..u64::MAX, 100).await, expected);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_audit_log_lists_restored_clusters_oldest_first_and_then_its_own() {
    let node = node().await;
    let now_ms = node.clock().wall_ms();
    let days_ago = |days: u64| now_ms - days * DAY_MS;
    let appended = records(&node)
        .journal_append(AUDIT, vec![body(9, now_ms)])
        .await;
    appended.expect("appended");
    let later = [(6, 8), (7, 3), (8, 2)].map(|(id, days)| entry(id, days_ago(days)));
    restore(&node, 1, "audit", &later).await;
    let earlier = [(1, 100), (2, 91), (3, 9), (4, 5), (5, 4)];
    let earlier = earlier.map(|(id, days)| entry(id, days_ago(days)));
    restore(&node, 2, "audit", &earlier).await;

    for limit in 1..9 {
        assert_eq!(ids(&node, 0..u64::MAX, limit).await, [3, 4, 5, 6, 7, 8, 9]);
        assert_eq!(
            ids(&node, days_ago(6)..u64::MAX, limit).await,
            [4, 5, 7, 8, 9]
        );
        assert_eq!(ids(&node, 0..days_ago(6), limit).await, [3, 6]);
    }
    let query = AuditQuery {
        range_ms: 0..u64::MAX,
        cursor: "00000000000000-0-3-0".parse::<AuditCursor>().ok(),
        limit: 1,
    };
    let foreign = records(&node).read_audit_log(&query, |_| true).await;
    assert_eq!(foreign, Err(AuditReadError::ForeignCursor));
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn entries_that_return_through_another_cluster_are_not_doubled() {
    let node = node().await;
    let now_ms = node.clock().wall_ms();
    let entries = [1, 2, 3, 4].map(|id| entry(id, now_ms));
    let name = |cluster: u128| format!("restored-{cluster:032x}-audit");

    restore(&node, 1, "audit", &entries[..2]).await;
    restore(&node, 2, &name(1), &second_generation(&entries[..3])).await;
    restore(&node, 1, "audit", &entries).await;
    restore(
        &node,
        2,
        &name(node.cluster_id()),
        &second_generation(&entries),
    )
    .await;
    restore(&node, node.cluster_id(), "audit", &entries).await;

    assert_eq!(ids(&node, 0..u64::MAX, 9).await, [1, 2, 3, 4]);
    let source = JournalSource {
        cluster: 2,
        journal: name(1),
    };
    let mut corrupted = entry(5, now_ms);
    corrupted.body.clear();
    let restored = records(&node)
        .restore_journal(source, vec![corrupted])
        .await;
    assert_eq!(restored, Err(JournalError::Undecodable));
    node.stop().await;
}
