//! The configuration for clients behind proxies and in browsers.

use hikyaku_aws::network::{Network, NoNetwork};

use super::value::Value;

/// The origin of a web page, `scheme://host[:port]`; `*` for every origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageOrigin(pub String);

/// What queue URLs begin with, `scheme://host[:port]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicUrl(pub String);

impl Value for PublicUrl {
    fn parse(text: &str) -> Result<Self, String> {
        let text = text.strip_suffix('/').unwrap_or(text);
        let schemes = ["http://", "https://"];
        let host = schemes.iter().find_map(|it| text.strip_prefix(it));
        let ends = |c: char| matches!(c, '/' | '?' | '#' | '@') || c.is_whitespace();
        if host.is_some_and(|host| !host.is_empty() && !host.contains(ends)) {
            Ok(Self(text.to_owned()))
        } else {
            Err("expected http[s]://HOST[:PORT] without a path".to_owned())
        }
    }

    fn show(&self) -> String {
        self.0.clone()
    }

    fn is_none(text: &str) -> bool {
        matches!(text, "" | "/")
    }
}

impl Value for PageOrigin {
    fn parse(text: &str) -> Result<Self, String> {
        let host = text.split_once("://").map(|(_, host)| host);
        let ends = |c: char| matches!(c, '/' | '?' | '#' | '@' | '*') || c.is_whitespace();
        let plain = host.is_some_and(|host| !host.is_empty() && !host.contains(ends));
        if text == "*" || plain {
            // Browsers send origins in lower case.
            Ok(Self(text.to_ascii_lowercase()))
        } else {
            Err("expected http[s]://HOST[:PORT] without a path, or * for any origin".to_owned())
        }
    }

    fn show(&self) -> String {
        self.0.clone()
    }
}

impl Value for Network {
    fn parse(text: &str) -> Result<Self, String> {
        text.parse().map_err(|error: NoNetwork| error.to_string())
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_read_back_as_shown() {
        let text = "https://console.example,http://localhost:3000";
        let origins = Vec::<PageOrigin>::parse(text).unwrap();
        assert_eq!((origins.len(), origins.show()), (2, text.to_owned()));
        assert_eq!(Vec::<PageOrigin>::parse("*").unwrap().show(), "*");
        let networks = Vec::<Network>::parse("10.0.0.0/8, fd00::1").unwrap();
        assert_eq!(networks.show(), "10.0.0.0/8,fd00::1/128");
        assert_eq!(Vec::<Network>::parse(""), Ok(Vec::new()));
    }

    #[test]
    fn what_no_browser_or_proxy_has_is_refused() {
        for text in ["example", "https://", "https://a/", "https://*.a", "a b"] {
            assert!(Vec::<PageOrigin>::parse(text).is_err(), "{text}");
        }
        assert!(Vec::<Network>::parse("10.0.0.0/8,proxy").is_err());
    }
}
