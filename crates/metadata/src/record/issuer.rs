//! OpenID Connect issuers, whose tokens can be exchanged for sessions of IAM roles.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::catalogue::record::plain_record;
use crate::coded::{fields, variants, versioned};
use crate::record::grant::digest_of;
use crate::record::tenant_id::TenantId;

/// The most issuers of a cluster. The metadata leader polls each.
pub const ISSUERS_MAX: usize = 1_000;

/// The largest key set of an issuer, in bytes.
pub const ISSUER_KEYS_BYTES_MAX: usize = 128 << 10;

/// The largest CA bundle of an issuer, in bytes. That of an operating system fits.
pub const ISSUER_CA_BYTES_MAX: usize = 256 << 10;

/// One issuer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerRecord {
    /// The name by which roles refer to it.
    pub name: String,
    /// Random, and part of every session. Another URL or tenant, and a restore, replace it.
    pub id: u128,
    /// What its admin has declared.
    pub settings: IssuerSettings,
    /// Its public keys as a normalised JWKS; `None` before the first fetch.
    pub keys: Option<Arc<str>>,
    /// When `keys` last changed, in ms since the epoch.
    pub keys_changed_at_ms: u64,
    /// When it was created, in ms since the epoch.
    pub created_at_ms: u64,
    /// When `settings` last changed, in ms since the epoch. Each change raises it, whatever the clock shows.
    pub modified_at_ms: u64,
    /// The metadata revision of the last change of this record.
    pub revision: u64,
}

/// The declaration of an issuer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerSettings {
    /// The exact `iss` claim of its tokens. Several issuers may have the same.
    pub url: String,
    /// A token must be for one of these.
    pub audiences: BTreeSet<String>,
    /// The only tenant that may use it, and with which it is deleted.
    pub tenant: Option<TenantId>,
    /// Where its keys come from.
    pub source: KeySource,
    /// The tool that declares it, such as a Helm release; empty if none does.
    pub managed_by: String,
}

/// Where the keys of an issuer come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
    /// The `jwks_uri` of its discovery document.
    Discovery {
        /// The trusted certificates, in PEM.
        ca: Option<Arc<str>>,
    },
    /// A fixed URL.
    JwksUrl {
        /// The URL of the JWKS.
        url: String,
        /// The trusted certificates, in PEM.
        ca: Option<Arc<str>>,
    },
    /// The declaration itself.
    Static {
        /// A normalised JWKS.
        keys: Arc<str>,
    },
    /// The API server of the Kubernetes cluster that the nodes run in.
    Kubernetes,
}

impl IssuerRecord {
    /// A new issuer, which has keys only if they are static.
    pub fn new(name: String, id: u128, settings: IssuerSettings, now_ms: u64) -> Self {
        let keys = match &settings.source {
            KeySource::Static { keys } => Some(Arc::clone(keys)),
            _ => None,
        };
        Self {
            name,
            id,
            settings,
            keys,
            keys_changed_at_ms: now_ms,
            created_at_ms: now_ms,
            modified_at_ms: now_ms,
            revision: 0,
        }
    }

    /// A digest of whose tokens it accepts, and for which tenants. A namesake with the same one counts as the same issuer.
    pub fn trust(&self) -> u64 {
        let mut source = self.settings.source.clone();
        if let KeySource::Discovery { ca } | KeySource::JwksUrl { ca, .. } = &mut source {
            *ca = None;
        }
        digest_of(&(self.settings.url.clone(), (self.settings.tenant, source)))
    }

    /// Whether the roles of a tenant may use it.
    pub fn serves(&self, tenant: TenantId) -> bool {
        self.settings.tenant.is_none_or(|owner| owner == tenant)
    }
}

impl KeySource {
    /// Whether the two differ at most in their CA.
    pub(crate) fn has_same_location(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Discovery { .. }, Self::Discovery { .. }) => true,
            (Self::JwksUrl { url, .. }, Self::JwksUrl { url: other, .. }) => url == other,
            _ => self == other,
        }
    }
}

variants!(KeySource, "key source of an issuer", {
    1 => Discovery { ca },
    2 => JwksUrl { url, ca },
    3 => Static { keys },
    4 => Kubernetes,
});

fields! { IssuerSettings { url, audiences, tenant, source, managed_by } }
fields! { IssuerRecord { name, id, settings, keys, keys_changed_at_ms, created_at_ms, modified_at_ms, revision } }
versioned!(IssuerRecord, 1);
plain_record!(IssuerRecord, name: String);
