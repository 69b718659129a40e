//! The RSA key that signs envelopes, and its self-signed certificate. The private key never leaves the process.

mod aws_lc;

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{CertificateParams, DnType, PublicKeyData, SignatureAlgorithm};

use self::aws_lc::RsaKey;
use crate::ports::EnvelopeKey;

/// An RSA key with its certificate.
pub(crate) struct SigningKey {
    key: RsaKey,
    certificate_pem: String,
}

/// A key as `rcgen` needs it.
struct CertificateSigner<'a> {
    key: &'a RsaKey,
    public_key: Vec<u8>,
}

/// The Java SDK's verifier checks the certificate's name.
const SUBJECT: &str = "sns.amazonaws.com";

impl SigningKey {
    /// Generates a key whose certificate is valid between two Unix times. Blocks for up to seconds.
    pub(crate) fn generate(not_before_ms: u64, not_after_ms: u64) -> Self {
        let key = RsaKey::generate();
        let mut parameters =
            CertificateParams::new([SUBJECT.to_owned()]).expect("the subject is a DNS name");
        let name = &mut parameters.distinguished_name;
        name.push(DnType::CommonName, SUBJECT);
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        parameters.not_before = epoch + Duration::from_secs(not_before_ms / 1_000);
        parameters.not_after = epoch + Duration::from_secs(not_after_ms / 1_000);
        let certificate = parameters.self_signed(&CertificateSigner {
            key: &key,
            public_key: key.public_key(),
        });
        Self {
            key,
            certificate_pem: certificate.expect("the parameters are valid").pem(),
        }
    }
}

impl EnvelopeKey for SigningKey {
    fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    fn sign(&self, use_sha256: bool, text: &[u8]) -> String {
        STANDARD.encode(if use_sha256 {
            self.key.sign_with_sha256(text)
        } else {
            self.key.sign_with_sha1(text)
        })
    }
}

impl PublicKeyData for CertificateSigner<'_> {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_RSA_SHA256
    }
}

impl rcgen::SigningKey for CertificateSigner<'_> {
    fn sign(&self, text: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(self.key.sign_with_sha256(text).to_vec())
    }
}
