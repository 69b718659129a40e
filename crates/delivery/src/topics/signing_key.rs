//! The RSA key that signs envelopes, and its self-signed certificate. The private key never leaves the process.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{CertificateParams, DnType, KeyPair, SigningKey as _};
use rsa::PrivateKey;
use rsa::pkcs8::EncodePrivateKey;
use sha1::Sha1;

use crate::ports::EnvelopeKey;

/// An RSA key with its certificate.
pub(crate) struct SigningKey {
    /// For SHA-1, with which `ring` does not sign.
    key: PrivateKey,
    /// The same key in `ring`, which is faster.
    sha256_key: KeyPair,
    certificate_pem: String,
}

/// The size of AWS's keys.
const KEY_BITS: usize = 2_048;

/// The Java SDK's verifier checks the certificate's name.
const SUBJECT: &str = "sns.amazonaws.com";

impl SigningKey {
    /// Generates a key whose certificate is valid between two Unix times. Blocks for up to seconds.
    pub(crate) fn generate(not_before_ms: u64, not_after_ms: u64) -> Self {
        let key = PrivateKey::new(&mut rand::rng(), KEY_BITS).expect("the key size is valid");
        let encoded = key.to_pkcs8_der().expect("a key has two primes");
        let sha256_key = KeyPair::from_pkcs8_der_and_sign_algo(
            &encoded.as_bytes().into(),
            &rcgen::PKCS_RSA_SHA256,
        )
        .expect("ring accepts RSA-2048 keys");
        let mut parameters =
            CertificateParams::new([SUBJECT.to_owned()]).expect("the subject is a DNS name");
        let name = &mut parameters.distinguished_name;
        name.push(DnType::CommonName, SUBJECT);
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        parameters.not_before = epoch + Duration::from_secs(not_before_ms / 1_000);
        parameters.not_after = epoch + Duration::from_secs(not_after_ms / 1_000);
        let certificate = parameters.self_signed(&sha256_key);
        Self {
            key,
            certificate_pem: certificate.expect("the parameters are valid").pem(),
            sha256_key,
        }
    }
}

impl EnvelopeKey for SigningKey {
    fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    fn sign(&self, use_sha256: bool, text: &[u8]) -> String {
        let signature = if use_sha256 {
            self.sha256_key.sign(text).ok()
        } else {
            // The random numbers are for blinding.
            let random = &mut rand::rng();
            let signed = self.key.pkcs1v15_sign_with_rng::<Sha1, _>(random, text);
            signed.ok()
        };
        STANDARD.encode(signature.expect("a digest fits in an RSA-2048 signature"))
    }
}
