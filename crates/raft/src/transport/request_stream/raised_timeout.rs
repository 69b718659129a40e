//! The timeout of one stream, raised for delays that are its own: a probe behind entries, or a silence that no round trip
//! has measured yet.

use std::time::Duration;

use tokio::time::Instant;

const TIMEOUT_MAX: Duration = Duration::from_secs(8);

/// A raised timeout halves in this time.
const HALF_LIFE: Duration = Duration::from_secs(5);

/// When the timeout was last raised, and to what.
#[derive(Default)]
pub struct RaisedTimeout(Option<(Instant, Duration)>);

impl RaisedTimeout {
    pub fn at_least(&self, minimum: Duration) -> Duration {
        self.0.map_or(minimum, |(since, timeout)| {
            let halvings = since.elapsed().div_duration_f64(HALF_LIFE);
            minimum.max(timeout.mul_f64((-halvings).exp2()))
        })
    }

    pub fn raise(&mut self, timeout: Duration) {
        self.0 = Some((Instant::now(), self.at_least(timeout).min(TIMEOUT_MAX)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_raised_timeout_is_bounded_and_decays() {
        let (mut timeout, minimum) = (RaisedTimeout::default(), Duration::from_secs(1));
        timeout.raise(Duration::from_secs(240));
        for expected_s in [8, 4, 2, 1, 1] {
            timeout.raise(Duration::from_millis(4));
            assert_eq!(timeout.at_least(minimum), Duration::from_secs(expected_s));
            tokio::time::advance(HALF_LIFE).await;
        }
    }
}
