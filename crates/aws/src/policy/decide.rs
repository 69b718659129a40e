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
use super::principal::Reach;
use super::request::PolicyRequest;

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
    pub(super) fn reach(&self, statement: &Statement, undecided: bool) -> Reach {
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
