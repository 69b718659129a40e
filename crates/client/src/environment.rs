//! Reads the environment as AWS's tools do.

use std::env;

/// An environment variable; `None` if it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}
