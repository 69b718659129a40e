//! Encrypts and decrypts bodies, with a cache of unwrapped data keys.
//!
//! A request unwraps only keys that are new to this process. After a failure it gets the cached error, and the monitor
//! retries. So the load on a key service does not grow with the request rate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use hikyaku_metadata::{
    AddDataKey, EncryptionError, QueueRecord, SealingKeys, TenantId, TenantRecord, WrappedKey,
    Wrapper,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::SendMessage;
use hikyaku_tasks::{Mutex, RwLock};
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::cipher::{DATA_KEY_BYTES, DataKey, Header, is_ciphertext};
use super::error::KeyError;
use super::tenant_keys::TenantKeys;
use super::wrapping::{KeyBytes, WrappingKeys};
use crate::digest_prefix;
use crate::metadata::catalogue::Catalogue;
use crate::metadata::control_plane::ControlPlane;
use crate::ports::{Clock, Entropy};

/// The data keys of all tenants, as far as this process has needed them.
pub struct DataKeys {
    pub(crate) wrapping: WrappingKeys,
    pub(super) catalogue: Arc<Catalogue>,
    control: Arc<ControlPlane>,
    pub(super) clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    slots: RwLock<BTreeMap<TenantId, Arc<Slot>>>,
    missing: AtomicU64,
    unreachable: AtomicU64,
    /// Whether the key service has unwrapped a key, and has had no outage since.
    pub(super) service_works: AtomicBool,
}

/// The cache of one tenant.
pub(super) struct Slot {
    keys: Mutex<Arc<TenantKeys>>,
    /// Held while keys are unwrapped or created.
    loading: tokio::sync::Mutex<()>,
    pub checked_at: Mutex<Instant>,
    /// Whether a request has used it since `checked_at`.
    pub is_used: AtomicBool,
}

/// Encrypts the new messages of one tenant.
pub struct Sealer<'a> {
    owner: &'a DataKeys,
    keys: Arc<TenantKeys>,
    current: Arc<DataKey>,
}

/// The keys that a load unwraps besides the new ones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reload {
    Nothing,
    Failed,
    All,
}

impl DataKeys {
    pub(crate) fn new(
        wrapping: WrappingKeys,
        control: Arc<ControlPlane>,
        catalogue: Arc<Catalogue>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Self {
        Self {
            wrapping,
            catalogue,
            control,
            clock,
            entropy,
            slots: RwLock::default(),
            missing: AtomicU64::default(),
            unreachable: AtomicU64::default(),
            service_works: AtomicBool::default(),
        }
    }

    /// `None` if the tenant does not encrypt. Creates its first data key.
    pub async fn sealer(&self, tenant: TenantId) -> Result<Option<Sealer<'_>>, KeyError> {
        if !self.catalogue.encrypts(tenant) {
            return Ok(None);
        }
        let keys = self.of(tenant, true).await?;
        let current = Arc::clone(keys.get(keys.ring().and_then(|it| it.current))?);
        Ok(Some(Sealer {
            owner: self,
            keys,
            current,
        }))
    }

    /// Encrypts the bodies of new messages for a queue or topic, and hashes their deduplication ids.
    pub async fn seal_messages(
        &self,
        queue: &QueueRecord,
        messages: &mut [SendMessage],
        bodies: &mut [Bytes],
    ) -> Result<(), KeyError> {
        let Some(sealer) = self.sealer(queue.tenant).await? else {
            return Ok(());
        };
        for id in messages
            .iter_mut()
            .filter_map(|it| it.deduplication_id.as_mut())
        {
            sealer.hash(queue, id)?;
        }
        for body in bodies {
            // A readable digest would confirm a guess of the body.
            let digest = digest_prefix::take(body).map(|digest| sealer.seal(&digest));
            let prefix = digest.as_deref().map(digest_prefix::encode);
            *body = sealer.seal_after(prefix.unwrap_or_default(), body);
        }
        Ok(())
    }

    /// Fails unless this process can decrypt all messages of a tenant.
    pub async fn prepare(&self, tenant: TenantId) -> Result<(), KeyError> {
        match self.catalogue.encrypts(tenant) {
            true => self.of(tenant, false).await?.check_all(),
            false => Ok(()),
        }
    }

    /// Decrypts a body in place. Plaintext stays as it is, and so does the body after an error.
    pub async fn open(&self, body: &mut Bytes) -> Result<(), KeyError> {
        if !is_ciphertext(body) {
            return Ok(());
        }
        let header = Header::of(body).ok_or(KeyError::Corrupt)?;
        let mut keys = self.of(header.tenant, false).await?;
        if !keys.keys.contains_key(&header.key) && !keys.failures.contains_key(&header.key) {
            // Another node has just added the key.
            self.control.barrier().await?;
            keys = self.of(header.tenant, false).await?;
        }
        let opened = keys.get(Some(header.key))?.open(header, body);
        *body = opened.ok_or(KeyError::Corrupt)?.into();
        Ok(())
    }

