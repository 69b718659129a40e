//! Plans the changes to buses and schedules. Planning only reads.
//!
//! Applications create schedules and rules too, so pruning is limited to the groups that the file uses, and spares the
//! default bus unless it is declared.

use super::diff::{Change, Diff};
use super::event_diff::{compare_bus, compare_schedule, delete_rule, keep};
use super::event_state::{all_buses, read_bus, read_schedule, visit_schedules};
use super::state::Sqs;
use crate::definitions::event_rules::{is_recurring, table_of};
use crate::definitions::place::Place;
use crate::definitions::queue_file::QueueFile;
use anyhow::ensure;
use hikyaku_admin_api::buses::{BusSummary, DeleteBus};
use hikyaku_admin_api::schedules::{DeleteSchedule, split_name};
use hikyaku_events::arn::DEFAULT_BUS;
use std::collections::BTreeSet;

/// Compares the file with the tenant's buses and schedules.
pub async fn plan_events(
    sqs: &mut impl Sqs,
    file: &QueueFile,
    diff: &mut Diff,
) -> anyhow::Result<()> {
    let declares_none = file.buses.is_empty() && file.schedules.is_empty();
    if declares_none && !diff.pruning.delete_others {
        return Ok(());
    }
    let Some(existing) = all_buses(sqs).await? else {
        ensure!(
            declares_none,
            "buses and schedules need the admin port (--admin) of release 0.12.0 or later; nothing was changed"
        );
        return Ok(());
    };
    diff.home = existing.home;
    for (name, wanted) in &file.buses {
        compare_bus(diff, name, wanted, read_bus(sqs, name).await?.as_ref());
    }
    for (name, wanted) in &file.schedules {
        compare_schedule(diff, name, wanted, read_schedule(sqs, name).await?.as_ref());
    }
    if diff.pruning.delete_others {
        prune_schedules(sqs, file, diff).await?;
        prune_buses(sqs, file, existing.buses, diff).await?;
    }
    Ok(())
}

async fn prune_schedules(
    sqs: &mut impl Sqs,
    file: &QueueFile,
    diff: &mut Diff,
) -> anyhow::Result<()> {
    let groups: BTreeSet<_> = file
        .schedules
        .keys()
        .map(|name| split_name(name).0)
        .collect();
    visit_schedules(sqs, "", |schedule| {
        let (place, name) = (Place::schedule(&schedule.name), schedule.name.clone());
        let is_declared = file.declares(&place.table);
        if groups.contains(split_name(&name).0) && !is_declared && is_recurring(&schedule) {
            return diff.delete(&place, &DeleteSchedule { name });
        }
        let destinations = schedule
            .dead_letter_queue
            .into_iter()
            .chain([schedule.target]);
        for destination in destinations.chain(schedule.further_targets) {
            let is_replaced =
                |change: &Change| change.table == place.table && change.before == destination;
            if !(is_declared && diff.changes.iter().any(is_replaced)) {
                diff.references
                    .insert(table_of(&destination, &diff.home), place.table.clone());
            }
        }
    })
    .await
}

async fn prune_buses(
    sqs: &mut impl Sqs,
    file: &QueueFile,
    buses: Vec<BusSummary>,
    diff: &mut Diff,
) -> anyhow::Result<()> {
    let mut others = Vec::new();
    for BusSummary { name, .. } in buses {
        if !file.buses.contains_key(&name)
            && let Some(bus) = read_bus(sqs, &name).await?
        {
            others.push((Place::bus(&name), bus));
        }
    }
    let stays = |bus: &Place, diff: &Diff| {
        file.buses.is_empty() || bus.name == DEFAULT_BUS || diff.references.contains_key(&bus.table)
    };
    // A bus that stays may send to another.
    while let Some(index) = others.iter().position(|(place, _)| stays(place, diff)) {
        let (place, bus) = others.remove(index);
        keep(diff, &place, &bus);
    }
    for (place, bus) in others {
        for rule in bus.children.keys() {
            delete_rule(diff, &place, rule);
        }
        let name = place.name.clone();
        diff.delete(&place, &DeleteBus { name });
    }
    Ok(())
}
