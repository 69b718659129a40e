//! Parsed policies. A document is refused if any part of it is unknown.
//!
//! The policy of a resource may have been accepted by an earlier release, so everything that any
//! release accepted can be read. Policies that clients set now have to meet stricter rules: see
//! [`ResourcePolicy::submitted`].

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::action::{ActionPattern, PolicyAction};
use super::budget::{self, Budget, OPERATION_STEPS};
use super::condition::{Condition, any};
use super::fault::{Limited, Mismatch, PolicyFault};
use super::limits::PolicyLimits;
use super::pattern;
use super::principal::NamedPrincipals;
use super::request::PolicyRequest;
use super::restrictions::{self, KnownAction};
use super::text::PolicyText;
use super::wire::{WireDocument, WireStatement, texts};
use crate::arn::{AccountId, in_any_region};
use crate::distinct_keys::DistinctKeys;
use crate::protocol::json::json_depth;

/// How deep the JSON may nest; a condition's values are at six.
const MAX_DEPTH: usize = 8;

/// What parsing a policy counts as, in steps for each byte.
const PARSING_STEPS: usize = 8;

/// The versions of the language.
const VERSIONS: [&str; 2] = ["2008-10-17", "2012-10-17"];

/// The policy of a resource: who may do what to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourcePolicy(pub(super) Vec<Statement>);

/// The policy of an access key: what its user may do to which resources. Clones share the statements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityPolicy(pub(super) Arc<[Statement]>);

/// Whether a statement allows or denies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Allow,
    Deny,
}

/// What a statement applies to or, if inverted, what it does not apply to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selection<T> {
    pub(super) items: T,
    pub(super) inverted: bool,
}

/// A statement; it applies when all of its parts match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) effect: Effect,
    /// `None` in the policy of an access key, which always applies to its user.
    pub(super) principals: Option<Selection<NamedPrincipals>>,
    pub(super) actions: Selection<Vec<ActionPattern>>,
    /// `None` in a resource policy without `Resource`: it applies to the resource that it is attached to.
    pub(super) resources: Option<Selection<Vec<PolicyText>>>,
    pub(super) conditions: Vec<Condition>,
}

impl ResourcePolicy {
    /// Reads the policy of a queue.
    pub fn parse(text: &str) -> Result<Self, PolicyFault> {
        Self::parse_within(text, PolicyLimits::QUEUE)
    }

    /// Reads the policy of a resource with these limits.
    pub fn parse_within(text: &str, limits: PolicyLimits) -> Result<Self, PolicyFault> {
        let statements = statements(&read(text, limits)?, limits, |wire| {
            let named = one_of("Principal", &wire.principal, &wire.not_principal)?;
            if named.inverted && wire.effect == "Allow" {
                return Err(PolicyFault::AllowNotPrincipal);
            }
            let items = principals(named.items)?;
            limits.check(Limited::Principals, items.count())?;
            let inverted = named.inverted;
            Ok(Some(Selection { items, inverted }))
        })?;
        Ok(Self(statements))
    }

    /// Fails for a name that can match nothing, where that would grant access.
    pub fn check_restrictions(
        text: &str,
        limits: PolicyLimits,
        known: &[KnownAction],
    ) -> Result<(), PolicyFault> {
        restrictions::check(&read(text, limits)?, known)
    }

    /// Checks a policy that a client sets for a resource, and returns the text to store: the client's
    /// own, except that accounts given by their digits are replaced by the ARNs of their roots.
    /// `is_valid_action` tells which action names the service accepts.
    pub fn submitted(
        text: &str,
        limits: PolicyLimits,
        is_valid_action: fn(&str) -> bool,
    ) -> Result<String, PolicyFault> {
        let mut document = read(text, limits)?;
        if document.statement.is_empty() {
            return Err(PolicyFault::Empty);
        }
        if let Some(name) = invalid_action(&document, is_valid_action) {
            return Err(PolicyFault::Action(name));
        }
        Self::parse_within(text, limits)?;
        let kept = match document.name_roots() {
            true => document.to_text(),
            false => text.to_owned(),
        };
        limits.check(Limited::Bytes, kept.len())?;
        Ok(kept)
    }

    /// The keys of conditions that cannot be decided for any request, so that their statements never
    /// allow and always deny. `organisation` says whether one is configured: without it conditions
    /// on it are among them.
    #[must_use]
    pub fn undecidable(&self, organisation: bool) -> BTreeSet<&str> {
        undecidable(&self.0, organisation)
    }

