//! The parsers of connection settings, without the environment or files. Public only for `cluster-tests/fuzz`.

pub use super::conninfo::{Keywords, parse, password, service};
use super::error::DatabaseUrlError;
use super::options;

/// The password that the driver gets for a connection string, and the settings that logs may show.
pub fn settings(text: &str) -> Result<(Option<Vec<u8>>, String), DatabaseUrlError> {
    let options = options::parse_with(text, |_| None, |_| false)?;
    let shown = format!("{:?} {:?}", options.hosts, options.tls);
    Ok((options.config.get_password().map(<[u8]>::to_vec), shown))
}
