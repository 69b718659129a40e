//! Finds names in a new policy that can match nothing, where that would grant access.
//!
//! A *restriction* is an element that takes permissions away: `Action` and `Resource` in a Deny, `NotAction` and
//! `NotResource` in an Allow, and likewise conditions on ARNs. Stored policies are never checked again.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::Value;

use super::budget;
use super::fault::{Mismatch, PolicyFault};
use super::pattern;
use super::principal::without_path;
use super::text::WITH_VARIABLES;
use super::wire::{WireDocument, texts};

/// An action that a policy may name.
#[derive(Clone, Copy, Debug)]
pub struct KnownAction {
    /// The service prefix, in lower case.
    pub service: &'static str,
    /// Its name in the API.
    pub name: &'static str,
    /// The name by which it is authorised, which differs for a batch action.
    pub permission: &'static str,
}

/// A template as bit masks, so that a byte of a pattern takes one step. Bit N stands for the Nth symbol, counted from 1.
struct Template {
    /// For each byte of a pattern, the symbols that it can stand for.
    accepting: [u64; 256],
    /// The symbols that stand for several bytes.
    repeating: u64,
    last: u64,
}

/// Services of AWS whose prefixes would otherwise be taken for a misspelling.
const SIMILAR_SERVICES: [&str; 5] = ["events", "scheduler", "ses", "sms", "sts"];

/// The ARNs of the services here: `R` is a region, `D` a digit, `N` a name, and `P` names with slashes.
const ARN_TEMPLATES: &[&str] = &[
    "arn:aws:sqs:R:DDDDDDDDDDDD:N",
    "arn:aws:sns:R:DDDDDDDDDDDD:N",
    "arn:aws:scheduler:R:DDDDDDDDDDDD:schedule-group/N",
    "arn:aws:scheduler:R:DDDDDDDDDDDD:schedule/N/N",
    "arn:aws:events:R:DDDDDDDDDDDD:event-bus/P",
    "arn:aws:events:R:DDDDDDDDDDDD:rule/P",
    "arn:aws:events:R:DDDDDDDDDDDD:api-destination/P",
    "arn:aws:events:R:DDDDDDDDDDDD:archive/P",
    "arn:aws:events:R:DDDDDDDDDDDD:connection/P",
    "arn:aws:events:R:DDDDDDDDDDDD:endpoint/P",
    "arn:aws:events:R:DDDDDDDDDDDD:replay/P",
    "arn:aws:events:R::event-source/P",
];

/// The path of a queue's URL, in the same notation.
static PATH: LazyLock<Template> = LazyLock::new(|| Template::new("/DDDDDDDDDDDD/N"));

static ARNS: LazyLock<Vec<Template>> =
    LazyLock::new(|| ARN_TEMPLATES.iter().copied().map(Template::new).collect());

const ARN_FIELDS: usize = 6;

