//! Data keys under a key service that fails, and peers that cannot decrypt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hikyaku_cluster::{
    CallError, ChangeKeysError, ConditionKind, KeyBytes, KeyError, KeyService, Node, ReceiveError,
    SendFailure, WrappingKeys,
};
use hikyaku_metadata::{
    AddDataKey, Change, Conditional, EnableEncryption, MergeKeyRing, SetTenantState, TenantId,
    TenantState, WrappedKey, Wrapper,
};
use hikyaku_proto::node::submit_response::Result as Submitted;
use hikyaku_queue::{Command, Operation};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::NodeBuilder;
use hikyaku_test_support::wait::until;
use tokio::time::sleep;

use super::digests::{DIGEST, message_with_digest};
use super::formats::{cluster_and_outsider, submit_as_outsider};
use super::support::{
    Expect, bodies, command, hosted, message, ordered, queue, send, start_ready, try_send, up_to,
    waiting,
};

const DEFAULT: TenantId = TenantId::DEFAULT;
const UNAVAILABLE: CallError = CallError::KeyUnavailable;
const SETTLE: Duration = Duration::from_secs(5);

/// Wraps by prefixing the serial number of the key.
#[derive(Default)]
pub struct Service {
    keys: Mutex<BTreeMap<String, u8>>,
    serial: AtomicU8,
    is_down: AtomicBool,
    calls: AtomicU32,
    pub delay_seconds: AtomicU8,
}

impl Service {
    fn call<T: Send + 'static>(
        &self,
        run: impl FnOnce(&mut BTreeMap<String, u8>) -> Option<T>,
    ) -> BoxFuture<'static, Result<T, KeyError>> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let missing = || KeyError::Missing("destroyed".to_owned());
        let result = match self.is_down.load(Ordering::Relaxed) {
            true => Err(KeyError::Unreachable("down".to_owned())),
            false => run(&mut self.keys.lock().expect("no panic")).ok_or_else(missing),
        };
        let delay = Duration::from_secs(self.delay_seconds.load(Ordering::Relaxed).into());
        Box::pin(async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            result
        })
    }
}

impl KeyService for Service {
    fn key_name(&self, tenant: TenantId) -> String {
        tenant.to_string()
    }

    fn wrap<'a>(
        &'a self,
        name: &'a str,
        plaintext: &'a [u8],
    ) -> BoxFuture<'a, Result<Vec<u8>, KeyError>> {
        self.call(|keys| {
            let create = || self.serial.fetch_add(1, Ordering::Relaxed);
            Some(
                [
                    &[*keys.entry(name.to_owned()).or_insert_with(create)],
                    plaintext,
                ]
                .concat(),
            )
        })
    }

    fn unwrap<'a>(
        &'a self,
        name: &'a str,
        wrapped: &'a [u8],
    ) -> BoxFuture<'a, Result<KeyBytes, KeyError>> {
        self.call(|keys| Some(wrapped.strip_prefix(&[*keys.get(name)?])?.to_vec().into()))
    }
}

pub async fn start(disk: &Arc<SimDisk>, service: &Arc<Service>) -> Arc<Node> {
    let wrapping = WrappingKeys {
        sealing: None,
        service: Some(Arc::clone(service) as _),
        on_bootstrap: true,
    };
    let mut builder = NodeBuilder::standalone(disk);
    builder.wrapping = wrapping;
    start_ready(builder).await
}

