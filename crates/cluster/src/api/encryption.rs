//! Encryption at rest, for operators and backups.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use hikyaku_metadata::{
    AddDataKey, EnableEncryption, EncryptionError, Feature, Reseal, SealedSecret, TenantId,
    TenantRecord, TypedCommand, WrappedKey, Wrapper,
};

use crate::encryption::error::KeyError;
use crate::encryption::wrapping::{KeyBytes, WrappingKeys};
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;

/// Why keys were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeKeysError {
    /// A key cannot be wrapped or unwrapped.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The metadata rejected the change.
    #[error(transparent)]
    Rejected(#[from] EncryptionError),
    /// No response in time. The change may have been made.
    #[error(transparent)]
    Unavailable(#[from] ControlUnavailable),
}

impl Node {
    /// Encrypts a body for a tenant; returns it unchanged if the tenant does not encrypt.
    pub async fn seal(&self, tenant: TenantId, plaintext: Bytes) -> Result<Bytes, KeyError> {
        Ok(match self.view().keys.sealer(tenant).await? {
            Some(sealer) => sealer.seal(&plaintext),
            None => plaintext,
        })
    }

    /// Encrypts the input of a rule's target; `None` if the tenant does not encrypt, or if a member could not read it.
    pub async fn seal_target_input(
        &self,
        tenant: TenantId,
        plaintext: &[u8],
    ) -> Result<Option<Vec<u8>>, KeyError> {
        if self.catalogue().formats() < Feature::EncryptedTargets.level() {
            return Ok(None);
        }
        let sealer = self.view().keys.sealer(tenant).await?;
        Ok(sealer.map(|sealer| sealer.seal(plaintext).into()))
    }

    /// Decrypts a stored body; returns plaintext unchanged.
    pub async fn open(&self, mut body: Bytes) -> Result<Bytes, KeyError> {
        self.view().keys.open(&mut body).await?;
        Ok(body)
    }

    /// Fails unless this node can unwrap the data keys of a record, which need not be in the catalogue.
    pub async fn check_keys(&self, record: &TenantRecord) -> Result<(), KeyError> {
        self.unwrap_keys(record, false).await.map(drop)
    }

    /// The wrapping keys of this process.
    pub fn wrapping_keys(&self) -> &WrappingKeys {
        &self.view().keys.wrapping
    }

    /// The failed wraps and unwraps of this process, by reason.
    pub fn key_errors(&self) -> [(&'static str, u64); 2] {
        self.view().keys.error_counts()
    }

    /// Makes all tenants encrypt their new messages, if this node can wrap and unwrap a key.
    pub async fn enable_encryption(&self) -> Result<(), ChangeKeysError> {
        self.require_encryption_level().await?;
        let (keys, tenant) = (&self.view().keys, TenantId::DEFAULT);
        match self
            .catalogue()
            .tenant(tenant)
            .filter(|it| !it.ring.is_empty())
        {
            Some(record) => self.check_keys(&record).await?,
            None => keys.try_wrapping().await?,
        }
        self.change_keys(EnableEncryption).await
    }

    /// Generates a tenant's next data key, which [`Node::change`] adds. Fails if one of its keys is missing,
    /// unless that is to be abandoned.
    pub async fn next_data_key(
        &self,
        tenant: TenantId,
        abandons_missing: bool,
    ) -> Result<AddDataKey, ChangeKeysError> {
        self.require_encryption_level().await?;
        let mut abandoned = BTreeSet::new();
        if let Some(record) = self.catalogue().tenant(tenant) {
            if record.state.is_gone() {
                return Err(EncryptionError::Deleted(tenant).into());
            }
            let usable = self.unwrap_keys(&record, abandons_missing).await?;
            abandoned.extend(
                record
                    .ring
                    .keys
                    .keys()
                    .filter(|id| !usable.contains_key(id)),
            );
        }
        let keys = &self.view().keys;
        let add = AddDataKey {
            is_rotation: true,
            abandoned,
            ..keys.generate(tenant, abandons_missing).await?
        };
        keys.unwrap(tenant, add.id, &add.wrapped).await?;
        Ok(add)
    }

    /// Wraps a tenant's data keys and secrets with this node's current keys. Returns how many of each it changed.
    pub async fn reseal(&self, tenant: TenantId) -> Result<(usize, usize), ChangeKeysError> {
        self.require_encryption_level().await?;
        let Some(record) = self.catalogue().tenant(tenant) else {
            return Ok((0, 0));
        };
        let reseal = Reseal {
            tenant,
            data_keys: self.rewrap_data_keys(&record).await?,
            secrets: self.reseal_secrets(&record)?,
        };
        let counts = (reseal.data_keys.len(), reseal.secrets.len());
        if counts != (0, 0) {
            self.change_keys(reseal).await?;
        }
        Ok(counts)
    }

    /// Whether [`Self::reseal`] may change a record. A key service may have a new version of its key at any time.
    pub fn needs_reseal(&self, record: &TenantRecord) -> bool {
        let wrapping = self.wrapping_keys();
        let current = wrapping.sealing.as_ref().map(|it| it.current());
        let mut data_keys = record.ring.keys.values();
        record
            .keys
            .values()
            .any(|it| Some(it.sealed.key) != current)
            || data_keys.any(|it| {
                wrapping.service.is_some()
                    || Some(&it.wrapped.wrapper) != current.map(Wrapper::Sealing).as_ref()
            })
    }

    async fn rewrap_data_keys(
        &self,
        record: &TenantRecord,
    ) -> Result<BTreeMap<u64, WrappedKey>, KeyError> {
        let (wrapping, mut rewrapped) = (self.wrapping_keys(), BTreeMap::new());
        for (id, key) in self.unwrap_keys(record, false).await? {
            let wrapped = wrapping.wrap(record.tenant, id, &key).await?;
            if wrapped != record.ring.keys[&id].wrapped {
                // The old wrapping is about to be replaced, so the new one has to work.
                self.view().keys.unwrap(record.tenant, id, &wrapped).await?;
                rewrapped.insert(id, wrapped);
            }
        }
        Ok(rewrapped)
    }

    fn reseal_secrets(
        &self,
        record: &TenantRecord,
    ) -> Result<BTreeMap<String, (SealedSecret, SealedSecret)>, KeyError> {
        let mut resealed = BTreeMap::new();
        for (id, key) in &record.keys {
            let missing = |cause: &dyn std::fmt::Display| {
                KeyError::Missing(format!("access key {id}: {cause}"))
            };
            let sealing = self.wrapping_keys().sealing.as_ref();
            let sealing = sealing.ok_or_else(|| missing(&"auth.sealing_key_file is not set"))?;
            if key.sealed.key != sealing.current() {
                let secret = sealing
                    .open(record.tenant, id, &key.sealed)
                    .map_err(|it| missing(&it))?;
                resealed.insert(
                    id.clone(),
                    (key.sealed.clone(), sealing.seal(record.tenant, id, &secret)),
                );
            }
        }
        Ok(resealed)
    }

    /// Unwraps a record's keys without the cache. Missing ones are left out if they are abandoned, or with `skips_missing`.
    async fn unwrap_keys(
        &self,
        record: &TenantRecord,
        skips_missing: bool,
    ) -> Result<BTreeMap<u64, KeyBytes>, KeyError> {
        let mut unwrapped = BTreeMap::new();
        for (id, key) in &record.ring.keys {
            match self
                .view()
                .keys
                .unwrap(record.tenant, *id, &key.wrapped)
                .await
            {
                Ok(bytes) => drop(unwrapped.insert(*id, bytes)),
                Err(KeyError::Missing(_)) if skips_missing || key.is_abandoned => {}
                Err(error) => return Err(error),
            }
        }
        Ok(unwrapped)
    }

    /// Keeps commands out of the log while some member could not decode them. The catalogue is current afterwards.
    async fn require_encryption_level(&self) -> Result<(), ChangeKeysError> {
        let is_supported = self.confirm_level(Feature::Encryption.level()).await?;
        self.read_barrier().await?;
        Ok(is_supported
            .then_some(())
            .ok_or(EncryptionError::NotFinalized)?)
    }

    async fn change_keys(
        &self,
        command: impl TypedCommand<Reply = Result<(), EncryptionError>>,
    ) -> Result<(), ChangeKeysError> {
        Ok(self.control().execute(command).await??)
    }
}
