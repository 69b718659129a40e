//! Limits on open connections, in total and from one address, and their fair shares among tenants.
//!
//! A connection belongs to the tenant that last authenticated on it. At a limit, a new connection evicts one of the
//! tenant that has the most for its weight. The evicted connection completes its request, ends a long poll early, and
//! closes. If none can be evicted, the new connection is closed without a response, which would cost more.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock};

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::rejection_delays::{RejectionDelay, RejectionDelays};
use crate::config::GatewayLimits;

/// The length of an IPv6 network that counts as one client, which can choose the rest of its address itself.
const IPV6_NETWORK_BITS: u32 = 64;

/// Evicted connections that may still be open, in addition to the limits. Each takes a file descriptor.
const CLOSING_MAX: usize = 64;

/// The part of a limit that the tenant with the most connections cannot fill with long polls: one in so many.
const RESERVE_PART: usize = 16;

/// How many of a tenant's oldest connections are searched for one that can close at once.
const CANDIDATES_MAX: usize = 256;

/// The open connections, and their limits.
pub(crate) struct ConnectionLimits {
    total_max: usize,
    per_address_max: usize,
    open: Mutex<Open>,
    rejection_delays: RejectionDelays,
}

#[derive(Default)]
struct Open {
    all: Group,
    /// By address; an address without connections has no entry.
    by_client: HashMap<ClientAddress, Group>,
    /// Evicted connections that are still open. They are in no group.
    closing: usize,
    evictions: u64,
    next_id: u64,
}

/// The connections that count towards one limit.
#[derive(Default)]
struct Group {
    count: usize,
    /// Oldest first. Unauthenticated connections are under [`TenantId::NONE`].
    by_tenant: BTreeMap<TenantId, BTreeMap<u64, Arc<Connection>>>,
}

struct Connection {
    id: u64,
    client: ClientAddress,
    /// Whether it has a request in progress other than a long poll.
    is_busy: AtomicBool,
    /// Changed only under the lock of [`Open`].
    is_evicted: AtomicBool,
    close: watch::Sender<bool>,
}

/// An IPv4 address, or an IPv6 network, that counts as one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ClientAddress(IpAddr);

/// The limit that a connection would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TooManyConnections {
    /// The limit of all connections.
    Total,
    /// The limit of one address.
    PerAddress,
}

/// An open connection, counted until this is dropped.
pub(crate) struct CountedConnection {
    limits: Arc<ConnectionLimits>,
    connection: Arc<Connection>,
    /// Locked only by the connection's own task, so never contended.
    tenant: Mutex<TenantId>,
    /// Once it is set, the connection is in no group.
    rejection_delay: OnceLock<RejectionDelay>,
}

impl ConnectionLimits {
    /// Limits without open connections.
    pub(crate) fn new(limits: &GatewayLimits) -> Self {
        Self {
            total_max: limits.connections,
            per_address_max: limits.connections_per_address,
            open: Mutex::default(),
            rejection_delays: RejectionDelays::new(limits),
        }
    }

    /// Counts a new connection. At a limit it evicts another one, or fails.
    pub(crate) fn admit(
        self: &Arc<Self>,
        address: IpAddr,
        weight_of: impl Fn(TenantId) -> u32,
    ) -> Result<CountedConnection, TooManyConnections> {
        let client = ClientAddress::of(address);
        let mut open = self.open();
        let full = match open.by_client.get(&client) {
            Some(group) if group.count >= self.per_address_max => {
                Some((group, TooManyConnections::PerAddress))
            }
            _ if open.all.count >= self.total_max => Some((&open.all, TooManyConnections::Total)),
            _ => None,
        };
        if let Some((group, too_many)) = full {
            if open.closing >= CLOSING_MAX {
                return Err(too_many);
            }
            let (tenant, evicted) = group.choose_eviction(weight_of).ok_or(too_many)?;
            open.evict(tenant, &evicted);
        }
        open.next_id += 1;
        let connection = Arc::new(Connection {
            id: open.next_id,
            client,
            is_busy: AtomicBool::new(false),
            is_evicted: AtomicBool::new(false),
            close: watch::Sender::new(false),
        });
        open.insert(TenantId::NONE, &connection);
        Ok(CountedConnection {
            limits: Arc::clone(self),
            connection,
            tenant: Mutex::new(TenantId::NONE),
            rejection_delay: OnceLock::new(),
        })
    }

    /// The number of open connections.
    pub(crate) fn count(&self) -> usize {
        let open = self.open();
        open.all.count + open.closing
    }

    /// The number of a tenant's open connections.
    pub(crate) fn of_tenant(&self, tenant: TenantId) -> usize {
        self.open().all.of_tenant(tenant)
    }

