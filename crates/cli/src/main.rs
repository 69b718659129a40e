//! The binary `hikyaku`.
//!
//! Every commit compiles this package again, and the profile `perf` optimises it for the allocator's sake. All other code
//! therefore belongs in `hikyaku-commands`.

use mimalloc::MiMalloc;
use std::process::ExitCode;

/// A request takes a few dozen small allocations, which are freed by other threads. mimalloc saves a fifth of the processor
/// time of a message compared with the C library's allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    hikyaku_commands::run(env!("HIKYAKU_COMMIT"))
}
