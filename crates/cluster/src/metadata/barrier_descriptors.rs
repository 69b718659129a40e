//! Reads descriptors from the metadata for partition leaders.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_queue::{Descriptor, QueueId};

use crate::metadata::control_plane::{ControlPlane, ControlUnavailable};
use crate::partition::{DescriptorSource, MetadataUnreachable};

/// Gives partition leaders the descriptors that they lack.
pub struct BarrierDescriptors(pub Arc<ControlPlane>);

impl DescriptorSource for BarrierDescriptors {
    fn descriptor(
        &self,
        queue: QueueId,
    ) -> BoxFuture<'static, Result<Option<Descriptor>, MetadataUnreachable>> {
        let control = Arc::clone(&self.0);
        Box::pin(async move {
            let described = control.describe(queue).await;
            described.map_err(|ControlUnavailable| MetadataUnreachable)
        })
    }
}
