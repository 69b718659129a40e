//! The limit on open files of the process, which clients, HTTP subscriptions and the log share.
//!
//! Without a free file descriptor the log could not open a segment, and must not fail. So the number of connections is
//! limited to what the rest of the process does not need.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The descriptors whose use depends on tenants.
#[derive(Clone, Copy)]
pub(crate) struct Descriptors {
    /// For connections of clients.
    pub(crate) connections: usize,
    /// For the connections and DNS lookups of HTTP subscriptions.
    pub(crate) webhooks: usize,
    /// For connections of clients whose rejection is delayed.
    pub(crate) rejections: usize,
}

/// Descriptors that are reserved for segments, checkpoints, the catalogue and connections of other nodes and of
/// operators. The log keeps a bounded number of its files open, however large it is.
const RESERVED: usize = 1_024;

/// The reserve under a low limit: the log's open files, and as many again.
const RESERVED_MIN: usize = 256;

/// The most descriptors that HTTP subscriptions get at the expense of clients.
const WEBHOOKS_GUARANTEED: usize = 1_024;

/// `OPEN_MAX` of macOS, whose hard limit is "unlimited" although the kernel does not grant that. Linux always has one.
const WITHOUT_HARD_LIMIT: u64 = 10_240;

/// Raises the limit as far as the machine allows, and gives the new limit.
pub(crate) fn raise() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let all = Rlimit {
        current: limit
            .maximum
            .or(limit.current.map(|it| it.max(WITHOUT_HARD_LIMIT))),
        maximum: limit.maximum,
    };
    let allowed = match setrlimit(Resource::Nofile, all) {
        Ok(()) => all.current,
        Err(error) => {
            tracing::warn!(%error, "failed to raise the open file limit");
            limit.current
        }
    };
    // `None` means that there is no limit.
    allowed.map_or(usize::MAX, |files| {
        usize::try_from(files).unwrap_or(usize::MAX)
    })
}

impl Descriptors {
    /// Lowers the numbers until they and the reserve fit a limit of open files.
    pub(crate) fn within(self, open_files: usize) -> Self {
        let reserved = (open_files / 2).clamp(RESERVED_MIN, RESERVED);
        let available = open_files.saturating_sub(reserved).max(open_files / 4);
        let guaranteed = WEBHOOKS_GUARANTEED.min(available / 4);
        let connections = self.connections.min(available - guaranteed);
        let webhooks = self.webhooks.min(available - connections);
        let unused = available - connections - webhooks;
        Self {
            connections,
            webhooks,
            // The limit on connections also bounds their memory.
            rejections: self.rejections.min(unused).min(connections / 2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Descriptors;

    #[test]
    fn connections_leave_room_for_the_log() {
        for (connections, open_files, expected) in [
            (20_000, usize::MAX, (20_000, 4_096, 1_024)),
            (20_000, 1 << 20, (20_000, 4_096, 1_024)),
            (20_000, 20_000, (17_952, 1_024, 0)),
            (20_000, 1_024, (384, 128, 0)),
            (20_000, 512, (192, 64, 0)),
            (20_000, 256, (48, 16, 0)),
            (100, 1_024, (100, 412, 0)),
            (100, 20_000, (100, 4_096, 50)),
        ] {
            let wanted = Descriptors {
                connections,
                webhooks: 4_096,
                rejections: 1_024,
            };
            let granted = wanted.within(open_files);
            assert_eq!(
                (granted.connections, granted.webhooks, granted.rejections),
                expected,
                "{open_files}"
            );
        }
    }
}
