//! A certificate with its key and the trusted CAs, as a Secret holds them.

use crate::Release;
use crate::generate::Data;
use anyhow::Context;
use base64::prelude::{BASE64_STANDARD, Engine};
use hikyaku_net::Validity;
use hikyaku_net::tls::credentials_digest;
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::CertifiedKey;
use serde_json::{Map, Value, json};
use std::sync::Arc;

pub const KEYS: [&str; 3] = ["ca.crt", "tls.crt", "tls.key"];

/// The bytes that fill a PEM line of 64 characters.
const PEM_LINE_BYTES: usize = 48;

/// The parsed values of [`KEYS`]. Neither list is empty.
#[derive(Clone, PartialEq, Eq)]
pub struct Bundle {
    pub authorities: Vec<CertificateDer<'static>>,
    pub chain: Vec<CertificateDer<'static>>,
    /// In PEM.
    pub key: Vec<u8>,
}

impl Bundle {
    pub fn parse(data: &Data) -> anyhow::Result<Self> {
        let [authorities, chain, key] = KEYS;
        Ok(Self {
            authorities: certificates(data, authorities)?,
            chain: certificates(data, chain)?,
            key: text(data, key)?,
        })
    }

    /// The `data` of a Secret, with a prefix before each key.
    pub fn encode(&self, prefix: &str) -> Map<String, Value> {
        let values = [pem(&self.authorities), pem(&self.chain), self.key.clone()];
        let data = KEYS.map(str::to_owned).into_iter().zip(values).collect();
        crate::secrets::encode(&data, prefix)
    }

    /// What a pod reports once it has loaded this bundle.
    pub fn digest(&self) -> String {
        credentials_digest(&self.chain, &self.authorities)
    }

    pub fn validity(&self) -> Option<Validity> {
        Validity::of(&self.chain[0])
    }

    pub fn has_authorities_of(&self, other: &Self) -> bool {
        other
            .authorities
            .iter()
            .all(|authority| self.authorities.contains(authority))
    }

    /// This bundle, with the CAs of `other` added.
    pub fn trusting(&self, other: &Self) -> Self {
        let mut both = self.clone();
        let added = other
            .authorities
            .iter()
            .filter(|authority| !self.authorities.contains(authority));
        both.authorities.extend(added.cloned());
        both
    }

    /// These CAs, with the certificate and key of `other`.
    pub fn presenting(&self, other: &Self) -> Self {
        Self {
            authorities: self.authorities.clone(),
            ..other.clone()
        }
    }

    pub fn roots(&self) -> anyhow::Result<RootCertStore> {
        let mut roots = RootCertStore::empty();
        for authority in &self.authorities {
            roots.add(authority.clone()).context("ca.crt is invalid")?;
        }
        Ok(roots)
    }

    /// Checks that pods with this bundle accept each other under all `names`.
    pub fn verify(&self, names: &[String], now: UnixTime) -> anyhow::Result<()> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        // The parser's error may quote the key.
        let key = PrivateKeyDer::from_pem_slice(&self.key).ok();
        let key = key.context("tls.key is not a private key in PEM")?;
        CertifiedKey::from_der(self.chain.clone(), key, &provider)
            .context("tls.key does not match tls.crt")?;
        let roots = Arc::new(self.roots()?);
        let (leaf, intermediates) = (&self.chain[0], &self.chain[1..]);
        WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
            .build()?
            .verify_client_cert(leaf, intermediates, now)
            .context("tls.crt is not a valid client certificate from a CA in ca.crt")?;
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider).build()?;
        for name in names {
            verifier
                .verify_server_cert(
                    leaf,
                    intermediates,
                    &ServerName::try_from(name.as_str())?,
                    &[],
                    now,
                )
                .with_context(|| format!("tls.crt is not a valid server certificate for {name}"))?;
        }
        Ok(())
    }
}

pub async fn read_secret(release: &Release, name: &str) -> anyhow::Result<Value> {
    let secret = release
        .api
        .get(&release.path(&format!("secrets/{name}")))
        .await?;
    secret.with_context(|| format!("the Secret {name} does not exist"))
}

/// Sends a merge patch, which is rejected if `secret` has changed since it was read.
pub async fn patch_secret(
    release: &Release,
    secret: &Value,
    mut patch: Value,
) -> anyhow::Result<()> {
    let name = secret["metadata"]["name"].as_str().unwrap_or_default();
    patch["metadata"]["resourceVersion"] = json!(secret["metadata"]["resourceVersion"]);
    let path = release.path(&format!("secrets/{name}"));
    Ok(release.api.patch(&path, &patch).await?)
}

fn text(data: &Data, key: &str) -> anyhow::Result<Vec<u8>> {
    let value = data.get(key).with_context(|| format!("{key} is missing"))?;
    Ok(String::from_utf8_lossy(value)
        .replace('\u{feff}', "")
        .into_bytes())
}

fn certificates(data: &Data, key: &str) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text(data, key)?).collect();
    let parsed = parsed.ok().filter(|certificates| !certificates.is_empty());
    parsed.with_context(|| format!("{key} is not a certificate in PEM"))
}

fn pem(certificates: &[CertificateDer<'_>]) -> Vec<u8> {
    let mut text = String::new();
    for certificate in certificates {
        text.push_str("-----BEGIN CERTIFICATE-----\n");
        for line in certificate.chunks(PEM_LINE_BYTES) {
            BASE64_STANDARD.encode_string(line, &mut text);
            text.push('\n');
        }
        text.push_str("-----END CERTIFICATE-----\n");
    }
    text.into_bytes()
}