/// Fails for the first name in a restriction that can match nothing.
pub(super) fn check(document: &WireDocument, known: &[KnownAction]) -> Result<(), PolicyFault> {
    let has_variables = document.version.as_deref() == Some(WITH_VARIABLES);
    for (number, statement) in (1..).zip(&document.statement) {
        let is_deny = statement.effect == "Deny";
        let (actions, resources) = match is_deny {
            true => (&statement.action, &statement.resource),
            false => (&statement.not_action, &statement.not_resource),
        };
        if let Some(actions) = actions {
            check_actions(&texts("Action", actions)?, known)?;
        }
        if let Some(resources) = resources {
            check_resources(&texts("Resource", resources)?, has_variables, known)?;
        }
        for (operator, keys) in statement.condition.iter().flat_map(members) {
            let restricts_arns = operator.contains("Arn") && is_deny != operator.contains("ArnNot");
            let restricts = is_deny != operator.contains("Not");
            for (key, values) in members(keys) {
                let fault = |mismatch| {
                    PolicyFault::condition(number, &format!(" at {operator}.{key}"), mismatch)
                };
                if restricts_arns {
                    check_arn_operands(&texts("Condition", values)?, has_variables)
                        .map_err(fault)?;
                }
                if restricts && key.eq_ignore_ascii_case("aws:PrincipalArn") {
                    check_principal_paths(&texts("Condition", values)?).map_err(fault)?;
                }
            }
        }
    }
    Ok(())
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Whether names of this service go unchecked. A queue's policy, for example, does not know those of event buses.
fn is_other_service(service: &str, known: &[KnownAction]) -> bool {
    known.iter().all(|action| action.service != service)
        && (SIMILAR_SERVICES.contains(&service)
            || (is_service_prefix(service) && !resembles_service_here(service)))
}

/// Whether a text has the form of a service prefix. An account or a region in the wrong field of an ARN does not.
fn is_service_prefix(text: &str) -> bool {
    text.split('-').all(|word| {
        word.starts_with(|first: char| first.is_ascii_lowercase())
            && word
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
    })
}

fn resembles_service_here(prefix: &str) -> bool {
    ["sqs", "sns", "events", "scheduler"]
        .iter()
        .any(|service| is_one_typo_apart(prefix.as_bytes(), service.as_bytes()))
        || ["sqs", "sns", "eventbridge"]
            .iter()
            .any(|name| prefix.contains(name))
}

/// Whether two names are equal but for a wrong, missing or extra letter, or for two swapped ones.
fn is_one_typo_apart(one: &[u8], other: &[u8]) -> bool {
    match (one, other) {
        ([a, one @ ..], [b, other @ ..]) | ([one @ .., a], [other @ .., b]) if a == b => {
            is_one_typo_apart(one, other)
        }
        ([a, b], [c, d]) => a == d && b == c,
        _ => one.len() <= 1 && other.len() <= 1,
    }
}

fn check_actions(names: &[String], known: &[KnownAction]) -> Result<(), PolicyFault> {
    let patterns: Vec<_> = names.iter().map(|name| name.to_ascii_lowercase()).collect();
    let qualified = |service: &str, name: &str| format!("{service}:{name}").to_ascii_lowercase();
    let is_other = |service: &str| is_other_service(service, known);
    let known: Vec<_> = known
        .iter()
        .map(|action| {
            (
                qualified(action.service, action.name),
                qualified(action.service, action.permission),
            )
        })
        .collect();
    // A statement may have a thousand actions, so each permission is searched for only once.
    let mut listed = BTreeMap::new();
    let mut is_listed = |permission: &str| {
        *listed.entry(permission.to_owned()).or_insert_with(|| {
            patterns
                .iter()
                .any(|text| pattern::matches(text, permission))
        })
    };
    for (name, text) in names.iter().zip(&patterns) {
        if text
            .split_once(':')
            .is_some_and(|(service, _)| is_other(service))
        {
            continue;
        }
        let mut matching = known
            .iter()
            .filter(|(action, _)| pattern::matches(text, action));
        let Some((_, permission)) = matching.next() else {
            return Err(PolicyFault::Action(name.clone()));
        };
        if !is_listed(permission) && !matching.any(|(_, other)| is_listed(other)) {
            let reason = format!("{name} is authorised as {permission}");
            return Err(PolicyFault::value("Action", reason));
        }
    }
    Ok(())
}

/// In a resource policy, a plain name or a path restricts the resource that has it; those of keys reject it in any statement.
fn check_resources(
    resources: &[String],
    has_variables: bool,
    known: &[KnownAction],
) -> Result<(), PolicyFault> {
    let is_wrong_path =
        |text: &str| text.contains('/') && !text.contains(':') && !PATH.can_match(text);
    if let Some(path) = resources.iter().find(|text| is_wrong_path(text)) {
        let reason = format!("{path} is neither an ARN nor a path of the form /ACCOUNT/NAME");
        return Err(PolicyFault::value("Resource", reason));
    }
    for resource in resources.iter().filter(|resource| resource.contains(':')) {
        let text = match has_variables {
            true => variables_as_wildcards(resource),
            false => resource.clone(),
        };
        let mut fields = text.split(':');
        let service = fields.nth(2).unwrap_or_default();
        let is_unchecked = fields.next().is_some() && is_other_service(service, known);
        if !is_unchecked && !ARNS.iter().any(|template| template.can_match(&text)) {
            let form = match service {
                "events" => "events:REGION:ACCOUNT:event-bus/NAME, or with rule/",
                "scheduler" => "scheduler:REGION:ACCOUNT:schedule/GROUP/NAME",
                _ => "sqs:REGION:ACCOUNT:NAME, or with sns",
            };
            let reason = format!("{resource} matches no ARN of the form arn:aws:{form}");
            return Err(PolicyFault::value("Resource", reason));
        }
    }
    Ok(())
}

/// ARN operators compare field by field, so a value with fewer fields never matches.
fn check_arn_operands(values: &[String], has_variables: bool) -> Result<(), Mismatch> {
    for value in values {
        let fields: Vec<_> = value.split(':').collect();
        let is_arn = fields.len() >= ARN_FIELDS && pattern::matches(fields[0], "arn");
        let is_variable = has_variables && value.contains("${");
        if !is_arn && !is_variable {
            let expected = "an ARN of six fields, as in arn:aws:sns:REGION:ACCOUNT:NAME";
            return Err(Mismatch::new(expected, value.as_str()));
        }
    }
    Ok(())
}

/// `aws:PrincipalArn` has at most one slash: users and roles have no path, and a session has its role's ARN. A condition
/// ignores a path only before a literal name.
fn check_principal_paths(values: &[String]) -> Result<(), Mismatch> {
    let names_role = values.iter().any(|value| value.contains(":role/"));
    for value in values {
        let compared = match value.contains("${") {
            true => variables_as_wildcards(value),
            false => without_path(value).into_owned(),
        };
        let is_session = compared.contains(":assumed-role/");
        // Policies for AWS often list a role's sessions beside the role.
        if is_session && names_role {
            continue;
        }
        if is_session || compared.matches('/').count() > 1 {
            let expected = match is_session {
                true => "the ARN of a role, because that of a session matches nobody",
                false => "an ARN without a path, because a pattern with one matches nobody",
            };
            return Err(Mismatch::new(expected, value.as_str()));
        }
    }
    Ok(())
}

fn variables_as_wildcards(mut rest: &str) -> String {
    let mut replaced = String::new();
    while let Some((plain, variable)) = rest.split_once("${")
        && let Some((_, after)) = variable.split_once('}')
    {
        replaced.extend([plain, "*"]);
        rest = after;
    }
    replaced + rest
}

impl Template {
    fn new(symbols: &str) -> Self {
        let mut template = Self {
            accepting: [0; 256],
            repeating: 0,
            last: 1 << symbols.len(),
        };
        for (position, symbol) in symbols.bytes().enumerate() {
            let bit = 2_u64 << position;
            if matches!(symbol, b'R' | b'N' | b'P') {
                template.repeating |= bit;
            }
            for byte in (0..=u8::MAX).filter(|byte| *byte == b'?' || accepts(symbol, *byte)) {
                template.accepting[usize::from(byte)] |= bit;
            }
        }
        template
    }

    /// Whether a pattern matches any text of this template.
    fn can_match(&self, pattern: &str) -> bool {
        budget::count(pattern.len());
        // Bit N is set if the pattern so far can match the first N symbols.
        let mut reached = 1_u64;
        for byte in pattern.bytes() {
            reached = match byte {
                b'*' => u64::MAX << reached.trailing_zeros(),
                _ => {
                    ((reached << 1) | (reached & self.repeating))
                        & self.accepting[usize::from(byte)]
                }
            };
            if reached == 0 {
                return false;
            }
        }
        reached & self.last != 0
    }
}

fn accepts(symbol: u8, byte: u8) -> bool {
    let is_word = byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    match symbol {
        b'R' => is_word,
        b'N' => is_word || byte == b'.',
        b'P' => is_word || matches!(byte, b'.' | b'/'),
        b'D' => byte.is_ascii_digit(),
        literal => byte == literal,
    }
}

#[cfg(test)]
mod tests {
    use super::{ARNS, is_other_service};

    #[test]
    fn any_service_may_be_restricted_unless_it_looks_like_a_mistake() {
        for service in [
            "s3",
            "ses",
            "sts",
            "ssm",
            "wafv2",
            "iotevents",
            "access-analyzer",
            "schemas",
        ] {
            assert!(is_other_service(service, &[]), "{service}");
        }
        for service in [
            "",
            "*",
            "sq",
            "ssq",
            "sqss",
            "sws",
            "SQS",
            "amazonsqs",
            "event",
            "eventbridge",
            "schedular",
            "us-east-1",
        ] {
            assert!(!is_other_service(service, &[]), "{service}");
        }
    }

    #[test]
    fn every_pattern_that_is_made_from_an_arn_can_match() {
        let arn = "arn:aws:sqs:eu-west-3:123456789012:orders.fifo";
        for start in 0..arn.len() {
            for end in start..=arn.len() {
                for wildcards in ["*".to_owned(), "?".repeat(end - start)] {
                    let pattern = format!("{}{wildcards}{}", &arn[..start], &arn[end..]);
                    assert!(ARNS[0].can_match(&pattern), "{pattern}");
                    assert!(!ARNS[0].can_match(&format!("{pattern}/")), "{pattern}");
                }
            }
        }
    }
}