    /// The tenants that have open connections, with their number, by id.
    pub(crate) fn by_tenant(&self) -> Vec<(TenantId, usize)> {
        let open = self.open();
        let tenants = open.all.tenants();
        tenants.map(|(tenant, all)| (tenant, all.len())).collect()
    }

    /// The number of connections that were evicted.
    pub(crate) fn evictions(&self) -> u64 {
        self.open().evictions
    }

    /// Whether evicted connections need time to close before more are accepted.
    pub(crate) fn has_eviction_backlog(&self) -> bool {
        self.open().closing >= CLOSING_MAX
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock()
    }
}

impl Open {
    fn insert(&mut self, tenant: TenantId, connection: &Arc<Connection>) {
        self.all.insert(tenant, connection);
        let of_client = self.by_client.entry(connection.client).or_default();
        of_client.insert(tenant, connection);
    }

    fn remove(&mut self, tenant: TenantId, connection: &Connection) {
        self.all.remove(tenant, connection);
        let of_client = self.by_client.get_mut(&connection.client);
        let of_client = of_client.expect("an open connection is counted");
        of_client.remove(tenant, connection);
        if of_client.count == 0 {
            self.by_client.remove(&connection.client);
        }
    }

    fn evict(&mut self, tenant: TenantId, connection: &Connection) {
        self.remove(tenant, connection);
        self.closing += 1;
        self.evictions += 1;
        connection.is_evicted.store(true, Ordering::Relaxed);
        connection.close.send_replace(true);
    }
}

impl Group {
    fn insert(&mut self, tenant: TenantId, connection: &Arc<Connection>) {
        let of_tenant = self.by_tenant.entry(tenant).or_default();
        of_tenant.insert(connection.id, Arc::clone(connection));
        self.count += 1;
    }

    fn remove(&mut self, tenant: TenantId, connection: &Connection) {
        let of_tenant = self.by_tenant.get_mut(&tenant);
        let of_tenant = of_tenant.expect("an open connection is counted");
        of_tenant.remove(&connection.id);
        if of_tenant.is_empty() {
            self.by_tenant.remove(&tenant);
        }
        self.count -= 1;
    }

    fn of_tenant(&self, tenant: TenantId) -> usize {
        self.by_tenant.get(&tenant).map_or(0, BTreeMap::len)
    }

    fn tenants(&self) -> impl Iterator<Item = (TenantId, &BTreeMap<u64, Arc<Connection>>)> {
        let tenants = self.by_tenant.range(..TenantId::NONE);
        tenants.map(|(tenant, connections)| (*tenant, connections))
    }

    /// A tenant keeps its last connection, and as many as there are unauthenticated ones, so that clients without
    /// credentials cannot evict them all.
    fn kept(&self) -> usize {
        self.of_tenant(TenantId::NONE).max(1)
    }

    /// Whether a tenant has more connections for its weight than any other. Weights are at least 1, so those of
    /// tenants with few connections are not looked up.
    fn has_most(&self, tenant: TenantId, weight_of: impl Fn(TenantId) -> u32) -> bool {
        let (own, weight) = (self.of_tenant(tenant), weight_of(tenant) as usize);
        let has_fewer = |(other, connections): (TenantId, &BTreeMap<_, _>)| {
            let scaled = connections.len() * weight;
            other == tenant || scaled < own || scaled < own * weight_of(other) as usize
        };
        own > self.kept() && self.tenants().all(has_fewer)
    }

    /// A connection of the tenant that has the most for its weight.
    fn choose_eviction(
        &self,
        weight_of: impl Fn(TenantId) -> u32,
    ) -> Option<(TenantId, Arc<Connection>)> {
        let kept = self.kept();
        let (mut chosen, mut most, mut its_weight) = (None, 0, 1);
        for (tenant, connections) in self.tenants().filter(|(_, all)| all.len() > kept) {
            let (count, weight) = (connections.len() as u64, u64::from(weight_of(tenant)));
            if count * its_weight > most * weight {
                (chosen, most, its_weight) = (Some((tenant, connections)), count, weight);
            }
        }
        let (tenant, connections) = chosen?;
        let mut candidates = connections.values().take(CANDIDATES_MAX);
        let unused = candidates.find(|it| !it.is_busy.load(Ordering::Relaxed));
        let connection = unused.or_else(|| connections.values().next())?;
        Some((tenant, Arc::clone(connection)))
    }
}