    /// The users of this account that it names.
    pub fn users_of<'p>(&'p self, account: &AccountId) -> impl Iterator<Item = &'p str> {
        let prefix = format!("arn:aws:iam::{account}:user/");
        let named = self.0.iter().filter_map(|it| it.principals.as_ref());
        let arns = named.flat_map(|named| named.items.identities());
        arns.filter_map(move |arn| arn.strip_prefix(&*prefix))
    }

    /// Whether the first release can parse it too. That release required resource ARNs of the policy's own service.
    #[must_use]
    pub fn is_first(&self, service: &str) -> bool {
        let sum = |count: fn(&Statement) -> usize| self.0.iter().map(count).sum::<usize>();
        let principals = sum(|it| it.principals.as_ref().map_or(0, |it| it.items.count()));
        principals <= PolicyLimits::QUEUE.principals
            && sum(|it| it.conditions.len()) <= PolicyLimits::QUEUE.conditions
            && self.0.iter().all(|it| it.is_first(service))
    }
}

impl IdentityPolicy {
    /// Reads the policy of an access key or a role.
    pub fn parse(text: &str) -> Result<Self, PolicyFault> {
        Self::of_document(&read_identity(text)?, PolicyLimits::IDENTITY)
    }

    /// Whether a policy is valid, but releases before 0.20.0 cannot parse it. They read it like the policy of a queue.
    #[must_use]
    pub fn is_extended(text: &str) -> bool {
        let limits = PolicyLimits::QUEUE;
        let as_earlier =
            read(text, limits).and_then(|document| Self::of_document(&document, limits));
        as_earlier.is_err() && Self::parse(text).is_ok()
    }

    fn of_document(document: &WireDocument, limits: PolicyLimits) -> Result<Self, PolicyFault> {
        let statements = statements(document, limits, |wire| {
            one_of("Resource", &wire.resource, &wire.not_resource)?;
            match (&wire.principal, &wire.not_principal) {
                (None, None) => Ok(None),
                (Some(_), _) => Err(PolicyFault::Misplaced("Principal")),
                (None, Some(_)) => Err(PolicyFault::Misplaced("NotPrincipal")),
            }
        })?;
        Ok(Self(statements.into()))
    }

    /// Like [`IdentityPolicy::parse`], and also rejects actions and resources that nothing can match. Such a mistake
    /// would silently disable a `Deny`.
    pub fn submitted(text: &str, known: &[KnownAction]) -> Result<Self, PolicyFault> {
        // Patterns and the actions of other services are checked only where they restrict.
        let is_valid_action = |text: &str| {
            let (service, name) = text.split_once(':').unwrap_or_default();
            let mut of_service = known
                .iter()
                .filter(|action| action.service.eq_ignore_ascii_case(service))
                .peekable();
            name.contains(['*', '?'])
                || of_service.peek().is_none()
                || of_service.any(|action| action.name.eq_ignore_ascii_case(name))
        };
        let document = read_identity(text)?;
        if let Some(name) = invalid_action(&document, is_valid_action) {
            return Err(PolicyFault::Action(name));
        }
        let statements = document.statement.iter();
        for resources in statements
            .flat_map(|it| [&it.resource, &it.not_resource])
            .flatten()
        {
            let mut names = texts("Resource", resources)?.into_iter();
            if let Some(name) = names.find(|it| it != "*" && !it.starts_with("arn:")) {
                return Err(PolicyFault::value(
                    "Resource",
                    format!("{name} is not an ARN"),
                ));
            }
        }
        let policy = Self::of_document(&document, PolicyLimits::IDENTITY)?;
        restrictions::check(&document, known)?;
        Ok(policy)
    }

    /// See [`ResourcePolicy::undecidable`].
    #[must_use]
    pub fn undecidable(&self, organisation: bool) -> BTreeSet<&str> {
        undecidable(&self.0, organisation)
    }
}

/// The first action that the service does not accept.
fn invalid_action(document: &WireDocument, is_valid: impl Fn(&str) -> bool) -> Option<String> {
    let statements = document.statement.iter();
    let mut actions = statements.flat_map(|it| [&it.action, &it.not_action]);
    actions.find_map(|actions| {
        let names = texts("Action", actions.as_ref()?).ok()?;
        names.into_iter().find(|name| !is_valid(name))
    })
}

fn undecidable(statements: &[Statement], organisation: bool) -> BTreeSet<&str> {
    let conditions = statements.iter().flat_map(|it| &it.conditions);
    conditions
        .filter_map(|it| it.undecidable(organisation))
        .collect()
}

