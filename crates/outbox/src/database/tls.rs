//! TLS to PostgreSQL, with the certificate checks of libpq's `sslmode`.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::error::DatabaseError;

/// The ALPN name that `sslnegotiation=direct` requires.
const PROTOCOL: &[u8] = b"postgresql";

#[derive(Debug)]
pub(super) struct TlsOptions {
    pub(super) mode: SslMode,
    /// As in libpq, the chain is verified in every mode if there are roots.
    pub(super) roots: Option<Roots>,
    /// The files of a client certificate and its key.
    pub(super) identity: Option<(PathBuf, PathBuf)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Roots {
    System,
    File(PathBuf),
}

#[derive(Debug)]
struct Verifier {
    /// `None` accepts any certificate.
    roots: Option<(RootCertStore, Vec<CertificateDer<'static>>)>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TlsOptions {
    /// Reads the files, so that each connection uses their current contents.
    pub(super) fn load(&self) -> Result<ClientConfig, DatabaseError> {
        let provider = Arc::new(ring::default_provider());
        let is_used = self.mode != SslMode::Disable;
        let roots = self.roots.as_ref().filter(|_| is_used);
        let verifier = Verifier {
            roots: roots.map(Roots::load).transpose()?,
            checks_name: self.mode == SslMode::VerifyFull,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports TLS 1.2 and 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match self.identity.as_ref().filter(|_| is_used) {
            Some((chain, file)) => {
                let key = PrivateKeyDer::from_pem_file(file).map_err(|it| unreadable(file, it))?;
                let config = builder.with_client_auth_cert(certificates(chain)?, key);
                config.map_err(|error| unreadable(file, error))?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        Ok(config)
    }
}

impl Roots {
    fn load(&self) -> Result<(RootCertStore, Vec<CertificateDer<'static>>), DatabaseError> {
        let (source, certificates) = match self {
            Self::System => (
                Path::new("the system's CA certificates"),
                rustls_native_certs::load_native_certs().certs,
            ),
            Self::File(file) => (&**file, certificates(file)?),
        };
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(certificates.iter().cloned());
        if store.is_empty() {
            return Err(unreadable(source, "no valid certificate found"));
        }
        Ok((store, certificates))
    }
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, DatabaseError> {
    let certificates = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    certificates.map_err(|error| unreadable(file, error))
}

fn unreadable(file: &Path, error: impl Display) -> DatabaseError {
    DatabaseError::File(file.to_owned(), error.to_string())
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some((store, roots)) = &self.roots else {
            return Ok(ServerCertVerified::assertion());
        };
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let all = self.algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(&parsed, store, intermediates, now, all) {
            // A self-signed certificate is usually marked as a CA, which rustls rejects in a server's certificate after
            // it has checked the validity period. libpq accepts one that is itself a root.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if roots.iter().any(|root| root[..] == end_entity[..]) => {}
            result => result?,
        }
        if self.checks_name {
            verify_server_name(&parsed, server_name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
