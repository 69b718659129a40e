//! The AWS services of this endpoint, and the trait through which the pipeline runs their requests.
//!
//! To add a service, implement [`Service`] in a folder beside these, and name it in the `services!` list below.

pub(crate) mod sqs;
mod sts;

use std::future::Future;
use std::pin::Pin;

use hikyaku_aws::action::{ActionTable, ApiAction};
use hikyaku_aws::error::{AwsError, ServiceError};
use hikyaku_aws::protocol::query::Form;
use hikyaku_aws::protocol::{Input, Protocol, Reply};

use crate::context::RequestContext;
use crate::pipeline::{Admitted, Outcome, Pipeline, Target};

/// An AWS API. The pipeline calls [`parse`](Self::parse), [`authorise`](Self::authorise), [`run`](Self::run) and
/// [`reply`](Self::reply) in this order, and stops at the first error.
pub(crate) trait Service: Sized + 'static {
    /// The table of its actions.
    type Action: ApiAction;
    /// A parsed request, which borrows from the HTTP request.
    type Request<'a>: Send + Sync;
    /// A resource of another account that a request is authorised to use.
    type Grant: Send + Sync;
    /// Its errors, including the common ones under its own names.
    type Error: ServiceError + Send;

    /// Whether metrics, logs and spans name its actions. Otherwise they label them `unknown`.
    const LABELS_ACTIONS: bool = true;

    /// Whether a Query request is for this service.
    fn accepts(form: &Form<'_>) -> bool {
        form.action_name()
            .and_then(Self::Action::from_name)
            .is_some()
    }

    /// Parses the request of `context.action`. It checks only what does not depend on stored state.
    fn parse<'a>(
        input: Input<'a>,
        context: &RequestContext<'a, Self>,
    ) -> Result<Self::Request<'a>, Self::Error>;

    /// Rejects a request that the caller may not make. Returns a grant if the resource is another account's.
    fn authorise<'a>(
        request: &Self::Request<'a>,
        context: &RequestContext<'a, Self>,
    ) -> impl Future<Output = Result<Option<Self::Grant>, Self::Error>> + Send;

    /// Runs an authorised request.
    fn run<'a>(
        request: Self::Request<'a>,
        context: &'a RequestContext<'a, Self>,
    ) -> Running<'a, Self::Error>;

    /// Wraps the output of a Query request in its response document.
    fn reply(protocol: Protocol, request_id: &str, action: Self::Action, output: Vec<u8>) -> Reply {
        Reply::success(protocol, request_id, action, output)
    }

    /// The span attribute `messaging.destination.name`: the resource that a request names.
    fn destination<'r>(_request: &'r Self::Request<'_>) -> Option<&'r str> {
        None
    }

    /// The span attribute `messaging.operation.type`, for an action that handles messages.
    fn operation_type(_action: Self::Action) -> Option<&'static str> {
        None
    }
}

/// A running action, which yields its output as [`RequestContext::answer`] writes it.
///
/// Each action has its own box, so that a waiting poll does not take memory for the future of the largest action.
pub(crate) type Running<'a, E> = Pin<Box<dyn Future<Output = Result<Vec<u8>, E>> + Send + 'a>>;

/// The service that handles requests that no service accepts, and writes errors that occur before one is selected.
type DefaultService = sqs::Sqs;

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

            /// The service's actions, in the order of its table.
            pub(crate) fn actions(self) -> impl Iterator<Item = ActionId> {
                let count = match self {
                    $(Self::$service => <$module::$service as Service>::Action::ALL.len()),+
                };
                (0..count).map(move |index| ActionId { service: self, index })
            }

            /// See [`Pipeline::serve`].
            pub(crate) async fn serve(self, pipeline: &Pipeline<'_>, request: &Admitted<'_>) -> Outcome {
                match self {
                    $(Self::$service => pipeline.serve::<$module::$service>(request).await),+
                }
            }

            /// Writes a common error as this service's own.
            pub(crate) fn reject(self, pipeline: &Pipeline<'_>, target: Target, error: AwsError) -> Outcome {
                match self {
                    $(Self::$service => pipeline.failed::<$module::$service>(target, &error.into())),+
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

            pub(crate) fn name(self) -> &'static str {
                match self.service {
                    $(ServiceId::$service => self.of::<$module::$service>().name()),+
                }
            }

            /// See [`Service::operation_type`].
            pub(crate) fn operation_type(self) -> Option<&'static str> {
                match self.service {
                    $(ServiceId::$service => $module::$service::operation_type(self.of::<$module::$service>())),+
                }
            }
        }
    };
}

services!(sqs::Sqs, sts::Sts);

impl ServiceId {
    /// The id of [`DefaultService`].
    pub(crate) const DEFAULT: Self = Self::Sqs;
}

impl ActionId {
    /// The action in the table of `S`, which must be its service.
    pub(crate) fn of<S: Service>(self) -> S::Action {
        S::Action::ALL[self.index]
    }
}

#[cfg(test)]
mod tests {
    use super::{ActionId, Form, ServiceId};

    #[test]
    fn every_action_selects_its_own_service() {
        for action in ServiceId::ALL.into_iter().flat_map(ServiceId::actions) {
            let query = format!("Action={}", action.name());
            let form = Form::parse(&query, b"").unwrap();
            assert_eq!(ServiceId::of_form(&form), action.service, "{query}");
        }
    }

    #[test]
    fn other_forms_go_to_the_default_service() {
        for query in ["", "Action=AssumeRole"] {
            let form = Form::parse(query, b"").unwrap();
            assert_eq!(ServiceId::of_form(&form), ServiceId::DEFAULT, "{query}");
        }
    }

    #[test]
    fn a_target_names_an_action_of_a_service_with_the_json_protocol() {
        let send = ActionId::from_target("AmazonSQS.SendMessage").unwrap();
        assert_eq!((send.service, send.name()), (ServiceId::Sqs, "SendMessage"));
        for target in ["GetCallerIdentity", "AmazonSQS.GetCallerIdentity"] {
            assert_eq!(ActionId::from_target(target), None, "{target}");
        }
    }
}
