//! New keys, tokens and certificates.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(3650 * 24);

/// Certificates are backdated for hosts whose clocks are behind.
pub const CLOCK_SKEW: Duration = Duration::from_hours(1);

pub const SEALING_KEY: &str = "sealing.key";
pub const ACCESS_KEY_ID: &str = "AWS_ACCESS_KEY_ID";

/// The decoded data of a Secret.
pub type Data = BTreeMap<String, Vec<u8>>;

/// What a generated Secret holds.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Content {
    SealingKey,
    AccessKey { id: String },
    AdminTokens,
    Certificate { names: Vec<String> },
}

impl Content {
    /// The keys of the Secret's data.
    pub fn keys(&self) -> &'static [&'static str] {
        match self {
            Self::SealingKey => &[SEALING_KEY],
            Self::AccessKey { .. } => &[ACCESS_KEY_ID, "AWS_SECRET_ACCESS_KEY"],
            Self::AdminTokens => &["token", "metrics-token"],
            Self::Certificate { .. } => &["ca.crt", "tls.crt", "tls.key"],
        }
    }

    pub fn generate(&self) -> Result<Data, rcgen::Error> {
        let values = match self {
            Self::SealingKey => vec![random_hex(64)],
            Self::AccessKey { id } => vec![id.clone(), random_hex(20)],
            Self::AdminTokens => vec![random_hex(24), random_hex(24)],
            Self::Certificate { names } => certificate(names)?,
        };
        let keys = self.keys().iter().map(ToString::to_string);
        Ok(keys
            .zip(values.into_iter().map(String::into_bytes))
            .collect())
    }
}

fn random_hex(bytes: usize) -> String {
    let mut bytes = vec![0; bytes];
    let random = rustls::crypto::ring::default_provider().secure_random;
    random
        .fill(&mut bytes)
        .expect("the system has a random source");
    hex::encode(bytes)
}

/// A CA certificate, a certificate for the names, and its key. The CA's key is discarded.
fn certificate(names: &[String]) -> Result<Vec<String>, rcgen::Error> {
    // Some TLS libraries try only the first of several trusted CAs with the same name.
    let mut authority = parameters(&format!("hikyaku CA {}", random_hex(4)), &[])?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
    let mut leaf = parameters("hikyaku", names)?;
    leaf.is_ca = IsCa::ExplicitNoCa;
    leaf.use_authority_key_identifier_extension = true;
    leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    leaf.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    let key = KeyPair::generate()?;
    let leaf = leaf.signed_by(&key, &authority)?;
    Ok(vec![authority.pem(), leaf.pem(), key.serialize_pem()])
}

fn parameters(common_name: &str, names: &[String]) -> Result<CertificateParams, rcgen::Error> {
    let now = rcgen::date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap_or_default();
    let mut parameters = CertificateParams::new(names)?;
    parameters
        .distinguished_name
        .push(DnType::CommonName, common_name);
    parameters.not_before = now - CLOCK_SKEW;
    parameters.not_after = now + CERTIFICATE_LIFETIME;
    Ok(parameters)
}
