//! Limits on open connections: in total and from one address.
//!
//! A connection beyond either limit is closed as soon as it is accepted, without an answer, which would cost more.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::config::GatewayLimits;

/// The length of an IPv6 network that counts as one client, which can choose the rest of its address itself.
const IPV6_NETWORK_BITS: u32 = 64;

/// The counts of open connections, and their limits.
pub(crate) struct ConnectionLimits {
    total_max: usize,
    per_address_max: usize,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    all: usize,
    /// By address; an address without connections has no entry.
    by_client: HashMap<ClientAddress, usize>,
}

/// An IPv4 address, or an IPv6 network, that counts as one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ClientAddress(IpAddr);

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
    connections: Arc<ConnectionLimits>,
    client: ClientAddress,
}

impl ConnectionLimits {
    /// Limits without open connections.
    pub(crate) fn new(limits: &GatewayLimits) -> Self {
        Self {
            total_max: limits.connections,
            per_address_max: limits.connections_per_address,
            open: Mutex::default(),
        }
    }

    /// Counts a new connection, unless it exceeds a limit.
    pub(crate) fn admit(
        self: &Arc<Self>,
        address: IpAddr,
    ) -> Result<CountedConnection, TooManyConnections> {
        let client = ClientAddress::of(address);
        let mut open = self.open();
        if open.all >= self.total_max {
            return Err(TooManyConnections::Total);
        }
        let count = open.by_client.get(&client).copied().unwrap_or_default();
        if count >= self.per_address_max {
            return Err(TooManyConnections::PerAddress);
        }
        open.by_client.insert(client, count + 1);
        open.all += 1;
        Ok(CountedConnection {
            connections: Arc::clone(self),
            client,
        })
    }

    /// The number of open connections.
    pub(crate) fn count(&self) -> usize {
        self.open().all
    }

    // A panic cannot leave the counts half changed, so a poisoned lock is used as it is.
    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CountedConnection {
    /// Whether more than three quarters of a limit that this connection counts towards are in use.
    pub(crate) fn is_near_limit(&self) -> bool {
        let limits = &self.connections;
        let open = limits.open();
        let is_near = |count: usize, max: usize| count > max / 4 * 3;
        is_near(open.all, limits.total_max)
            || is_near(open.by_client[&self.client], limits.per_address_max)
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        let mut open = self.connections.open();
        open.all -= 1;
        let count = open.by_client.get_mut(&self.client);
        let count = count.expect("an open connection is counted");
        *count -= 1;
        if *count == 0 {
            open.by_client.remove(&self.client);
        }
    }
}

impl ClientAddress {
    fn of(address: IpAddr) -> Self {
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

    use super::{ConnectionLimits, TooManyConnections};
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
        let admit = |address: &str| connections.admit(address.parse().unwrap());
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
            let admit = |address: &str| connections.admit(address.parse().unwrap());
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
            drop(connections.admit(address.into()));
        }
        let open = connections.open();
        assert!(open.all == 0 && open.by_client.is_empty());
    }
}