impl CountedConnection {
    /// Whether more than three quarters of a limit that this connection counts towards are in use.
    pub(crate) fn is_near_limit(&self) -> bool {
        let open = self.limits.open();
        let is_near = |group: &Group, max: usize| group.count > max / 4 * 3;
        let of_client = open.by_client.get(&self.connection.client);
        is_near(&open.all, self.limits.total_max)
            || of_client.is_some_and(|group| is_near(group, self.limits.per_address_max))
    }

    /// Whether the reserve of a limit is in use, and this connection's tenant has the most for its weight.
    pub(crate) fn is_in_reserve(&self, weight_of: impl Fn(TenantId) -> u32) -> bool {
        let (tenant, limits) = (self.tenant(), &self.limits);
        let open = limits.open();
        let is_largest = |group: &Group, max: usize| {
            group.count > max - max / RESERVE_PART && group.has_most(tenant, &weight_of)
        };
        let of_client = open.by_client.get(&self.connection.client);
        is_largest(&open.all, limits.total_max)
            || of_client.is_some_and(|group| is_largest(group, limits.per_address_max))
    }

    /// The tenant that last authenticated on this connection, or [`TenantId::NONE`].
    pub(crate) fn tenant(&self) -> TenantId {
        *self.tenant.lock()
    }

    /// Counts this connection as that of a tenant that has authenticated on it.
    pub(crate) fn attribute_to(&self, tenant: TenantId) {
        let mut current = self.tenant.lock();
        if *current == tenant {
            return;
        }
        let mut open = self.limits.open();
        if self.is_in_groups() {
            open.remove(*current, &self.connection);
            open.insert(tenant, &self.connection);
        }
        *current = tenant;
    }

    /// Notes whether a request other than a long poll is in progress. Busy connections are evicted last.
    pub(crate) fn set_busy(&self, is_busy: bool) {
        self.connection.is_busy.store(is_busy, Ordering::Relaxed);
    }

    /// Whether this connection has to make room for another.
    pub(crate) fn is_evicted(&self) -> bool {
        self.connection.is_evicted.load(Ordering::Relaxed)
    }

    /// Asks the connection to close after its current request.
    pub(crate) fn close(&self) {
        self.connection.close.send_replace(true);
    }

    /// Closes a tenant's excess connection after its current request. The response may have to wait until
    /// [`Self::rejection_time`].
    pub(crate) fn reject(&self, tenant: TenantId) {
        self.close();
        let Some(delay) = self.limits.rejection_delays.schedule(tenant) else {
            return;
        };
        let counted_tenant = self.tenant();
        let mut open = self.limits.open();
        if self.is_in_groups() {
            open.remove(counted_tenant, &self.connection);
            self.rejection_delay.get_or_init(|| delay);
        }
    }

    /// When the response of a rejected connection is due, if it is delayed.
    pub(crate) fn rejection_time(&self) -> Option<Instant> {
        self.rejection_delay.get().map(|delay| delay.until)
    }

    fn is_in_groups(&self) -> bool {
        !self.is_evicted() && self.rejection_delay.get().is_none()
    }

    /// Becomes true when the connection is evicted or asked to close.
    pub(crate) fn closing(&self) -> watch::Receiver<bool> {
        self.connection.close.subscribe()
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        let tenant = self.tenant();
        let mut open = self.limits.open();
        if self.is_evicted() {
            open.closing -= 1;
        } else if self.is_in_groups() {
            open.remove(tenant, &self.connection);
        }
    }
}

