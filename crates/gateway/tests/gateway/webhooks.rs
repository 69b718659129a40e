//! HTTP subscriptions, with endpoints on loopback sockets. The clock is not paused, since it would jump while a socket
//! is busy. HTTPS and the rule for addresses have unit tests.

mod budgets;
mod confirmation;
mod delivery;
mod failures;
mod fixture;
mod receiver;
mod signatures;
mod storage;
