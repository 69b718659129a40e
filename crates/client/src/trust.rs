//! The certificate authorities that a client trusts.
//!
//! A CA bundle from the AWS settings adds to the system's CAs, although it replaces them in the AWS SDKs: one environment
//! often serves both a cluster with a private CA and AWS, as when backing up to S3.

use hikyaku_net::tls::system_roots;
use hikyaku_net::{Endpoint, EndpointError};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::error::Error;
use std::path::{Path, PathBuf};

pub(crate) const BUNDLE_VARIABLE: &str = "AWS_CA_BUNDLE";
pub(crate) const BUNDLE_SETTING: &str = "ca_bundle";

/// The CAs that may have signed a server's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The system's.
    System,
    /// Only those in this PEM file.
    Only(PathBuf),
    /// The system's, and those in this PEM file.
    SystemAnd(PathBuf),
    /// Only those in a PEM file and in the bundle of the AWS settings.
    FileAndBundle {
        /// The PEM file.
        file: PathBuf,
        /// The bundle.
        bundle: PathBuf,
    },
}

impl Trust {
    /// Also trusts a CA file that was not chosen for this server. It replaces the system's CAs, but not a bundle.
    #[must_use]
    pub fn with_ambient_file(self, file: PathBuf) -> Self {
        match self {
            Self::System => Self::Only(file),
            Self::SystemAnd(bundle) => Self::FileAndBundle { file, bundle },
            chosen @ (Self::Only(_) | Self::FileAndBundle { .. }) => chosen,
        }
    }

    /// `ca_file`, or else the bundle.
    pub(crate) fn choose(ca_file: Option<&Path>, bundle: impl FnOnce() -> Option<String>) -> Self {
        match ca_file {
            Some(file) => Self::Only(file.to_owned()),
            None => bundle().map_or(Self::System, |file| Self::SystemAnd(file.into())),
        }
    }

    /// Reads a URL, and the certificates if it needs TLS.
    pub fn endpoint(&self, url: &str) -> Result<Endpoint, EndpointError> {
        match self {
            Self::System => Endpoint::parse(url, None),
            Self::Only(file) => Endpoint::parse(url, Some(file)),
            Self::SystemAnd(file) => Endpoint::with_roots(url, || {
                let mut roots = system_roots();
                roots.add_parsable_certificates(read_ca_bundle(file)?);
                Ok(roots)
            }),
            Self::FileAndBundle { file, bundle } => Endpoint::with_roots(url, || {
                let certificates = read_certificates(file).map_err(|error| {
                    EndpointError::Ca(file.display().to_string(), error.to_string())
                })?;
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates(certificates);
                roots.add_parsable_certificates(read_ca_bundle(bundle)?);
                Ok(roots)
            }),
        }
    }
}

/// Trusts only this file, or else the system, whatever the AWS settings say.
impl From<Option<&Path>> for Trust {
    fn from(ca_file: Option<&Path>) -> Self {
        Self::choose(ca_file, || None)
    }
}

/// The certificates in a PEM file from the AWS settings. Fails if there is none.
pub fn read_ca_bundle(file: &Path) -> Result<Vec<CertificateDer<'static>>, EndpointError> {
    read_certificates(file).map_err(|error| {
        let source = format!("{} ({BUNDLE_VARIABLE} or {BUNDLE_SETTING})", file.display());
        EndpointError::Ca(source, error.to_string())
    })
}

fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Box<dyn Error>> {
    let pem = hikyaku_text::read_pem(file)?;
    let mut certificates = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>()?;
    // Bundles often contain old certificates that cannot be parsed.
    certificates.retain(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok());
    if certificates.is_empty() {
        return Err("the file contains no valid certificates".into());
    }
    Ok(certificates)
}
