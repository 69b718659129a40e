//! A tenant's id: twelve digits, which SQS calls an account.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use std::fmt;

/// A tenant of the cluster, written as twelve digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantId(u64);

/// A text that is not twelve digits.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a tenant id must be 12 digits, not {0:?}")]
pub struct InvalidTenantId(pub String);

/// A string that is not the id of a tenant that may have keys and queues.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnusableTenantId {
    /// It is not an id.
    #[error(transparent)]
    Invalid(#[from] InvalidTenantId),
    /// It is [`TenantId::SYSTEM`].
    #[error("the tenant id {} is reserved for internal queues", TenantId::SYSTEM)]
    Reserved,
}

impl TenantId {
    /// The tenant of a cluster that does not use tenants.
    pub const DEFAULT: Self = Self(0);

    /// No tenant: that of unsigned requests.
    pub const NONE: Self = Self(u64::MAX);

    /// The owner of the cluster's internal queues. It has no record and no keys. Older routers must be able to decode it,
    /// so it has twelve digits: arbitrary ones, with a leading zero that no generated id has.
    pub const SYSTEM: Self = Self(72_504_918_363);

    const DIGITS: usize = 12;
    const LIMIT: u64 = 1_000_000_000_000;

    /// Reads exactly twelve ASCII digits.
    pub fn parse(text: &str) -> Result<Self, InvalidTenantId> {
        let invalid = || InvalidTenantId(text.to_owned());
        if text.len() != Self::DIGITS || !text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(invalid());
        }
        text.parse().map(Self).map_err(|_| invalid())
    }

    /// Like [`Self::parse`], but rejects [`Self::SYSTEM`].
    pub fn parse_unreserved(text: &str) -> Result<Self, UnusableTenantId> {
        match Self::parse(text)? {
            Self::SYSTEM => Err(UnusableTenantId::Reserved),
            tenant => Ok(tenant),
        }
    }

    /// An id without leading zeros, like an AWS account id, from a random number.
    pub fn from_random(random: u64) -> Self {
        let first = Self::LIMIT / 10;
        Self(first + random % (Self::LIMIT - first))
    }

    /// The id with this [number](Self::number), if it has at most twelve digits.
    pub fn from_number(number: u64) -> Option<Self> {
        (number < Self::LIMIT).then_some(Self(number))
    }

    /// The id as a number, for messages between nodes.
    pub fn number(self) -> u64 {
        self.0
    }
}

impl Coded for TenantId {
    fn write(&self, writer: &mut Writer) {
        writer.u64(self.0);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u64()? {
            number if number < Self::LIMIT => Ok(Self(number)),
            value => Err(DecodeError::Unknown {
                what: "tenant",
                value,
            }),
        }
    }
}

impl fmt::Display for TenantId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:012}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::TenantId;

    #[test]
    fn reads_back_as_twelve_digits() {
        assert_eq!(TenantId::DEFAULT.to_string(), "000000000000");
        let tenant = TenantId::parse("000123456789").unwrap();
        assert_eq!(tenant.to_string(), "000123456789");
    }

    #[test]
    fn the_id_of_internal_queues_is_reserved() {
        let parsed = TenantId::parse_unreserved(&TenantId::SYSTEM.to_string());
        assert_eq!(parsed, Err(super::UnusableTenantId::Reserved));
        assert_eq!(
            TenantId::parse_unreserved("000000000000"),
            Ok(TenantId::DEFAULT)
        );
    }

    #[test]
    fn refuses_what_is_not_twelve_digits() {
        for text in [
            "",
            "12345678901",
            "1234567890123",
            "+12345678901",
            "12345678901x",
            "١٢٣٤٥٦",
        ] {
            assert!(TenantId::parse(text).is_err(), "{text:?} was accepted");
        }
    }
}
