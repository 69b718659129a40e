//! `GetCallerIdentity`, the only supported operation of the Security Token Service.
//!
//! Terraform and the AWS CLI call it first, at the same endpoint. It exists only in the Query
//! protocol and is signed for the service `sts`.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::policy::Principal;
use hikyaku_aws::protocol::{Input, Protocol, Reply};
use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_sqs::error::SqsError;

use crate::service::{ContextOf, Running, Service};

hikyaku_aws::actions! {
    /// The supported actions of STS.
    pub(crate) enum Action {
        /// Returns the caller's account and ARN.
        GetCallerIdentity,
    }
}

impl ApiAction for Action {
    const SERVICE: &'static str = "sts";
    const TARGET_PREFIX: Option<&'static str> = None;
    const XML_NAMESPACE: &'static str = "https://sts.amazonaws.com/doc/2011-06-15/";
}

/// The Security Token Service.
pub(crate) struct Sts;

impl Service for Sts {
    type Action = Action;
    type Request<'a> = ();
    type Grant = ();
    /// STS has no errors of its own here, and writes the common ones as SQS does.
    type Error = SqsError;

    const LABELS_ACTIONS: bool = false;

    fn parse<'a>(_: Input<'a>, _: &ContextOf<'a, Self>) -> Result<(), Self::Error> {
        Ok(())
    }

    /// As in AWS, no policy can deny it; the request only has to be signed.
    async fn authorise<'a>(
        (): &Self::Request<'a>,
        context: &ContextOf<'a, Self>,
    ) -> Result<Option<()>, Self::Error> {
        if context.tenant.principal.is_anonymous() {
            return Err(Refusal::NoCredentials.to_error().into());
        }
        Ok(None)
    }

    fn run<'a>((): (), context: &'a ContextOf<'a, Self>) -> Running<'a, Self::Error> {
        Box::pin(async { Ok(caller_identity(&context.tenant.principal)) })
    }

    /// STS always responds in XML, and without an XML declaration.
    fn reply(_: Protocol, request_id: &str, action: Action, output: Vec<u8>) -> Reply {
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

/// The result element for the root of an account, or for a user of it.
fn caller_identity(caller: &Principal) -> Vec<u8> {
    let (account, id) = (caller.account(), caller.id());
    let result = format!(
        "<GetCallerIdentityResult>\
         <Arn>{caller}</Arn><UserId>{id}</UserId><Account>{account}</Account>\
         </GetCallerIdentityResult>"
    );
    result.into_bytes()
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
        let body = String::from_utf8(caller_identity(&ann)).unwrap();
        let result = "<Arn>arn:aws:iam::123456789012:user/ann</Arn><UserId>ann</UserId>\
                      <Account>123456789012</Account>";
        assert!(body.contains(result), "{body}");
    }

    #[test]
    fn the_caller_is_the_root_of_its_account() {
        let account = AccountId::try_new("123456789012").unwrap();
        let output = caller_identity(&Principal::root(account));
        let reply = Sts::reply(Protocol::Query, "id-1", Action::GetCallerIdentity, output);
        let body = String::from_utf8(reply.body).unwrap();
        let result = "<GetCallerIdentityResult><Arn>arn:aws:iam::123456789012:root</Arn>\
                      <UserId>123456789012</UserId><Account>123456789012</Account>\
                      </GetCallerIdentityResult>";
        assert!(body.contains(result), "{body}");
        assert!(body.contains("<RequestId>id-1</RequestId>"), "{body}");
    }
}
