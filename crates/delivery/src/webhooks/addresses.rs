//! The addresses that HTTP subscriptions may connect to.
//!
//! Tenants choose the URLs, so only public unicast addresses are allowed unless the operator lists a network.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hikyaku_aws::network::Network;

/// The IPv4 networks that are not public, with their prefix lengths.
const INTERNAL_V4: [([u8; 4], u32); 15] = [
    ([0, 0, 0, 0], 8),        // Unspecified
    ([10, 0, 0, 0], 8),       // Private
    ([100, 64, 0, 0], 10),    // Carrier-grade NAT
    ([127, 0, 0, 0], 8),      // Loopback
    ([168, 63, 129, 16], 32), // Azure's host services
    ([169, 254, 0, 0], 16),   // Link-local
    ([172, 16, 0, 0], 12),    // Private
    ([192, 0, 0, 0], 24),     // Protocol assignments
    ([192, 0, 2, 0], 24),     // Documentation
    ([192, 88, 99, 0], 24),   // 6to4 relays
    ([192, 168, 0, 0], 16),   // Private
    ([198, 18, 0, 0], 15),    // Benchmarking
    ([198, 51, 100, 0], 24),  // Documentation
    ([203, 0, 113, 0], 24),   // Documentation
    ([224, 0, 0, 0], 3),      // Multicast, reserved and broadcast
];

/// Whether `address` is public or in one of the `allowed` networks. An IPv4-mapped address counts as IPv4.
pub(crate) fn is_allowed(address: IpAddr, allowed: &[Network]) -> bool {
    let address = address.to_canonical();
    let is_public = match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    };
    is_public || allowed.iter().any(|network| network.contains(address))
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    INTERNAL_V4.iter().all(|(network, bits)| {
        (address.to_bits() ^ u32::from_be_bytes(*network)).leading_zeros() < *bits
    })
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    match address.segments() {
        // NAT64, 6to4 and ISATAP lead to the embedded IPv4 address.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low]
        | [0x2002, high, low, ..]
        | [0x2000..=0x3fff, _, _, _, 0 | 0x200, 0x5efe, high, low]
            if !is_public_v4(Ipv4Addr::from_bits(
                (u32::from(high) << 16) | u32::from(low),
            )) =>
        {
            false
        }
        // Protocol assignments, such as Teredo, and documentation.
        [0x2001, 0..=0x1ff | 0xdb8, ..] | [0x3fff, 0..=0xfff, ..] => false,
        // NAT64 and global unicast.
        [0x64, 0xff9b, 0, 0, 0, 0, _, _] | [0x2000..=0x3fff, ..] => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::is_allowed;

    fn check(addresses: &str, networks: &[&str], expected: bool) {
        let networks: Vec<_> = networks.iter().map(|it| it.parse().unwrap()).collect();
        for address in addresses.split_whitespace() {
            let found = is_allowed(address.parse().unwrap(), &networks);
            assert_eq!(found, expected, "{address}");
        }
    }

    #[test]
    fn internal_addresses_are_rejected() {
        let v4 = "0.0.0.0 0.1.2.3 10.255.255.255 100.64.0.0 100.127.255.255 127.0.0.1 169.254.0.1 172.16.0.0
                  172.31.255.255 192.0.0.1 192.168.0.1 198.19.0.1 224.0.0.1 240.0.0.1 255.255.255.255";
        check(v4, &[], false);
        let v6 = ":: ::1 fc00::1 fdff::1 fe80::1 fec0::1 ff02::1 100::1 2001:db8::1 3fff::1";
        check(v6, &[], false);
    }

    #[test]
    fn internal_addresses_embedded_in_ipv6_are_rejected() {
        let embedded =
            "::ffff:127.0.0.1 ::10.0.0.1 ::ffff:0:10.0.0.1 64:ff9b::169.254.0.1 64:ff9b:1::1
                        2002:a00:1::1 2001::1 2600::5efe:10.0.0.1";
        check(embedded, &[], false);
    }

    #[test]
    fn public_addresses_are_allowed() {
        let public = "9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255 172.32.0.0 223.255.255.255
                      2600::1 2001:200::1 ::ffff:11.0.0.1 64:ff9b::11.0.0.1 2002:b00:1::1";
        check(public, &[], true);
    }

    #[test]
    fn the_operator_allows_only_the_listed_networks() {
        let networks = ["10.1.0.0/16", "fd00::/8"];
        check("10.1.2.3 ::ffff:10.1.2.3 fd00::1", &networks, true);
        check("10.2.0.1 fc00::1 64:ff9b::10.1.2.3", &networks, false);
        check("::ffff:127.0.0.1", &["::/0"], false);
    }
}