    /// Like [`Self::open`], but a body that can never be decrypted is no error, so that it blocks no other.
    pub async fn open_unless_lost(&self, body: &mut Bytes) -> Result<(), KeyError> {
        let opened = self.open(body).await;
        opened.or_else(|error| {
            if error.is_temporary() {
                Err(error)
            } else {
                Ok(())
            }
        })
    }

    /// Unwraps a key without the cache.
    pub async fn unwrap(
        &self,
        tenant: TenantId,
        id: u64,
        wrapped: &WrappedKey,
    ) -> Result<KeyBytes, KeyError> {
        let key = self.wrapping.unwrap(tenant, id, wrapped).await;
        if matches!(wrapped.wrapper, Wrapper::Transit(_))
            && !matches!(key, Err(KeyError::Missing(_)))
        {
            self.service_works.store(key.is_ok(), Ordering::Relaxed);
        }
        key.inspect_err(|error| self.count(error))
    }

    /// Wraps and unwraps a data key of the default tenant that is never stored.
    pub async fn try_wrapping(&self) -> Result<(), KeyError> {
        let trial = self.generate(TenantId::DEFAULT, false).await?;
        self.unwrap(trial.tenant, trial.id, &trial.wrapped)
            .await
            .map(drop)
    }

    /// Whether this process has a key service, to which no reseal has moved all data keys yet.
    pub fn is_moving_to_service(&self) -> bool {
        let is_unmoved = |record: &TenantRecord| {
            let mut keys = record.ring.keys.values();
            keys.any(|key| matches!(key.wrapped.wrapper, Wrapper::Sealing(_)))
        };
        self.wrapping.service.is_some()
            && !self.catalogue.tenants_after(None, 1, is_unmoved).is_empty()
    }

    /// The wrapping keys of this process, whose id is `node`.
    pub fn report(&self, node: u64) -> wire::KeyReport {
        wire::KeyReport {
            node,
            is_known: true,
            sealing_key: self.wrapping.sealing.as_ref().map(SealingKeys::current),
            has_service: self.wrapping.service.is_some(),
            service_works: self.service_works.load(Ordering::Relaxed),
        }
    }

    /// Generates and wraps a data key, and returns the command that adds it as a tenant's first.
    /// Unless it `replaces_lost` keys, it is wrapped as the cluster's others are.
    pub async fn generate(
        &self,
        tenant: TenantId,
        replaces_lost: bool,
    ) -> Result<AddDataKey, KeyError> {
        let in_use = self.catalogue.wrapper_in_use().filter(|_| !replaces_lost);
        let wrapping = self.wrapping.following(tenant, in_use);
        let wrapping = wrapping.inspect_err(|error| self.count(error))?;
        let (id, mut secret) = (
            self.entropy.draw_nonzero_u64(),
            Zeroizing::new([0; DATA_KEY_BYTES]),
        );
        self.entropy.fill(&mut *secret);
        let wrapped = wrapping.wrap(tenant, id, &*secret).await;
        Ok(AddDataKey {
            tenant,
            id,
            wrapped: wrapped.inspect_err(|error| self.count(error))?,
            is_rotation: false,
            abandoned: BTreeSet::new(),
        })
    }

