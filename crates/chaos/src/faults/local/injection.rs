//! Chooses the victims of a local cluster's faults, injects them, and checks their effect.

use std::time::Duration;

use anyhow::Context;
use fastrand::Rng;
use rustix::process::Signal;

use super::LocalCluster;
use super::action::{Action, Direction, pick};
use super::damage::{Damage, SegmentCopy};
use crate::faults::injector::{Injector, wait_for_recovery};
use crate::faults::status::{self, Cli};
use crate::faults::volume::Volume;
use crate::plan::Fault;

/// A cluster remembers at most 4,096 nodes, including decommissioned ones.
const WIPES_MAX: usize = 4_000;

/// A damaged log loses the writes of this period.
const LOST_PERIOD: Duration = Duration::from_millis(300);

/// The parts of `combined`: one causes a failover, and the other hampers it but leaves a quorum.
const FAILURES: [Fault; 4] = [Fault::Kill, Fault::Pause, Fault::Partition, Fault::FullDisk];
const HANDICAPS: [Fault; 5] = [
    Fault::Router,
    Fault::SlowLink,
    Fault::Starve,
    Fault::SlowDisk,
    Fault::ClockJump,
];

impl Injector for LocalCluster {
    async fn obstacle(&mut self) -> anyhow::Result<Option<String>> {
        self.check_processes()?;
        if let Err(error) = self.decommission_lost().await {
            return Ok(Some(format!("cannot decommission a wiped node: {error:#}")));
        }
        if let Err(error) = self.check_replaced().await {
            return Ok(Some(format!("{error:#}")));
        }
        Ok(match status::health(self).await {
            Err(error) => Some(format!("{error:#}")),
            Ok(health) => health.problem().or_else(|| {
                let is_complete =
                    health.nodes == self.nodes.len() && health.may_fail >= self.tolerance;
                (!is_complete).then(|| {
                    format!(
                        "{} nodes tolerate {} failures",
                        health.nodes, health.may_fail
                    )
                })
            }),
        })
    }

    async fn choose(&mut self, fault: Fault, rng: &mut Rng) -> anyhow::Result<String> {
        match fault {
            Fault::Combined => self.choose_combination(rng).await,
            Fault::Step(_) => self.choose_step(),
            _ => self.choose_single(fault, rng).await,
        }
    }

    async fn inject(&mut self, _: Fault) -> anyhow::Result<()> {
        for (action, nodes) in self.actions.clone() {
            for node in &nodes {
                self.begin(action, *node).await?;
            }
            self.complete(action, &nodes).await?;
        }
        Ok(())
    }

    async fn took_effect(&mut self, _: Fault) -> anyhow::Result<Option<bool>> {
        let mut took_effect = true;
        for (action, nodes) in self.actions.clone() {
            took_effect &= match (action, &self.leader) {
                (Action::Partition(_), Some(leader)) => status::is_replaced(self, leader).await,
                (Action::SlowLink(_), _) => self.links.has_delayed(),
                (Action::Damage(_), _) => self.has_damaged,
                (Action::PowerCut, _) => self.volume()?.has_lost_canary()?,
                (Action::SlowDisk { .. } | Action::FullDisk | Action::ClockJump { .. }, _) => nodes
                    .iter()
                    .all(|node| self.nodes[*node].server.has_logged_effect()),
                // Signals cannot miss.
                _ => true,
            };
        }
        Ok(Some(took_effect))
    }

    async fn undo(&mut self, _: Fault) -> anyhow::Result<()> {
        self.links.heal();
        for server in self.servers() {
            server.resume().await?;
        }
        self.victims.clear();
        self.actions.clear();
        if let Some(volume) = &mut self.volume {
            volume.wait_until_mounted().await?;
        }
        self.router.start()?;
        self.start_nodes()
    }
}

impl LocalCluster {
    async fn choose_single(&mut self, fault: Fault, rng: &mut Rng) -> anyhow::Result<String> {
        let action = Action::draw(fault, rng)?;
        let hits_all = match fault {
            Fault::KillAll | Fault::PowerCut => true,
            Fault::Starve | Fault::SlowDisk | Fault::FullDisk => rng.bool(),
            _ => false,
        };
        let victims = match fault {
            Fault::Router => "the router".to_owned(),
            Fault::Restart => "all nodes".to_owned(),
            _ if hits_all => {
                self.victims = (0..self.nodes.len()).collect();
                "all nodes".to_owned()
            }
            _ => self.choose_leader(fault, rng).await?,
        };
        if fault == Fault::Wipe {
            self.mark_victims_lost().await?;
        }
        self.actions = vec![(action, self.victims.clone())];
        Ok(action.describe(&victims))
    }

    async fn choose_combination(&mut self, rng: &mut Rng) -> anyhow::Result<String> {
        // These are drawn first, because the choice of victims uses a varying part of the generator.
        let (failure, handicap) = (pick(&FAILURES, rng), pick(&HANDICAPS, rng));
        let (first, mut second) = (Action::draw(failure, rng)?, Action::draw(handicap, rng)?);
        if let Action::ClockJump { offset_ms } = &mut second {
            // Two clocks have no majority, and the cluster follows the earlier one.
            *offset_ms = offset_ms.abs();
        }
        let victims = self.choose_leader(failure, rng).await?;
        let survivors: Vec<_> = (0..self.nodes.len())
            .filter(|node| !self.victims.contains(node))
            .collect();
        let survivor = rng.choice(survivors).context("no node would survive")?;
        self.actions = vec![(first, self.victims.clone()), (second, vec![survivor])];
        let hampered = match handicap {
            Fault::Router => "restart the router".to_owned(),
            _ => format!("{} {}", handicap.name(), self.nodes[survivor].server.name),
        };
        let (victims, hampered) = (first.describe(&victims), second.describe(&hampered));
        Ok(format!("{} {victims}; {hampered}", failure.name()))
    }