async fn wait_for_condition(node: &Node, kind: ConditionKind, is_raised: bool) {
    until(kind.name(), || {
        node.conditions().is_raised(kind) == is_raised
    })
    .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_outage_fails_requests_without_counting_or_flooding_the_service() {
    let (disk, service) = (Arc::new(SimDisk::new(1)), Arc::<Service>::default());
    service.is_down.store(true, Ordering::Relaxed);
    let node = start(&disk, &service).await;
    let orders = queue(&node, "orders", false).await;
    for _ in 0..20 {
        assert_eq!(
            try_send(&node, &orders, vec![message(1)]).await,
            Err(SendFailure::Call(UNAVAILABLE))
        );
    }
    assert_eq!(service.calls.load(Ordering::Relaxed), 1);
    wait_for_condition(&node, ConditionKind::KeyServiceUnreachable, true).await;
    service.is_down.store(false, Ordering::Relaxed);
    wait_for_condition(&node, ConditionKind::KeyServiceUnreachable, false).await;
    send(&node, &orders, vec![message(1)]).await;

    // A key that was unwrapped outlasts an outage.
    service.is_down.store(true, Ordering::Relaxed);
    sleep(Duration::from_secs(400)).await;
    assert!(
        node.conditions()
            .is_raised(ConditionKind::KeyServiceUnreachable)
    );
    send(&node, &orders, vec![message(2)]).await;
    let received = node.received(&orders, up_to(10)).await;
    assert_eq!(bodies(&received), [1, 2]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_returns_uncounted_what_it_cannot_decrypt() {
    let service = Arc::<Service>::default();
    let other = start(&Arc::new(SimDisk::new(1)), &service).await;
    queue(&other, "orders", false).await;
    let owner = TenantId::from_random(1);
    let body = other
        .seal(owner, Bytes::from_static(&[7]))
        .await
        .expect("sealed");
    let ring = other
        .catalogue()
        .tenant(owner)
        .expect("has a key")
        .ring
        .clone();

    // The queue's own tenant has no key, so nothing fails before the receive.
    let node = start(&Arc::new(SimDisk::new(2)), &service).await;
    let orders = queue(&node, "orders", false).await;
    node.control()
        .execute(MergeKeyRing {
            tenant: owner,
            ring,
        })
        .await
        .expect("responds")
        .expect("merged");
    let handle = hosted(&node, orders.descriptor.spread[0]);
    let head = hikyaku_queue::SendMessage {
        id: message(7).id,
        size_bytes: 1,
        delay_ms: Some(1_000),
        message_group: None,
        deduplication_id: None,
        options: Default::default(),
    };
    let messages = vec![head];
    let command = command(&orders, 1, Operation::Send { messages });
    assert!(
        handle
            .submit(command, vec![body], None, None, false)
            .await
            .is_ok()
    );
    service.is_down.store(true, Ordering::Relaxed);
    for _ in 0..3 {
        assert_eq!(
            node.receive(&orders, waiting(20)).await.err(),
            Some(ReceiveError::Call(UNAVAILABLE))
        );
    }
    service.is_down.store(false, Ordering::Relaxed);
    sleep(SETTLE).await;
    let received = node.received(&orders, up_to(1)).await;
    assert_eq!((bodies(&received), received[0].receive_count), (vec![7], 1));
}

async fn rotate(node: &Node, abandons_missing: bool) {
    let key = node.next_data_key(DEFAULT, abandons_missing).await;
    let rotation = Conditional {
        changes: vec![Change::AddDataKey(key.expect("generated"))],
        ..Conditional::default()
    };
    node.change(rotation).await.expect("rotated");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_destroyed_key_is_not_recreated_until_an_operator_abandons_it() {
    let service = Arc::<Service>::default();
    let node = start(&Arc::new(SimDisk::new(1)), &service).await;
    let orders = queue(&node, "orders.fifo", true).await;
    send(&node, &orders, vec![ordered("a", 1)]).await;
    rotate(&node, false).await;
    assert!(send(&node, &orders, vec![ordered("a", 1)]).await[0].duplicate);

    service.keys.lock().expect("no panic").clear();
    sleep(Duration::from_secs(400)).await;
    assert!(node.conditions().is_raised(ConditionKind::KeyMissing));
    assert_eq!(
        try_send(&node, &orders, vec![ordered("b", 2)]).await,
        Err(SendFailure::Call(UNAVAILABLE))
    );
    assert_eq!(
        node.receive(&orders, up_to(1)).await.err(),
        Some(ReceiveError::Call(UNAVAILABLE))
    );
    let missing = ChangeKeysError::Key(KeyError::Missing("destroyed".to_owned()));
    assert_eq!(
        node.next_data_key(DEFAULT, false).await,
        Err(missing.clone())
    );
    assert_eq!(node.reseal(DEFAULT).await, Err(missing));
    assert!(service.keys.lock().expect("no panic").is_empty());

    rotate(&node, true).await;
    send(&node, &orders, vec![ordered("b", 2)]).await;
    assert!(bodies(&node.received(&orders, up_to(10)).await).contains(&2));
    wait_for_condition(&node, ConditionKind::KeyMissing, false).await;

    // The abandoned keys stay lost through an outage, and block nothing.
    service.is_down.store(true, Ordering::Relaxed);
    send(&node, &orders, vec![ordered("c", 3)]).await;
    sleep(Duration::from_secs(400)).await;
    assert!(
        node.conditions()
            .is_raised(ConditionKind::KeyServiceUnreachable)
    );
    assert!(bodies(&node.received(&orders, up_to(10)).await).contains(&3));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_slow_check_delays_no_request_and_still_finds_a_destroyed_key() {
    let service = Arc::<Service>::default();
    let node = start(&Arc::new(SimDisk::new(1)), &service).await;
    queue(&node, "orders", false).await;
    let tenant = TenantId::from_random(1);
    node.seal(tenant, Bytes::new()).await.expect("sealed");
    service.keys.lock().expect("no panic").clear();
    service.delay_seconds.store(20, Ordering::Relaxed);
    service.calls.store(0, Ordering::Relaxed);
    sleep(Duration::from_secs(305)).await;
    assert_eq!(service.calls.load(Ordering::Relaxed), 1);

    let state = TenantState::Suspended;
    let changed = node
        .control()
        .execute(SetTenantState { tenant, state })
        .await;
    changed.expect("responds").expect("changed");
    assert!(node.seal(tenant, Bytes::new()).now_or_never().is_some());
    sleep(Duration::from_secs(30)).await;
    assert!(node.conditions().is_raised(ConditionKind::KeyMissing));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_cached_key_opens_nothing_once_its_tenant_is_deleted() {
    let node = start(&Arc::new(SimDisk::new(1)), &Arc::default()).await;
    queue(&node, "orders", false).await;
    let (tenant, text) = (TenantId::from_random(1), Bytes::from_static(b"text"));
    let body = node.seal(tenant, text.clone()).await.expect("sealed");
    assert_eq!(node.open(body.clone()).await, Ok(text.clone()));
    let delete = SetTenantState {
        tenant,
        state: TenantState::Deleted,
    };
    node.set_tenant_state(delete).await.expect("deleted");
    assert_eq!(node.open(body).await, Err(KeyError::Erased(tenant)));
    assert_eq!(node.seal(tenant, text).await, Err(KeyError::Erased(tenant)));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn processes_that_cannot_encrypt_store_no_plaintext() {
    let (nodes, outsider) = cluster_and_outsider().await;
    let (node, orders) = (&nodes[0], queue(&nodes[0], "orders", false).await);
    let partition = orders.descriptor.spread[0];
    let is_accepted = async |id| {
        let ask = Command {
            descriptor_version: 1,
            ..command(&orders, id, Operation::AskEmpty)
        };
        let result = submit_as_outsider(&outsider, &hosted(node, partition), ask, 9).await;
        matches!(result, Submitted::Answer(_))
    };
    assert!(is_accepted(1).await);
    assert!(matches!(
        node.enable_encryption().await,
        Err(ChangeKeysError::Key(KeyError::Missing(_)))
    ));

    // As a node with a key would.
    let wrapped = WrappedKey {
        wrapper: Wrapper::Sealing(10),
        bytes: Vec::new(),
    };
    let add = AddDataKey {
        tenant: DEFAULT,
        id: 1,
        wrapped,
        is_rotation: false,
        abandoned: BTreeSet::new(),
    };
    node.control()
        .execute(EnableEncryption)
        .await
        .expect("responds")
        .expect("enabled");
    node.control()
        .execute(add)
        .await
        .expect("responds")
        .expect("added");
    wait_for_condition(node, ConditionKind::KeyMissing, true).await;
    sleep(SETTLE).await;
    assert!(!is_accepted(2).await);
    assert_eq!(
        try_send(node, &orders, vec![message(1)]).await,
        Err(SendFailure::Call(UNAVAILABLE))
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stored_digest_is_encrypted() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk, &Arc::default()).await;
    let orders = queue(&node, "orders", false).await;
    send(&node, &orders, vec![message_with_digest(&node)]).await;
    let received = node.received(&orders, up_to(1)).await;
    assert_eq!(received[0].digest, Some(DIGEST));
    assert_eq!(received[0].body, message(1).body);
    for path in disk.files() {
        let content = disk.content(&path).expect("listed");
        assert!(content.windows(DIGEST.len()).all(|bytes| bytes != DIGEST));
    }
}
