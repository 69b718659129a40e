use super::*;
use crate::metadata::catalogue_store::{MemoryCopy, Pairs};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hikyaku_metadata::NodeRecord;
use std::io;
use std::task::{Context, Wake, Waker};

fn cluster(cluster_id: u128) -> ClusterRecord {
    let nodes = vec![NodeRecord::storage(1, "")];
    ClusterRecord {
        cluster_id,
        partitions: 1,
        replication: 1,
        handle_keys: vec![(1, [7; 64])],
        nodes,
    }
}

#[tokio::test(crate = "seeded")]
async fn a_copy_that_was_being_replaced_is_empty() {
    let store = MemoryCopy::default();
    let puts = vec![(b"c".to_vec(), cluster(5).encode())];
    let leftover = CopyUpdate {
        replace_all: true,
        revision: 0,
        puts,
        deletes: Vec::new(),
    };
    store.apply(leftover).await.expect("memory");
    assert_eq!(Catalogue::open(Arc::new(store)).cluster(), None);
}

#[tokio::test(crate = "seeded")]
async fn a_copy_starts_from_what_the_store_has() {
    let store = MemoryCopy::default();
    let replicas = Replicas {
        members: BTreeMap::new(),
        version: 1,
        revision: 3,
    };
    let puts = vec![
        (b"c".to_vec(), cluster(5).encode()),
        (b"g\0\0\0\0\0\0\0\0".to_vec(), replicas.encode()),
    ];
    let whole = CopyUpdate {
        replace_all: true,
        revision: 3,
        puts,
        deletes: Vec::new(),
    };
    store.apply(whole).await.expect("memory");
    let catalogue = Catalogue::open(Arc::new(store));
    assert_eq!(
        catalogue.cluster().map(|cluster| cluster.cluster_id),
        Some(5)
    );
    assert!(catalogue.sealer().is_some());
    assert!(catalogue.replicas(GroupKey::Metadata).is_some());
}

#[tokio::test(crate = "seeded")]
async fn a_store_that_knows_no_replicas_is_made_anew() {
    let store = MemoryCopy::default();
    let whole = CopyUpdate {
        replace_all: true,
        revision: 3,
        puts: vec![(b"c".to_vec(), cluster(5).encode())],
        deletes: Vec::new(),
    };
    store.apply(whole).await.expect("memory");
    assert_eq!(Catalogue::open(Arc::new(store)).revision(), 0);
}

#[test]
fn a_store_that_cannot_be_read_is_as_good_as_empty() {
    struct Broken;
    impl CatalogueCopy for Broken {
        fn load(&self) -> io::Result<(u64, Pairs)> {
            Ok((4, vec![(b"c".to_vec(), b"nonsense".to_vec())]))
        }
        fn apply(&self, _update: CopyUpdate) -> BoxFuture<'static, io::Result<()>> {
            Box::pin(std::future::ready(Ok(())))
        }
    }
    assert_eq!(Catalogue::open(Arc::new(Broken)).cluster(), None);
}

#[tokio::test(crate = "seeded")]
async fn a_store_with_an_unknown_kind_is_rebuilt() {
    let store = MemoryCopy::default();
    let whole = CopyUpdate {
        replace_all: true,
        revision: 3,
        puts: vec![(b"?key".to_vec(), vec![1])],
        deletes: Vec::new(),
    };
    store.apply(whole).await.expect("memory");
    assert_eq!(Catalogue::open(Arc::new(store)).revision(), 0);
}

