//! A queue with a small backlog that keeps changing, for backups to copy.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use hikyaku_client::SqsConnector;

use super::context::{Context, PERIOD, Queue, retry};
use super::inventory::Inventory;
use crate::client::{Connection, Incoming};
use crate::spread_changes::fifo_change;

/// Messages are deleted above this backlog, and sent below twice as much.
const SIZE: usize = 40;

/// A receipt handle is certainly the latest for so long: the visibility timeout is 30 s.
const HANDLE_LIFE: Duration = Duration::from_secs(20);

/// Between two changes of the FIFO queue's spread. Its backlog lasts longer, so most backups meet a handover.
const SPREAD_INTERVAL: Duration = Duration::from_secs(8);

pub struct Backlog {
    tenant: usize,
    connector: SqsConnector,
    url: String,
    inventory: RefCell<Inventory>,
    /// How many more messages may be deleted.
    allowance: Cell<usize>,
}

impl Backlog {
    /// The queues of all tenants have the same names.
    pub async fn create(
        tenant: usize,
        connector: SqsConnector,
        is_fifo: bool,
    ) -> anyhow::Result<Self> {
        let (name, attribute) = match is_fifo {
            true => ("hikyaku-chaos-backlog.fifo", ("FifoQueue", "true")),
            false => ("hikyaku-chaos-backlog", ("Hikyaku.Spread", "2")),
        };
        let mut connection = Connection::signed(connector.client());
        let url = retry(async || Ok(connection.create_queue(name, &[attribute]).await?)).await?;
        let inventory = Inventory::new(format!("tenant-{}/{name}", tenant + 1)).into();
        let backlog = Self {
            tenant,
            connector,
            url,
            inventory,
            allowance: usize::MAX.into(),
        };
        retry(async || backlog.send(&mut connection).await).await?;
        Ok(backlog)
    }

    /// Keeps half of the messages until the backup ends, so that even a slow one must have some.
    pub fn begin_backup(&self) -> Inventory {
        let inventory = self.inventory.borrow().clone();
        self.allowance.set(inventory.stored() / 2);
        inventory
    }

    pub fn end_backup(&self) -> Inventory {
        self.allowance.set(usize::MAX);
        self.inventory.borrow().clone()
    }

    fn queue(&self, connector: &SqsConnector) -> Queue {
        let (url, connection) = (self.url.clone(), Connection::signed(connector.client()));
        Queue { url, connection }
    }

    pub async fn run(&self, context: &Context<'_>) {
        let mut queue = self.queue(&self.connector);
        // The inventory records failures as uncertain.
        let step = async || {
            let stored = self.inventory.borrow().stored();
            if stored < 2 * SIZE {
                self.send(&mut queue.connection).await.ok();
            }
            if stored > SIZE && self.allowance.get() > 0 {
                self.consume(context, &mut queue).await.ok();
            }
        };
        tokio::join!(
            context.repeat(4 * PERIOD, step),
            self.change_spread(context)
        );
    }

    async fn change_spread(&self, context: &Context<'_>) {
        if !self.url.ends_with(".fifo") {
            return;
        }
        let mut connection = Connection::signed(self.connector.client());
        let mut number = 0;
        let step = async || {
            // A failure does not matter, and earlier releases reject the change.
            connection
                .set_attributes(&self.url, &fifo_change(number))
                .await
                .ok();
            number += 1;
        };
        context.repeat(SPREAD_INTERVAL, step).await;
    }

    async fn send(&self, connection: &mut Connection) -> anyhow::Result<()> {
        let messages = [(); 4].map(|()| self.inventory.borrow_mut().begin());
        let results = connection.send(&self.url, &messages).await?;
        let mut inventory = self.inventory.borrow_mut();
        for (message, result) in messages.iter().zip(results) {
            let id = result?.message_id;
            inventory.update(&message.body, |entry| entry.id = Some(id));
        }
        Ok(())
    }

    async fn consume(&self, context: &Context<'_>, queue: &mut Queue) -> anyhow::Result<()> {
        let deadline = context.now() + HANDLE_LIFE;
        let (mut messages, mut handles) = (queue.receive(10).await?, Vec::new());
        // Backups also copy messages in flight.
        if fastrand::u8(..20) == 0 {
            messages.pop();
        }
        messages.truncate(self.allowance.get());
        self.allowance.set(self.allowance.get() - messages.len());
        for message in &messages {
            let mut inventory = self.inventory.borrow_mut();
            inventory.update(&message.body, |entry| entry.may_be_deleted = true);
            handles.push(message.receipt_handle.clone());
        }
        if handles.is_empty() {
            return Ok(());
        }
        let results = queue.connection.delete(&self.url, &handles).await?;
        let mut inventory = self.inventory.borrow_mut();
        for (message, result) in messages.iter().zip(results) {
            let is_deleted = result.is_ok() && context.now() < deadline;
            inventory.update(&message.body, |entry| entry.is_deleted |= is_deleted);
        }
        Ok(())
    }

    /// Empties the restored queue, and returns its messages without redeliveries.
    pub async fn drain(&self, tenants: &[SqsConnector]) -> anyhow::Result<Vec<Incoming>> {
        let (mut queue, mut restored) = (self.queue(&tenants[self.tenant]), Vec::<Incoming>::new());
        loop {
            let messages = retry(async || Ok(queue.receive(10).await?)).await?;
            if messages.is_empty() {
                let counts = retry(async || Ok(queue.connection.counts(&self.url).await?)).await?;
                if counts.total() == 0 {
                    return Ok(restored);
                }
                tokio::time::sleep(PERIOD).await;
            }
            for message in &messages {
                let is_redelivery = restored.iter().any(|first| {
                    first.message_id == message.message_id
                        && first.receive_count < message.receive_count
                });
                restored.extend((!is_redelivery).then(|| message.clone()));
            }
            queue.delete(messages).await;
        }
    }
}
