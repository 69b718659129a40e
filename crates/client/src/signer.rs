//! AWS Signature Version 4 in the `Authorization` header, for SQS and SNS requests.
//!
//! Every request is a POST to `/` with fixed headers, so that what can be prepared is: the day's
//! key, the second's date, and the canonical request up to its date.

use std::fmt::{self, Write};
use std::sync::Arc;

use bytes::Bytes;
use chrono::DateTime;
use hmac::{Hmac, KeyInit, Mac};
use http::HeaderValue;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::api::Api;

/// The key that signs, and the region. Never shown.
pub struct Credentials {
    pub(crate) access_key_id: String,
    pub(crate) secret: Zeroizing<String>,
    pub(crate) session_token: Option<Zeroizing<String>>,
    pub(crate) region: String,
}

/// A credential that cannot be in a header; it is not shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// The access key's id.
    #[error("the access key id contains characters that are not allowed in an HTTP header")]
    AccessKeyId,
    /// The region.
    #[error("the region contains characters that are not allowed in an HTTP header")]
    Region,
    /// The token of temporary credentials.
    #[error("the session token contains characters that are not allowed in an HTTP header")]
    SessionToken,
}

impl Credentials {
    /// Credentials that can be in a request's headers.
    ///
    /// # Errors
    /// When one of them cannot.
    pub fn new(
        access_key_id: String,
        secret: Zeroizing<String>,
        session_token: Option<Zeroizing<String>>,
        region: String,
    ) -> Result<Self, CredentialError> {
        let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-';
        let is_word = |text: &str| !text.is_empty() && text.bytes().all(word);
        if !is_word(&access_key_id) {
            return Err(CredentialError::AccessKeyId);
        }
        if !is_word(&region) {
            return Err(CredentialError::Region);
        }
        let is_header = |token: &Zeroizing<String>| HeaderValue::from_str(token).is_ok();
        if !session_token.as_ref().is_none_or(is_header) {
            return Err(CredentialError::SessionToken);
        }
        Ok(Self {
            access_key_id,
            secret,
            session_token,
            region,
        })
    }
}

/// Leaves out the secret and the token.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("access_key_id", &self.access_key_id)
            .field("region", &self.region)
            .finish_non_exhaustive()
    }
}

/// The body of a request with its SHA-256, so that it can be sent many times without being hashed again.
#[derive(Clone, Debug)]
pub struct HashedBody {
    pub(crate) bytes: Bytes,
    hash: [u8; 32],
}

impl HashedBody {
    /// Hashes the input of an action: JSON, or a form.
    pub fn new(input: impl Into<Bytes>) -> Self {
        let bytes = input.into();
        let hash = Sha256::digest(&bytes).into();
        Self { bytes, hash }
    }
}

/// The headers that a signature adds, besides the session token.
#[derive(Clone, Debug)]
pub(crate) struct Signed {
    pub(crate) date: HeaderValue,
    pub(crate) authorization: HeaderValue,
}

/// Signs one connection's requests.
#[derive(Debug)]
pub(crate) struct Signer {
    credentials: Arc<Credentials>,
    host: String,
    moment: Option<Moment>,
    /// Holds one text after the other.
    scratch: String,
}

/// What is the same for all requests of a second to one API.
struct Moment {
    second: u64,
    signing_name: &'static str,
    /// `YYYYMMDDTHHMMSSZ`.
    date: HeaderValue,
    /// `YYYYMMDD/region/service/aws4_request`.
    scope: String,
    key: Zeroizing<[u8; 32]>,
}

impl fmt::Debug for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Moment")
            .field("date", &self.date)
            .finish_non_exhaustive()
    }
}

impl Signer {
    /// `host` is the requests' `Host` header.
    pub(crate) fn new(credentials: Arc<Credentials>, host: String) -> Self {
        Self {
            credentials,
            host,
            moment: None,
            scratch: String::new(),
        }
    }

