//! Name resolution through the system's resolver.
//!
//! A lookup blocks and cannot be cancelled, and tenants choose the names. So each runs on a detached thread, where it
//! holds up neither the runtime's blocking pool nor a shutdown, and concurrent requests for one name share a lookup.
//! A lookup can outlive its request, so its thread holds a slot of a separate budget.

use std::collections::HashMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::MutexGuard;
use std::thread;

use hikyaku_tasks::Mutex;
use tokio::sync::watch;

use crate::webhooks::budget::{Budget, Slot};
use crate::webhooks::claim::Claim;

/// Resolves host names, without a cache.
pub(super) struct Resolver {
    threads: Budget,
    /// The lookups by name; finished ones are removed when the next begins.
    lookups: Mutex<HashMap<String, Lookup>>,
}

/// The result of a lookup. The channel closes when it has finished.
type Lookup = watch::Receiver<Vec<IpAddr>>;

impl Resolver {
    pub(super) fn new(lookups_max: usize) -> Self {
        Self {
            threads: Budget::new(lookups_max, usize::MAX),
            lookups: Mutex::default(),
        }
    }

    /// The addresses of a name or an address literal; empty if the lookup fails. The caller limits the time.
    pub(super) async fn resolve(&self, claim: &Claim) -> Vec<IpAddr> {
        let host = claim.origin.host.as_str();
        if let Ok(address) = host.parse::<IpAddr>() {
            return vec![address];
        }
        let running = self.running().get(host).cloned();
        let mut lookup = match running {
            Some(lookup) => lookup,
            None => self.join_or_start(host, self.threads.acquire(claim.clone(), 0).await),
        };
        match lookup.changed().await {
            Ok(()) => lookup.borrow().clone(),
            Err(_) => Vec::new(),
        }
    }

    fn join_or_start(&self, host: &str, slot: Slot) -> Lookup {
        let mut lookups = self.running();
        let lookup = lookups.entry(host.to_owned());
        lookup.or_insert_with(|| start(host, slot)).clone()
    }

    fn running(&self) -> MutexGuard<'_, HashMap<String, Lookup>> {
        let mut lookups = self.lookups.lock();
        lookups.retain(|_, lookup| lookup.has_changed().is_ok());
        lookups
    }
}

fn start(host: &str, slot: Slot) -> Lookup {
    let (result, lookup) = watch::channel(Vec::new());
    let host = host.to_owned();
    let resolve = move || {
        if let Ok(found) = (host.as_str(), 0_u16).to_socket_addrs() {
            result.send_replace(found.map(|address| address.ip()).collect());
        }
        drop(slot);
    };
    let thread = thread::Builder::new().name("webhook-dns".to_owned());
    if let Err(error) = thread.spawn(resolve) {
        tracing::warn!(%error, "cannot start a DNS lookup");
    }
    lookup
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use hikyaku_metadata::TenantId;

    use super::{Claim, Resolver};
    use crate::webhooks::claim::Class;
    use crate::webhooks::endpoint::Endpoint;

    #[tokio::test(crate = "seeded")]
    async fn hanging_lookups_delay_only_their_tenant() {
        let claim = |tenant| Claim {
            tenant,
            weight: 1,
            origin: Endpoint::parse("http://localhost").unwrap().origin,
            class: Class::First,
        };
        let (noisy, quiet) = (claim(TenantId::DEFAULT), claim(TenantId::from_random(1)));
        let resolver = Resolver::new(16);
        let hanging: Vec<_> = (0..16)
            .filter_map(|_| resolver.threads.try_acquire(noisy.clone(), 0))
            .collect();
        let mut delayed = Box::pin(resolver.resolve(&noisy));
        assert!(delayed.as_mut().now_or_never().is_none());
        assert!(!resolver.resolve(&quiet).await.is_empty());
        assert_eq!(resolver.threads.usage()[&noisy.tenant].waiting, 1);
        drop(hanging);
        assert!(!delayed.await.is_empty());
    }
}