/// Whether a pattern matches the `NAME` or the `/ACCOUNT/NAME` of an ARN.
fn matches_name_or_path(text: &str, arn: &str, budget: &Budget) -> Option<bool> {
    budget.spend_on_text(arn)?;
    let Some((rest, name)) = arn.rsplit_once(':') else {
        return Some(false);
    };
    let account = rest.rsplit(':').next().unwrap_or_default();
    Some(
        pattern::matches_within(text, name, budget)?
            || (text.contains('/')
                && pattern::matches_within(text, &format!("/{account}/{name}"), budget)?),
    )
}

impl Statement {
    /// Whether it applies to the resource of a request; `None` if that cannot be decided.
    pub(super) fn includes_resource(
        &self,
        request: &PolicyRequest<'_>,
        budget: &Budget,
    ) -> Option<bool> {
        let Some(resources) = &self.resources else {
            return Some(true);
        };
        // AWS accepts a plain name or a path instead of an ARN. It grants nothing, but a restriction must not be lost.
        let is_restriction = (self.effect == Effect::Deny) != resources.inverted;
        let matches = |text: &str| {
            if is_restriction
                && !text.contains(':')
                && matches_name_or_path(text, request.resource, budget)?
            {
                return Some(true);
            }
            let widened = request
                .context
                .any_region
                .then(|| in_any_region(request.action.service, text));
            pattern::matches_within(
                widened.flatten().as_deref().unwrap_or(text),
                request.resource,
                budget,
            )
        };
        let outcomes = resources
            .items
            .iter()
            .map(|text| matches(&text.fill(request, budget)?));
        Some(any(outcomes)? != resources.inverted)
    }

    fn is_first(&self, service: &str) -> bool {
        let prefix = format!("arn:aws:{service}:");
        let known = |text: &PolicyText| {
            let text = text.as_str();
            !text.contains("${") && (text == "*" || text.starts_with(&prefix))
        };
        let resources = self.resources.as_ref();
        resources.is_some_and(|it| it.items.iter().all(known))
            && self.conditions.iter().all(Condition::is_first)
    }
}

impl Selection<Vec<ActionPattern>> {
    /// `None` if the budget is exhausted.
    pub(super) fn includes(&self, action: PolicyAction, budget: &Budget) -> Option<bool> {
        budget.spend(OPERATION_STEPS)?;
        let name = action.qualified_name();
        let outcomes = self
            .items
            .iter()
            .map(|pattern| pattern.matches(&name, budget));
        Some(any(outcomes)? != self.inverted)
    }
}

type Named = Option<Selection<NamedPrincipals>>;

fn statements(
    document: &WireDocument,
    limits: PolicyLimits,
    named: impl Fn(&WireStatement) -> Result<Named, PolicyFault>,
) -> Result<Vec<Statement>, PolicyFault> {
    let version = document.version.as_deref();
    let found = document.statement.len();
    limits.check(Limited::Statements, found)?;
    let mut ids = BTreeSet::new();
    let mut statements = Vec::new();
    for (number, wire) in (1..).zip(&document.statement) {
        // Tools write an empty one where none is meant.
        if let Some(id) = wire.sid.as_ref().filter(|id| !id.is_empty())
            && !ids.insert(id)
        {
            return Err(PolicyFault::Repeated(id.clone()));
        }
        statements.push(statement(number, wire, named(wire)?, version, limits)?);
    }
    Ok(statements)
}

fn read(text: &str, limits: PolicyLimits) -> Result<WireDocument, PolicyFault> {
    limits.check(Limited::Bytes, text.len())?;
    read_json(text)
}

fn read_identity(text: &str) -> Result<WireDocument, PolicyFault> {
    let bytes = text.bytes().filter(|byte| !byte.is_ascii_whitespace());
    PolicyLimits::IDENTITY.check(Limited::Bytes, bytes.count())?;
    let mut document = read_json(text)?;
    // Tools write an empty `Condition` where none is meant.
    for statement in &mut document.statement {
        statement
            .condition
            .take_if(|condition| condition.as_object().is_some_and(Map::is_empty));
    }
    Ok(document)
}

fn read_json(text: &str) -> Result<WireDocument, PolicyFault> {
    let form = |error: serde_json::Error| PolicyFault::Form(error.to_string());
    budget::count(text.len() * PARSING_STEPS);
    if json_depth(text.as_bytes()) > MAX_DEPTH {
        let deep = format!("nesting exceeds {MAX_DEPTH} levels");
        return Err(PolicyFault::Form(deep));
    }
    serde_json::from_str::<DistinctKeys>(text).map_err(form)?;
    let document: WireDocument = serde_json::from_str(text).map_err(form)?;
    match document.version {
        Some(version) if !VERSIONS.contains(&&*version) => Err(PolicyFault::Version(version)),
        _ => Ok(document),
    }
}

