//! Objects that are named by their content.

use std::fmt;

use object_store::path::Path;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::error::Corruption;

/// The folder of all objects.
pub(crate) const OBJECTS: &str = "objects";

/// A SHA-256 digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Digest(pub [u8; 32]);

/// An object that a backup needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Object {
    pub sha256: Digest,
    pub size: u64,
}

impl Digest {
    pub fn of(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }

    pub fn parse(text: &str) -> Option<Self> {
        hex::decode(text).ok()?.try_into().ok().map(Self)
    }

    /// Its first eight bytes, which check a single body.
    pub fn short(self) -> u64 {
        u64::from_be_bytes(*self.0.first_chunk().expect("a digest has 32 bytes"))
    }

    pub fn path(self) -> Path {
        Path::from(format!("{OBJECTS}/{self}"))
    }

    pub fn corruption(self, problem: impl Into<String>) -> Corruption {
        Corruption {
            object: self.path().into(),
            problem: problem.into(),
        }
    }
}

impl Object {
    /// Checks the size that the store reports; `None` stands for a missing object.
    pub fn check_size(self, found: Option<u64>) -> Result<(), Corruption> {
        let problem = match found {
            None => "missing".to_owned(),
            Some(size) if size == self.size => return Ok(()),
            Some(size) if size < self.size => {
                format!("truncated: it has {size} of {} bytes", self.size)
            }
            Some(size) => format!("altered: it has {size} bytes instead of {}", self.size),
        };
        Err(self.sha256.corruption(problem))
    }
}

/// The problem of an object whose checksum fails.
pub(crate) const ALTERED: &str = "altered: its checksum does not match";

impl fmt::Display for Digest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&hex::encode(self.0))
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        digest.to_string()
    }
}

impl TryFrom<String> for Digest {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("expected 64 hexadecimal digits")
    }
}
