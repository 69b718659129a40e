//! The actions, requests, responses and errors of STS, as in AWS's model.

use std::borrow::Cow;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::arn::RoleArn;
use hikyaku_aws::constraint::Member;
use hikyaku_aws::error::{AwsError, CommonCode, ErrorShape};
use hikyaku_aws::protocol::query::Form;
use hikyaku_aws::protocol::{Protocol, ServiceError};
use hikyaku_identity::Rejection;
use hikyaku_metadata::SESSION_SECONDS;
use hikyaku_sns::envelope::timestamp;
use serde::Serialize;

hikyaku_aws::actions! {
    /// The supported actions of STS.
    pub enum Action {
        /// Returns the caller's account and ARN.
        GetCallerIdentity,
        /// Exchanges a token of an OpenID Connect issuer for a session of a role.
        AssumeRoleWithWebIdentity,
        /// Returns a session of a role, on a server that accepts any credentials.
        AssumeRole,
    }
}

impl ApiAction for Action {
    const SERVICE: &'static str = "sts";
    const TARGET_PREFIX: Option<&'static str> = None;
    const XML_NAMESPACE: &'static str = "https://sts.amazonaws.com/doc/2011-06-15/";
}

/// A parsed request.
pub(crate) enum Request<'a> {
    GetCallerIdentity,
    AssumeRoleWithWebIdentity(Exchange<'a>),
    AssumeRole(SessionRequest<'a>),
}

/// The parameters that both ways to assume a role have.
pub(crate) struct SessionRequest<'a> {
    pub(super) role: RoleArn,
    pub(super) name: &'a str,
    pub(super) duration_s: Option<u32>,
}

/// The request of `AssumeRoleWithWebIdentity`.
pub(crate) struct Exchange<'a> {
    pub(super) session: SessionRequest<'a>,
    pub(super) token: &'a str,
}

/// The response of `AssumeRole`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AssumedRole<'a> {
    pub(super) credentials: Credentials<'a>,
    pub(super) assumed_role_user: AssumedRoleUser,
}

/// The response of `AssumeRoleWithWebIdentity`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Exchanged<'a> {
    pub(super) credentials: Credentials<'a>,
    pub(super) subject_from_web_identity_token: &'a str,
    pub(super) assumed_role_user: AssumedRoleUser,
    pub(super) provider: &'a str,
    pub(super) audience: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Credentials<'a> {
    pub(super) access_key_id: &'a str,
    pub(super) secret_access_key: &'a str,
    pub(super) session_token: &'a str,
    pub(super) expiration: Timestamp,
}

/// A time in whole seconds, with the type that AWS gives it in the encoding of the response.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Timestamp {
    /// For XML.
    Iso8601(String),
    /// For JSON.
    EpochSeconds(u64),
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AssumedRoleUser {
    pub(super) assumed_role_id: String,
    pub(super) arn: String,
}

/// Parses the ARN of a role.
pub(super) type RoleParser = fn(&str) -> Option<RoleArn>;

/// An error of STS.
#[derive(Debug, thiserror::Error)]
#[error("{}: {message}", shape.name)]
pub(crate) struct StsError {
    shape: ErrorShape,
    message: Cow<'static, str>,
}

impl Timestamp {
    pub(super) fn new(epoch_s: u64, protocol: Protocol) -> Self {
        if protocol == Protocol::Query {
            return Self::Iso8601(timestamp(epoch_s * 1000).replace(".000", ""));
        }
        Self::EpochSeconds(epoch_s)
    }
}

impl<'a> SessionRequest<'a> {
    pub(super) fn parse(form: &'a Form<'_>, parse_role: RoleParser) -> Result<Self, StsError> {
        let role = Member("roleArn").required(form.get("RoleArn"))?;
        Member("roleArn").length(role, 20, 2048)?;

        let member = Member("roleSessionName");
        let name = member.required(form.get("RoleSessionName"))?;
        member.length(name, 2, 64)?;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte);
        member.pattern(name, name.bytes().all(is_allowed), r"[\w+=,.@-]*")?;

        let invalid_arn = "Request ARN is invalid: expected arn:aws:iam::TENANT_ID:role/NAME, with an id of 12 digits.";
        Ok(Self {
            role: parse_role(role).ok_or_else(|| StsError::validation(invalid_arn))?,
            name,
            duration_s: form
                .get("DurationSeconds")
                .map(parse_duration)
                .transpose()?,
        })
    }
}

