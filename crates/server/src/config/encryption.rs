//! Encryption at rest, and the Transit API that may wrap its data keys.

use std::net::IpAddr;
use std::path::PathBuf;

use reqwest::Url;

use super::value::Value;

/// The configuration of encryption at rest.
#[derive(Clone, Debug)]
pub struct EncryptionConfig {
    /// Whether a new cluster encrypts, if its nodes have a wrapping key.
    pub on_bootstrap: bool,
    /// The key service.
    pub transit: TransitConfig,
}

/// The Transit API of Vault or OpenBao; without an address it is not used.
#[derive(Clone, Debug)]
pub struct TransitConfig {
    /// The server.
    pub address: Option<TransitAddress>,
    /// The file of the token.
    pub token_file: Option<PathBuf>,
    /// The path of the secrets engine.
    pub mount: String,
    /// Precedes a tenant's id in the name of its key.
    pub key_prefix: String,
    /// The CA certificates of the server, in PEM; `None`: those of the system.
    pub ca_file: Option<PathBuf>,
    /// The namespace of the secrets engine.
    pub namespace: Option<String>,
}

/// `https://HOST[:PORT]`, or `http://` with a loopback host, without a final slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransitAddress(pub String);

impl Default for EncryptionConfig {
    fn default() -> Self {
        Self {
            on_bootstrap: true,
            transit: TransitConfig {
                address: None,
                token_file: None,
                mount: "transit".to_owned(),
                key_prefix: "hikyaku-".to_owned(),
                ca_file: None,
                namespace: None,
            },
        }
    }
}

impl Value for TransitAddress {
    fn parse(text: &str) -> Result<Self, String> {
        let expected =
            || "expected https://HOST[:PORT], such as https://vault.example.com:8200".to_owned();
        let url = Url::parse(text).map_err(|_| expected())?;
        let origin = url.origin().ascii_serialization();
        if url.as_str() != format!("{origin}/") {
            return Err(expected());
        }
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_loopback =
            host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
        match url.scheme() {
            "https" => Ok(Self(origin)),
            "http" if is_loopback => Ok(Self(origin)),
            "http" => Err("http is allowed only for a loopback host, because data keys are sent to it; use https".to_owned()),
            _ => Err(expected()),
        }
    }

    fn show(&self) -> String {
        self.0.clone()
    }
}

/// Whether a text can be one segment of a Transit path as it is.
pub(super) fn is_segment(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
}

#[cfg(test)]
mod tests {
    use super::{TransitAddress, Value};

    #[test]
    fn an_address_is_an_origin_with_tls_or_on_loopback() {
        for text in [
            "https://vault.example.com",
            "https://10.0.0.1:8200",
            "http://127.0.0.1:8200",
            "http://[::1]:8200",
        ] {
            assert_eq!(
                TransitAddress::parse(&format!("{text}/")).unwrap().show(),
                text
            );
        }
        for text in [
            "vault:8200",
            "http://vault:8200",
            "https://vault/v1",
            "https://me:secret@vault",
            "ftp://localhost",
        ] {
            assert!(TransitAddress::parse(text).is_err(), "{text}");
        }
    }
}
