//! The context of a Scheduler request.

use std::sync::Arc;

use hikyaku_metadata::{QueueRecord, SourceKind};
use hikyaku_scheduler::action::Action;
use hikyaku_scheduler::arn::{DEFAULT_GROUP, GroupArn, ScheduleArn};
use hikyaku_scheduler::error::SchedulerError;

use super::errors::of_change;
use crate::context::RequestContext;

/// Its grant is the record of the request's group. The default group has none before its first write.
pub(crate) type Call<'a> = RequestContext<'a, Action, Arc<QueueRecord>>;

impl Call<'_> {
    pub(super) fn check_group_exists(&self, name: &str) -> Result<(), SchedulerError> {
        match self.granted.is_some() || name == DEFAULT_GROUP {
            true => Ok(()),
            false => Err(SchedulerError::no_group(name)),
        }
    }

    /// The record of the request's group. Creates that of the default group.
    pub(super) async fn group_for_write(
        &self,
        name: &str,
    ) -> Result<Arc<QueueRecord>, SchedulerError> {
        if let Some(group) = &self.granted {
            return Ok(Arc::clone(group));
        }
        let created = self
            .node
            .source_for_write(SourceKind::ScheduleGroup, self.tenant.id, name);
        created.await.map_err(|error| of_change(name, error))
    }

    pub(super) fn group_arn(&self, name: &str) -> GroupArn {
        GroupArn {
            region: self.region.to_owned(),
            account: self.tenant.account.to_string(),
            name: name.to_owned(),
        }
    }

    pub(super) fn schedule_arn(&self, group: &str, name: &str) -> ScheduleArn {
        ScheduleArn {
            region: self.region.to_owned(),
            account: self.tenant.account.to_string(),
            group: group.to_owned(),
            name: name.to_owned(),
        }
    }
}
