//! The decision about a request: an explicit Deny wins over an Allow, and without an Allow it is
//! refused.
//!
//! | asks | is allowed |
//! |---|---|
//! | the root of the resource's account | unless the resource's policy denies |
//! | a user of that account | if its own policy or the resource's allows, and neither denies |
//! | the root of another account | if the resource's policy allows |
//! | an unsigned request | if the resource's policy allows everyone |
//! | a user of another account | if its own policy and the resource's allow, and neither denies |
//!
//! A service acts for many accounts, so allowing it admits no other account: see [`PolicyRequest::decide_for_sender`].
//!
//! Some actions are never allowed to other accounts, and some cannot be denied to the owner's root, which can therefore
//! always repair a policy: see [`PolicyAction`](super::PolicyAction).

use super::document::{Effect, IdentityPolicy, ResourcePolicy, Statement};
use super::principal::{Principal, Reach};
use super::request::{ConditionContext, PolicyRequest};
use crate::arn::{AccountId, Arn};

/// Stands for an account that no policy names.
const UNNAMED_ACCOUNT: &str = "------------";

/// The decision about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// It is allowed.
    Allowed,
    /// A statement denies it.
    Denied(Where),
    /// No statement allows it.
    NotAllowed,
}

/// The policy that a statement belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Where {
    /// That of the resource.
    Resource,
    /// That of the access key.
    Identity,
}

/// The result of one policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PolicyResult {
    Denies,
    Allows(Reach),
    NoMatch,
}

impl PolicyRequest<'_> {
    /// Decides by the policies of the resource and of the access key. A user always has the latter, a
    /// root never.
    #[must_use]
    pub fn decide(
        &self,
        resource: Option<&ResourcePolicy>,
        identity: Option<&IdentityPolicy>,
    ) -> Decision {
        let user = self.principal.has_identity_policy();
        assert_eq!(
            user,
            identity.is_some(),
            "a user has a policy, and a root has none"
        );
        let key = identity.map_or(PolicyResult::Allows(Reach::Direct), |policy| {
            self.evaluate(&policy.0)
        });
        let resource = resource.map_or(PolicyResult::NoMatch, |policy| self.evaluate(&policy.0));
        match (key, resource) {
            (PolicyResult::Denies, _) => Decision::Denied(Where::Identity),
            (_, PolicyResult::Denies) if !self.repairs_policy(identity) => {
                Decision::Denied(Where::Resource)
            }
            _ if self.is_allowed(key, resource) => Decision::Allowed,
            _ => Decision::NotAllowed,
        }
    }

    /// Decides the request of a service for the resource `aws:SourceArn` of another account. The policy must name that
    /// sender: by allowing its account, or in a condition of a statement that allows the service.
    #[must_use]
    pub fn decide_for_sender(&self, policy: Option<&ResourcePolicy>) -> Decision {
        let as_service = self.decide(policy, None);
        let (Some(policy), Some(sender)) = (policy, self.sender()) else {
            return Decision::NotAllowed;
        };
        let as_account = PolicyRequest {
            principal: &sender,
            ..*self
        };
        match as_service {
            Decision::Denied(_) => as_service,
            Decision::Allowed if self.names_sender_in_condition(policy, false) => as_service,
            Decision::Allowed | Decision::NotAllowed => as_account.decide(Some(policy), None),
        }
    }

    /// Whether a policy allows the service without naming the sender. Conditions that cannot be decided are taken to
    /// hold, so that a client can tell without the server's configuration.
    #[must_use]
    pub fn allows_only_the_service(&self, policy: &ResourcePolicy) -> bool {
        let allows = |request: &PolicyRequest<'_>| {
            allowing(policy).any(|statement| request.reach(statement, true) != Reach::None)
        };
        let as_account = |sender| {
            allows(&PolicyRequest {
                principal: &sender,
                ..*self
            })
        };
        allows(self)
            && !self.names_sender_in_condition(policy, true)
            && !self.sender().is_some_and(as_account)
    }

    /// The root of the account of `aws:SourceArn`.
    fn sender(&self) -> Option<Principal> {
        let source = Arn::parse(self.context.source_arn?)?;
        AccountId::try_new(source.account).map(Principal::root)
    }

    /// Whether a statement allows this request, but not the same from another account.
    fn names_sender_in_condition(&self, policy: &ResourcePolicy, undecided: bool) -> bool {
        let Some(source) = self.context.source_arn.and_then(Arn::parse) else {
            return false;
        };
        let namesake = Arn {
            account: UNNAMED_ACCOUNT,
            ..source
        }
        .to_string();
        let context = ConditionContext {
            source_arn: Some(&namesake),
            ..*self.context
        };
        let stranger = PolicyRequest {
            context: &context,
            ..*self
        };
        allowing(policy).any(|statement| {
            self.reach(statement, undecided) != Reach::None
                && stranger.reach(statement, undecided) == Reach::None
        })
    }

    /// Whether the root of the owning account does what is needed to repair a policy.
    fn repairs_policy(&self, identity: Option<&IdentityPolicy>) -> bool {
        identity.is_none() && self.is_owner() && self.action.repairs_policy
    }

    /// Whether the resource belongs to the caller's account.
    fn is_owner(&self) -> bool {
        self.principal.account() == self.owner && !self.principal.is_anonymous()
    }

    fn is_allowed(&self, key: PolicyResult, resource: PolicyResult) -> bool {
        let by_key = matches!(key, PolicyResult::Allows(_));
        if self.is_owner() {
            return by_key || resource == PolicyResult::Allows(Reach::Direct);
        }
        by_key && matches!(resource, PolicyResult::Allows(_)) && self.action.is_grantable
    }

    fn evaluate(&self, statements: &[Statement]) -> PolicyResult {
        let applying = statements.iter().filter_map(|statement| {
            let reach = self.reach(statement, statement.effect == Effect::Deny);
            (reach != Reach::None).then_some((statement.effect, reach))
        });
        let mut evaluate = PolicyResult::NoMatch;
        for (effect, reach) in applying {
            evaluate = match (effect, evaluate) {
                (Effect::Deny, _) => return PolicyResult::Denies,
                (Effect::Allow, PolicyResult::Allows(before)) => {
                    PolicyResult::Allows(before.max(reach))
                }
                (Effect::Allow, _) => PolicyResult::Allows(reach),
            };
        }
        evaluate
    }

    /// How a statement applies, if it does. `undecided` is the outcome of each part that cannot be decided.
    fn reach(&self, statement: &Statement, undecided: bool) -> Reach {
        let reach = match &statement.principals {
            None => Reach::Direct,
            Some(named) if !named.inverted => named
                .items
                .reach(self.principal, statement.effect == Effect::Deny),
            // `NotPrincipal` lists an account beside its users and roles, which does not exempt the others.
            Some(exempt) => match exempt.items.reach(self.principal, false) {
                Reach::None | Reach::Account => Reach::Direct,
                Reach::Direct => Reach::None,
            },
        };
        let decided = |outcome: Option<bool>| outcome.unwrap_or(undecided);
        let mut conditions = statement.conditions.iter();
        let applies = reach != Reach::None
            && statement.actions.includes(self.action)
            && decided(statement.includes_resource(self))
            && conditions.all(|condition| decided(condition.holds(self)));
        if applies { reach } else { Reach::None }
    }
}

fn allowing(policy: &ResourcePolicy) -> impl Iterator<Item = &Statement> {
    policy
        .0
        .iter()
        .filter(|statement| statement.effect == Effect::Allow)
}
