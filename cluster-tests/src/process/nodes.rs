//! Servers that are nodes of one cluster: founders, joiners, routers, and where they reach each other.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use anyhow::Context;
use hikyaku_chaos::links::Links;
use hikyaku_chaos::ports::reserve_address;

use super::Server;

/// Partitions of a cluster of several nodes in tests: enough that each node leads some.
const PARTITIONS: u32 = 6;

const PEERS: &str = "--cluster-peers";
const LISTEN: &str = "--cluster-peer-listen";
const ADVERTISE: &str = "--cluster-advertise";

impl Server {
    /// Starts so many servers that found a cluster together, and waits until all are ready.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn start_cluster(count: usize) -> anyhow::Result<Vec<Self>> {
        let mut servers = Self::cluster(count)?;
        Self::restart_all(&mut servers).await?;
        Ok(servers)
    }

    /// Starts servers on the data they have, all at once, and waits until each is ready.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn restart_all(servers: &mut [Self]) -> anyhow::Result<()> {
        let starts = servers.iter_mut().map(Self::restart);
        futures_util::future::try_join_all(starts).await?;
        Ok(())
    }

    /// Servers that will found a cluster together once all of them are started.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn cluster(count: usize) -> anyhow::Result<Vec<Self>> {
        Self::cluster_on(&vec![Ipv4Addr::LOCALHOST; count])
    }

    /// As [`Server::cluster`], one server for each of these hosts.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn cluster_on(hosts: &[Ipv4Addr]) -> anyhow::Result<Vec<Self>> {
        let addresses = reserve_addresses(hosts)?;
        let nodes = addresses.iter().map(|address| (*address, *address));
        Self::nodes(nodes.collect(), PARTITIONS)
    }

    /// As [`Server::cluster`], with so many partitions.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn partitioned_cluster(count: usize, partitions: u32) -> anyhow::Result<Vec<Self>> {
        let addresses = reserve_addresses(&vec![Ipv4Addr::LOCALHOST; count])?;
        let nodes = addresses.iter().map(|address| (*address, *address));
        Self::nodes(nodes.collect(), partitions)
    }

    /// Servers that will found a cluster together, all of whose links can be cut.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn linked_cluster(count: usize) -> anyhow::Result<(Vec<Self>, Links)> {
        let hosts = vec![Ipv4Addr::LOCALHOST; count];
        let (proxies, behind) = (reserve_addresses(&hosts)?, reserve_addresses(&hosts)?);
        let advertised = proxies.iter().copied();
        let servers = Self::nodes(advertised.zip(behind.iter().copied()).collect(), PARTITIONS)?;
        let listeners = proxies.into_iter().map(|address| {
            let listener = TcpListener::bind(address)?;
            listener.set_nonblocking(true)?;
            tokio::net::TcpListener::from_std(listener)
        });
        let listeners = listeners.collect::<io::Result<Vec<_>>>()?;
        Ok((
            servers,
            Links::open(listeners.into_iter().zip(behind).collect()),
        ))
    }

    /// Nodes that are reached at one address and listen on another.
    fn nodes(nodes: Vec<(SocketAddr, SocketAddr)>, partitions: u32) -> anyhow::Result<Vec<Self>> {
        let peers: Vec<String> = nodes
            .iter()
            .map(|(reached, _)| reached.to_string())
            .collect();
        let peers = peers.join(",");
        let of = |(reached, listens): (SocketAddr, SocketAddr)| {
            let arguments = [
                "server",
                "--auth-accept-any-credentials",
                "true",
                "--cluster-partitions",
                &partitions.to_string(),
                PEERS,
                &peers,
                LISTEN,
                &listens.to_string(),
                ADVERTISE,
                &reached.to_string(),
            ];
            Self::new(arguments.map(str::to_owned).to_vec())
        };
        nodes.into_iter().map(of).collect()
    }

    /// A router of the cluster that `servers` found, started once they are there.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn start_router(servers: &[Self]) -> anyhow::Result<Self> {
        let mut router = Self::routing(servers)?;
        router.restart().await?;
        Ok(router)
    }

    /// A router of the cluster that `servers` found.
    ///
    /// # Errors
    /// When there is no room for its files.
    pub fn routing(servers: &[Self]) -> anyhow::Result<Self> {
        let mut router = Self::new(of_cluster(servers)?)?;
        router.argue(&["--roles", "router"]);
        Ok(router)
    }

    /// Accepts, from its next start on, only access keys that operators create, sealed by sealing key 1.
    ///
    /// # Errors
    /// When it does not accept all credentials now.
    pub fn require_keys(&mut self) -> anyhow::Result<()> {
        let mut arguments = self.arguments.iter();
        let flag = arguments.position(|argument| argument == "--auth-accept-any-credentials");
        let flag = flag.context("it accepts only some keys already")?;
        self.arguments.drain(flag..flag + 2);
        Ok(self.use_sealing_key()?)
    }

    /// A node that joins the cluster that `servers` found, started once they are there.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn start_joining(servers: &[Self]) -> anyhow::Result<Self> {
        let mut joining = Self::joining_on(servers, Ipv4Addr::LOCALHOST)?;
        joining.restart().await?;
        Ok(joining)
    }

    /// A node on this host that will join the cluster that `servers` found.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn joining_on(servers: &[Self], host: Ipv4Addr) -> anyhow::Result<Self> {
        let mut joining = Self::new(of_cluster(servers)?)?;
        let address = reserve_address(host)?.to_string();
        joining.argue(&[LISTEN, &address, ADVERTISE, &address]);
        Ok(joining)
    }

    /// Moves it to another host for the starts to come.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn listen_to_peers_on(&mut self, host: Ipv4Addr) -> anyhow::Result<()> {
        let address = reserve_address(host)?.to_string();
        for flag in [LISTEN, ADVERTISE] {
            let mut arguments = self.arguments.iter_mut();
            arguments.find(|it| *it == flag);
            *arguments.next().context("it has no peers")? = address.clone();
        }
        Ok(())
    }

    /// Where other nodes reach it; `None` for one that is alone, and for a router.
    pub fn peer_address(&self) -> Option<&str> {
        let mut arguments = self.arguments.iter();
        arguments.find(|it| *it == ADVERTISE)?;
        arguments.next().map(String::as_str)
    }
}

/// The configuration of a node that belongs to the cluster of `servers`.
fn of_cluster(servers: &[Server]) -> anyhow::Result<Vec<String>> {
    let founder = servers.first().context("a node needs a cluster")?;
    let mut arguments = founder.arguments.iter();
    let peers = arguments.position(|it| it == PEERS);
    let peers = peers.and_then(|_| arguments.next());
    let peers = peers.context("a cluster has peers")?;
    let arguments = [
        "server",
        "--auth-accept-any-credentials",
        "true",
        PEERS,
        peers,
    ];
    Ok(arguments.map(str::to_owned).to_vec())
}

/// An address on each host.
fn reserve_addresses(hosts: &[Ipv4Addr]) -> io::Result<Vec<SocketAddr>> {
    hosts.iter().copied().map(reserve_address).collect()
}
