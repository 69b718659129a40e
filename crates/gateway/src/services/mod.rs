//! The registry of the AWS services of this endpoint.
//!
//! To add a service, implement [`Service`] and [`Audited`] in a folder beside these, and name it in the `services!` list below.

mod destinations;
pub(crate) mod events;
mod protections;
mod regions;
pub(crate) mod scheduler;
pub(crate) mod sns;
pub(crate) mod sqs;
pub(crate) mod sts;

use std::future::Future;

use hikyaku_aws::action::{ActionTable, ApiAction};
use hikyaku_aws::protocol::Protocol;
use hikyaku_aws::protocol::query::Form;
use hikyaku_delivery::trace::{EVENTBRIDGE, SNS};

use crate::action_label::ActionLabel;
use crate::audit::Audited;
use crate::service::Service;
use crate::trace::TracedAction;

/// Code that is generic over the service, for [`ServiceId::visit`].
pub(crate) trait Visitor {
    type Output;

    fn visit<S: Service>(self) -> Self::Output;
}

/// An asynchronous [`Visitor`], for [`ServiceId::visit_async`].
pub(crate) trait AsyncVisitor {
    type Output;

    fn visit<S: Audited>(self) -> impl Future<Output = Self::Output>;
}

/// An action of any service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ActionId {
    pub(crate) service: ServiceId,
    /// The position in the service's table of actions.
    pub(crate) index: usize,
}

/// Generates [`ServiceId`] and its dispatch. The dispatch is static, so that a request needs no allocation for it.
macro_rules! services {
    ($($module:ident::$service:ident),+) => {
        /// One of the services.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum ServiceId {
            $($service),+
        }

        /// The services that a request may be signed for.
        pub(crate) const SIGNING_NAMES: &[&str] = &[$(<$module::$service as Service>::Action::SERVICE),+];

        impl ServiceId {
            pub(crate) const ALL: [Self; SIGNING_NAMES.len()] = [$(Self::$service),+];

            /// The service of a Query request: the first in the list that accepts it.
            pub(crate) fn of_form(form: &Form<'_>) -> Self {
                $(if $module::$service::accepts(form) {
                    return Self::$service;
                })+
                Self::DEFAULT
            }

            /// The service whose prefix an `X-Amz-Target` header has, whether or not the action exists.
            pub(crate) fn of_target(target: &str) -> Self {
                $(if <$module::$service as Service>::Action::TARGET_PREFIX.is_some_and(|prefix| target.starts_with(prefix)) {
                    return Self::$service;
                })+
                Self::DEFAULT
            }

            /// The version of its JSON protocol.
            pub(crate) fn json_protocol(self) -> Protocol {
                match self {
                    $(Self::$service => <$module::$service as Service>::Action::JSON_PROTOCOL),+
                }
            }

            /// The service's actions, in the order of its table.
            fn actions(self) -> impl Iterator<Item = ActionId> {
                let count = match self {
                    $(Self::$service => <$module::$service as Service>::Action::ALL.len()),+
                };
                (0..count).map(move |index| ActionId { service: self, index })
            }

            /// Calls the visitor with the type of this service.
            pub(crate) fn visit<V: Visitor>(self, visitor: V) -> V::Output {
                match self {
                    $(Self::$service => visitor.visit::<$module::$service>()),+
                }
            }

            /// Calls the visitor with the type of this service, and awaits it.
            pub(crate) async fn visit_async<V: AsyncVisitor>(self, visitor: V) -> V::Output {
                match self {
                    $(Self::$service => visitor.visit::<$module::$service>().await),+
                }
            }
        }

        impl ActionId {
            /// Finds the action that an `X-Amz-Target` header names.
            pub(crate) fn from_target(target: &str) -> Option<Self> {
                $(if let Some(action) = <$module::$service as Service>::Action::from_target(target) {
                    return Some(Self { service: ServiceId::$service, index: action.index() });
                })+
                None
            }

            /// Finds the action of a REST request.
            pub(crate) fn from_route(method: &str, path: &str) -> Option<Self> {
                $(if let Some(action) = <$module::$service as Service>::Action::from_route(method, path) {
                    return Some(Self { service: ServiceId::$service, index: action.index() });
                })+
                None
            }

            pub(crate) fn label(self) -> ActionLabel {
                match self.service {
                    $(ServiceId::$service => self.label_in::<$module::$service>()),+
                }
            }
        }
    };
}

