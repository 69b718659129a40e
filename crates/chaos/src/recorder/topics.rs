//! Topics, whose publishes are recorded with the queues that each message has to reach.

use std::collections::BTreeMap;

use super::{Recorder, Target};
use crate::client::{CallError, Connection, Filter};

impl Recorder {
    /// Creates a topic, or finds it; a FIFO topic if its name says so. A send to the result is a publish.
    pub async fn create_topic(
        &self,
        connection: &mut Connection,
        name: &str,
        attributes: &[(&str, &str)],
    ) -> Result<Target, CallError> {
        Ok(Target {
            client: 0,
            queue: name.to_owned(),
            queue_url: connection.create_topic(name, attributes).await?,
            recorder: self.clone(),
            subscriptions: Some(BTreeMap::new()),
        })
    }
}

impl Target {
    /// Subscribes a queue of the same tenant to this topic, with raw delivery. Only later clones know of it, so no earlier
    /// one may publish afterwards.
    pub async fn subscribe(
        &mut self,
        connection: &mut Connection,
        queue: &str,
        filter: Filter,
    ) -> Result<(), CallError> {
        connection.subscribe(&self.queue_url, queue, filter).await?;
        let subscriptions = self.subscriptions.get_or_insert_default();
        subscriptions.insert(queue.to_owned(), filter);
        Ok(())
    }
}
