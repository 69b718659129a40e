//! What a queue's owner does, written down.

use super::{TENANT, Target, outcome};
use crate::client::{CallError, Connection};
use crate::history::{Action, ListedTask};

impl Target {
    /// The queue's ARN.
    pub fn arn(&self) -> String {
        format!("arn:aws:sqs:us-east-1:{TENANT}:{}", self.queue)
    }

    /// Purges the queue and writes that down.
    pub async fn purge(&self, connection: &mut Connection) -> Result<(), CallError> {
        let invoked_us = self.recorder.now_us();
        let answer = connection.purge_queue(&self.queue_url).await;
        let outcome = outcome(&answer, |()| ());
        self.write(invoked_us, Action::PurgeQueue { outcome });
        answer
    }

    /// Deletes the queue and writes that down.
    pub async fn delete_queue(&self, connection: &mut Connection) -> Result<(), CallError> {
        let invoked_us = self.recorder.now_us();
        let answer = connection.delete_queue(&self.queue_url).await;
        let outcome = outcome(&answer, |()| ());
        self.write(invoked_us, Action::DeleteQueue { outcome });
        answer
    }

    /// Starts a move task of this dead-letter queue, back to the sources, and writes that down.
    pub async fn start_moves(
        &self,
        connection: &mut Connection,
        rate: Option<u32>,
    ) -> Result<String, CallError> {
        let invoked_us = self.recorder.now_us();
        let answer = connection.start_move_task(&self.arn(), rate).await;
        let action = Action::StartMoveTask {
            destination: None,
            outcome: outcome(&answer, |_| ()),
        };
        self.write(invoked_us, action);
        answer
    }

    /// Cancels a move task of this queue and writes that down.
    pub async fn cancel_moves(
        &self,
        connection: &mut Connection,
        handle: &str,
    ) -> Result<(), CallError> {
        let invoked_us = self.recorder.now_us();
        let answer = connection.cancel_move_task(handle).await;
        let outcome = outcome(&answer, |()| ());
        self.write(invoked_us, Action::CancelMoveTask { outcome });
        answer
    }

    /// Lists this queue's move tasks and writes down what came.
    pub async fn list_moves(
        &self,
        connection: &mut Connection,
    ) -> Result<Vec<ListedTask>, CallError> {
        let invoked_us = self.recorder.now_us();
        let answer = connection.list_move_tasks(&self.arn()).await;
        let outcome = outcome(&answer, Clone::clone);
        self.write(invoked_us, Action::ListMoveTasks { outcome });
        answer
    }
}
