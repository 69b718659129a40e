//! A retry policy. Its phases are: no delay, the minimum delay, backoff from minimum to maximum, the maximum delay.

use std::time::Duration;

use super::json::{Nulls, Object, quoted, write};

/// A valid retry policy. Optional members stay absent, so that they read back as written.
#[derive(Clone, Debug)]
pub(super) struct RetryPolicy {
    min_delay_seconds: u32,
    max_delay_seconds: u32,
    retries: u32,
    max_delay_retries: Option<u32>,
    no_delay_retries: Option<u32>,
    min_delay_retries: Option<u32>,
    /// The function, and its name as written.
    backoff: Option<(Backoff, String)>,
}

#[derive(Clone, Copy, Debug)]
enum Backoff {
    Linear,
    Arithmetic,
    Geometric,
    Exponential,
}

/// AWS's limit for the sum of all delays.
const MAX_TOTAL_SECONDS: u32 = 3_600;

/// AWS's limit.
const MAX_RETRIES: u32 = 100;

const MIN_DELAY: &str = "minDelayTarget";
const MAX_DELAY: &str = "maxDelayTarget";
const RETRIES: &str = "numRetries";
const MAX_DELAY_RETRIES: &str = "numMaxDelayRetries";
const NO_DELAY_RETRIES: &str = "numNoDelayRetries";
const MIN_DELAY_RETRIES: &str = "numMinDelayRetries";
const BACKOFF: &str = "backoffFunction";

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            min_delay_seconds: 20,
            max_delay_seconds: 20,
            retries: 3,
            max_delay_retries: Some(0),
            no_delay_retries: Some(0),
            min_delay_retries: Some(0),
            backoff: Some((Backoff::Linear, "linear".to_owned())),
        }
    }
}

impl RetryPolicy {
    pub(super) fn read(mut object: Object) -> Result<Self, String> {
        object.allow_only(&[
            MIN_DELAY,
            MAX_DELAY,
            RETRIES,
            MAX_DELAY_RETRIES,
            NO_DELAY_RETRIES,
            MIN_DELAY_RETRIES,
            BACKOFF,
        ])?;
        let min_delay_seconds = object.required_integer(MIN_DELAY, 1..=MAX_TOTAL_SECONDS)?;
        let max_delays = min_delay_seconds..=MAX_TOTAL_SECONDS;
        let policy = Self {
            min_delay_seconds,
            max_delay_seconds: object.required_integer(MAX_DELAY, max_delays)?,
            retries: object.required_integer(RETRIES, 0..=MAX_RETRIES)?,
            max_delay_retries: object.integer(MAX_DELAY_RETRIES, 0..=MAX_RETRIES)?,
            no_delay_retries: object.integer(NO_DELAY_RETRIES, 0..=MAX_RETRIES)?,
            min_delay_retries: object.integer(MIN_DELAY_RETRIES, 0..=MAX_RETRIES)?,
            backoff: read_backoff(&mut object)?,
        };
        if policy.fixed_phases().iter().sum::<u32>() > policy.retries {
            return Err(format!(
                "{} must be at least the sum of {NO_DELAY_RETRIES}, {MIN_DELAY_RETRIES} and {MAX_DELAY_RETRIES}",
                object.path_of(RETRIES)
            ));
        }
        let total: Duration = (1..=policy.retries).filter_map(|it| policy.delay(it)).sum();
        if total.as_secs() > u64::from(MAX_TOTAL_SECONDS) {
            return Err(format!(
                "The total retry time must be at most {MAX_TOTAL_SECONDS} seconds, not {}",
                total.as_secs()
            ));
        }
        Ok(policy)
    }

    /// Fills in the optional members.
    pub(super) fn with_defaults(self) -> Self {
        let defaults = Self::default();
        Self {
            max_delay_retries: self.max_delay_retries.or(defaults.max_delay_retries),
            no_delay_retries: self.no_delay_retries.or(defaults.no_delay_retries),
            min_delay_retries: self.min_delay_retries.or(defaults.min_delay_retries),
            backoff: self.backoff.or(defaults.backoff),
            ..self
        }
    }

    /// The delay before a retry, of which the first is 1. `None` if there is no such retry.
    pub(super) fn delay(&self, retry: u32) -> Option<Duration> {
        let index = retry.checked_sub(1).filter(|it| *it < self.retries)?;
        let [no_delay, min_delay, max_delay] = self.fixed_phases();
        let backoff = no_delay + min_delay..self.retries - max_delay;
        let min = f64::from(self.min_delay_seconds);
        let max = f64::from(self.max_delay_seconds);
        let seconds = if index < no_delay {
            0.0
        } else if index >= backoff.end {
            max
        } else if index <= backoff.start {
            min
        } else {
            let function = self.backoff.as_ref().map_or(Backoff::Linear, |it| it.0);
            let last_step = backoff.end - backoff.start - 1;
            function.seconds(min, max, (index - backoff.start).into(), last_step.into())
        };
        Some(Duration::from_millis((seconds * 1_000.0).round() as u64))
    }

    pub(super) fn to_json(&self, nulls: Nulls) -> String {
        let number = |number: Option<u32>| number.map(|it| it.to_string());
        let members = [
            (MIN_DELAY, number(Some(self.min_delay_seconds))),
            (MAX_DELAY, number(Some(self.max_delay_seconds))),
            (RETRIES, number(Some(self.retries))),
            (MAX_DELAY_RETRIES, number(self.max_delay_retries)),
            (NO_DELAY_RETRIES, number(self.no_delay_retries)),
            (MIN_DELAY_RETRIES, number(self.min_delay_retries)),
            (BACKOFF, self.backoff.as_ref().map(|(_, name)| quoted(name))),
        ];
        write(&members, nulls)
    }

    /// The numbers of retries with no delay, the minimum delay and the maximum delay.
    fn fixed_phases(&self) -> [u32; 3] {
        let phases = [
            self.no_delay_retries,
            self.min_delay_retries,
            self.max_delay_retries,
        ];
        phases.map(Option::unwrap_or_default)
    }
}

impl Backoff {
    /// The delay at `step`, which rises from `min` at 0 to `max` at `last_step`.
    fn seconds(self, min: f64, max: f64, step: f64, last_step: f64) -> f64 {
        let between = |fraction: f64| min + (max - min) * fraction;
        match self {
            Self::Linear => between(step / last_step),
            Self::Arithmetic => between(step * (step + 1.0) / (last_step * (last_step + 1.0))),
            Self::Geometric => min * (max / min).powf(step / last_step),
            Self::Exponential => between((step.exp2() - 1.0) / (last_step.exp2() - 1.0)),
        }
    }
}

fn read_backoff(object: &mut Object) -> Result<Option<(Backoff, String)>, String> {
    let Some(name) = object.text(BACKOFF)? else {
        return Ok(None);
    };
    let function = match name.to_ascii_lowercase().as_str() {
        "linear" => Backoff::Linear,
        "arithmetic" => Backoff::Arithmetic,
        "geometric" => Backoff::Geometric,
        "exponential" => Backoff::Exponential,
        _ => {
            let path = object.path_of(BACKOFF);
            return Err(format!("{path} has an unsupported value: {name}"));
        }
    };
    Ok(Some((function, name)))
}
