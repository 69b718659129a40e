//! The client of a receive, as operators see it.

use std::fmt::{self, Write};
use std::net::IpAddr;
use std::sync::Arc;

/// The longest access key id and user agent that are kept, in bytes.
const PART_MAX: usize = 128;

/// The client of a receive: its address, its access key, its user agent and any role. One shared text, so that a
/// receive has little to carry.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Consumer(Arc<str>);

impl Consumer {
    /// The client at an address as the gateway sees it, with the id of the access key that signed its request.
    pub fn new(address: IpAddr, access_key: Option<&str>, user_agent: Option<&str>) -> Self {
        let key = shortened(access_key.unwrap_or_default());
        let agent = shortened(user_agent.unwrap_or_default());
        let mut text = String::with_capacity(48 + key.len() + agent.len());
        write!(text, "{address}\n{key}\n{agent}").expect("a text takes everything");
        Self(text.into())
    }

    /// The same client as a session of a role. A session's key is short enough to leave room for the role's name.
    #[must_use]
    pub fn with_role(self, role: Option<&str>) -> Self {
        match role {
            Some(role) => Self(format!("{}\n{role}", self.0).into()),
            None => self,
        }
    }

    /// A client as another node names it; `None` if it names none.
    pub(crate) fn from_wire(text: &str) -> Option<Self> {
        let is_short = text.len() <= 2 * PART_MAX + 48;
        (is_short && !text.is_empty()).then(|| Self(text.into()))
    }

    /// The form in which nodes name it.
    pub(crate) fn to_wire(&self) -> String {
        self.0.as_ref().to_owned()
    }

    /// Its address.
    pub fn address(&self) -> &str {
        self.part(0)
    }

    /// The id of its access key; empty if the request needed none.
    pub fn access_key(&self) -> &str {
        self.part(1)
    }

    /// What it says of its program; empty if it says nothing.
    pub fn user_agent(&self) -> &str {
        self.part(2)
    }

    /// The name of its role, after its tenant and a slash if that is not the queue's; empty if it is no session.
    pub fn role(&self) -> &str {
        self.part(3)
    }

    /// Its address with its role or else its key: a session's key changes at each renewal.
    pub(crate) fn identity(&self) -> (&str, &str) {
        match self.role() {
            "" => (self.address(), self.access_key()),
            role => (self.address(), role),
        }
    }

    fn part(&self, nth: usize) -> &str {
        self.0.splitn(4, '\n').nth(nth).unwrap_or_default()
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// The beginning of a text.
fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(PART_MAX)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_told_apart_and_kept_short() {
        let address = IpAddr::from([10, 0, 0, 7]);
        let agent = format!("aws-sdk/1 {}", "é".repeat(200));
        let consumer = Consumer::new(address, Some("AKIA1"), Some(&agent));
        assert_eq!(consumer.address(), "10.0.0.7");
        assert_eq!(consumer.access_key(), "AKIA1");
        assert!(agent.starts_with(consumer.user_agent()));
        assert!((PART_MAX - 1..=PART_MAX).contains(&consumer.user_agent().len()));
        assert_eq!(Consumer::from_wire(&consumer.to_wire()), Some(consumer));
        assert_eq!(Consumer::from_wire(""), None);
        let session =
            Consumer::new(address, Some("ASIA1"), Some(&agent)).with_role(Some(&"r".repeat(64)));
        assert_eq!(session.identity(), ("10.0.0.7", &*"r".repeat(64)));
        assert!(agent.starts_with(session.user_agent()));
        assert_eq!(Consumer::from_wire(&session.to_wire()), Some(session));
        let nameless = Consumer::new(address, None, None);
        assert_eq!((nameless.access_key(), nameless.user_agent()), ("", ""));
    }
}
