//! The binary `hikyaku`.
//!
//! Every commit compiles this package again, and the profile `perf` optimises it for the allocator's sake. All other code
//! therefore belongs in `hikyaku-commands`, unless it depends on how the binary is linked.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod name_service;

use mimalloc::MiMalloc;
use std::process::ExitCode;

/// A request takes a few dozen small allocations, which are freed by other threads. mimalloc saves a fifth of the processor
/// time of a message compared with the C library's allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") {
        name_service::use_built_in_sources();
    }
    hikyaku_commands::run(env!("HIKYAKU_COMMIT"))
}