    /// Signs a request of this second since the epoch.
    pub(crate) fn sign(&mut self, api: Api, body: &HashedBody, second: u64) -> Signed {
        let (name, before) = (api.signing_name(), self.moment.as_ref());
        if before.is_none_or(|m| m.second != second || m.signing_name != name) {
            self.moment = Some(Moment::new(&self.credentials, name, second, before));
        }
        let moment = self.moment.as_ref().expect("it was just made");
        let date = moment.date.to_str().expect("digits and two letters");
        let token = self.credentials.session_token.as_deref();
        let signed_headers = match (token, api.target()) {
            (Some(_), Some(_)) => "content-type;host;x-amz-date;x-amz-security-token;x-amz-target",
            (Some(_), None) => "content-type;host;x-amz-date;x-amz-security-token",
            (None, Some(_)) => "content-type;host;x-amz-date;x-amz-target",
            (None, None) => "content-type;host;x-amz-date",
        };

        let text = &mut self.scratch;
        text.clear();
        let (host, content_type) = (&self.host, api.content_type());
        write_to(
            text,
            format_args!(
                "POST\n/\n\ncontent-type:{content_type}\nhost:{host}\nx-amz-date:{date}\n"
            ),
        );
        if let Some(token) = token {
            write_to(
                text,
                format_args!("x-amz-security-token:{}\n", token.as_str()),
            );
        }
        if let Some(target) = api.target() {
            write_to(text, format_args!("x-amz-target:{target}\n"));
        }
        let body_hash = digits(&body.hash);
        write_to(
            text,
            format_args!("\n{signed_headers}\n{}", ascii(&body_hash)),
        );
        let request_hash = digits(&Sha256::digest(text.as_bytes()).into());

        text.clear();
        let (scope, hash) = (&moment.scope, ascii(&request_hash));
        write_to(
            text,
            format_args!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{hash}"),
        );
        let signature = digits(&mac(&*moment.key, text.as_bytes()));

        text.clear();
        let id = &self.credentials.access_key_id;
        let signature = ascii(&signature);
        write_to(
            text,
            format_args!(
                "AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={signed_headers}, \
                 Signature={signature}"
            ),
        );
        Signed {
            date: moment.date.clone(),
            authorization: HeaderValue::from_str(text).expect("the plan checked id and region"),
        }
    }
}

impl Moment {
    fn new(
        credentials: &Credentials,
        signing_name: &'static str,
        second: u64,
        before: Option<&Self>,
    ) -> Self {
        let moment = DateTime::from_timestamp(second.cast_signed(), 0);
        let moment = moment.expect("the clock is not thousands of years ahead");
        let date = moment.format("%Y%m%dT%H%M%SZ").to_string();
        let region = &credentials.region;
        let scope = format!("{}/{region}/{signing_name}/aws4_request", &date[..8]);
        let key = match before.filter(|before| before.scope == scope) {
            Some(before) => before.key.clone(),
            None => day_key(credentials, signing_name, &date[..8]),
        };
        let date = HeaderValue::from_str(&date).expect("digits and two letters");
        Self {
            second,
            signing_name,
            date,
            scope,
            key,
        }
    }
}

fn day_key(credentials: &Credentials, signing_name: &str, day: &str) -> Zeroizing<[u8; 32]> {
    let initial = Zeroizing::new([b"AWS4", credentials.secret.as_bytes()].concat());
    let mut key = Zeroizing::new(mac(&initial, day.as_bytes()));
    for part in [credentials.region.as_str(), signing_name, "aws4_request"] {
        key = Zeroizing::new(mac(&*key, part.as_bytes()));
    }
    key
}

fn mac(key: &[u8], text: &[u8]) -> [u8; 32] {
    let keyed = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of every length");
    keyed.chain_update(text).finalize().into_bytes().into()
}

