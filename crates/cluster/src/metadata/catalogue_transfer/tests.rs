use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::FutureExt;
use hikyaku_metadata::{
    Attributes, ClusterRecord, Command, CreateQueue, CreateTenant, DeleteQueue, Envelope, Found,
    NodeRecord, REMOVAL_MEMORY_MS, SetTenantState, TagQueue, TenantId, TenantState, encode_entry,
};
use hikyaku_queue::{PartitionId, QueueId, RequestId};
use proptest::prelude::*;

use super::*;
use crate::metadata::catalogue_store::{CatalogueCopy, MemoryCopy};

const MESSAGE_BYTES: usize = 2_048;

/// A replica of the metadata.
#[derive(Clone, Default)]
struct Source {
    metadata: Metadata,
    index: u64,
    now: u64,
}

impl Source {
    fn with_queues(count: u64) -> Self {
        let mut source = Self::default();
        source.apply(Command::Found(Found::everywhere(ClusterRecord {
            cluster_id: 1,
            partitions: 1,
            replication: 1,
            handle_keys: vec![(1, [7; 64])],
            nodes: vec![NodeRecord::storage(1, "")],
        })));
        (0..count).for_each(|number| source.create(&format!("q{number}")));
        source
    }

    fn apply(&mut self, command: Command) {
        self.index += 1;
        let request_id = RequestId(self.index.into());
        let entry = encode_entry(
            self.now,
            &[Envelope {
                request_id,
                not_after: self.now,
                command,
            }],
        );
        self.metadata
            .apply_entry(self.index, &entry)
            .expect("valid");
    }

    fn create(&mut self, name: &str) {
        self.apply(Command::CreateQueue(CreateQueue {
            tenant: TenantId::DEFAULT,
            name: name.to_owned(),
            fifo: false,
            attributes: Attributes::default(),
            tags: BTreeMap::new(),
        }));
    }

    fn create_tenant(&mut self, number: u64) -> TenantId {
        let (tenant, name) = (TenantId::from_random(number), format!("t{number}"));
        self.apply(Command::CreateTenant(CreateTenant { tenant, name }));
        tenant
    }

    fn tag(&mut self, queue: QueueId) {
        let tags = BTreeMap::from([("index".to_owned(), self.index.to_string())]);
        self.apply(Command::TagQueue(TagQueue { queue, tags }));
    }

    /// Transfers one page. Returns whether more follow.
    fn send(&self, download: &mut Download, copy: &Catalogue) -> bool {
        let request = download.request(copy);
        let page = page(&self.metadata, &request, self.index, MESSAGE_BYTES);
        let bytes: usize = page
            .changed
            .iter()
            .chain(&page.tenants)
            .map(|it| it.len())
            .sum();
        assert!(bytes < MESSAGE_BYTES / 2, "a page of {bytes} bytes");
        let more = is_partial(&page);
        download
            .receive(copy, request.revision, page)
            .expect("valid");
        more
    }

    fn assert_equals(&self, copy: &Catalogue) {
        assert_eq!(copy.revision(), self.metadata.revision());
        let queues = self.metadata.list(TenantId::DEFAULT, "", None, usize::MAX);
        let copied = copy.list(TenantId::DEFAULT, "", None, usize::MAX);
        assert_eq!(copied.iter().map(Arc::as_ref).collect::<Vec<_>>(), queues);
        assert_eq!(copy.queue_count(), queues.len());
        assert!(
            copy.tenants()
                .iter()
                .map(|it| &*it.0)
                .eq(self.metadata.tenants())
        );
        assert_eq!(copy.groups(), *self.metadata.groups());
    }
}

fn empty_copy() -> Catalogue {
    Catalogue::open(Arc::new(MemoryCopy::default()))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn pages_add_up_to_the_catalogue_while_it_changes(
        steps in prop::collection::vec((0..9u8, 0..30u64), 0..80),
    ) {
        let mut source = Source::with_queues(20);
        let (copy, mut download) = (empty_copy(), Download::default());
        for (step, number) in steps {
            let queue = QueueId(number);
            match step {
                0 | 1 => source.create(&format!("q{number}")),
                2 | 3 => source.apply(Command::DeleteQueue(DeleteQueue { queue })),
                4 => source.tag(queue),
                5 => _ = source.create_tenant(number),
                6 => {
                    source.now += REMOVAL_MEMORY_MS / 2;
                    source.apply(Command::Housekeep);
                }
                _ if source.send(&mut download, &copy) => {}
                _ => source.assert_equals(&copy),
            }
        }
        assert!((0..50).any(|_| !source.send(&mut download, &copy)));
        source.assert_equals(&copy);
    }
}

#[test]
fn a_copy_of_another_history_with_the_same_revision_is_reloaded() {
    let mut lost = Source::with_queues(0);
    let mut restored = lost.clone();
    lost.create("before");
    restored.create("after");
    let (copy, mut download) = (empty_copy(), Download::default());
    lost.send(&mut download, &copy);
    restored.send(&mut download, &copy);
    restored.send(&mut download, &copy);
    restored.assert_equals(&copy);
}

