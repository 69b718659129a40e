//! Copies the schedules of all groups. The timers of a bus follow from its rules, so they are left out.
//!
//! Unlike a message, a schedule whose body is gone may still exist, with a new definition. It is looked up again.

use std::collections::BTreeSet;

use hikyaku_metadata::QueueRole;
use hikyaku_queue::{Partition, QueueId, Timer, TimerQuery};

use super::Run;
use super::messages::{packed, saved_timer};
use crate::cluster::Cluster;
use crate::error::Result;
use crate::manifest::SectionKind;

/// The most snapshots of one partition. A schedule whose definition is gone after each of them counts as unreadable.
const SNAPSHOTS_MAX: usize = 10;

impl<C: Cluster> Run<'_, '_, '_, C> {
    pub(super) async fn copy_schedules(&mut self) -> Result<()> {
        let (mut groups, mut hosts) = (Vec::new(), BTreeSet::new());
        for record in self.catalogue.records.queues.values() {
            if record.role() == QueueRole::ScheduleGroup {
                groups.push(record.descriptor.id);
                hosts.extend(record.descriptor.visited());
            }
        }
        for (done, partition) in hosts.iter().enumerate() {
            self.pace.step("schedules", done, hosts.len());
            self.copy_schedules_in(partition.0, &groups).await?;
        }
        Ok(())
    }

    async fn copy_schedules_in(&mut self, partition: u32, groups: &[QueueId]) -> Result<()> {
        let mut pending = Vec::new();
        for round in 0..SNAPSHOTS_MAX {
            let Some(state) = self.state(partition, false).await? else {
                break;
            };
            pending = match round {
                0 => all_timers(&state, groups),
                _ => replacements(&state, pending),
            };
            let names = pending
                .iter()
                .map(|(_, timer)| packed(timer.version))
                .collect();
            let bodies = self.store_bodies(&state, names).await?;
            self.list(
                SectionKind::Messages,
                partition,
                pending
                    .iter()
                    .map(|(group, timer)| saved_timer(&state, *group, timer)),
                &bodies,
            )
            .await?;
            pending.retain(|(_, timer)| bodies.find(packed(timer.version)).is_none());
            if pending.is_empty() {
                break;
            }
        }
        self.manifest.contents.corrupted += pending.len() as u64;
        Ok(())
    }
}

/// By group and key.
fn all_timers(state: &Partition, groups: &[QueueId]) -> Vec<(QueueId, Timer)> {
    let mut timers = Vec::new();
    for group in groups {
        let mut after = None;
        loop {
            let query = TimerQuery::Page {
                prefix: String::new(),
                after,
                is_enabled: None,
                max: u32::MAX,
            };
            let page = state.timers(*group, &query);
            after = page.timers.last().map(|timer| timer.key.to_string());
            timers.extend(page.timers.into_iter().map(|timer| (*group, timer)));
            if !page.has_more {
                break;
            }
        }
    }
    timers
}

/// The timers that have replaced these. One that is unchanged is corrupted, and was counted when it was read.
fn replacements(state: &Partition, unread: Vec<(QueueId, Timer)>) -> Vec<(QueueId, Timer)> {
    let replaced = unread.into_iter().filter_map(|(group, old)| {
        let current = state.timer(group, &old.key)?;
        (current.version != old.version).then_some((group, current))
    });
    replaced.collect()
}
