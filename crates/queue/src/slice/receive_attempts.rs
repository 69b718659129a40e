//! What recent receives with a `ReceiveRequestAttemptId` handed out.
//!
//! Within five minutes a receive with the same id gets the same messages with the same receipt
//! handles, and their visibility timeout starts again. If a message of the attempt was deleted or
//! got another timeout, the id is refused. If one became visible or was received again, the receive
//! is an ordinary one.
//!
//! A busy queue forgets an attempt that can no longer be repeated early. Its id then starts an ordinary receive too.

use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::ids::RequestId;
use crate::reply::Delivery;
use crate::shared::SharedMap;

/// How long an attempt can be repeated.
const LIFE_MS: u64 = 5 * 60 * 1_000;

/// Finished attempts are forgotten while all attempts have more messages than this.
const DELIVERIES_KEPT: usize = 1_000;

/// How many attempts a new one checks for that, among the oldest and again elsewhere: the oldest may have slow consumers.
const CHECKED: usize = 4;

#[derive(Debug, Clone)]
struct Attempt {
    made_at: u64,
    /// The request that made it.
    receive: RequestId,
    deliveries: Vec<Delivery>,
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct Attempts {
    by_id: SharedMap<Arc<str>, Attempt>,
    by_time: SharedMap<(u64, Arc<str>), ()>,
    deliveries: usize,
}

/// Memory of one attempt besides its deliveries: 16 + 48 and 24 bytes in the two orders, and its id.
const ATTEMPT_BYTES: usize = (64 + 24) * 3 / 2 + 64;

impl Attempts {
    pub fn deliveries(&self, id: &str) -> Option<&[Delivery]> {
        self.by_id
            .get(id)
            .map(|attempt| attempt.deliveries.as_slice())
    }

    /// The request that made the attempt.
    pub fn receive(&self, id: &str) -> Option<RequestId> {
        self.by_id.get(id).map(|attempt| attempt.receive)
    }

    /// Remembers what an attempt handed out, without the origins, which the slice knows.
    pub fn remember(
        &mut self,
        id: &str,
        made_at: u64,
        receive: RequestId,
        deliveries: &[Delivery],
    ) {
        self.forget(id);
        let without_origin = |delivery: &Delivery| Delivery {
            origin: None,
            ..delivery.clone()
        };
        let deliveries: Vec<Delivery> = deliveries.iter().map(without_origin).collect();
        let id: Arc<str> = id.into();
        self.deliveries += deliveries.len();
        self.by_time.insert((made_at, Arc::clone(&id)), ());
        self.by_id.insert(
            id,
            Attempt {
                made_at,
                receive,
                deliveries,
            },
        );
    }

    /// Records that an attempt's messages were handed out again until `deadline`. The attempt is not
    /// kept longer.
    pub fn renew(&mut self, id: &str, deadline: u64) {
        if let Some(attempt) = self.by_id.get_mut(id) {
            attempt
                .deliveries
                .iter_mut()
                .for_each(|delivery| delivery.deadline = deadline);
        }
    }

    /// Some attempts that are to be forgotten early if they are finished. The entry's index varies the choice.
    pub fn expendable(&self, index: u64, now: u64) -> impl Iterator<Item = &Arc<str>> {
        let oldest = self
            .by_time
            .first()
            .filter(|_| self.deliveries > DELIVERIES_KEPT);
        let starts = oldest.into_iter().flat_map(move |((oldest_at, _), ())| {
            let scattered = index.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
            [
                *oldest_at,
                oldest_at + scattered % (now.saturating_sub(*oldest_at) + 1),
            ]
        });
        starts.flat_map(|at| {
            self.by_time
                .range_from(&(at, "".into()))
                .take(CHECKED)
                .map(|((_, id), ())| id)
        })
    }

    /// Their messages, beyond those that a busy queue always has.
    pub fn surplus(&self) -> usize {
        self.deliveries.saturating_sub(2 * DELIVERIES_KEPT)
    }

    pub fn forget(&mut self, id: &str) {
        if let Some(attempt) = self.by_id.remove(id) {
            self.deliveries -= attempt.deliveries.len();
            self.by_time.remove(&(attempt.made_at, id.into()));
        }
    }

    /// When the oldest attempt expires.
    pub fn next_end(&self) -> Option<u64> {
        self.by_time
            .first()
            .map(|((made_at, _), ())| made_at.saturating_add(LIFE_MS))
    }

    /// Forgets expired attempts, at most `budget`.
    pub fn forget_expired(&mut self, now: u64, budget: &mut usize) {
        while *budget > 0 && self.next_end().is_some_and(|end| end <= now) {
            if let Some(((_, id), ())) = self.by_time.first().cloned() {
                self.forget(&id);
            }
            *budget -= 1;
        }
    }

    pub fn bytes(&self) -> usize {
        self.by_id.len() * ATTEMPT_BYTES + self.deliveries * size_of::<Delivery>()
    }

    pub fn check(&self) -> Result<(), &'static str> {
        let both = self.by_id.len() == self.by_time.len()
            && self.by_id.iter().all(|(id, attempt)| {
                self.by_time
                    .contains_key(&(attempt.made_at, Arc::clone(id)))
            });
        both.then_some(())
            .ok_or("every receive attempt is in both orders")
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.by_id.len());
        for (id, attempt) in self.by_id.iter() {
            writer.text(id);
            writer.number(attempt.made_at);
            writer.request_id(attempt.receive);
            attempt.deliveries.write(writer);
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut attempts = Self::default();
        for _ in 0..reader.length("attempts")? {
            let id = reader.text("attempt id")?;
            let made_at = reader.number("made at")?;
            let receive = reader.request_id()?;
            let deliveries = Vec::read(reader, "delivery")?;
            attempts.remember(id, made_at, receive, &deliveries);
        }
        Ok(attempts)
    }
}
