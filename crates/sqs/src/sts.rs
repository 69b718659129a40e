//! `GetCallerIdentity`, the only supported operation of the Security Token Service.
//!
//! Terraform and the AWS CLI call it first, at the same endpoint. It exists only in the Query
//! dialect and is signed for the service `sts`.

use hikyaku_aws::policy::Principal;
use hikyaku_aws::protocol::Reply;

/// The name of the operation.
pub const GET_CALLER_IDENTITY: &str = "GetCallerIdentity";

/// Answers who the caller is: the root of an account, or a user of it.
#[must_use]
pub fn caller_identity(request_id: &str, caller: &Principal) -> Reply {
    let account = caller.account().as_str();
    let id = caller.id();
    let body = format!(
        "<GetCallerIdentityResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\">\
         <GetCallerIdentityResult>\
         <Arn>{caller}</Arn><UserId>{id}</UserId><Account>{account}</Account>\
         </GetCallerIdentityResult>\
         <ResponseMetadata><RequestId>{request_id}</RequestId></ResponseMetadata>\
         </GetCallerIdentityResponse>"
    );
    Reply {
        status: 200,
        headers: vec![
            ("x-amzn-RequestId", request_id.to_owned()),
            ("Content-Type", "text/xml".to_owned()),
        ],
        body: body.into_bytes(),
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_aws::arn::AccountId;
    use hikyaku_aws::policy::Principal;

    use super::caller_identity;

    #[test]
    fn a_user_is_told_by_name() {
        let account = AccountId::try_new("123456789012").unwrap();
        let ann = Principal::user(account, "ann").unwrap();
        let body = String::from_utf8(caller_identity("id-1", &ann).body).unwrap();
        let result = "<Arn>arn:aws:iam::123456789012:user/ann</Arn><UserId>ann</UserId>\
                      <Account>123456789012</Account>";
        assert!(body.contains(result), "{body}");
    }

    #[test]
    fn the_caller_is_the_root_of_its_account() {
        let account = AccountId::try_new("123456789012").unwrap();
        let reply = caller_identity("id-1", &Principal::root(account));
        let body = String::from_utf8(reply.body).unwrap();
        let result = "<GetCallerIdentityResult><Arn>arn:aws:iam::123456789012:root</Arn>\
                      <UserId>123456789012</UserId><Account>123456789012</Account>\
                      </GetCallerIdentityResult>";
        assert!(body.contains(result), "{body}");
        assert!(body.contains("<RequestId>id-1</RequestId>"), "{body}");
    }
}
