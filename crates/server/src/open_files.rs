//! The limit on open files of the process, which connections and the log share.
//!
//! Without a free file descriptor the log could not open a segment, and must not fail. So the number of connections is
//! limited to what the rest of the process does not need.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors that are reserved for segments, checkpoints, the catalogue and connections of other nodes and of
/// operators. The log keeps a bounded number of its files open, however large it is.
const RESERVED: usize = 1_024;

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

/// The number of connections that fits a limit of open files, at most `wanted`.
pub(crate) fn connections(wanted: usize, open_files: usize) -> usize {
    let reserved = RESERVED.min(open_files / 2);
    wanted.min(open_files - reserved)
}

#[cfg(test)]
mod tests {
    use super::connections;

    #[test]
    fn connections_leave_room_for_the_log() {
        for (wanted, open_files, expected) in [
            (20_000, usize::MAX, 20_000),
            (20_000, 1 << 20, 20_000),
            (20_000, 20_000, 18_976),
            (20_000, 1_024, 512),
            (100, 1_024, 100),
        ] {
            assert_eq!(connections(wanted, open_files), expected, "{open_files}");
        }
    }
}