    /// Failed wraps and unwraps, by reason.
    pub fn error_counts(&self) -> [(&'static str, u64); 2] {
        let counts = [
            ("missing", &self.missing),
            ("unreachable", &self.unreachable),
        ];
        counts.map(|(reason, count)| (reason, count.load(Ordering::Relaxed)))
    }

    fn count(&self, error: &KeyError) {
        let count = match error {
            KeyError::Unreachable(_) => &self.unreachable,
            KeyError::Missing(_) | KeyError::Erased(_) | KeyError::Corrupt => &self.missing,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }

    async fn of(&self, tenant: TenantId, creates: bool) -> Result<Arc<TenantKeys>, KeyError> {
        let record = self.living_record(tenant)?;
        let slot = self.slot(tenant);
        slot.is_used.store(true, Ordering::Relaxed);
        let keys = slot.keys();
        // A change that leaves the ring alone does not wait for a load, which may hang in the key service.
        let is_current = keys.is_of(record.as_ref())
            || (slot.loading.try_lock().is_err()
                && keys.ring() == record.as_ref().map(|record| &record.ring));
        if is_current && !(creates && needs_first_key(&keys)) {
            return Ok(keys);
        }
        // Boxed, so that this rare path does not enlarge the future of every request.
        Box::pin(self.load(&slot, creates, Reload::Nothing)).await
    }

    pub(super) fn living_record(
        &self,
        tenant: TenantId,
    ) -> Result<Option<Arc<TenantRecord>>, KeyError> {
        match self.catalogue.tenant(tenant) {
            Some(record) if record.state.is_gone() => Err(KeyError::Erased(tenant)),
            record => Ok(record),
        }
    }

    /// Brings a slot up to the tenant's record.
    pub(super) async fn load(
        &self,
        slot: &Slot,
        creates: bool,
        reload: Reload,
    ) -> Result<Arc<TenantKeys>, KeyError> {
        let _loading = slot.loading.lock().await;
        let mut keys = TenantKeys::clone(&slot.keys());
        let tenant = keys.tenant;
        let record = self.living_record(tenant)?;
        if keys.is_of(record.as_ref())
            && reload == Reload::Nothing
            && !(creates && needs_first_key(&keys))
        {
            return Ok(slot.keys());
        }
        keys.record = record;
        let is_retry = reload != Reload::Nothing && keys.creation_failure.take().is_some();
        if (creates || is_retry) && needs_first_key(&keys) {
            keys.creation_failure = self.create_first(tenant).await?;
            keys.record = self.living_record(tenant)?;
        }
        if let Some(record) = keys.record.clone().filter(|it| !it.ring.is_empty()) {
            keys.creation_failure = None;
            self.unwrap_ring(&record, &mut keys, reload).await;
        }
        let keys = Arc::new(keys);
        *slot.keys.lock() = Arc::clone(&keys);
        Ok(keys)
    }

    /// Returns the failure of the wrapping key, if any. One of the metadata is an error, which is not cached.
    async fn create_first(&self, tenant: TenantId) -> Result<Option<KeyError>, KeyError> {
        self.control.barrier().await?;
        if self
            .living_record(tenant)?
            .is_some_and(|it| !it.ring.is_empty())
        {
            return Ok(None);
        }
        let add = match self.generate(tenant, false).await {
            Ok(add) => add,
            Err(error) => return Ok(Some(error)),
        };
        match self.control.execute(add).await? {
            Ok(()) => Ok(None),
            Err(EncryptionError::Deleted(_)) => Err(KeyError::Erased(tenant)),
            Err(error @ (EncryptionError::NotFinalized | EncryptionError::TooManyKeys)) => {
                Err(KeyError::Missing(error.to_string()))
            }
        }
    }

    async fn unwrap_ring(&self, record: &TenantRecord, keys: &mut TenantKeys, reload: Reload) {
        // After one timeout, the other keys do not wait for theirs.
        let mut outage: Option<KeyError> = None;
        for (id, key) in &record.ring.keys {
            let failure = keys.failures.get(id);
            let is_usable = keys.keys.contains_key(id);
            let is_due = match reload {
                Reload::Nothing => !is_usable && failure.is_none_or(KeyError::is_temporary),
                Reload::Failed => failure.map_or(!is_usable, KeyError::is_temporary),
                Reload::All => true,
            };
            if !is_due {
                continue;
            }
            let result = match &outage {
                Some(error) => Err(error.clone()),
                None => self.unwrap(record.tenant, *id, &key.wrapped).await,
            };
            if let Err(error @ KeyError::Unreachable(_)) = &result {
                outage = Some(error.clone());
            }
            let result = result.as_ref().map(|it| &it[..]).map_err(KeyError::clone);
            keys.record_result(*id, key.is_abandoned, result);
        }
    }

    fn slot(&self, tenant: TenantId) -> Arc<Slot> {
        if let Some(slot) = self.slots.read().get(&tenant) {
            return Arc::clone(slot);
        }
        let mut slots = self.slots.write();
        Arc::clone(slots.entry(tenant).or_insert_with(|| {
            Arc::new(Slot {
                keys: Mutex::new(Arc::new(TenantKeys::new(tenant))),
                loading: tokio::sync::Mutex::default(),
                checked_at: Mutex::new(Instant::now()),
                is_used: AtomicBool::default(),
            })
        }))
    }

    pub(super) fn slots(&self) -> Vec<Arc<Slot>> {
        let slots = self.slots.read();
        slots.values().cloned().collect()
    }

    pub(super) fn forget(&self, tenant: TenantId) {
        let mut slots = self.slots.write();
        slots.remove(&tenant);
    }
}

fn needs_first_key(keys: &TenantKeys) -> bool {
    keys.creation_failure.is_none() && keys.ring().is_none_or(|it| it.is_empty())
}

impl Slot {
    pub fn keys(&self) -> Arc<TenantKeys> {
        Arc::clone(&self.keys.lock())
    }
}

impl Sealer<'_> {
    pub fn seal(&self, plaintext: &[u8]) -> Bytes {
        self.seal_after(Vec::new(), plaintext)
    }

    fn seal_after(&self, prefix: Vec<u8>, plaintext: &[u8]) -> Bytes {
        let mut nonce = [0; 12];
        self.owner.entropy.fill(&mut nonce);
        self.current
            .seal(prefix, plaintext, self.owner.clock.wall_ms(), nonce)
            .into()
    }

    /// Replaces a deduplication id, which may be the SHA-256 of the body, with its keyed hash. A queue from before the
    /// activation keeps plain ids, because it would miss the duplicates of messages that were sent before the change.
    pub fn hash(&self, queue: &QueueRecord, id: &mut String) -> Result<(), KeyError> {
        let activation = self.owner.catalogue.activation();
        if activation.is_some_and(|it| it.first_queue <= queue.descriptor.id) {
            *id = self
                .keys
                .get(self.keys.ring().and_then(|it| it.hashing))?
                .hash(id);
        }
        Ok(())
    }
}
