//! Deletes and changes of visibility. Each goes to the partition that its receipt handle names.

use futures_util::future::join_all;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{
    ChangeVisibilityError, DeleteError, Operation, ReceiptHandle, Reply, VisibilityChange,
};
use smallvec::SmallVec;

use super::{HandleError, unexpected};
use crate::node::Node;
use crate::router::{CallError, PartReply};

/// Handles of one partition, with their places in the request.
type Opened = [(usize, ReceiptHandle)];

impl Node {
    /// Deletes messages by their receipt handles: one result each.
    pub async fn delete(
        &self,
        queue: &QueueRecord,
        handles: &[&str],
    ) -> Vec<Result<(), HandleError<DeleteError>>> {
        let operation = |opened: &Opened| Operation::Delete {
            handles: opened.iter().map(|(_, handle)| *handle).collect(),
        };
        let read = |reply| match reply {
            Reply::Deleted(answers) => Ok(answers),
            reply => Err(unexpected(&reply)),
        };
        self.by_partition(queue, handles, operation, read).await
    }

    /// Sets new visibility timeouts (milliseconds from now) by receipt handle: one result each.
    pub async fn change_visibility(
        &self,
        queue: &QueueRecord,
        changes: &[(&str, u64)],
    ) -> Vec<Result<(), HandleError<ChangeVisibilityError>>> {
        let handles: Vec<&str> = changes.iter().map(|(handle, _)| *handle).collect();
        let change = |(place, handle): &(usize, ReceiptHandle)| VisibilityChange {
            handle: *handle,
            timeout_ms: changes[*place].1,
        };
        let operation = |opened: &Opened| Operation::ChangeVisibility {
            changes: opened.iter().map(change).collect(),
        };
        let read = |reply| match reply {
            Reply::VisibilityChanged(answers) => Ok(answers),
            reply => Err(unexpected(&reply)),
        };
        self.by_partition(queue, &handles, operation, read).await
    }

    /// Sends one command to each partition, all at once. A command that fails, fails its own handles only.
    async fn by_partition<E: std::error::Error>(
        &self,
        queue: &QueueRecord,
        handles: &[&str],
        operation: impl Fn(&Opened) -> Operation,
        read: impl Fn(Reply) -> Result<Vec<Result<(), E>>, CallError>,
    ) -> Vec<Result<(), HandleError<E>>> {
        let opened = self.open_handles(queue, handles);
        let mut results = Vec::from_iter(handles.iter().map(|_| Err(HandleError::Invalid)));
        let mut store = |part: &Opened, response: Result<PartReply, CallError>| match response
            .and_then(|response| read(response.reply))
        {
            Ok(answers) => {
                for ((place, _), answer) in part.iter().zip(answers) {
                    results[*place] = answer.map_err(HandleError::Refused);
                }
            }
            Err(error) => {
                for (place, _) in part {
                    results[*place] = Err(HandleError::Call(error));
                }
            }
        };
        let request = |part: &Opened| self.request(queue, part[0].1.partition, operation(part));
        let parts: SmallVec<&Opened, 1> = opened
            .chunk_by(|(_, one), (_, next)| one.partition == next.partition)
            .collect();
        if let [only] = parts[..] {
            store(only, self.call_for_batch(request(only), false).await);
        } else {
            let calls = parts
                .iter()
                .map(|part| self.call_for_batch(request(part), true));
            let responses = join_all(calls).await;
            for (part, response) in parts.iter().zip(responses) {
                store(part, response);
            }
        }
        results
    }

    /// Opens the valid handles of one queue, and orders them by partition.
    fn open_handles(&self, queue: &QueueRecord, handles: &[&str]) -> Vec<(usize, ReceiptHandle)> {
        let Some(sealer) = self.catalogue().sealer() else {
            return Vec::new();
        };
        let mut opened = Vec::with_capacity(handles.len());
        for (place, text) in handles.iter().enumerate() {
            if let Ok(handle) = sealer.open(text)
                && handle.queue == queue.descriptor.id
            {
                opened.push((place, handle));
            }
        }
        opened.sort_by_key(|(_, handle)| handle.partition);
        opened
    }
}