fn write_to(text: &mut String, words: fmt::Arguments<'_>) {
    text.write_fmt(words).expect("a string takes everything");
}

fn digits(hash: &[u8; 32]) -> [u8; 64] {
    let mut digits = [0; 64];
    hex::encode_to_slice(hash, &mut digits).expect("two digits a byte");
    digits
}

fn ascii(digits: &[u8; 64]) -> &str {
    std::str::from_utf8(digits).expect("hex digits are ASCII")
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
    use aws_sigv4::sign::v4::SigningParams;
    use proptest::prelude::*;

    use super::*;
    use crate::api::Action;

    const ID: &str = "AKIAIOSFODNN7EXAMPLE";
    const SECRET: &str = "c2lnbmVkIHdpdGggYSBrZXkgb2YgdGhlIHRlc3Rz";
    const HOST: &str = "queues.example:9324";

    fn signer(token: Option<&str>) -> Signer {
        let credentials = Credentials {
            access_key_id: ID.to_owned(),
            secret: Zeroizing::new(SECRET.to_owned()),
            session_token: token.map(|token| Zeroizing::new(token.to_owned())),
            region: "eu-north-1".to_owned(),
        };
        Signer::new(Arc::new(credentials), HOST.to_owned())
    }

    /// What AWS's own signer gives the same request.
    fn of_aws(api: Api, token: Option<&str>, body: &[u8], second: u64) -> [String; 2] {
        let token = token.map(str::to_owned);
        let identity = aws_credential_types::Credentials::new(ID, SECRET, token, None, "tests");
        let identity = identity.into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region("eu-north-1")
            .name(api.signing_name())
            .time(UNIX_EPOCH + Duration::from_secs(second))
            .settings(SigningSettings::default())
            .build()
            .unwrap();
        let mut headers = vec![("host", HOST), ("content-type", api.content_type())];
        headers.extend(api.target().map(|target| ("x-amz-target", target)));
        let uri = format!("http://{HOST}/");
        let body = SignableBody::Bytes(body);
        let request = SignableRequest::new("POST", uri, headers.into_iter(), body).unwrap();
        let signed = sign(request, &parameters.into()).unwrap();
        let header = |name| {
            let mut headers = signed.output().headers();
            headers
                .find(|header| header.0 == name)
                .unwrap()
                .1
                .to_owned()
        };
        ["x-amz-date", "authorization"].map(header)
    }

    proptest! {
        #[test]
        fn signs_as_the_aws_signer_does(
            body in proptest::collection::vec(any::<u8>(), 0..100),
            token in proptest::option::of("[A-Za-z0-9+/=]{1,40}"),
            // Twice with one signer: on the same day, the next, and any other.
            seconds in (0..4_000_000_000_u64, prop_oneof![0..3_u64, Just(86_400), 0..1_u64 << 31]),
        ) {
            let mut signer = signer(token.as_deref());
            let (sqs, later) = (Api::Sqs(Action::SendMessageBatch), seconds.0 + seconds.1);
            for (api, second) in [(sqs, seconds.0), (sqs, later), (Api::Sns, later)] {
                let signed = signer.sign(api, &HashedBody::new(body.clone()), second);
                let ours = [&signed.date, &signed.authorization].map(|v| v.to_str().unwrap());
                let theirs = of_aws(api, token.as_deref(), &body, second);
                prop_assert_eq!(ours, [theirs[0].as_str(), theirs[1].as_str()]);
            }
        }
    }

    #[test]
    fn shows_no_secrets() {
        let mut signer = signer(Some("the-token"));
        signer.sign(Api::Sns, &HashedBody::new("{}"), 1);
        let shown = format!("{signer:?}");
        assert!(shown.contains(ID), "{shown}");
        assert!(!shown.contains(SECRET), "{shown}");
        // What is signed has the token in it; the header that is written over it does not.
        assert!(!shown.contains("the-token"), "{shown}");
    }
}
