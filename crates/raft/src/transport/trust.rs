//! Trust in a peer after the TLS handshake: its revocation, and the certificate errors of outbound connections.
//!
//! Errors of inbound connections are not recorded, because anyone who reaches the port can cause them.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, MutexGuard};
use std::task::Context;
use std::time::Duration;

use futures_util::future::{BoxFuture, MaybeDone, maybe_done};
use hikyaku_tasks::Mutex;
use rustls::AlertDescription as Alert;
use rustls::CertificateError;
use tokio::time::Instant;

/// How long an error is reported. While its cause lasts, the probe of each peer repeats it every second.
const ERROR_LIFETIME: Duration = Duration::from_secs(5);

/// Watches one TLS connection.
pub(super) struct Trust {
    revoked: MaybeDone<BoxFuture<'static, ()>>,
    /// For an outbound connection: where its errors are recorded, and the peer's address.
    outbound: Option<(Mismatches, String)>,
}

/// The recent certificate errors, by peer address. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Mismatches(Arc<Mutex<BTreeMap<String, (Instant, String)>>>);

impl Trust {
    pub(super) fn new(
        revoked: BoxFuture<'static, ()>,
        outbound: Option<(Mismatches, String)>,
    ) -> Self {
        Self {
            revoked: maybe_done(revoked),
            outbound,
        }
    }

    /// Fails once the peer's CA is no longer trusted, which also wakes the task.
    pub(super) fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if Pin::new(&mut self.revoked).poll(cx).is_pending() {
            return Ok(());
        }
        let reason = "the peer's CA is no longer trusted";
        Err(io::Error::new(io::ErrorKind::ConnectionAborted, reason))
    }

    /// In TLS 1.3, a client learns only from its first read that its certificate was rejected.
    pub(super) fn read_failed(&self, error: &io::Error) {
        if let Some((mismatches, address)) = &self.outbound {
            mismatches.record(address, error);
        }
    }
}

impl Mismatches {
    /// Records an error if a certificate caused it.
    pub(super) fn record(&self, address: &str, error: &io::Error) {
        if let Some(cause) = certificate_cause(error) {
            self.recent()
                .insert(address.to_owned(), (Instant::now(), cause));
        }
    }

    pub(super) fn describe(&self) -> Vec<String> {
        let recent = self.recent();
        recent
            .iter()
            .map(|(address, (_, cause))| format!("{address} {cause}"))
            .collect()
    }

    fn recent(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, String)>> {
        let mut errors = self.0.lock();
        errors.retain(|_, (at, _)| at.elapsed() < ERROR_LIFETIME);
        errors
    }
}

fn certificate_cause(error: &io::Error) -> Option<String> {
    match error.get_ref()?.downcast_ref::<rustls::Error>()? {
        // Two CAs with the same name cause a bad signature.
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => Some("has a certificate from an untrusted CA".to_owned()),
        rustls::Error::InvalidCertificate(cause) => {
            Some(format!("has an invalid certificate: {cause}"))
        }
        rustls::Error::AlertReceived(Alert::UnknownCA | Alert::DecryptError) => {
            Some("does not trust the CA of this process".to_owned())
        }
        rustls::Error::AlertReceived(
            alert @ (Alert::BadCertificate
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate),
        ) => Some(format!(
            "rejects the certificate of this process: {alert:?}"
        )),
        _ => None,
    }
}