#[test]
fn a_queue_that_a_rollback_lost_still_has_a_descriptor_for_its_partition() {
    let rolled_back = Source::with_queues(1);
    let mut original = rolled_back.clone();
    original.create("recent");
    let copy = empty_copy();
    copy.take_from(&original.metadata, original.index);
    let descriptors = copy.descriptors_on(PartitionId(0));
    assert_eq!(descriptors.len(), 2);

    copy.invalidate();
    copy.take_from(&rolled_back.metadata, rolled_back.index);
    rolled_back.assert_equals(&copy);
    assert_eq!(copy.descriptors_on(PartitionId(0)), descriptors);
}

#[test]
fn an_undecodable_record_leaves_the_copy_behind_every_barrier() {
    let mut source = Source::with_queues(1);
    let (copy, mut download) = (empty_copy(), Download::default());
    source.send(&mut download, &copy);
    source.create_tenant(1);
    let request = download.request(&copy);
    let mut page = page(&source.metadata, &request, source.index, MESSAGE_BYTES);
    page.tenants[0] = vec![0xff].into();
    assert!(download.receive(&copy, request.revision, page).is_err());
    assert!(*copy.watch_synced().borrow() < source.index);
}

#[test]
fn queued_updates_do_not_overwrite_a_rewrite_of_the_store() {
    let store = Arc::new(MemoryCopy::default());
    let copy = Catalogue::open(Arc::clone(&store) as _);
    let mut source = Source::with_queues(1);
    copy.take_from(&source.metadata, source.index);
    let tenant = source.create_tenant(1);
    for _ in 0..300 {
        source.tag(QueueId(1));
        copy.take_from(&source.metadata, source.index);
    }
    let state = TenantState::Suspended;
    source.apply(Command::SetTenantState(SetTenantState { tenant, state }));
    copy.take_from(&source.metadata, source.index);
    let mut keep = Box::pin(copy.keep());
    assert!(keep.as_mut().now_or_never().is_none());
    source.tag(QueueId(1));
    copy.take_from(&source.metadata, source.index);
    assert!(keep.as_mut().now_or_never().is_none());
    source.assert_equals(&Catalogue::open(store));
}

/// Other releases compare the digest, decode the fields, and open the store.
#[test]
fn the_digest_the_fields_of_a_page_and_the_keys_of_the_store_are_as_released() {
    let store = Arc::new(MemoryCopy::default());
    let copy = Catalogue::open(Arc::clone(&store) as _);
    let mut source = Source::with_queues(2);
    copy.take_from(&source.metadata, source.index);
    let revision = source.metadata.revision();
    source.create_tenant(1);
    source.apply(DeleteQueue { queue: QueueId(1) }.into());
    copy.take_from(&source.metadata, source.index);
    assert!(Box::pin(copy.keep()).now_or_never().is_none());

    let (_, pairs) = store.load().expect("memory");
    let (keys, values): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
    let released: [&[u8]; 5] = [
        b"c",
        b"g\0\0\0\0\0\0\0\0",
        b"g\0\0\0\0\0\0\0\x01",
        b"q\0\0\0\0\0\0\0\x02",
        b"t100000000001",
    ];
    assert_eq!(keys, released);

    let page_after = |revision| {
        let request = wire::WatchRequest {
            revision,
            ..wire::WatchRequest::default()
        };
        page(&source.metadata, &request, source.index, MESSAGE_BYTES)
    };
    let placed = |group: u8| wire::PlacedGroup {
        group: group.into(),
        replicas: values[1 + usize::from(group)].clone().into(),
    };
    let whole = wire::CatalogueChange {
        synced: 5,
        revision: 5,
        replace_all: true,
        cluster: values[0].clone().into(),
        replicas: vec![placed(0), placed(1)],
        changed: vec![values[3].clone().into()],
        tenants: vec![values[4].clone().into()],
        head_revision: Some(5),
        head_digest: Some(0xee89_5f3b_d53e_18e3),
        ..wire::CatalogueChange::default()
    };
    assert_eq!(page_after(0), whole);
    assert_eq!(page_after(revision).removed, [1]);
}

#[test]
fn records_by_kind_are_applied_and_an_unknown_kind_is_never_skipped() {
    let mut source = Source::with_queues(2);
    let (copy, mut download) = (empty_copy(), Download::default());
    while source.send(&mut download, &copy) {}
    source.apply(DeleteQueue { queue: QueueId(1) }.into());
    source.tag(QueueId(2));
    let request = download.request(&copy);
    let mut page = page(&source.metadata, &request, source.index, MESSAGE_BYTES);
    let record = |kind: u8, key: u64, value| wire::CatalogueRecord {
        kind: kind.into(),
        key: key.to_bytes().into(),
        value,
    };
    page.records = vec![
        record(b'q', page.removed.remove(0), None),
        record(b'q', 2, page.changed.pop()),
    ];

    let mut unknown = page.clone();
    unknown.records.push(record(b'?', 1, None));
    let error = download.receive(&copy, request.revision, unknown);
    assert_eq!(error.unwrap_err().to_string(), "unknown record kind 63");
    assert_eq!((copy.revision(), copy.queue_count()), (request.revision, 2));

    download
        .receive(&copy, request.revision, page)
        .expect("valid");
    source.assert_equals(&copy);
}
