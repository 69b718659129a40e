//! New keys, tokens and certificates.

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(3650 * 24);

/// Certificates are backdated for hosts whose clocks are behind.
pub const CLOCK_SKEW: Duration = Duration::from_hours(1);

pub const SEALING_KEY: &str = "sealing.key";
pub const CA_KEY: &str = "ca.key";
pub const ACCESS_KEY_ID: &str = "AWS_ACCESS_KEY_ID";

/// The decoded data of a Secret.
pub type Data = BTreeMap<String, Vec<u8>>;

/// What a generated Secret holds.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Content {
    SealingKey,
    AccessKey {
        id: String,
    },
    AdminTokens,
    Certificate {
        names: Vec<String>,
        /// Whether the key of the CA is stored too, so that names can be added.
        #[serde(default, rename = "keepsCa")]
        keeps_ca: bool,
    },
}

impl Content {
    /// The keys of the Secret's data.
    pub fn keys(&self) -> &'static [&'static str] {
        match self {
            Self::SealingKey => &[SEALING_KEY],
            Self::AccessKey { .. } => &[ACCESS_KEY_ID, "AWS_SECRET_ACCESS_KEY"],
            Self::AdminTokens => &["token", "metrics-token"],
            Self::Certificate {
                keeps_ca: false, ..
            } => &["ca.crt", "tls.crt", "tls.key"],
            Self::Certificate { keeps_ca: true, .. } => &["ca.crt", "tls.crt", "tls.key", CA_KEY],
        }
    }

    pub fn generate(&self) -> Result<Data, rcgen::Error> {
        let values = match self {
            Self::SealingKey => vec![random_hex(64)],
            Self::AccessKey { id } => vec![id.clone(), random_hex(20)],
            Self::AdminTokens => vec![random_hex(24), random_hex(24)],
            Self::Certificate { names, .. } => certificate(names)?,
        };
        let keys = self.keys().iter().map(ToString::to_string);
        Ok(keys
            .zip(values.into_iter().map(String::into_bytes))
            .collect())
    }
}

fn random_hex(bytes: usize) -> String {
    let mut bytes = vec![0; bytes];
    let random = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    random
        .fill(&mut bytes)
        .expect("the system has a random source");
    hex::encode(bytes)
}

/// A CA certificate, a certificate for the names, its key, and the CA's key.
fn certificate(names: &[String]) -> Result<Vec<String>, rcgen::Error> {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let validity = now.saturating_sub(CLOCK_SKEW)..now + CERTIFICATE_LIFETIME;
    let ca_key = KeyPair::generate()?;
    let ca = authority(&ca_key, &validity)?.self_signed(&ca_key)?;
    let [leaf, key] = issue(&ca_key, names, &validity)?;
    Ok(vec![ca.pem(), leaf, key, ca_key.serialize_pem()])
}

/// A certificate from the generated CA with this key, and the certificate's key. `validity` counts from the Unix epoch.
pub fn issue(
    ca_key: &KeyPair,
    names: &[String],
    validity: &Range<Duration>,
) -> Result<[String; 2], rcgen::Error> {
    let mut leaf = parameters("hikyaku", names, validity)?;
    leaf.is_ca = IsCa::ExplicitNoCa;
    leaf.use_authority_key_identifier_extension = true;
    leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    leaf.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    let key = KeyPair::generate()?;
    let issuer = Issuer::new(authority(ca_key, validity)?, ca_key);
    Ok([leaf.signed_by(&key, &issuer)?.pem(), key.serialize_pem()])
}

/// The name follows from the key, because some TLS libraries try only the first of several trusted CAs with the same name.
fn authority(key: &KeyPair, validity: &Range<Duration>) -> Result<CertificateParams, rcgen::Error> {
    let id = hex::encode(&Sha256::digest(key.public_key_raw())[..4]);
    let mut authority = parameters(&format!("hikyaku CA {id}"), &[], validity)?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(authority)
}

fn parameters(
    common_name: &str,
    names: &[String],
    validity: &Range<Duration>,
) -> Result<CertificateParams, rcgen::Error> {
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let mut parameters = CertificateParams::new(names)?;
    parameters
        .distinguished_name
        .push(DnType::CommonName, common_name);
    parameters.not_before = epoch + validity.start;
    parameters.not_after = epoch + validity.end;
    Ok(parameters)
}
