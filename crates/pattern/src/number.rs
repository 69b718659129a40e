//! Decimal numbers, compared exactly: `f64` would confuse 64-bit ids.

use std::cmp::Ordering;

/// The digits in each half of a significand. Both hold the 38 that a message attribute may have; further ones are ignored.
const HALF_DIGITS: u32 = 19;

/// The value `sign × 0.SIGNIFICAND × 10^exponent`, whose first digit is not zero. Equal numbers have equal fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Number {
    /// How it compares with zero.
    sign: Ordering,
    exponent: i32,
    significand: [u64; 2],
}

impl Number {
    const ZERO: Self = Self {
        sign: Ordering::Equal,
        exponent: 0,
        significand: [0; 2],
    };

    /// Parses decimal notation with an optional sign and exponent.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (sign, text) = split_sign(text);
        let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let digits = whole.bytes().chain(fraction.bytes());
        if !is_digits(digits.clone()) {
            return None;
        }
        let exponent = parse_exponent(exponent)?;
        let Some(zeros) = digits.clone().position(|it| it != b'0') else {
            return Some(Self::ZERO);
        };
        let mut digits = digits.skip(zeros).map(|it| u64::from(it - b'0'));
        let mut half = || (0..HALF_DIGITS).fold(0, |sum, _| sum * 10 + digits.next().unwrap_or(0));
        let shift = i32::try_from(whole.len()).ok()? - i32::try_from(zeros).ok()?;
        Some(Self {
            sign,
            exponent: exponent.saturating_add(shift),
            significand: [half(), half()],
        })
    }
}

fn split_sign(text: &str) -> (Ordering, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (Ordering::Less, rest),
        None => (Ordering::Greater, text.strip_prefix('+').unwrap_or(text)),
    }
}

fn is_digits(bytes: impl Iterator<Item = u8>) -> bool {
    let mut bytes = bytes.peekable();
    bytes.peek().is_some() && bytes.all(|it| it.is_ascii_digit())
}

/// Saturates, since JSON does not limit exponents.
fn parse_exponent(text: &str) -> Option<i32> {
    let (sign, digits) = split_sign(text);
    is_digits(digits.bytes()).then(|| sign as i32 * digits.parse().unwrap_or(i32::MAX))
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        let magnitude = (self.exponent, self.significand).cmp(&(other.exponent, other.significand));
        self.sign.cmp(&other.sign).then(match self.sign {
            Ordering::Less => magnitude.reverse(),
            Ordering::Equal | Ordering::Greater => magnitude,
        })
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
