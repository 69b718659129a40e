//! The actions of a service: the trait that the protocols need, and a macro that declares them.

use crate::protocol::kind::Protocol;
use crate::protocol::query::QueryName;

/// The names of a service's actions. [`actions!`](crate::actions) implements it.
pub trait ActionTable: Copy + Eq + Send + Sync + 'static {
    /// Every action, in the order of declaration.
    const ALL: &'static [Self];

    /// The action's position in [`Self::ALL`].
    fn index(self) -> usize;

    /// The action's name, which is the same in every protocol.
    fn name(self) -> &'static str;

    /// Finds an action by its name, which is case-sensitive.
    fn from_name(name: &str) -> Option<Self>;
}

/// An action of a service, and how that service uses the wire protocols.
pub trait ApiAction: ActionTable {
    /// The service's name in credential scopes, ARNs and policies.
    const SERVICE: &'static str;

    /// What precedes an action's name in `X-Amz-Target`; `None` if the service has no JSON protocol.
    const TARGET_PREFIX: Option<&'static str>;

    /// The version of its JSON protocol.
    const JSON_PROTOCOL: Protocol = Protocol::Json;

    /// The XML namespace of Query responses.
    const XML_NAMESPACE: &'static str;

    /// Members that [`QueryJson`](crate::protocol::Protocol::QueryJson) renames: the name in JSON, and the new one.
    const QUERY_JSON_RENAMED: &'static [(&'static str, &'static str)] = &[];

    /// Members that [`QueryJson`](crate::protocol::Protocol::QueryJson) writes as null when they are absent.
    const QUERY_JSON_NULLABLE: &'static [(Self, &'static str)] = &[];

    /// The name and layout in the Query protocol of a member of this action's request or response.
    fn query_name(self, member: &str) -> QueryName<'_> {
        QueryName::single(member)
    }

    /// Whether a Query request for this action may be sent to this path.
    fn is_served_at(self, _path: &str) -> bool {
        true
    }

    /// Finds the action of a REST request, if the service has that protocol.
    fn from_route(_method: &str, _path: &str) -> Option<Self> {
        None
    }

    /// Finds the action that an `X-Amz-Target` header names.
    fn from_target(target: &str) -> Option<Self> {
        Self::from_name(target.strip_prefix(Self::TARGET_PREFIX?)?)
    }
}

/// Declares the enum of a service's actions, whose variants are the actions' names, and implements [`ActionTable`].
///
/// The enum gets the same items as inherent ones, so that its users need not import the trait.
#[macro_export]
macro_rules! actions {
    ($(#[$meta:meta])* $visibility:vis enum $actions:ident { $($(#[$doc:meta])* $action:ident,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        $visibility enum $actions {
            $($(#[$doc])* $action,)+
        }

        impl $actions {
            /// Every action, in the order of declaration.
            $visibility const ALL: [Self; [$(stringify!($action)),+].len()] = [$(Self::$action),+];

            /// The action's name.
            #[must_use]
            $visibility const fn name(self) -> &'static str {
                match self {
                    $(Self::$action => stringify!($action),)+
                }
            }

            /// Finds an action by its name, which is case-sensitive.
            #[must_use]
            $visibility fn from_name(name: &str) -> Option<Self> {
                match name {
                    $(stringify!($action) => Some(Self::$action),)+
                    _ => None,
                }
            }
        }

        impl $crate::action::ActionTable for $actions {
            const ALL: &'static [Self] = &Self::ALL;

            fn index(self) -> usize {
                self as usize
            }

            fn name(self) -> &'static str {
                Self::name(self)
            }

            fn from_name(name: &str) -> Option<Self> {
                Self::from_name(name)
            }
        }
    };
}
