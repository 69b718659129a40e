//! Where the service is, and how its bytes get there: TCP, or TLS over it.

use std::error::Error;
use std::io;
use std::path::Path;
use std::sync::Arc;

use http::Uri;
use http::uri::Scheme;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::TlsConnector;

use crate::connection::Stream;
use crate::tcp;
use crate::tls::{client_config, system_roots};

/// Why an endpoint cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// Not a URL of a service. What precedes an `@` is masked.
    #[error(
        "{0:?} is not a valid endpoint: expected http://HOST:PORT or https://HOST:PORT without a path"
    )]
    Url(String),
    /// The file of `--ca` is of no use.
    #[error("cannot read CA certificates from {0}: {1}")]
    Ca(String, String),
    /// Nothing to check certificates against.
    #[error("no system CA certificates found ({0}); pass a CA file with --ca")]
    NoRoots(String),
}

/// A service's address.
#[derive(Clone)]
pub struct Endpoint {
    host: String,
    port: u16,
    /// As in the `Host` header: the port is left out where it is the scheme's own.
    authority: String,
    tls: Option<(TlsConnector, ServerName<'static>)>,
}

impl Endpoint {
    /// Reads a URL. `ca` is a file of certificates to trust instead of the system's.
    pub fn parse(url: &str, ca: Option<&Path>) -> Result<Self, EndpointError> {
        Self::with_roots(url, || roots(ca))
    }

    /// Reads a URL, and calls `roots` for the certificates to trust if it needs TLS.
    pub fn with_roots(
        url: &str,
        roots: impl FnOnce() -> Result<RootCertStore, EndpointError>,
    ) -> Result<Self, EndpointError> {
        if let Some((_, rest)) = url.rsplit_once('@') {
            return Err(EndpointError::Url(format!("****@{rest}")));
        }
        let invalid = || EndpointError::Url(url.to_owned());
        let uri: Uri = url.parse().map_err(|_| invalid())?;
        let is_tls = match uri.scheme() {
            Some(scheme) if *scheme == Scheme::HTTP => false,
            Some(scheme) if *scheme == Scheme::HTTPS => true,
            _ => return Err(invalid()),
        };
        let host = uri.host().filter(|host| !host.is_empty());
        let host = host.ok_or_else(invalid)?;
        let own_port = if is_tls { 443 } else { 80 };
        let port = uri.port_u16().unwrap_or(own_port);
        let with_port = format!("{host}:{port}");
        // Refuses an invalid port, which the URI's parts do not show.
        let given = uri.authority().map_or("", |authority| authority.as_str());
        let is_plain = given == host || given == with_port;
        if !is_plain || uri.path() != "/" || uri.query().is_some() {
            return Err(invalid());
        }
        let authority = if port == own_port {
            host.to_owned()
        } else {
            with_port
        };
        let host = host
            .trim_start_matches('[')
            .trim_end_matches(']')
            .to_owned();
        let tls = if is_tls {
            let name = ServerName::try_from(host.clone()).map_err(|_| invalid())?;
            Some((Arc::new(client_config(roots()?)).into(), name))
        } else {
            None
        };
        Ok(Self {
            host,
            port,
            authority,
            tls,
        })
    }

    /// The `Host` header.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Opens a connection.
    pub async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        let stream = tcp::connect((self.host.as_str(), self.port)).await?;
        match &self.tls {
            None => Ok(Box::new(stream)),
            Some((connector, name)) => Ok(Box::new(connector.connect(name.clone(), stream).await?)),
        }
    }
}

fn roots(ca: Option<&Path>) -> Result<RootCertStore, EndpointError> {
    let Some(file) = ca else {
        let roots = system_roots();
        if roots.is_empty() {
            let errors = rustls_native_certs::load_native_certs().errors;
            return Err(EndpointError::NoRoots(format!("{errors:?}")));
        }
        return Ok(roots);
    };
    read_roots(file)
        .map_err(|error| EndpointError::Ca(file.display().to_string(), error.to_string()))
}

fn read_roots(file: &Path) -> Result<RootCertStore, Box<dyn Error>> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&hikyaku_text::read_pem(file)?) {
        roots.add(certificate?)?;
    }
    if roots.is_empty() {
        return Err("the file contains no certificates".into());
    }
    Ok(roots)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_header_leaves_out_the_scheme_s_own_port() {
        for (url, authority) in [
            ("http://127.0.0.1:9324", "127.0.0.1:9324"),
            ("http://localhost", "localhost"),
            ("http://localhost:80/", "localhost"),
            ("http://localhost:443", "localhost:443"),
            ("http://[::1]:9324", "[::1]:9324"),
        ] {
            assert_eq!(Endpoint::parse(url, None).unwrap().authority(), authority);
        }
        let endpoint = Endpoint::parse("http://[::1]:9324", None).unwrap();
        assert_eq!((endpoint.host.as_str(), endpoint.port), ("::1", 9324));
    }

    #[test]
    fn refuses_what_is_not_an_endpoint() {
        for url in [
            "",
            "localhost:9324",
            "127.0.0.1:9324",
            "ftp://localhost",
            "http://",
            "http://localhost/queue",
            "http://localhost/?x=1",
            "http://localhost:99999",
        ] {
            let refused = Endpoint::parse(url, None).err();
            assert_eq!(refused, Some(EndpointError::Url(url.to_owned())));
        }
    }

    #[test]
    fn credentials_are_rejected_and_not_shown() {
        for url in [
            "http://user:password@localhost",
            "user:pass@word@localhost",
            "http://user:1#password@localhost",
        ] {
            let masked = EndpointError::Url("****@localhost".to_owned());
            assert_eq!(Endpoint::parse(url, None).err(), Some(masked));
        }
    }

    #[test]
    fn a_file_without_certificates_is_refused() {
        let none = Path::new("/dev/null");
        let refused = Endpoint::parse("https://localhost", Some(none)).err();
        assert!(
            matches!(refused, Some(EndpointError::Ca(..))),
            "{refused:?}"
        );
    }
}