impl ClientAddress {
    pub(super) fn of(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V6(address) => {
                let network = address.to_bits() & (u128::MAX << (128 - IPV6_NETWORK_BITS));
                Self(Ipv6Addr::from_bits(network).into())
            }
            address @ IpAddr::V4(_) => Self(address),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{CLOSING_MAX, ConnectionLimits, CountedConnection, TenantId, TooManyConnections};
    use crate::config::GatewayLimits;

    fn connections(total_max: usize, per_address_max: usize) -> Arc<ConnectionLimits> {
        Arc::new(ConnectionLimits::new(&GatewayLimits {
            connections: total_max,
            connections_per_address: per_address_max,
            ..GatewayLimits::default()
        }))
    }

    #[test]
    fn one_address_leaves_room_for_others() {
        let connections = connections(3, 2);
        let admit = |address: &str| connections.admit(address.parse().unwrap(), |_| 1);
        let first = admit("10.0.0.1").ok().unwrap();
        let _second = admit("10.0.0.1").ok().unwrap();
        assert_eq!(
            admit("10.0.0.1").err(),
            Some(TooManyConnections::PerAddress)
        );
        let _other = admit("10.0.0.2").ok().unwrap();
        assert_eq!(admit("10.0.0.3").err(), Some(TooManyConnections::Total));
        assert_eq!(connections.count(), 3);
        drop(first);
        assert!(admit("10.0.0.1").is_ok());
    }

    #[test]
    fn all_forms_of_one_address_count_as_one_client() {
        for (one, same, other) in [
            ("10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2"),
            (
                "2001:db8::1",
                "2001:db8::ffff:ffff:ffff:ffff",
                "2001:db8:0:1::1",
            ),
        ] {
            let connections = connections(9, 1);
            let admit = |address: &str| connections.admit(address.parse().unwrap(), |_| 1);
            let _one = admit(one).ok().unwrap();
            assert_eq!(
                admit(same).err(),
                Some(TooManyConnections::PerAddress),
                "{same}"
            );
            let other = admit(other);
            assert!(other.is_ok());
        }
    }

    #[test]
    fn closed_connections_leave_no_entry() {
        let connections = connections(9, 9);
        for last in 0..9 {
            let address = std::net::Ipv4Addr::new(10, 0, 0, last);
            drop(connections.admit(address.into(), |_| 1));
        }
        let open = connections.open();
        assert!(open.all.count == 0 && open.all.by_tenant.is_empty() && open.by_client.is_empty());
    }

    fn tenant(number: u8) -> TenantId {
        TenantId::parse(&format!("{number:012}")).unwrap()
    }

    /// A tenant's weight is its number.
    fn admit(limits: &Arc<ConnectionLimits>) -> Result<CountedConnection, TooManyConnections> {
        let weight_of = |id: TenantId| id.to_string().parse().unwrap();
        limits.admit([10, 0, 0, 1].into(), weight_of)
    }

    fn open(limits: &Arc<ConnectionLimits>, number: u8, count: usize) -> Vec<CountedConnection> {
        let opened = (0..count).map(|_| admit(limits).unwrap());
        opened
            .inspect(|it| it.attribute_to(tenant(number)))
            .collect()
    }

    #[test]
    fn a_connection_counts_for_the_tenant_that_last_authenticated() {
        let limits = connections(9, 9);
        let _unauthenticated = admit(&limits).unwrap();
        let opened = open(&limits, 1, 3);
        opened[0].attribute_to(tenant(2));
        assert_eq!(limits.by_tenant(), [(tenant(1), 2), (tenant(2), 1)]);
        assert_eq!(limits.of_tenant(tenant(1)), 2);
        drop(opened);
        assert_eq!(limits.by_tenant(), []);
    }

    #[test]
    fn evicts_an_unused_connection_of_the_tenant_with_the_most_for_its_weight() {
        for limits in [connections(8, 99), connections(99, 8)] {
            let (light, _heavy) = (open(&limits, 1, 3), open(&limits, 3, 5));
            light[0].set_busy(true);
            let _new = admit(&limits).unwrap();
            let evicted: Vec<bool> = light.iter().map(|it| *it.closing().borrow()).collect();
            assert_eq!(evicted, [false, true, false]);
            assert_eq!((limits.count(), limits.evictions()), (9, 1));
            light[1].attribute_to(tenant(3));
            drop(light);
            assert_eq!(limits.by_tenant(), [(tenant(3), 5)]);
            assert_eq!(limits.count(), 6);
        }
    }

    #[test]
    fn a_long_poll_near_the_limit_does_not_look_up_every_tenants_weight() {
        let limits = connections(400, 999);
        let small: Vec<_> = (1..=100).flat_map(|it| open(&limits, it, 2)).collect();
        let large = open(&limits, 101, 190);
        for (connection, is_in_reserve) in [(&small[0], false), (&large[0], true)] {
            let lookups = std::cell::Cell::new(0);
            let weight_of = |_| {
                lookups.set(lookups.get() + 1);
                1
            };
            assert_eq!(connection.is_in_reserve(weight_of), is_in_reserve);
            assert!(lookups.get() <= 2, "{}", lookups.get());
        }
    }

    #[test]
    fn unauthenticated_connections_evict_at_most_half_of_a_tenants() {
        let limits = connections(8, 99);
        let _held = open(&limits, 1, 8);
        let admitted: Vec<_> = (0..8).filter_map(|_| admit(&limits).ok()).collect();
        assert_eq!((admitted.len(), limits.of_tenant(tenant(1))), (4, 4));
    }

    #[test]
    fn evicted_connections_that_stay_open_are_bounded() {
        let limits = connections(8, 99);
        let mut held = open(&limits, 1, 8 + CLOSING_MAX);
        assert_eq!(admit(&limits).err(), Some(TooManyConnections::Total));
        held.remove(0);
        assert!(admit(&limits).is_ok());
    }
}
