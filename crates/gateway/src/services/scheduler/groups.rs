//! The actions on schedule groups and their tags.

use std::collections::BTreeMap;

use hikyaku_aws::page::Page;
use hikyaku_aws::tag_list::{TagList, Tags};
use hikyaku_metadata::{CreateSource, QueueRecord, SourceChange, SourceKind};
use hikyaku_scheduler::arn::DEFAULT_GROUP;
use hikyaku_scheduler::error::SchedulerError;
use hikyaku_scheduler::response;
use serde_json::{Value, json};

use super::call::Call;
use super::errors::of_change;

pub(super) async fn create(
    call: &Call<'_>,
    name: &str,
    tags: Tags,
) -> Result<Value, SchedulerError> {
    let command = CreateSource {
        tags,
        ..CreateSource::new(SourceKind::ScheduleGroup, call.tenant.id, name)
    };
    let created = call.node.create_source(command).await;
    created.map_err(|error| of_change(name, error))?;
    Ok(json!({"ScheduleGroupArn": call.group_arn(name).to_string()}))
}

/// Deletes, tags or untags a group.
pub(super) async fn change(
    call: &Call<'_>,
    name: &str,
    change: SourceChange,
) -> Result<Value, SchedulerError> {
    let group = call.group_for_write(name).await?;
    let changed = call.node.change_source(group.descriptor.id, change).await;
    changed.map_err(|error| of_change(name, error))?;
    Ok(json!({}))
}

/// Describes a group. The default one, which may have no record, is as old as its tenant.
pub(super) fn describe(call: &Call<'_>, group: Option<&QueueRecord>) -> Value {
    if let Some(group) = group.filter(|group| group.own_name() != DEFAULT_GROUP) {
        let arn = call.group_arn(group.own_name());
        return response::group(&arn, group.created_at_ms, group.modified_at_ms);
    }
    let tenant = call.node.catalogue().tenant(call.tenant.id);
    let created_ms = tenant.map_or(0, |tenant| tenant.created_at_ms);
    response::group(&call.group_arn(DEFAULT_GROUP), created_ms, created_ms)
}

pub(super) fn list(call: &Call<'_>, prefix: &str, page: &Page) -> Value {
    let (kind, after) = (SourceKind::ScheduleGroup, page.after.as_deref());
    let stored = call
        .node
        .catalogue()
        .sources(kind, call.tenant.id, prefix, after, page.limit + 1);
    let mut groups: BTreeMap<_, _> = stored
        .iter()
        .map(|group| (group.own_name(), Some(&**group)))
        .collect();
    if DEFAULT_GROUP.starts_with(prefix) {
        groups.insert(DEFAULT_GROUP, None);
    }
    let (groups, token) = page.select(groups, |entry| entry.0);
    let entries = groups.into_iter().map(|(_, group)| describe(call, group));
    response::page("ScheduleGroups", entries.collect(), token)
}

pub(super) fn tags(call: &Call<'_>) -> Value {
    let tags = call.granted.as_ref().map(|group| &group.tags);
    json!(TagList::of(tags.unwrap_or(&Tags::new())))
}
