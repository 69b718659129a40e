//! The address of an admin port: `HOST:PORT`, or a URL such as the console's.

use anyhow::{bail, ensure};
use tonic::codegen::http::uri::Authority;

/// An admin port. Two spellings of the same port are equal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminAddress {
    /// `HOST:PORT`, in lower case.
    pub authority: String,
    pub uses_tls: bool,
}

impl AdminAddress {
    /// Parses an address. Without a scheme, it uses TLS if there is a CA file.
    pub fn parse(text: &str, has_ca_file: bool) -> anyhow::Result<Self> {
        // Not quoted, because it may contain a password.
        ensure!(
            !text.contains('@'),
            "an admin address cannot contain credentials: use --token-file"
        );
        let lower = text.trim().to_ascii_lowercase();
        let (rest, uses_tls, default_port) = match lower.split_once("://") {
            None => (&*lower, has_ca_file, None),
            Some(("https", rest)) => (rest, true, Some(443)),
            Some(("http", _)) if has_ca_file => bail!(
                "{text:?} is unencrypted, but a CA file is set: use https://, or omit --ca-file"
            ),
            Some(("http", rest)) => (rest, false, Some(80)),
            Some(_) => bail!("{text:?} has an unsupported scheme: use http:// or https://"),
        };
        let rest = rest.split(['#', '?']).next().unwrap_or(rest);
        let rest = rest.trim_end_matches('/');
        let parsed = rest.parse::<Authority>().ok();
        let is_valid =
            |it: &Authority| !it.host().is_empty() && (it.host() == rest || it.port().is_some());
        let Some(parsed) = parsed.filter(is_valid) else {
            bail!("{text:?} is not HOST:PORT or a URL without a path");
        };
        let authority = match parsed.port_u16().or(default_port) {
            Some(port) => format!("{}:{port}", parsed.host()),
            None => rest.to_owned(),
        };
        Ok(Self {
            authority,
            uses_tls,
        })
    }

    /// The URL to connect to.
    pub fn url(&self) -> String {
        let scheme = if self.uses_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.authority)
    }
}

#[cfg(test)]
mod tests {
    use super::AdminAddress;
    use proptest::prelude::proptest;

    #[test]
    fn accepts_addresses_and_urls() {
        for (text, has_ca_file, url) in [
            ("a:1", false, Some("http://a:1")),
            (" a:1", true, Some("https://a:1")),
            ("HTTPS://A", false, Some("https://a:443")),
            ("http://[::1]:2/#/queues", false, Some("http://[::1]:2")),
            ("http://a:1", true, None),
            ("http://a:99999", false, None),
            ("http://a:1/staging", false, None),
            ("http://me:secret@a:1", false, None),
            ("nats://a:1", false, None),
            ("http://", false, None),
        ] {
            let parsed = AdminAddress::parse(text, has_ca_file).ok();
            assert_eq!(parsed.map(|it| it.url()).as_deref(), url, "{text}");
        }
    }

    proptest! {
        #[test]
        fn an_accepted_url_round_trips(text in "https?://[aB1.:/#é ]{0,6}") {
            if let Ok(address) = AdminAddress::parse(&text, false) {
                assert_eq!(AdminAddress::parse(&address.url(), false).unwrap(), address);
            }
        }
    }
}
