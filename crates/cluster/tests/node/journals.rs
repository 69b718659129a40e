//! Journals: order, seeking, retention, and that their queues stay hidden.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::Node;
use hikyaku_metadata::TenantId;
use hikyaku_records::{JournalEntry, JournalError, JournalId, JournalPosition};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::Wires;
use hikyaku_test_support::wait::until;

use super::support::{cluster, disks, message, queue, records, send, start};

const JOURNAL: JournalId = JournalId {
    name: "test",
    retention: Duration::from_secs(600),
};

async fn append(node: &Arc<Node>, numbers: &[u8]) {
    let bodies = numbers.iter().map(|it| Bytes::from(vec![*it]));
    let appended = records(node)
        .journal_append(JOURNAL, bodies.collect())
        .await;
    appended.expect("appended");
}

/// Everything after a position, read in pages of two.
async fn read(node: &Arc<Node>, mut after: JournalPosition) -> Vec<JournalEntry> {
    let mut all = Vec::new();
    loop {
        let page = records(node)
            .journal_read(JOURNAL, after, 2)
            .await
            .expect("read");
        let Some(last) = page.last() else {
            return all;
        };
        after = last.position;
        all.extend(page);
    }
}

fn numbers(entries: &[JournalEntry]) -> Vec<u8> {
    entries.iter().map(|entry| entry.body[0]).collect()
}

pub async fn finalized(node: &Node) {
    let is_finalized = || node.catalogue().formats() == hikyaku_metadata::FormatLevel::LATEST;
    until("the cluster is finalized", is_finalized).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_node_reads_every_acknowledged_append_in_order() {
    let nodes = cluster(&Wires::default(), &disks()).await;
    finalized(&nodes[0]).await;
    assert_eq!(read(&nodes[0], JournalPosition::default()).await, []);
    assert!(
        nodes[0]
            .catalogue()
            .find(TenantId::SYSTEM, "test")
            .is_none()
    );
    let mut expected = Vec::new();
    for (writer, first) in nodes.iter().zip([0, 3, 6]) {
        append(writer, &[first, first + 1, first + 2]).await;
        expected.extend(first..first + 3);
        for reader in &nodes {
            let entries = read(reader, JournalPosition::default()).await;
            assert_eq!(numbers(&entries), expected);
        }
    }
    nodes[1].stop().await;
    nodes[2].stop().await;
    let stale = records(&nodes[0])
        .journal_read(JOURNAL, JournalPosition::default(), 1)
        .await;
    assert_eq!(stale, Err(JournalError::Unavailable));
    nodes[0].stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_seek_finds_the_first_entry_of_a_time_until_it_expires() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    finalized(&node).await;
    for number in 0..20 {
        append(&node, &[number, number]).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let all = read(&node, JournalPosition::default()).await;
    assert!(all.is_sorted_by_key(|it| it.at_ms));
    for at_ms in all.iter().flat_map(|it| [0, it.at_ms, it.at_ms + 1]) {
        let position = records(&node)
            .journal_seek(JOURNAL, |entry| entry.at_ms < at_ms)
            .await
            .expect("found");
        let expected = all.iter().find(|it| it.at_ms >= at_ms);
        let next = records(&node)
            .journal_read(JOURNAL, position, 1)
            .await
            .expect("read");
        assert_eq!(next.first(), expected);
    }
    tokio::time::sleep(JOURNAL.retention * 2).await;
    assert_eq!(read(&node, JournalPosition::default()).await, []);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_journal_is_in_no_list_or_count_of_queues() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    finalized(&node).await;
    append(&node, &[1]).await;
    let queue = queue(&node, "q", false).await;
    send(&node, &queue, vec![message(1)]).await;
    assert_eq!(node.catalogue().queue_count(), 1);
    assert_eq!(node.catalogue().all(), [queue]);
    let stored = node.stored_bytes_by_tenant().await;
    assert!(stored.keys().eq([&TenantId::DEFAULT]));
    node.stop().await;
}
