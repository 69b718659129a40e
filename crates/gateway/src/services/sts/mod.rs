//! The Security Token Service, which has only the Query protocol.
//!
//! Terraform and the AWS CLI call `GetCallerIdentity` first, and SDKs in pods call `AssumeRoleWithWebIdentity`.
//! A profile with `role_arn` calls `AssumeRole`.

pub(crate) mod api;
mod assume_role;
mod decision;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::arn::RoleArn;
use hikyaku_aws::policy::Principal;
use hikyaku_aws::protocol::{Input, Protocol, Reply};
use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_records::AuditRule;
use serde::Serialize;

use self::api::{Action, Exchange, Request, SessionRequest, StsError};
use crate::audit::Audited;
use crate::service::{ContextOf, Running, Service};

/// The Security Token Service.
pub(crate) struct Sts;

impl Service for Sts {
    type Action = Action;
    type Request<'a> = Request<'a>;
    type Grant = ();
    type Error = StsError;

    fn parse<'a>(
        input: Input<'a>,
        context: &ContextOf<'a, Self>,
    ) -> Result<Self::Request<'a>, Self::Error> {
        let Input::Query(form) = input else {
            unreachable!("STS has only the Query protocol");
        };
        // An application in another partition keeps its production settings in a test.
        let parse_role = match context.access.accepts_anyone() {
            true => RoleArn::parse_in_any_partition,
            false => RoleArn::parse,
        };
        match context.action {
            Action::GetCallerIdentity => Ok(Request::GetCallerIdentity),
            Action::AssumeRoleWithWebIdentity => {
                Exchange::parse(form, parse_role).map(Request::AssumeRoleWithWebIdentity)
            }
            Action::AssumeRole if context.access.accepts_anyone() => {
                SessionRequest::parse(form, parse_role).map(Request::AssumeRole)
            }
            Action::AssumeRole => Err(StsError::assume_role_unsupported()),
        }
    }

    /// No policy can deny these actions. An exchange needs no signature.
    async fn authorise<'a>(
        request: &Self::Request<'a>,
        context: &ContextOf<'a, Self>,
    ) -> Result<Option<()>, Self::Error> {
        let is_exchange = matches!(request, Request::AssumeRoleWithWebIdentity(_));
        if !is_exchange && context.tenant.principal.is_anonymous() {
            return Err(Refusal::NoCredentials.to_error().into());
        }
        Ok(None)
    }

    fn run<'a>(
        request: Self::Request<'a>,
        context: &'a ContextOf<'a, Self>,
    ) -> Running<'a, Self::Error> {
        Box::pin(async move {
            match request {
                Request::GetCallerIdentity => {
                    Ok(caller_identity(context.protocol, &context.tenant.principal))
                }
                Request::AssumeRole(session) => {
                    Ok(assume_role::placeholder_session(context, &session))
                }
                Request::AssumeRoleWithWebIdentity(exchange) => {
                    let running = assume_role::run(context, &exchange);
                    match context.limiter {
                        Some(limiter) => limiter.exchanges.measure(running).await,
                        None => running.await,
                    }
                }
            }
        })
    }

    /// The XML of STS has no declaration.
    fn reply(protocol: Protocol, request_id: &str, action: Action, output: Vec<u8>) -> Reply {
        if protocol == Protocol::QueryJson {
            return Reply::success(protocol, request_id, action, output);
        }
        let (name, namespace) = (action.name(), Action::XML_NAMESPACE);
        let start = format!("<{name}Response xmlns=\"{namespace}\">");
        let end = format!(
            "<ResponseMetadata><RequestId>{request_id}</RequestId></ResponseMetadata></{name}Response>"
        );
        Reply {
            status: 200,
            headers: vec![
                ("x-amzn-RequestId", request_id.to_owned()),
                ("Content-Type", "text/xml".to_owned()),
            ],
            body: [start.as_bytes(), &output, end.as_bytes()].concat(),
        }
    }
}

impl Audited for Sts {
    /// An exchange writes its own record.
    fn audit_rule(_: Action) -> Option<AuditRule> {
        None
    }
}

/// The result of `GetCallerIdentity`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct CallerIdentity<'a> {
    arn: String,
    user_id: String,
    account: &'a str,
}

/// That of the root of an account, a user or a session.
fn caller_identity(protocol: Protocol, caller: &Principal) -> Vec<u8> {
    let identity = CallerIdentity {
        arn: caller.to_string(),
        user_id: caller.id().to_string(),
        account: caller.account().as_str(),
    };
    protocol.answer(Action::GetCallerIdentity, &identity)
}

#[cfg(test)]
mod tests {
    use hikyaku_aws::arn::AccountId;
    use hikyaku_aws::policy::Principal;

    use super::{Action, Protocol, Service, Sts, caller_identity};

    #[test]
    fn a_user_is_told_by_name() {
        let account = AccountId::try_new("123456789012").unwrap();
        let ann = Principal::user(account, "ann").unwrap();
        let body = String::from_utf8(caller_identity(Protocol::Query, &ann)).unwrap();
        let result = "<Arn>arn:aws:iam::123456789012:user/ann</Arn><UserId>ann</UserId>\
                      <Account>123456789012</Account>";
        assert!(body.contains(result), "{body}");
    }

    #[test]
    fn the_caller_is_the_root_of_its_account() {
        let account = AccountId::try_new("123456789012").unwrap();
        let output = caller_identity(Protocol::Query, &Principal::root(account));
        let reply = Sts::reply(Protocol::Query, "id-1", Action::GetCallerIdentity, output);
        let body = String::from_utf8(reply.body).unwrap();
        let result = "<GetCallerIdentityResult><Arn>arn:aws:iam::123456789012:root</Arn>\
                      <UserId>123456789012</UserId><Account>123456789012</Account>\
                      </GetCallerIdentityResult>";
        assert!(body.contains(result), "{body}");
        assert!(body.contains("<RequestId>id-1</RequestId>"), "{body}");
    }
}
