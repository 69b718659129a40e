//! The `DeliveryPolicy` of topics and HTTP subscriptions: retries, throttling and the content type.
//!
//! A policy is stored as the text that reads back. An error is the text that follows `Invalid parameter: `.

mod json;
mod retry;
#[cfg(test)]
mod tests;

use std::time::Duration;

use self::json::{Nulls, Object, quoted, write};
use self::retry::RetryPolicy;

/// The policy in effect for one subscription.
#[derive(Clone, Debug)]
pub struct DeliveryPolicy(Parts);

/// The policy of a topic or a subscription as it was written.
#[derive(Clone, Debug, Default)]
struct Parts {
    healthy: Option<RetryPolicy>,
    /// Only stored.
    sickly: Option<RetryPolicy>,
    receives_per_second: Option<u32>,
    content_type: Option<String>,
    /// Only stored, and only for subscriptions.
    is_guaranteed: bool,
    /// Only for topics.
    disables_overrides: bool,
}

/// The names of the healthy retry, sickly retry, throttle and request policies.
type PartNames = [&'static str; 4];

const TOPIC_PARTS: PartNames = [
    "defaultHealthyRetryPolicy",
    "defaultSicklyRetryPolicy",
    "defaultThrottlePolicy",
    "defaultRequestPolicy",
];

const SUBSCRIPTION_PARTS: PartNames = [
    "healthyRetryPolicy",
    "sicklyRetryPolicy",
    "throttlePolicy",
    "requestPolicy",
];

const DISABLE_OVERRIDES: &str = "disableSubscriptionOverrides";
const GUARANTEED: &str = "guaranteed";
const RECEIVES_PER_SECOND: &str = "maxReceivesPerSecond";
const CONTENT_TYPE: &str = "headerContentType";

const DEFAULT_CONTENT_TYPE: &str = "text/plain; charset=UTF-8";

const ENVELOPE_TYPES: [&str; 2] = ["text/plain", "application/json"];

/// The additional content types of raw subscriptions.
const RAW_TYPES: [&str; 10] = [
    "text/css",
    "text/csv",
    "text/html",
    "text/xml",
    "application/atom+xml",
    "application/octet-stream",
    "application/soap+xml",
    "application/x-www-form-urlencoded",
    "application/xhtml+xml",
    "application/xml",
];

/// Validates a topic's policy and returns the text to store. An empty text stays empty.
pub fn of_topic(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    Ok(match Parts::of_topic(text).map_err(with_attribute_name)? {
        Some(parts) => parts.to_topic_json(),
        None => "{}".to_owned(),
    })
}

/// Validates a subscription's policy and returns the text to store. An empty text stays empty.
pub fn of_subscription(text: &str, is_raw: bool) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let parts = Parts::of_subscription(text, is_raw).map_err(with_attribute_name)?;
    Ok(parts.to_subscription_json())
}

/// A topic's `EffectiveDeliveryPolicy`, from its stored policy.
#[must_use]
pub fn effective_of_topic(topic: Option<&str>) -> String {
    let parts = Parts::stored_for_topic(topic);
    parts.with_defaults().to_topic_json()
}

fn with_attribute_name(reason: String) -> String {
    format!("DeliveryPolicy: {reason}")
}

impl DeliveryPolicy {
    /// Combines the stored policies: each part is the subscription's, else the topic's, else the default.
    #[must_use]
    pub fn effective(topic: Option<&str>, subscription: Option<&str>) -> Self {
        let topic = Parts::stored_for_topic(topic);
        let own = subscription
            .filter(|_| !topic.disables_overrides)
            .and_then(|text| Parts::of_subscription(text, true).ok());
        Self(own.unwrap_or_default().or(topic).with_defaults())
    }

    /// The subscription's `EffectiveDeliveryPolicy`.
    #[must_use]
    pub fn to_json(&self) -> String {
        self.0.to_subscription_json()
    }

    /// The delay before a retry, of which the first is 1. `None` if the retries are exhausted.
    #[must_use]
    pub fn retry_delay(&self, retry: u32) -> Option<Duration> {
        self.0.healthy.as_ref()?.delay(retry)
    }

    /// The limit of the average rate of requests, if there is one.
    #[must_use]
    pub fn max_receives_per_second(&self) -> Option<u32> {
        self.0.receives_per_second
    }

    /// The `Content-Type` of requests.
    #[must_use]
    pub fn content_type(&self) -> &str {
        let content_type = self.0.content_type.as_deref();
        content_type.unwrap_or(DEFAULT_CONTENT_TYPE)
    }
}

impl Parts {
    /// Fills in the missing parts, and the missing members of retry policies.
    fn with_defaults(self) -> Self {
        Self {
            healthy: Some(self.healthy.unwrap_or_default().with_defaults()),
            sickly: self.sickly.map(RetryPolicy::with_defaults),
            content_type: self
                .content_type
                .or_else(|| Some(DEFAULT_CONTENT_TYPE.to_owned())),
            ..self
        }
    }

