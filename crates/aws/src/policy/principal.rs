//! The principals that make requests, and those that statements name.
//!
//! An access key without a policy is the root of its account, `arn:aws:iam::<account>:root`; one
//! with a policy is a user of the account, `arn:aws:iam::<account>:user/<name>`. A session of a role is
//! `arn:aws:sts::<account>:assumed-role/<role>/<session>`, and is treated like a user.
//!
//! A statement that names an account, by its digits or by its root, applies to the root and, through
//! the account, to all its users: a Deny applies to them too, an Allow only together with an Allow
//! in their own policy. A statement that names a user, or everyone, applies directly, and so does one that
//! names a session or its role. Users and roles have no path here, so the path in an ARN is ignored: within an account,
//! the name alone identifies them at AWS too.

use std::borrow::Cow;
use std::fmt;

use super::fault::PolicyFault;
use crate::arn::{AccountId, Arn, RoleArn};

/// The longest name of a user, in characters (IAM's own limit).
const MAX_USER_NAME: usize = 64;

/// The principal that makes a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    account: AccountId,
    user: Option<String>,
    session: Option<Box<RoleSession>>,
    service: Option<&'static str>,
    /// Whether it stands for the root and every user and session of its account.
    is_any_member: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct RoleSession {
    arn: String,
    role_arn: String,
    id: String,
}

impl Principal {
    /// The root of an account.
    #[must_use]
    pub const fn root(account: AccountId) -> Self {
        Self {
            account,
            user: None,
            session: None,
            service: None,
            is_any_member: false,
        }
    }

    /// Someone in an account, who is not known. It is allowed only what all of them are.
    pub(super) fn any_member(account: AccountId) -> Self {
        Self {
            is_any_member: true,
            ..Self::root(account)
        }
    }

    pub(super) const fn is_any_member(&self) -> bool {
        self.is_any_member
    }

    /// The same kind of principal in an account that no policy names.
    pub(super) fn stranger(&self) -> Self {
        match self.is_service() {
            true => self.clone(),
            false => Self {
                account: AccountId::unnamed(),
                ..self.clone()
            },
        }
    }

    /// A user of an account; nothing if no user can have this name.
    #[must_use]
    pub fn user(account: AccountId, name: &str) -> Option<Self> {
        let user = is_user_name(name).then(|| name.to_owned());
        Some(Self {
            user: Some(user?),
            ..Self::root(account)
        })
    }

    /// A session of the role that has this name and unique id.
    #[must_use]
    pub fn session(account: AccountId, role: &str, role_id: &str, name: &str) -> Self {
        let role_arn = RoleArn {
            account: account.clone(),
            name: role.to_owned(),
        };
        let session = RoleSession {
            arn: format!("arn:aws:sts::{account}:assumed-role/{role}/{name}"),
            role_arn: role_arn.to_string(),
            id: format!("{role_id}:{name}"),
        };
        Self {
            session: Some(Box::new(session)),
            ..Self::root(account)
        }
    }

    /// The ARN of a session's role.
    pub(super) fn role_arn(&self) -> Option<&str> {
        self.session.as_ref().map(|session| &*session.role_arn)
    }

    /// Whether it is a user or a session.
    pub(super) const fn has_identity_policy(&self) -> bool {
        self.user.is_some() || self.session.is_some()
    }

    /// The sender of an unsigned request: it has no account, and only statements about everyone
    /// apply to it.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::root(AccountId::none())
    }

    /// A service, such as `sns.amazonaws.com`. It has no account, and only statements about it or about everyone apply to it.
    #[must_use]
    pub fn service(name: &'static str) -> Self {
        Self {
            service: Some(name),
            ..Self::anonymous()
        }
    }

    pub(super) const fn service_name(&self) -> Option<&'static str> {
        self.service
    }

    pub(super) const fn is_service(&self) -> bool {
        self.service.is_some()
    }

    /// Whether nothing was signed.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.account.is_none() && !self.is_service()
    }

    /// The account.
    #[must_use]
    pub const fn account(&self) -> &AccountId {
        &self.account
    }

    /// Its id: `<role id>:<session>`, the user's name, or the number of the account.
    #[must_use]
    pub fn id(&self) -> &str {
        match &self.session {
            Some(session) => &session.id,
            None => self.user.as_deref().unwrap_or(self.account.as_str()),
        }
    }

    /// The name of the user; none for the root.
    #[must_use]
    pub fn user_name(&self) -> Option<&str> {
        self.user.as_deref()
    }
}

/// The ARN.
impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let account = &self.account;
        match &self.user {
            None if let Some(session) = &self.session => f.write_str(&session.arn),
            None if self.is_anonymous() => write!(f, "{account}"),
            None => write!(f, "arn:aws:iam::{account}:root"),
            Some(user) => write!(f, "arn:aws:iam::{account}:user/{user}"),
        }
    }
}

