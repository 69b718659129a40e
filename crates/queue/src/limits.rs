//! Flow control: the caps on messages in flight and the delivery rates of a queue.

/// A standard queue with a limit per group rejects messages for more groups than this: 125 MB at some 500 bytes each.
pub const LIMITED_GROUPS_MAX: usize = 250_000;

/// The limits of a queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DeliveryLimits {
    /// The most messages in flight.
    pub max_in_flight: Option<u32>,
    /// The same for each message group of a standard queue.
    pub max_in_flight_per_group: Option<u32>,
    /// The rate of deliveries, including redeliveries.
    pub rate: Option<Rate>,
    /// The same for each message group.
    pub rate_per_group: Option<Rate>,
}

/// One of the [`DeliveryLimits`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// [`DeliveryLimits::max_in_flight`].
    MaxInFlight,
    /// [`DeliveryLimits::max_in_flight_per_group`].
    MaxInFlightPerGroup,
    /// [`DeliveryLimits::rate`].
    Rate,
    /// [`DeliveryLimits::rate_per_group`].
    RatePerGroup,
}

/// The parameters of a token bucket. None of them is zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    count: u32,
    seconds: u32,
    burst: u32,
}

impl DeliveryLimits {
    /// No limit.
    pub const NONE: Self = Self {
        max_in_flight: None,
        max_in_flight_per_group: None,
        rate: None,
        rate_per_group: None,
    };

    /// Whether any limit is set.
    pub fn is_any(&self) -> bool {
        self.is_per_queue() || self.is_per_group()
    }

    /// Whether the messages in flight are limited.
    pub(crate) fn has_cap(&self) -> bool {
        self.max_in_flight.is_some() || self.max_in_flight_per_group.is_some()
    }

    /// Whether a limit applies to the queue as a whole.
    pub fn is_per_queue(&self) -> bool {
        self.max_in_flight.is_some() || self.rate.is_some()
    }

    /// Whether a limit applies to each message group.
    pub fn is_per_group(&self) -> bool {
        self.max_in_flight_per_group.is_some() || self.rate_per_group.is_some()
    }
}

impl Rate {
    /// The highest count and burst. Its product with any log time fits in 64 bits.
    pub const COUNT_MAX: u32 = 1_000_000;
    /// The longest period: one day.
    pub const SECONDS_MAX: u32 = 86_400;

    /// Parses `COUNT/SECONDS[:BURST]`. The default burst is one second's worth, and at least 1.
    pub fn parse(text: &str) -> Option<Self> {
        let (count, rest) = text.split_once('/')?;
        let (seconds, burst) = match rest.split_once(':') {
            Some((seconds, burst)) => (seconds, Some(positive(burst, Self::COUNT_MAX)?)),
            None => (rest, None),
        };
        let count = positive(count, Self::COUNT_MAX)?;
        let seconds = positive(seconds, Self::SECONDS_MAX)?;
        Some(Self {
            count,
            seconds,
            burst: burst.unwrap_or((count / seconds).max(1)),
        })
    }

    /// The deliveries per period.
    pub const fn count(self) -> u32 {
        self.count
    }

    /// The length of the period.
    pub const fn seconds(self) -> u32 {
        self.seconds
    }

    /// The most deliveries at one instant.
    pub const fn burst(self) -> u32 {
        self.burst
    }
}

/// A number from 1 to `max`, without a sign.
pub(crate) fn positive(text: &str, max: u32) -> Option<u32> {
    let number = text.parse().ok()?;
    (!text.starts_with('+') && (1..=max).contains(&number)).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::Rate;
    use proptest::prelude::*;

    #[test]
    fn the_default_burst_is_one_seconds_worth() {
        for (text, burst) in [("100/1", 100), ("5/2", 2), ("1/60", 1), ("1/60:7", 7)] {
            assert_eq!(Rate::parse(text).map(Rate::burst), Some(burst), "{text}");
        }
    }

    #[test]
    fn rejects_malformed_and_out_of_range_rates() {
        let texts = ",1,1/,/1,0/1,1/0,1/1:0,1/1:,+1/1,1/ 1,1.5/1,1/1/1,1/1:1:1,1000001/1,1/86401";
        for text in texts.split(',') {
            assert_eq!(Rate::parse(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn an_accepted_rate_has_the_numbers_of_its_text(
            text in "[+-]?[0-9]{0,8}/[0-9]{0,6}(:[0-9]{0,11})?|[0-9/: ]{0,8}|\\PC*",
        ) {
            if let Some(rate) = Rate::parse(&text) {
                let parsed = [rate.count, rate.seconds, rate.burst].map(|number| number.to_string());
                let parts = text.split(['/', ':']).map(|part| part.trim_start_matches('0').to_owned());
                prop_assert!(parsed.starts_with(&parts.collect::<Vec<_>>()));
            }
        }
    }
}
