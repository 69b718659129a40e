//! Declares an issuer, and stores its fetched keys.

use std::sync::Arc;

use super::error::IdentityError;
use super::limits::{URL_BYTES_MAX, are_claim_values, is_line};
use crate::record::issuer::{
    ISSUER_CA_BYTES_MAX, ISSUER_KEYS_BYTES_MAX, ISSUERS_MAX, IssuerRecord, IssuerSettings,
    KeySource,
};
use crate::record::tenant::{DESCRIPTION_BYTES_MAX, is_name};
use crate::state::ClusterState;

/// Returns whether the issuer existed.
pub(super) fn put(
    state: &mut ClusterState,
    name: String,
    id: u128,
    settings: IssuerSettings,
) -> Result<bool, IdentityError> {
    check(&name, &settings)?;
    if let Some(tenant) = settings.tenant {
        IdentityError::NoSuchTenant(tenant).unless(state.can_own_identities(tenant))?;
    }
    let mut issuer = IssuerRecord::new(name, id, settings, state.time_of_day());
    let Some(before) = state.issuer(&issuer.name) else {
        IdentityError::TooManyIssuers.unless(state.records.issuers.by_key().len() < ISSUERS_MAX)?;
        state.put_issuer(issuer);
        return Ok(false);
    };
    let (old, new) = (&before.settings, &issuer.settings);
    if old == new {
        return Ok(true);
    }
    issuer.modified_at_ms = issuer
        .modified_at_ms
        .max(before.modified_at_ms.saturating_add(1));
    if old.tenant == new.tenant {
        issuer.created_at_ms = before.created_at_ms;
        if old.url == new.url {
            issuer.id = before.id;
        }
    }
    if old.url == new.url && old.source.has_same_location(&new.source) {
        issuer.keys.clone_from(&before.keys);
        issuer.keys_changed_at_ms = before.keys_changed_at_ms;
    }
    state.put_issuer(issuer);
    Ok(true)
}

/// `fetched_for` is the id and revision of the record that the fetch began with.
pub(super) fn set_keys(
    state: &mut ClusterState,
    name: &str,
    fetched_for: (u128, u64),
    keys: Arc<str>,
) -> Result<(), IdentityError> {
    let mut issuer = state
        .issuer(name)
        .ok_or(IdentityError::IssuerChanged)?
        .clone();
    let is_static = matches!(issuer.settings.source, KeySource::Static { .. });
    IdentityError::IssuerChanged
        .unless((issuer.id, issuer.revision) == fetched_for && !is_static)?;
    IdentityError::KeysTooLarge.unless(keys.len() <= ISSUER_KEYS_BYTES_MAX)?;
    if issuer.keys.as_ref() != Some(&keys) {
        issuer.keys = Some(keys);
        issuer.keys_changed_at_ms = state.time_of_day();
        state.put_issuer(issuer);
    }
    Ok(())
}

pub(super) fn check(name: &str, settings: &IssuerSettings) -> Result<(), IdentityError> {
    IdentityError::InvalidIssuerName.unless(is_name(name))?;
    IdentityError::InvalidUrl.unless(is_line(&settings.url, URL_BYTES_MAX))?;
    IdentityError::InvalidAudiences.unless(are_claim_values(&settings.audiences))?;
    IdentityError::InvalidManager.unless(settings.managed_by.len() <= DESCRIPTION_BYTES_MAX)?;
    match &settings.source {
        KeySource::JwksUrl { url, .. } if !is_line(url, URL_BYTES_MAX) => {
            Err(IdentityError::InvalidUrl)
        }
        KeySource::Discovery { ca } | KeySource::JwksUrl { ca, .. } => IdentityError::CaTooLarge
            .unless(ca.as_deref().map_or(0, str::len) <= ISSUER_CA_BYTES_MAX),
        KeySource::Static { keys } => {
            IdentityError::KeysTooLarge.unless(keys.len() <= ISSUER_KEYS_BYTES_MAX)
        }
        KeySource::Kubernetes => Ok(()),
    }
}