fn is_user_name(name: &str) -> bool {
    let letter = |b: u8| b.is_ascii_alphanumeric() || b"+=,.@_-".contains(&b);
    (1..=MAX_USER_NAME).contains(&name.len()) && name.bytes().all(letter)
}

/// How a statement applies to a principal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// Not at all.
    None,
    /// Through their account.
    Account,
    /// By name, or as everyone.
    Direct,
}

/// A principal as a statement names it.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Named {
    Everyone,
    Account(AccountId),
    /// By ARN.
    Identity(String),
    /// An assumed role without a session name, by the ARN of the role. It is no principal, so it only counts in a Deny.
    AnySession(String),
    Service(String),
    /// An identity of another provider; no request here comes from one.
    Elsewhere,
}

/// The principals that a statement names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NamedPrincipals(Vec<Named>);

impl NamedPrincipals {
    /// Adds one of a kind: what stands under `AWS`, `Service` and so on.
    pub(super) fn add(&mut self, kind: &str, name: &str) -> Result<(), PolicyFault> {
        let named = match kind {
            "AWS" => parse(name).ok_or_else(|| PolicyFault::value("Principal", name))?,
            "Service" => Named::Service(name.to_owned()),
            "Federated" | "CanonicalUser" => Named::Elsewhere,
            _ => return Err(PolicyFault::value("Principal", kind)),
        };
        self.0.push(named);
        Ok(())
    }

    /// The ARNs of users and roles among them.
    pub(super) fn identities(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|named| match named {
            Named::Identity(arn) => Some(&**arn),
            Named::Everyone
            | Named::Account(_)
            | Named::AnySession(_)
            | Named::Service(_)
            | Named::Elsewhere => None,
        })
    }

    /// How many there are.
    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// How they apply to a principal; the most direct way counts. `is_denied` says that they are those whom a Deny names.
    pub(super) fn reach(&self, principal: &Principal, is_denied: bool) -> Reach {
        let reach = |named: &Named| match named {
            Named::Everyone => Reach::Direct,
            Named::Account(account) if *account != principal.account => Reach::None,
            Named::Account(_) if principal.has_identity_policy() || principal.is_any_member => {
                Reach::Account
            }
            Named::Account(_) => Reach::Direct,
            Named::Identity(arn) | Named::AnySession(arn) if principal.is_any_member => {
                match is_denied
                    && Arn::parse(arn).is_some_and(|arn| arn.account == principal.account.as_str())
                {
                    true => Reach::Direct,
                    false => Reach::None,
                }
            }
            Named::Identity(arn) if principal.role_arn() == Some(arn.as_str()) => Reach::Direct,
            Named::Identity(arn) if *arn == principal.to_string() => Reach::Direct,
            Named::AnySession(role) if is_denied && principal.role_arn() == Some(role.as_str()) => {
                Reach::Direct
            }
            Named::Service(name) if principal.service == Some(name) => Reach::Direct,
            Named::Identity(_) | Named::AnySession(_) | Named::Service(_) | Named::Elsewhere => {
                Reach::None
            }
        };
        self.0.iter().map(reach).max().unwrap_or(Reach::None)
    }
}

/// `*`, twelve digits, the ARN of an account's root, or that of a user or role.
fn parse(name: &str) -> Option<Named> {
    if name == "*" {
        return Some(Named::Everyone);
    }
    if let Some(account) = AccountId::try_new(name) {
        return Some(Named::Account(account));
    }
    let rest = name.strip_prefix("arn:aws:")?;
    let (service, rest) = rest.split_once("::")?;
    let (account, identity) = rest.split_once(':')?;
    let account = AccountId::try_new(account)?;
    let kind = identity.split_once('/').map(|(kind, _)| kind);
    match (service, kind) {
        ("iam", None) if identity == "root" => Some(Named::Account(account)),
        // A wildcard in an ARN would look as if it worked; AWS refuses it as well.
        _ if identity.contains(['*', '?']) || identity.ends_with('/') => None,
        ("iam", Some("user" | "role")) => Some(Named::Identity(without_path(name).into_owned())),
        ("sts", Some("assumed-role"))
            if let Some(role) = identity.strip_prefix("assumed-role/")
                && !role.contains('/') =>
        {
            let name = role.to_owned();
            Some(Named::AnySession(RoleArn { account, name }.to_string()))
        }
        ("sts", Some("assumed-role" | "federated-user")) => Some(Named::Identity(name.to_owned())),
        _ => None,
    }
}

/// The ARN of a user or role without its path. Any other text, and a name with a wildcard, stay as they are.
pub(super) fn without_path(arn: &str) -> Cow<'_, str> {
    let parts = arn.split_once('/').zip(arn.rsplit_once('/'));
    match parts {
        Some(((start, _), (_, name)))
            if (start.ends_with(":role") || start.ends_with(":user"))
                && !name.contains(['*', '?']) =>
        {
            format!("{start}/{name}").into()
        }
        _ => arn.into(),
    }
}
