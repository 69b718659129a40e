//! An OpenID Connect issuer, behind the port through which nodes fetch its keys.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_cluster::IssuerClient;
use hikyaku_cluster_tests::web_identity::{SigningKey, key_set};
use hikyaku_metadata::IssuerRecord;

pub const ISSUER_URL: &str = "https://issuer.invalid";

const LATENCY: Duration = Duration::from_millis(150);

/// It is down until it publishes keys.
#[derive(Default)]
pub struct Issuer {
    key_set: Mutex<Option<String>>,
    fetches: AtomicUsize,
}

impl Issuer {
    pub fn publish(&self, keys: &[SigningKey]) {
        *self.key_set() = Some(key_set(keys));
    }

    pub fn stop(&self) {
        *self.key_set() = None;
    }

    /// The fetches of all nodes since the last call.
    pub fn take_fetches(&self) -> usize {
        self.fetches.swap(0, Ordering::Relaxed)
    }

    fn key_set(&self) -> MutexGuard<'_, Option<String>> {
        self.key_set.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl IssuerClient for Issuer {
    fn fetch_keys<'a>(&'a self, _: &'a IssuerRecord) -> BoxFuture<'a, Result<String, String>> {
        self.fetches.fetch_add(1, Ordering::Relaxed);
        let key_set = self.key_set().clone();
        Box::pin(async move {
            tokio::time::sleep(LATENCY).await;
            key_set.ok_or_else(|| "connection refused".to_owned())
        })
    }

    fn kubernetes_issuer_url(&self) -> BoxFuture<'_, Result<String, String>> {
        Box::pin(std::future::ready(Ok(ISSUER_URL.to_owned())))
    }
}
