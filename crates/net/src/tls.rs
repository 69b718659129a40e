//! The TLS configuration of clients, and the digest by which a process reports its credentials.

use std::sync::Arc;

use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use sha2::{Digest, Sha256};

/// The metric whose label `sha256` is the [`credentials_digest`] of the peer credentials in use.
pub const CREDENTIALS_METRIC: &str = "hikyaku_peer_credentials_info";

/// The hexadecimal SHA-256 of a certificate chain followed by the trusted CAs, all in DER.
pub fn credentials_digest(
    chain: &[CertificateDer<'_>],
    authorities: &[CertificateDer<'_>],
) -> String {
    let mut digest = Sha256::new();
    for certificate in chain.iter().chain(authorities) {
        digest.update(certificate);
    }
    hex::encode(digest.finalize())
}

/// The system's CA certificates, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`. Skips files that it cannot use.
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// A client that trusts these CAs and presents no certificate.
pub fn client_config(roots: RootCertStore) -> ClientConfig {
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider supports TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth()
}
