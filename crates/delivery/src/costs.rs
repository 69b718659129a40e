//! The CPU time of publishes and events: what it counts for fair shares, and where it is spent.

/// What a signed message costs, in units of a small request.
/// An RSA signature takes far more CPU time than such a request, and would otherwise be free in the fair queue.
pub const SIGNED_COST: usize = 16;

/// How many subscriptions or targets cost as much as a small request.
/// Each is matched and may get a copy, so the work of a message grows with their number.
pub const SUBSCRIPTIONS_PER_COST: usize = 16;

/// For pacing, a copy counts once more for each so many bytes.
pub const BYTES_PER_COPY: usize = 1 << 10;

/// How many condition tests of patterns, some nanoseconds each, cost as much as a small request.
pub const TESTS_PER_COST: u64 = 50_000;

/// How many may run on the runtime's own threads.
pub const QUICK_TESTS: u64 = 50_000;

/// The most for one publish or event.
pub const TESTS_MAX: u64 = 500_000_000;

/// How many steps of policies cost as much as a small request.
/// The caller pays, so that requests with expensive decisions use up its own fair share.
pub const POLICY_STEPS_PER_COST: u64 = 20_000;

/// After this many steps of policies, a request or an event makes no further decision on the runtime's own threads.
/// One request can make thousands of decisions, which would otherwise keep a thread from other tenants' requests.
pub const QUICK_POLICY_STEPS: u64 = 500_000;

/// The memory of a route until it is stored, in bytes.
pub const ROUTE_BYTES: usize = 256;
