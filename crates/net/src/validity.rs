//! The validity of a certificate, which the TLS library does not give.
//!
//! The library has parsed the certificate before, so nothing is refused here: one that cannot be read has an unknown
//! validity.

use chrono::{DateTime, NaiveDateTime, Utc};
use std::fmt;

/// Tags of DER.
const INTEGER: u8 = 0x02;
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// A time in a certificate, to the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment(DateTime<Utc>);

/// The first and the last second in which a certificate is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The first second.
    pub from: Moment,
    /// The last second.
    pub until: Moment,
}

impl fmt::Display for Moment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.format("%Y-%m-%dT%H:%M:%SZ").fmt(formatter)
    }
}

impl Moment {
    /// Seconds since 1970; 0 for an earlier time.
    pub fn unix_seconds(self) -> u64 {
        self.0.timestamp().try_into().unwrap_or(0)
    }

    /// `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ`, by the tag.
    fn parse(tag: u8, text: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(text).ok()?;
        let text = match (tag, text.len()) {
            // Two digits of a year stand for one from 1950 to 2049.
            (UTC_TIME, 13) if text < "5" => format!("20{text}"),
            (UTC_TIME, 13) => format!("19{text}"),
            (GENERALIZED_TIME, 15) => text.to_owned(),
            _ => return None,
        };
        let moment = NaiveDateTime::parse_from_str(&text, "%Y%m%d%H%M%SZ").ok()?;
        Some(Self(moment.and_utc()))
    }
}

impl Validity {
    /// The validity of a certificate in DER.
    pub fn of(certificate: &[u8]) -> Option<Self> {
        let mut outer = Reader(certificate);
        let mut certificate = Reader(outer.value(SEQUENCE)?);
        let mut signed = Reader(certificate.value(SEQUENCE)?);
        if signed.0.first() == Some(&VERSION) {
            signed.value(VERSION)?;
        }
        signed.value(INTEGER)?; // serial number
        signed.value(SEQUENCE)?; // algorithm
        signed.value(SEQUENCE)?; // issuer
        let mut validity = Reader(signed.value(SEQUENCE)?);
        Some(Self {
            from: validity.moment()?,
            until: validity.moment()?,
        })
    }
}

/// Reads DER values one after the other.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn next(&mut self) -> Option<(u8, &'a [u8])> {
        let (&tag, rest) = self.0.split_first()?;
        let (&first, mut rest) = rest.split_first()?;
        let length = match first {
            0..=0x7f => usize::from(first),
            // No certificate needs more than three bytes for a length.
            0x81..=0x83 => {
                let (bytes, after) = rest.split_at_checked(usize::from(first - 0x80))?;
                rest = after;
                let shifted = |sum: usize, byte: &u8| sum << 8 | usize::from(*byte);
                bytes.iter().fold(0, shifted)
            }
            _ => return None,
        };
        let (value, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((tag, value))
    }

    fn value(&mut self, expected: u8) -> Option<&'a [u8]> {
        let (tag, value) = self.next()?;
        (tag == expected).then_some(value)
    }

    fn moment(&mut self) -> Option<Moment> {
        let (tag, text) = self.next()?;
        Moment::parse(tag, text)
    }
}

#[cfg(test)]
mod tests {
    use super::{GENERALIZED_TIME, Moment, UTC_TIME, Validity};
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    #[test]
    fn both_ends_are_read_in_either_form() {
        let key = KeyPair::generate().unwrap();
        for (from, until) in [
            ((1999, 12, 31), (2049, 2, 28)),
            ((2024, 2, 29), (2051, 3, 1)),
        ] {
            let mut params = CertificateParams::new(["a.example".to_owned()]).unwrap();
            params.not_before = date_time_ymd(from.0, from.1, from.2);
            params.not_after = date_time_ymd(until.0, until.1, until.2);
            let (begins, ends) = (params.not_before, params.not_after);
            let made = params.self_signed(&key).unwrap();
            let validity = Validity::of(made.der()).unwrap();
            let seconds = [validity.from, validity.until].map(|it| it.unix_seconds() as i64);
            assert_eq!(seconds, [begins, ends].map(|it| it.unix_timestamp()));
        }
    }

    #[test]
    fn a_moment_is_shown_as_people_write_it() {
        let moment = Moment::parse(UTC_TIME, b"261222141116Z").unwrap();
        assert_eq!(moment.to_string(), "2026-12-22T14:11:16Z");
        assert_eq!(moment.unix_seconds(), 1_797_948_676);
        let late = Moment::parse(GENERALIZED_TIME, b"20500101000000Z").unwrap();
        assert_eq!(late.to_string(), "2050-01-01T00:00:00Z");
    }

    #[test]
    fn what_is_no_certificate_has_no_known_end() {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(["a.example".to_owned()]).unwrap();
        let made = params.self_signed(&key).unwrap();
        for length in 0..120 {
            assert_eq!(Validity::of(&made.der()[..length]), None);
        }
        for text in [
            &b"261322141116Z"[..],
            b"2612221411Z",
            b"26122214111xZ",
            b"261222141116",
        ] {
            assert_eq!(Moment::parse(UTC_TIME, text), None);
        }
    }
}
