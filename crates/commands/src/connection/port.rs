//! Why a connection to a port fails, in words that say what to do.

use hikyaku_net::tcp;
use rustls::{AlertDescription, CertificateError, Error as TlsError};
use std::error::Error;
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// How long a port may take to show what it speaks.
const PROBE_LIMIT: Duration = Duration::from_secs(5);

/// What is read of an answer, in bytes.
const ANSWER_BYTES: u64 = 16 << 10;

/// The type of a TLS record with an alert, which is the answer to what is no TLS.
const TLS_ALERT: u8 = 21;

/// What a port speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1, without TLS.
    Http,
    /// TLS.
    Tls,
    /// Something else, or nothing.
    Other,
}

/// An answer to a plain HTTP request.
#[derive(Debug)]
pub struct Answer {
    /// The status.
    pub status: u16,
    /// The text.
    pub body: String,
}

/// Finds out what a port speaks by its answer to a plain request.
pub async fn protocol(address: &str) -> Protocol {
    match ask(address, "/livez").await.as_deref() {
        Ok(answer) if answer.starts_with(b"HTTP/") => Protocol::Http,
        Ok([TLS_ALERT, 3, ..]) => Protocol::Tls,
        Ok(_) | Err(_) => Protocol::Other,
    }
}

/// Reads a page of a port without TLS.
pub async fn get(address: &str, path: &str) -> io::Result<Answer> {
    let answer = ask(address, path).await?;
    let answer = String::from_utf8_lossy(&answer);
    let no_http = || io::Error::other("the response is not HTTP");
    let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(no_http)?;
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok());
    Ok(Answer {
        status: status.ok_or_else(no_http)?,
        body: body.to_owned(),
    })
}

/// The first bytes of the answer to a plain request.
async fn ask(address: &str, path: &str) -> io::Result<Vec<u8>> {
    let ask = async {
        let mut stream = tcp::connect(address).await?;
        let request = format!("GET {path} HTTP/1.0\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = Vec::new();
        let read = stream.take(ANSWER_BYTES).read_to_end(&mut answer).await;
        // An answer may end with a reset connection.
        match read {
            Err(error) if answer.is_empty() => Err(error),
            Ok(_) | Err(_) => Ok(answer),
        }
    };
    tokio::time::timeout(PROBE_LIMIT, ask)
        .await
        .unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
}

/// The cause of a failed connection and what to do about it. `authorities` names the flag or setting with the certificates
/// that are trusted.
pub fn connection_fault(error: &(dyn Error + 'static), authorities: &str) -> String {
    if let Some(error) = find::<TlsError>(error) {
        return tls_fault(error, authorities);
    }
    match find::<io::Error>(error).map(io::Error::kind) {
        Some(ErrorKind::ConnectionRefused) => {
            "connection refused: start the node, or check the address".to_owned()
        }
        Some(ErrorKind::TimedOut) => {
            "connection timed out: check that the host is up and that no firewall blocks the port"
                .to_owned()
        }
        _ => root(error).to_string(),
    }
}

fn tls_fault(error: &TlsError, authorities: &str) -> String {
    let TlsError::InvalidCertificate(certificate) = error else {
        return match error {
            TlsError::AlertReceived(
                AlertDescription::CertificateRequired | AlertDescription::BadCertificate,
            ) => "the server requires a client certificate, so this may be the peer port (cluster.peer_listen): use \
                the admin port (admin.listen)"
                .to_owned(),
            TlsError::InvalidMessage(_) => {
                format!("the server does not use TLS: omit {authorities}")
            }
            other => other.to_string(),
        };
    };
    match certificate {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the server certificate has expired: renew it, or check this machine's clock".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the server certificate is not valid yet: check this machine's clock, or reissue the certificate".to_owned()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "the server certificate is not valid for this host name: use a name that it lists, or reissue it with \
             this one"
                .to_owned()
        }
        // Two authorities may have the same name.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => format!(
            "the server certificate is signed by an unknown CA: pass the CA certificate with {authorities}"
        ),
        other => format!("the server certificate is invalid: {other}"),
    }
}

/// The first error of a type in the chain.
fn find<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    let mut next = Some(error);
    while let Some(error) = next {
        // What an I/O error wraps is nearer to the cause than the error itself.
        let wrapped = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        if let Some(found) = wrapped.and_then(|it| find(it)) {
            return Some(found);
        }
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        next = error.source();
    }
    None
}

fn root<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let mut root = error;
    while let Some(source) = root.source() {
        root = source;
    }
    root
}

#[cfg(test)]
mod tests {
    use super::connection_fault;
    use rustls::{CertificateError, Error};
    use std::io;

    #[test]
    fn the_cause_is_found_below_errors_that_wrap_it() {
        let certificate = Error::InvalidCertificate(CertificateError::Expired);
        let error = io::Error::other(io::Error::other(certificate));
        let fault = connection_fault(&error, "--ca-file");
        assert!(
            fault.starts_with("the server certificate has expired"),
            "{fault}"
        );
        let error = io::Error::other(io::Error::from(io::ErrorKind::ConnectionRefused));
        let fault = connection_fault(&error, "--ca-file");
        assert!(fault.starts_with("connection refused"), "{fault}");
        let error = io::Error::other("out of luck");
        assert_eq!(connection_fault(&error, "--ca-file"), "out of luck");
    }
}
