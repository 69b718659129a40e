//! Name resolution through the system's resolver.
//!
//! A lookup blocks and cannot be cancelled, and tenants choose the names. So each runs on a detached thread, where it
//! holds up neither the runtime's blocking pool nor a shutdown, and concurrent requests for one name share a lookup.

use std::collections::HashMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// Resolves host names, without a cache.
pub(super) struct Resolver {
    threads: Arc<Semaphore>,
    /// The lookups by name; finished ones are removed when the next begins.
    lookups: Mutex<HashMap<String, Lookup>>,
}

/// The result of a lookup. The channel closes when it has finished.
type Lookup = watch::Receiver<Vec<IpAddr>>;

/// The most names that are resolved at once; each takes a thread and a socket.
const MAX_LOOKUPS: usize = 256;

impl Resolver {
    pub(super) fn new() -> Self {
        Self {
            threads: Arc::new(Semaphore::new(MAX_LOOKUPS)),
            lookups: Mutex::default(),
        }
    }

    /// The addresses of a name or an address literal; empty if the lookup fails. The caller limits the time.
    pub(super) async fn resolve(&self, host: &str) -> Vec<IpAddr> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return vec![address];
        }
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let mut lookup = self.join_or_start(host, permit.expect("the semaphore is never closed"));
        match lookup.changed().await {
            Ok(()) => lookup.borrow().clone(),
            Err(_) => Vec::new(),
        }
    }

    fn join_or_start(&self, host: &str, permit: OwnedSemaphorePermit) -> Lookup {
        let mut lookups = self.lookups.lock().unwrap_or_else(PoisonError::into_inner);
        lookups.retain(|_, lookup| lookup.has_changed().is_ok());
        let lookup = lookups.entry(host.to_owned());
        lookup.or_insert_with(|| start(host, permit)).clone()
    }
}

fn start(host: &str, permit: OwnedSemaphorePermit) -> Lookup {
    let (result, lookup) = watch::channel(Vec::new());
    let host = host.to_owned();
    let resolve = move || {
        if let Ok(found) = (host.as_str(), 0_u16).to_socket_addrs() {
            result.send_replace(found.map(|address| address.ip()).collect());
        }
        drop(permit);
    };
    let thread = thread::Builder::new().name("webhook-dns".to_owned());
    if let Err(error) = thread.spawn(resolve) {
        tracing::warn!(%error, "cannot start a DNS lookup");
    }
    lookup
}