services!(
    sns::Sns,
    sqs::Sqs,
    sts::Sts,
    events::Events,
    scheduler::Scheduler
);

impl ServiceId {
    /// The service that handles requests that no service accepts, and writes errors that occur before one is selected.
    pub(crate) const DEFAULT: Self = Self::Sqs;

    /// The service of a signing name.
    pub(crate) fn signed_as(name: Option<&str>) -> Self {
        let position = SIGNING_NAMES.iter().position(|it| Some(*it) == name);
        position.map_or(Self::DEFAULT, |it| Self::ALL[it])
    }

    /// The labels of the service's actions, in the order of its table.
    pub(crate) fn labels(self) -> impl Iterator<Item = ActionLabel> {
        self.actions().map(ActionId::label)
    }
}

impl ActionId {
    /// The names of the action and its service in a span.
    pub(crate) fn traced(self) -> TracedAction {
        let (service, system) = match self.service {
            ServiceId::Sqs => ("SQS", Some("aws_sqs")),
            ServiceId::Sns => ("SNS", Some(SNS)),
            ServiceId::Events => ("EventBridge", Some(EVENTBRIDGE)),
            ServiceId::Scheduler => ("Scheduler", None),
            ServiceId::Sts => ("STS", None),
        };
        TracedAction {
            label: self.label(),
            service,
            system,
        }
    }

    /// The action in the table of `S`, which must be its service.
    pub(crate) fn of<S: Service>(self) -> S::Action {
        S::Action::ALL[self.index]
    }

    fn label_in<S: Service>(self) -> ActionLabel {
        let action = self.of::<S>();
        ActionLabel {
            service: self.service as usize,
            index: self.index,
            name: S::label(action),
            operation_type: S::operation_type(action),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ActionId, ActionTable, Form, Service, ServiceId, Visitor};

    /// The name of an action in requests, which is not always its label.
    struct NameOf(ActionId);

    impl Visitor for NameOf {
        type Output = &'static str;

        fn visit<S: Service>(self) -> &'static str {
            self.0.of::<S>().name()
        }
    }

    #[test]
    fn every_action_selects_its_own_service() {
        for action in ServiceId::ALL.into_iter().flat_map(ServiceId::actions) {
            let name = action.service.visit(NameOf(action));
            // SQS has these two actions as well.
            let query = match (action.service, name) {
                (ServiceId::Sns, "AddPermission" | "RemovePermission") => {
                    format!("Action={name}&TopicArn=arn")
                }
                (ServiceId::Events | ServiceId::Scheduler, _) => continue,
                _ => format!("Action={name}"),
            };
            let form = Form::parse(&query, b"").unwrap();
            assert_eq!(ServiceId::of_form(&form), action.service, "{query}");
        }
    }

    #[test]
    fn other_forms_go_to_the_default_service() {
        for query in ["", "Action=GetSessionToken"] {
            let form = Form::parse(query, b"").unwrap();
            assert_eq!(ServiceId::of_form(&form), ServiceId::DEFAULT, "{query}");
        }
    }

    #[test]
    fn a_target_names_an_action_of_a_service_with_the_json_protocol() {
        let send = ActionId::from_target("AmazonSQS.SendMessage").unwrap();
        assert_eq!(
            (send.service, send.label().name),
            (ServiceId::Sqs, "SendMessage")
        );
        for target in ["GetCallerIdentity", "AmazonSQS.GetCallerIdentity"] {
            assert_eq!(ActionId::from_target(target), None, "{target}");
        }
    }
}
