//! Metrics of a certificate that follows changes of its files.

use hikyaku_net::Validity;
use hikyaku_net::tls::CREDENTIALS_METRIC;
use hikyaku_prometheus::write_family;
use hikyaku_tasks::Mutex;
use std::sync::MutexGuard;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The metrics of one certificate.
#[derive(Debug)]
pub(crate) struct CertificateMetrics {
    /// The beginning of the names of its metrics.
    prefix: &'static str,
    /// Whether the files hold another certificate, which was refused.
    refused: AtomicBool,
    refusals: AtomicU64,
    renewals: AtomicU64,
    /// The end of the validity of the certificate in use, in seconds since 1970; 0 if unknown.
    ends_at: AtomicU64,
    /// The digest of the peer credentials in use; `None` for other certificates.
    digest: Mutex<Option<String>>,
}

impl CertificateMetrics {
    /// Metrics of a certificate that has just been read.
    pub(crate) fn new(prefix: &'static str, validity: Option<Validity>) -> Self {
        let metrics = Self {
            prefix,
            refused: AtomicBool::new(false),
            refusals: AtomicU64::new(0),
            renewals: AtomicU64::new(0),
            ends_at: AtomicU64::new(0),
            digest: Mutex::default(),
        };
        metrics.in_use(validity);
        metrics
    }

    /// The certificate in the files is in use.
    pub(crate) fn in_use(&self, validity: Option<Validity>) {
        self.refused.store(false, Ordering::Relaxed);
        let ends_at = validity.map_or(0, |it| it.until.unix_seconds());
        self.ends_at.store(ends_at, Ordering::Relaxed);
    }

    /// The peer credentials with this digest are in use.
    pub(crate) fn set_digest(&self, digest: String) {
        *self.digest() = Some(digest);
    }

    fn digest(&self) -> MutexGuard<'_, Option<String>> {
        self.digest.lock()
    }

    /// A new certificate is in use.
    pub(crate) fn renewed(&self) {
        self.renewals.fetch_add(1, Ordering::Relaxed);
    }

    /// The certificate in the files was refused.
    pub(crate) fn refused(&self) {
        self.refused.store(true, Ordering::Relaxed);
        self.refusals.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether the certificate in the files was refused.
    pub(crate) fn is_refused(&self) -> bool {
        self.refused.load(Ordering::Relaxed)
    }

    /// Writes them to a page of metrics.
    pub(crate) fn write(&self, page: &mut String) {
        let refused = "Whether the certificate currently on disk was rejected and is not in use.";
        let ends_at = "Expiry time of the certificate in use, in seconds since the Unix epoch.";
        let (refusals, renewals) = (&self.refusals, &self.renewals);
        for (kind, name, help, value) in [
            ("gauge", "refused", refused, self.is_refused().into()),
            (
                "counter",
                "refusals_total",
                "Failed certificate reloads.",
                read(refusals),
            ),
            (
                "counter",
                "renewals_total",
                "Successful certificate reloads.",
                read(renewals),
            ),
            (
                "gauge",
                "ends_timestamp_seconds",
                ends_at,
                read(&self.ends_at),
            ),
        ] {
            let name = format!("{}_{name}", self.prefix);
            write_family(page, (kind, &name, help), [("", value)]);
        }
        if let Some(digest) = &*self.digest() {
            let help = "Identifies the peer certificate and the trusted CAs in use.";
            let labels = format!("sha256=\"{digest}\"");
            write_family(
                page,
                ("gauge", CREDENTIALS_METRIC, help),
                [(labels.as_str(), 1_u64)],
            );
        }
    }
}

fn read(number: &AtomicU64) -> u64 {
    number.load(Ordering::Relaxed)
}
