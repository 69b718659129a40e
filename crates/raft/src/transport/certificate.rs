//! The certificate of a node, and the names that it is for.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;

/// The certificate that the far end of a connection has proved to hold the key of.
#[derive(Clone, Debug)]
pub struct PeerCertificate(pub CertificateDer<'static>);

impl PeerCertificate {
    /// Whether it names `name` (a DNS name or an IP address) among its subjects.
    pub fn is_for(&self, name: &str) -> bool {
        let Ok(name) = ServerName::try_from(name) else {
            return false;
        };
        ParsedCertificate::try_from(&self.0)
            .is_ok_and(|certificate| verify_server_name(&certificate, &name).is_ok())
    }
}

/// The part of `host:port` that the certificate of the node there names; `None` without a port.
pub fn certificate_name(address: &str) -> Option<&str> {
    let (host, _) = address.rsplit_once(':')?;
    let unbracketed = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    Some(unbracketed.unwrap_or(host))
}

/// A node showed another's certificate.
#[derive(Debug, thiserror::Error)]
#[error("the certificate is not valid for {name}, the name of node {node:016x}")]
pub struct WrongCertificate {
    pub(super) node: u64,
    pub(super) name: String,
}
