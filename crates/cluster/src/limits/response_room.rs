//! The memory for the response to one receive, in a process on its path.
//!
//! A response of up to [`SMALL_BYTES`] needs no reservation, so an idle poll holds no memory.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_queue::{ByteLimit, QueueId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::body_memory::{BodyMemory, BodyPermit, SMALL_BYTES};

/// How long a large response makes the next receives of its queue reserve memory in advance.
pub(crate) const FORECAST_LIFE: Duration = Duration::from_secs(1);

/// The most queues with a forecast.
const FORECASTS_MAX: usize = 1_024;

/// A byte limit, and the memory that is reserved for it. The default has neither.
#[derive(Clone, Debug, Default)]
pub struct ResponseRoom {
    /// `None` if the cluster or the router is too old for byte limits. The leader then returns what does not fit.
    pub limit: Option<ByteLimit>,
    /// Shrinks as the bodies are counted.
    pub reserved: Option<BodyPermit>,
}

/// The sizes that the next responses of some queues are likely to stay below, and since when.
#[derive(Default)]
pub(crate) struct Forecasts(Mutex<BTreeMap<QueueId, (usize, Instant)>>);

impl ResponseRoom {
    /// A provisional limit. It is `wanted_bytes` if that much memory is spare, and small otherwise.
    pub(crate) fn provisional(memory: &BodyMemory, wanted_bytes: usize) -> Self {
        let reserved = if wanted_bytes > SMALL_BYTES {
            memory.reserve_spare(wanted_bytes)
        } else {
            None
        };
        let bytes = match &reserved {
            Some(reserved) => reserved.bytes(),
            None => memory.room(wanted_bytes.min(SMALL_BYTES)),
        };
        let limit = Some(ByteLimit {
            bytes: saturate(bytes),
            least_bytes: None,
        });
        Self { limit, reserved }
    }

    /// The limit that a reservation allows.
    pub(crate) fn reserved(reserved: BodyPermit, least_bytes: usize) -> Self {
        let limit = Some(ByteLimit {
            bytes: saturate(reserved.bytes()),
            least_bytes: Some(saturate(least_bytes)),
        });
        Self {
            limit,
            reserved: Some(reserved),
        }
    }

    /// Lowers the limit of another process to the memory of this one. `None` if too little is free.
    pub(crate) fn within(memory: &BodyMemory, limit: ByteLimit) -> Option<Self> {
        let wanted_bytes = memory.response_bytes_max().min(limit.bytes as usize);
        let Some(least_bytes) = limit.least_bytes else {
            return Some(Self::provisional(memory, wanted_bytes));
        };
        let least_bytes = wanted_bytes.min(least_bytes as usize);
        let reserved = memory.reserve(least_bytes, wanted_bytes)?;
        Some(Self::reserved(reserved, least_bytes))
    }

    pub(crate) fn reserved_bytes(&self) -> usize {
        self.reserved.as_ref().map_or(0, BodyPermit::bytes)
    }

    /// Whether memory is reserved for all that the state machine takes.
    pub(crate) fn is_guaranteed(&self) -> bool {
        self.limit.is_some() && self.reserved.is_some()
    }

    /// Makes a function that counts each body of a response in turn, or ends the response before that body.
    ///
    /// With a byte limit, lack of memory does not split a response, although the sizes were estimates. Only
    /// [`BodyMemory::hard_limit_bytes`] is exact.
    pub(crate) fn admission(
        &self,
        memory: &BodyMemory,
    ) -> impl FnMut(usize) -> Option<BodyPermit> + Send + use<> {
        let room = self.clone();
        let permits = memory.receive_permits();
        let mut bytes_left = memory.hard_limit_bytes();
        let mut is_admitted = self.is_guaranteed();
        move |bytes| {
            bytes_left = bytes_left.checked_sub(bytes)?;
            if let Some(reserved) = &room.reserved {
                reserved.spend(bytes);
            }
            if is_admitted {
                return Some(permits.count(bytes));
            }
            let permit = permits.take(bytes)?;
            is_admitted = room.limit.is_some();
            Some(permit)
        }
    }
}

impl Forecasts {
    /// The limit that the next receive of a queue should begin with.
    pub(crate) fn bytes(&self, queue: QueueId) -> usize {
        match self.0.lock().get(&queue) {
            Some((bytes, since)) if since.elapsed() < FORECAST_LIFE => *bytes,
            Some(_) | None => SMALL_BYTES,
        }
    }

    /// Records the size of a response.
    pub(crate) fn record(&self, queue: QueueId, response_bytes: usize) {
        let bytes = with_margin(response_bytes);
        if bytes <= SMALL_BYTES {
            return;
        }
        let mut forecasts = self.0.lock();
        if forecasts.len() >= FORECASTS_MAX {
            forecasts.clear();
        }
        forecasts.insert(queue, (bytes, Instant::now()));
    }
}

/// Adds a quarter to an expected size, because the sizes of messages vary.
pub(crate) fn with_margin(bytes: usize) -> usize {
    bytes.saturating_add(bytes / 4)
}

fn saturate(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}
