//! Keeps the cache of data keys true, and reports keys that are unavailable.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_metadata::{AccessKeyState, SealingKeys, TenantId, Wrapper};
use hikyaku_raft::until_tick;
use tokio::time::Instant;

use super::data_keys::{DataKeys, Reload, Slot};
use super::error::KeyError;
use super::wrapping::not_configured;
use crate::health::{ConditionKind, Conditions};

/// How often failed keys are retried, and those of deleted tenants dropped.
const INTERVAL: Duration = Duration::from_secs(2);

/// How often keys in use are unwrapped again. For this long, a process may still encrypt under a destroyed key.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// How long a round starts further loads, however many tenants wait for a service that does not respond.
const ROUND_LIMIT: Duration = Duration::from_secs(15);

/// The tenants whose keys are unwrapped at once.
const CONCURRENT_LOADS: usize = 16;

/// Runs until it is dropped.
pub async fn monitor_keys(keys: Arc<DataKeys>, conditions: Arc<Conditions>) {
    let (mut scanned, mut unconfigured, mut trial_failure) = (None, None, None);
    loop {
        tokio::time::sleep(until_tick(INTERVAL)).await;
        let numbers = keys.wrapping.sealing.as_ref().map(SealingKeys::numbers);
        let state = Some((keys.catalogue.revision(), numbers));
        if scanned != state {
            (scanned, unconfigured) = (
                state,
                find_unconfigured(&keys).or_else(|| find_unreadable_secret(&keys)),
            );
            forget_deleted(&keys);
        }
        report(&keys, [&unconfigured, &trial_failure], &conditions);
        reload_due(&keys).await;
        trial_failure = try_new_service(&keys).await.err();
        report(&keys, [&unconfigured, &trial_failure], &conditions);
    }
}

/// A wrapping key that this process lacks, found before any request needs it.
fn find_unconfigured(keys: &DataKeys) -> Option<KeyError> {
    let (catalogue, wrapping) = (&keys.catalogue, &keys.wrapping);
    if catalogue.activation().is_some() && wrapping.wrapper_for(TenantId::DEFAULT).is_none() {
        let text = "the cluster encrypts, but neither auth.sealing_key_file nor encryption.transit.address is set";
        return Some(KeyError::Missing(text.to_owned()));
    }
    for record in catalogue.tenants_after(None, usize::MAX, |it| !it.ring.is_empty()) {
        for key in record.ring.keys.values().filter(|it| !it.is_abandoned) {
            let wrapper = &key.wrapped.wrapper;
            if !wrapping.has(wrapper) {
                return Some(not_configured(record.tenant, wrapper));
            }
        }
    }
    None
}

/// A valid access key whose sealing key this process lacks.
fn find_unreadable_secret(keys: &DataKeys) -> Option<KeyError> {
    let now_ms = keys.clock.wall_ms();
    for record in keys
        .catalogue
        .tenants_after(None, usize::MAX, |tenant| !tenant.keys.is_empty())
    {
        for (id, key) in &record.keys {
            let wrapper = Wrapper::Sealing(key.sealed.key);
            let is_valid = key.state == AccessKeyState::Active
                && key
                    .restrictions
                    .expires_at_ms
                    .is_none_or(|at_ms| now_ms < at_ms);
            if is_valid && !keys.wrapping.has(&wrapper) {
                let cause = not_configured(record.tenant, &wrapper);
                return Some(KeyError::Missing(format!("access key {id} of {cause}")));
            }
        }
    }
    None
}

/// Tries a key service that no request needs yet, so that a reseal knows whether this process can use it.
async fn try_new_service(keys: &DataKeys) -> Result<(), KeyError> {
    if keys.service_works.load(Ordering::Relaxed) || !keys.is_moving_to_service() {
        return Ok(());
    }
    keys.try_wrapping().await
}

fn forget_deleted(keys: &DataKeys) {
    for tenant in keys.slots().iter().map(|it| it.keys().tenant) {
        if keys.living_record(tenant).is_err() {
            keys.forget(tenant);
        }
    }
}

async fn reload_due(keys: &DataKeys) {
    let mut due: Vec<_> = keys
        .slots()
        .into_iter()
        .filter_map(|it| Some((due(&it)?, it)))
        .collect();
    // The longest waiting come first, so that a round that is cut short starves none.
    due.sort_by_cached_key(|(_, slot)| checked_at(slot));
    let reload = |(reload, slot): (Reload, Arc<Slot>)| async move {
        *slot.checked_at.lock() = Instant::now();
        slot.is_used.store(false, Ordering::Relaxed);
        if let Err(KeyError::Erased(tenant)) = keys.load(&slot, false, reload).await {
            keys.forget(tenant);
        }
    };
    // What is left over stays due. A load that has begun must finish, or a long ring would never be checked.
    futures_util::stream::iter(due)
        .take_until(tokio::time::sleep(ROUND_LIMIT))
        .for_each_concurrent(CONCURRENT_LOADS, reload)
        .await;
}

fn due(slot: &Slot) -> Option<Reload> {
    if slot.is_used.load(Ordering::Relaxed) && checked_at(slot).elapsed() >= CHECK_INTERVAL {
        return Some(Reload::All);
    }
    slot.keys().problems().next().map(|_| Reload::Failed)
}

fn checked_at(slot: &Slot) -> Instant {
    *slot.checked_at.lock()
}

fn report(keys: &DataKeys, found: [&Option<KeyError>; 2], conditions: &Conditions) {
    let all: Vec<_> = keys.slots().iter().map(|it| it.keys()).collect();
    for (kind, is_outage) in [
        (ConditionKind::KeyMissing, false),
        (ConditionKind::KeyServiceUnreachable, true),
    ] {
        let mut problems = found
            .into_iter()
            .flatten()
            .chain(all.iter().flat_map(|it| it.problems()));
        match problems.find(|it| matches!(it, KeyError::Unreachable(_)) == is_outage) {
            Some(error) => conditions.raise(kind, error.to_string()),
            None => conditions.clear(kind),
        }
    }
}