impl<'a> Exchange<'a> {
    pub(super) fn parse(form: &'a Form<'_>, parse_role: RoleParser) -> Result<Self, StsError> {
        let session = SessionRequest::parse(form, parse_role)?;
        let token = Member("webIdentityToken").required(form.get("WebIdentityToken"))?;
        // Not `Member::length`, whose error would repeat the token.
        let bound = match token.len() {
            ..4 => Some("greater than or equal to 4"),
            4..=20_000 => None,
            _ => Some("less than or equal to 20000"),
        };
        if let Some(bound) = bound {
            return Err(StsError::validation(format!(
                "1 validation error detected: Value at 'webIdentityToken' failed to satisfy constraint: \
                 Member must have length {bound}"
            )));
        }
        // Ignoring a session policy would grant more than the client asked for. SDKs send an empty list as `PolicyArns=`.
        if form
            .pairs()
            .any(|(name, value)| name.starts_with("Policy") && !value.is_empty())
        {
            return Err(StsError::validation(
                "Session policies (Policy and PolicyArns) are not supported.",
            ));
        }
        if form.get("ProviderId").is_some() {
            return Err(StsError::validation(
                "ProviderId is not supported: only OpenID Connect tokens are accepted.",
            ));
        }
        Ok(Self { session, token })
    }
}

fn parse_duration(text: &str) -> Result<u32, StsError> {
    let seconds: i64 = text
        .parse()
        .map_err(|_| StsError::validation("DurationSeconds must be an integer."))?;
    let (min, max) = SESSION_SECONDS.into_inner();
    Member("durationSeconds").range(seconds, min.into(), max.into())?;
    Ok(seconds as u32)
}

impl StsError {
    fn new(code: &'static str, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            shape: ErrorShape::generic(code, code, 400),
            message: message.into(),
        }
    }

    fn validation(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new("ValidationError", message)
    }

    /// The keys of the issuer could not be fetched. SDKs retry.
    pub(super) fn issuer_unavailable() -> Self {
        Self::new(
            "IDPCommunicationError",
            "Couldn't retrieve verification key from your identity provider",
        )
    }

    /// The token's key may be newer than the last fetch, or than a cache or replica of the issuer. SDKs retry.
    pub(super) fn key_not_fetched() -> Self {
        Self::new(
            "IDPCommunicationError",
            "The token's key is not among those last retrieved from your identity provider",
        )
    }

    /// The one response to `AssumeRole` on a server with access keys, whose roles trust only issuers.
    pub(super) fn assume_role_unsupported() -> Self {
        let message = "sts:AssumeRole is not supported on a server with access keys. Remove role_arn from the profile \
                       and use an access key directly, or assume the role with a web identity token \
                       (web_identity_token_file).";
        AwsError::new(CommonCode::AccessDenied, message).into()
    }

    /// The one response to a valid token that may not assume the role.
    pub(super) fn access_denied() -> Self {
        let message = "Not authorized to perform sts:AssumeRoleWithWebIdentity";
        AwsError::new(CommonCode::AccessDenied, message).into()
    }
}

/// What the client learns of a rejection: nothing from the records of issuers and roles.
impl From<&Rejection> for StsError {
    fn from(rejection: &Rejection) -> Self {
        let invalid = |message: &'static str| Self::new("InvalidIdentityToken", message);
        match rejection {
            Rejection::MalformedToken(_) => invalid("The ID Token provided is not a valid JWT."),
            Rejection::Algorithm(_) => invalid("The token's signing algorithm is not supported"),
            Rejection::UnknownIssuer(_) => {
                invalid("No OpenIDConnect provider found for the token's issuer")
            }
            Rejection::UnknownKey(_) | Rejection::Signature => invalid("Token signature invalid"),
            Rejection::Audience { .. } => invalid("Incorrect token audience"),
            Rejection::NotYetValid(_) => invalid("Token is not yet valid"),
            Rejection::Expired(_) => Self::new("ExpiredTokenException", "Token expired"),
            Rejection::Duration(_) => Self::validation(
                "The requested DurationSeconds exceeds the MaxSessionDuration set for this role.",
            ),
            Rejection::UnknownRole
            | Rejection::MissingIssuer(_)
            | Rejection::OtherIssuer { .. }
            | Rejection::Subject(_)
            | Rejection::InactiveTenant => Self::access_denied(),
        }
    }
}

impl From<AwsError> for StsError {
    fn from(AwsError { code, message }: AwsError) -> Self {
        if code == CommonCode::InvalidParameterValue {
            return Self::validation(message);
        }
        Self {
            shape: code.shape(),
            message,
        }
    }
}

impl ServiceError for StsError {
    const XML_NAMESPACE: &'static str = Action::XML_NAMESPACE;
    const HAS_DETAIL_ELEMENT: bool = false;

    fn shape(&self) -> ErrorShape {
        self.shape
    }

    fn message(&self, _: Protocol) -> Cow<'_, str> {
        Cow::Borrowed(&self.message)
    }

    fn detail(&self) -> Option<&str> {
        None
    }
}