#[test]
fn it_stays_readable_after_a_panic_during_a_change() {
    let catalogue = Catalogue::open(Arc::new(crate::MemoryCopy::default()));
    let change = std::panic::AssertUnwindSafe(|| {
        let _locks = (catalogue.write(), catalogue.lost());
        panic!("injected");
    });
    assert!(std::panic::catch_unwind(change).is_err());
    assert_eq!(catalogue.highest_queue(), QueueId(0));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_task_runs_only_while_the_copy_is_confirmed() {
    let catalogue = Catalogue::open(Arc::new(MemoryCopy::default()));
    let held = Arc::new(());
    let mut task = std::pin::pin!(catalogue.run_while_confirmed(|| async {
        let _held = Arc::clone(&held);
        std::future::pending::<()>().await;
    }));
    let mut is_running = || {
        assert_eq!(task.as_mut().now_or_never(), None);
        Arc::strong_count(&held) > 1
    };
    for _ in 0..2 {
        assert!(!is_running());
        catalogue.confirm(Instant::now());
        assert!(is_running());
        catalogue.invalidate();
    }
}

/// Adds or replaces the queue with this id, on so many partitions.
fn put_queue(catalogue: &Catalogue, id: u64, partitions: u32) -> Descriptor {
    let revision = catalogue.revision() + 1;
    let descriptor = Descriptor {
        version: revision,
        spread: (0..partitions).map(PartitionId).collect(),
        ..Descriptor::of_a_gone_queue(QueueId(id))
    };
    let record = QueueRecord {
        tenant: TenantId::DEFAULT,
        name: format!("queue-{id}"),
        descriptor: descriptor.clone(),
        settings: hikyaku_metadata::Settings::default(),
        tags: BTreeMap::new(),
        created_at_ms: 0,
        modified_at_ms: 0,
        purged_at_ms: None,
        revision,
        moves: Vec::new(),
    };
    take_record(
        catalogue,
        RecordChange::Queue(Update::Put(Arc::new(record))),
    );
    descriptor
}

/// Takes one entry of the metadata that changes one record.
fn take_record(catalogue: &Catalogue, record: RecordChange) {
    let since = catalogue.revision();
    let revision = since + 1;
    let change = Change {
        since,
        revision,
        records: vec![record],
    };
    let head = Head {
        index: revision,
        revision,
        digest: None,
    };
    catalogue.take(Some(change), head);
}

#[derive(Default)]
struct WakeUps(AtomicU32);

impl Wake for WakeUps {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn a_change_of_spread_wakes_only_the_receives_of_its_queue() {
    let catalogue = Catalogue::open(Arc::new(MemoryCopy::default()));
    let descriptor = put_queue(&catalogue, 1, 1);
    put_queue(&catalogue, 2, 1);
    let wake_ups = Arc::new(WakeUps::default());
    let waker = Waker::from(Arc::clone(&wake_ups));
    let mut context = Context::from_waker(&waker);
    let mut respread = std::pin::pin!(catalogue.respread(&descriptor));
    assert!(respread.poll_unpin(&mut context).is_pending());

    put_queue(&catalogue, 2, 4);
    assert_eq!(wake_ups.0.load(Ordering::Relaxed), 0);

    put_queue(&catalogue, 1, 4);
    assert_eq!(wake_ups.0.load(Ordering::Relaxed), 1);
    assert!(respread.poll_unpin(&mut context).is_ready());
}

#[test]
fn changes_of_other_queues_do_not_wake_the_receives_of_a_deleted_queue() {
    let catalogue = Catalogue::open(Arc::new(MemoryCopy::default()));
    let descriptor = put_queue(&catalogue, 1, 1);
    take_record(&catalogue, RecordChange::Queue(Update::Remove(QueueId(1))));
    let wake_ups = Arc::new(WakeUps::default());
    let waker = Waker::from(Arc::clone(&wake_ups));
    let mut context = Context::from_waker(&waker);
    let mut respread = Box::pin(catalogue.respread(&descriptor));
    assert!(respread.poll_unpin(&mut context).is_pending());

    put_queue(&catalogue, 2, 1);
    assert_eq!(wake_ups.0.load(Ordering::Relaxed), 0);

    drop(respread);
    put_queue(&catalogue, 2, 1);
    assert!(catalogue.awaited().is_empty());
}

#[test]
fn a_receive_that_is_ahead_of_the_copy_follows_only_its_own_queue() {
    let catalogue = Catalogue::open(Arc::new(MemoryCopy::default()));
    let descriptor = Descriptor {
        version: 4,
        spread: (0..4).map(PartitionId).collect(),
        ..Descriptor::of_a_gone_queue(QueueId(1))
    };
    let wake_ups = Arc::new(WakeUps::default());
    let waker = Waker::from(Arc::clone(&wake_ups));
    let mut context = Context::from_waker(&waker);
    let mut respread = std::pin::pin!(catalogue.respread(&descriptor));

    // The copy first lacks the queue, and then has an older version. It never sees the receive's four partitions.
    for (queue, expected_wake_ups) in [(2, 0), (1, 1), (2, 1), (2, 1), (1, 2)] {
        assert!(respread.poll_unpin(&mut context).is_pending());
        put_queue(&catalogue, queue, 1);
        assert_eq!(wake_ups.0.load(Ordering::Relaxed), expected_wake_ups);
    }

    assert!(respread.poll_unpin(&mut context).is_ready());
}