    /// Makes a leader the victim, and sometimes a second node.
    async fn choose_leader(&mut self, fault: Fault, rng: &mut Rng) -> anyhow::Result<String> {
        let count = self.nodes.len();
        let leader = status::choose_leader(self, count, rng).await?;
        let first = self
            .node_at(&leader.address)
            .with_context(|| format!("the leader has the unknown address {}", leader.address))?;
        let mut text = format!(
            "{}, the leader of partition {}",
            self.nodes[first].server.name, leader.partition
        );
        (self.victims, self.leader) = (vec![first], Some(leader));
        // Two wrong clocks can be the majority of a quorum.
        if self.tolerance > 1 && fault != Fault::ClockJump && rng.bool() {
            let second = (first + rng.usize(1..count)) % count;
            self.victims.push(second);
            text += &format!(", and {}", self.nodes[second].server.name);
        }
        Ok(text)
    }

    fn node_at(&self, address: &str) -> Option<usize> {
        let mut nodes = self.nodes.iter();
        nodes.position(|node| node.advertised.to_string() == address)
    }

    async fn mark_victims_lost(&mut self) -> anyhow::Result<()> {
        self.wipes += self.victims.len();
        anyhow::ensure!(
            self.wipes <= WIPES_MAX,
            "a cluster cannot replace more than {WIPES_MAX} nodes"
        );
        for member in status::members(self).await? {
            let node = self.node_at(&member.address);
            if node.is_some_and(|node| self.victims.contains(&node)) {
                self.lost.push(member.node);
            }
        }
        Ok(())
    }

    /// The part of an action that takes no time, so that it hits all its nodes at once.
    async fn begin(&mut self, action: Action, node: usize) -> anyhow::Result<()> {
        let server = &mut self.nodes[node].server;
        match action {
            Action::Kill | Action::Wipe | Action::PowerCut => server.begin_stop(Signal::KILL)?,
            Action::Pause => server.signal(Signal::STOP)?,
            Action::Starve => server.starve()?,
            Action::Partition(direction) => {
                if direction != Direction::Incoming {
                    self.links.mute(node);
                }
                if direction != Direction::Outgoing {
                    self.links.deafen(node);
                }
            }
            Action::SlowLink(delay) => self.links.delay(node, delay),
            Action::SlowDisk { delay_ms } => {
                server.inject(&format!("slow-disk {delay_ms}")).await?
            }
            Action::FullDisk => server.inject("full-disk").await?,
            Action::ClockJump { offset_ms } => {
                server.inject(&format!("clock-jump {offset_ms}")).await?
            }
            Action::Damage(_) | Action::Restart | Action::Router(_) | Action::Step(_) => {}
        }
        Ok(())
    }

    async fn complete(&mut self, action: Action, nodes: &[usize]) -> anyhow::Result<()> {
        if matches!(action, Action::Kill | Action::Wipe | Action::PowerCut) {
            for node in nodes {
                self.nodes[*node].server.stop(Signal::KILL).await?;
            }
        }
        match action {
            Action::Wipe => nodes
                .iter()
                .try_for_each(|node| self.nodes[*node].server.wipe()),
            Action::Damage(damage) => self.damage(damage, nodes).await,
            Action::PowerCut => self.volume()?.cut_power().await,
            Action::Restart => self.restart_in_turn().await,
            Action::Step(step) => self.take_step(step).await,
            Action::Router(signal) => {
                self.router.stop(signal).await?;
                self.router.start().map(drop)
            }
            _ => Ok(()),
        }
    }

    async fn damage(&mut self, damage: Damage, nodes: &[usize]) -> anyhow::Result<()> {
        self.has_damaged = false;
        for node in nodes {
            let server = &mut self.nodes[*node].server;
            let earlier = SegmentCopy::take(server.data_dir())?;
            tokio::time::sleep(LOST_PERIOD).await;
            server.stop(Signal::KILL).await?;
            self.has_damaged |= damage.apply(server.data_dir(), &earlier)?;
        }
        Ok(())
    }

    fn volume(&mut self) -> anyhow::Result<&mut Volume> {
        self.volume.as_mut().context("no power cut was planned")
    }

    async fn restart_in_turn(&mut self) -> anyhow::Result<()> {
        for node in 0..self.nodes.len() {
            wait_for_recovery(self).await?;
            self.nodes[node].server.stop(Signal::TERM).await?;
            self.start_nodes()?;
        }
        Ok(())
    }

    /// Does at once what the cluster does by itself after minutes. It fails until the replacements have joined.
    async fn decommission_lost(&mut self) -> anyhow::Result<()> {
        while let Some(node) = self.lost.last() {
            self.hikyaku(&["node", "decommission", node])
                .await?
                .success()?;
            self.lost.pop();
        }
        Ok(())
    }
}