fn statement(
    number: usize,
    wire: &WireStatement,
    principals: Named,
    version: Option<&str>,
    limits: PolicyLimits,
) -> Result<Statement, PolicyFault> {
    let actions = one_of("Action", &wire.action, &wire.not_action)?;
    let resources = match (&wire.resource, &wire.not_resource) {
        (None, None) => None,
        (resource, not_resource) => Some(one_of("Resource", resource, not_resource)?),
    };
    let texts_of = |items| {
        let texts = texts("Resource", items)?;
        let texts = texts.iter().map(|text| PolicyText::new(text, version));
        Ok::<_, PolicyFault>(texts.collect())
    };
    Ok(Statement {
        effect: match wire.effect.as_str() {
            "Allow" => Effect::Allow,
            "Deny" => Effect::Deny,
            other => {
                let mismatch = Mismatch::new("Allow or Deny", other);
                return Err(PolicyFault::value("Effect", mismatch));
            }
        },
        principals,
        actions: Selection {
            items: action_patterns(actions.items, limits)?,
            inverted: actions.inverted,
        },
        resources: match resources {
            Some(Selection { items, inverted }) => Some(Selection {
                items: texts_of(items)?,
                inverted,
            }),
            None => None,
        },
        conditions: match &wire.condition {
            Some(condition) => conditions(number, condition, version, limits)?,
            None => Vec::new(),
        },
    })
}

/// Which of an element and its `Not...` there is.
fn one_of<'v>(
    element: &'static str,
    plain: &'v Option<Value>,
    inverse: &'v Option<Value>,
) -> Result<Selection<&'v Value>, PolicyFault> {
    match (plain, inverse) {
        (Some(items), None) => Ok(Selection {
            items,
            inverted: false,
        }),
        (None, Some(items)) => Ok(Selection {
            items,
            inverted: true,
        }),
        (Some(_), Some(_)) | (None, None) => Err(PolicyFault::OneOf(element)),
    }
}

fn principals(value: &Value) -> Result<NamedPrincipals, PolicyFault> {
    let mut named = NamedPrincipals::default();
    match value {
        Value::String(everyone) if everyone == "*" => named.add("AWS", everyone)?,
        Value::Object(kinds) if !kinds.is_empty() => {
            for (kind, names) in kinds {
                for name in texts("Principal", names)? {
                    named.add(kind, &name)?;
                }
            }
        }
        other => return Err(PolicyFault::value("Principal", other)),
    }
    Ok(named)
}

fn action_patterns(value: &Value, limits: PolicyLimits) -> Result<Vec<ActionPattern>, PolicyFault> {
    let names = texts("Action", value)?;
    limits.check(Limited::Actions, names.len())?;
    let pattern = |name: &String| {
        let pattern = ActionPattern::parse(name);
        pattern.ok_or_else(|| PolicyFault::value("Action", name))
    };
    names.iter().map(pattern).collect()
}

/// Reads the `Condition` of the statement with this number.
fn conditions(
    statement: usize,
    value: &Value,
    version: Option<&str>,
    limits: PolicyLimits,
) -> Result<Vec<Condition>, PolicyFault> {
    let fault = |place: String, mismatch| PolicyFault::condition(statement, &place, mismatch);
    let operators = members(
        value,
        r#"operators, as in {"Bool":{"aws:SecureTransport":"true"}}"#,
    )
    .map_err(|mismatch| fault(String::new(), mismatch))?;
    let mut conditions = Vec::new();
    for (operator, keys) in operators {
        let keys = members(
            keys,
            r#"keys with values, as in {"aws:SecureTransport":"true"}"#,
        )
        .map_err(|mismatch| fault(format!(" at {operator}"), mismatch))?;
        for (key, values) in keys {
            let expected = "a string, number or boolean, or a non-empty list of those";
            let condition = texts("Condition", values)
                .map_err(|_| Mismatch::new(expected, values.clone()))
                .and_then(|texts| Condition::parse(operator, key, &texts, version))
                .map_err(|mismatch| fault(format!(" at {operator}.{key}"), mismatch))?;
            conditions.push(condition);
        }
    }
    limits.check(Limited::Conditions, conditions.len())?;
    Ok(conditions)
}

/// The members of an object that must have some.
fn members<'v>(
    value: &'v Value,
    expected: &'static str,
) -> Result<&'v Map<String, Value>, Mismatch> {
    let members = value.as_object().filter(|members| !members.is_empty());
    members.ok_or_else(|| Mismatch::new(expected, value.clone()))
}
