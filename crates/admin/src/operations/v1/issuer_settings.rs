//! Validates the audiences and the key source of an issuer. The metadata checks names, counts and sizes.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::Uri;
use hikyaku_admin_api::v1::KeySource::{Discovery, JwksUrl, Kubernetes, Static};
use hikyaku_admin_api::v1::{self, IssuerChanges};
use hikyaku_identity::KeySet;
use hikyaku_metadata::{IssuerSettings, KeySource};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::json;
use tonic::Status;

use crate::operations::request::invalid;

/// The audiences of AWS, and those that Kubernetes distributions give their API servers.
const FOREIGN_AUDIENCES: [&str; 6] = [
    "sts.amazonaws.com",
    "pods.eks.amazonaws.com",
    "kubernetes.svc.default",
    "api",
    "k3s",
    "rke2",
];

/// A key source as the separate fields of the API.
pub(super) struct SourceFields<'a> {
    pub(super) kind: v1::KeySource,
    pub(super) url: Option<&'a str>,
    pub(super) keys: Option<&'a str>,
    pub(super) ca: Option<&'a str>,
}

impl<'a> SourceFields<'a> {
    pub(super) fn of(source: &'a KeySource) -> Self {
        let (kind, url, keys, ca) = match source {
            KeySource::Discovery { ca } => (Discovery, None, None, ca.as_deref()),
            KeySource::JwksUrl { url, ca } => (JwksUrl, Some(url.as_str()), None, ca.as_deref()),
            KeySource::Static { keys } => (Static, None, Some(&**keys), None),
            KeySource::Kubernetes => (Kubernetes, None, None, None),
        };
        Self {
            kind,
            url,
            keys,
            ca,
        }
    }
}

/// The source with these changes applied to the `current` issuer, if there is one.
pub(super) fn key_source(
    changes: &IssuerChanges,
    current: Option<&v1::Issuer>,
) -> Result<KeySource, Status> {
    let (url, jwks) = (changes.jwks_url.as_ref(), changes.jwks.as_ref());
    let implied = url.map(|_| JwksUrl).or(jwks.map(|_| Static));
    let kept = current.map_or(Discovery, |issuer| issuer.key_source);
    let kind = changes.key_source.or(implied).unwrap_or(kept);
    let has_ca = matches!(changes.ca, Some(Some(_)));
    for (field, is_unused) in [
        ("jwks_url", url.is_some() && kind != JwksUrl),
        ("jwks", jwks.is_some() && kind != Static),
        ("ca", has_ca && matches!(kind, Static | Kubernetes)),
    ] {
        if is_unused {
            let reason = format!("does not apply to the key source {}", kind.name());
            return Err(invalid(field, reason));
        }
    }
    let missing = |field| invalid(field, "is required for this key source");
    let ca = changes.ca.clone().unwrap_or_else(|| current?.ca.clone());
    let ca = ca.as_deref().map(certificates).transpose()?;
    Ok(match kind {
        Discovery => KeySource::Discovery { ca },
        Kubernetes => KeySource::Kubernetes,
        JwksUrl => {
            let url = url.or_else(|| current?.jwks_url.as_ref());
            let url = url.ok_or_else(|| missing("jwks_url"))?.clone();
            KeySource::JwksUrl { url, ca }
        }
        Static => {
            let jwks = jwks.or_else(|| current?.jwks.as_ref());
            let text = json!(jwks.ok_or_else(|| missing("jwks"))?).to_string();
            let keys = KeySet::parse(text.as_bytes()).map_err(|error| invalid("jwks", error))?;
            keys.check_intact()
                .map_err(|error| invalid("jwks", error))?;
            let keys = keys.to_json().into();
            KeySource::Static { keys }
        }
    })
}

/// Checks that keys are fetched securely, and that no token for another service is accepted.
pub(super) fn check(settings: &IssuerSettings) -> Result<(), Status> {
    // An API server's audience defaults to its issuer URL.
    let foreign = settings.audiences.iter().find(|audience| {
        FOREIGN_AUDIENCES.contains(&audience.as_str())
            || audience.contains("kubernetes.default")
            || audience.trim_end_matches('/') == settings.url.trim_end_matches('/')
    });
    if let Some(audience) = foreign {
        let reason =
            format!("{audience:?} would accept tokens meant for AWS or a Kubernetes API server");
        return Err(invalid("audiences", reason));
    }
    match &settings.source {
        KeySource::Discovery { .. } => check_fetched_url("url", &settings.url),
        KeySource::JwksUrl { url, .. } => check_fetched_url("jwks_url", url),
        KeySource::Static { .. } | KeySource::Kubernetes => Ok(()),
    }
}

fn check_fetched_url(field: &str, text: &str) -> Result<(), Status> {
    let url: Uri = text.parse().map_err(|error| invalid(field, error))?;
    if url
        .authority()
        .is_some_and(|authority| authority.as_str().contains('@'))
    {
        return Err(invalid(field, "must not contain credentials"));
    }
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    match url.scheme_str() {
        Some("https") => Ok(()),
        Some("http") if is_loopback => Ok(()),
        _ => Err(invalid(field, "must use https, or http on loopback")),
    }
}

fn certificates(pem: &str) -> Result<Arc<str>, Status> {
    // Every reader of the issuer gets this text.
    if pem.contains("PRIVATE KEY-----") {
        return Err(invalid("ca", "must not contain a private key"));
    }
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    match RootCertStore::empty().add_parsable_certificates(parsed.unwrap_or_default()) {
        (1.., 0) => Ok(pem.into()),
        _ => Err(invalid("ca", "expected valid PEM certificates")),
    }
}