    /// Takes the missing parts from `fallback`.
    fn or(self, fallback: Self) -> Self {
        Self {
            healthy: self.healthy.or(fallback.healthy),
            sickly: self.sickly.or(fallback.sickly),
            receives_per_second: self.receives_per_second.or(fallback.receives_per_second),
            content_type: self.content_type.or(fallback.content_type),
            ..self
        }
    }

    fn stored_for_topic(text: Option<&str>) -> Self {
        let parts = text.and_then(|text| Self::of_topic(text).ok());
        parts.flatten().unwrap_or_default()
    }

    /// `None` if the policy has no `http` member.
    fn of_topic(text: &str) -> Result<Option<Self>, String> {
        let mut root = Object::parse(text)?;
        root.allow_only(&["http"])?;
        let Some(mut http) = root.object("http")? else {
            return Ok(None);
        };
        http.allow_only(&[&TOPIC_PARTS[..], &[DISABLE_OVERRIDES]].concat())?;
        Ok(Some(Self {
            disables_overrides: http.flag(DISABLE_OVERRIDES)?,
            ..Self::read(&mut http, TOPIC_PARTS, false)?
        }))
    }

    fn of_subscription(text: &str, is_raw: bool) -> Result<Self, String> {
        let mut root = Object::parse(text)?;
        root.allow_only(&[&SUBSCRIPTION_PARTS[..], &[GUARANTEED]].concat())?;
        Ok(Self {
            is_guaranteed: root.flag(GUARANTEED)?,
            ..Self::read(&mut root, SUBSCRIPTION_PARTS, is_raw)?
        })
    }

    fn read(policy: &mut Object, names: PartNames, is_raw: bool) -> Result<Self, String> {
        let [healthy, sickly, throttle, request] = names.map(|name| policy.object(name));
        let receives_per_second = throttle?.map(read_rate).transpose()?;
        let content_type = request?.map(|request| read_content_type(request, is_raw));
        Ok(Self {
            healthy: healthy?.map(RetryPolicy::read).transpose()?,
            sickly: sickly?.map(RetryPolicy::read).transpose()?,
            receives_per_second: receives_per_second.flatten(),
            content_type: content_type.transpose()?.flatten(),
            ..Self::default()
        })
    }

    fn members(&self, names: PartNames, nulls: Nulls) -> [(&'static str, Option<String>); 4] {
        let [healthy, sickly, throttle, request] = names;
        let single = |name: &str, value: String| write(&[(name, Some(value))], nulls);
        let rate = self.receives_per_second.map(|rate| rate.to_string());
        let content_type = self.content_type.as_deref().map(quoted);
        [
            (healthy, self.healthy.as_ref().map(|it| it.to_json(nulls))),
            (sickly, self.sickly.as_ref().map(|it| it.to_json(nulls))),
            (throttle, rate.map(|it| single(RECEIVES_PER_SECOND, it))),
            (request, content_type.map(|it| single(CONTENT_TYPE, it))),
        ]
    }

    fn to_topic_json(&self) -> String {
        let [healthy, sickly, throttle, request] = self.members(TOPIC_PARTS, Nulls::Omit);
        let overrides = (DISABLE_OVERRIDES, Some(self.disables_overrides.to_string()));
        let members = [healthy, sickly, overrides, throttle, request];
        write(&[("http", Some(write(&members, Nulls::Omit)))], Nulls::Omit)
    }

    fn to_subscription_json(&self) -> String {
        let [healthy, sickly, throttle, request] = self.members(SUBSCRIPTION_PARTS, Nulls::Keep);
        let guaranteed = (GUARANTEED, Some(self.is_guaranteed.to_string()));
        let members = [healthy, sickly, throttle, request, guaranteed];
        write(&members, Nulls::Keep)
    }
}

fn read_rate(mut throttle: Object) -> Result<Option<u32>, String> {
    throttle.allow_only(&[RECEIVES_PER_SECOND])?;
    throttle.integer(RECEIVES_PER_SECOND, 1..=i32::MAX.unsigned_abs())
}

fn read_content_type(mut request: Object, is_raw: bool) -> Result<Option<String>, String> {
    request.allow_only(&[CONTENT_TYPE])?;
    let Some(content_type) = request.text(CONTENT_TYPE)? else {
        return Ok(None);
    };
    let media_type = content_type.strip_suffix("; charset=UTF-8");
    let media_type = media_type.unwrap_or(&content_type);
    if ENVELOPE_TYPES.contains(&media_type) || (is_raw && RAW_TYPES.contains(&media_type)) {
        return Ok(Some(content_type));
    }
    let path = request.path_of(CONTENT_TYPE);
    Err(format!("{path} has an unsupported value: {content_type}"))
}
