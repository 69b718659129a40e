//! Verifies who signed a request: AWS Signature Version 4.
//!
//! The parts of a signature are checked in the order in which they become known, so that little is
//! read for clients without access:
//!
//! 1. [`Claim::read`] takes only the head of the request: the form of the signature, its date
//!    against the clock that the caller passes in, its scope, and whether everything that decides
//!    the meaning of the request is signed.
//! 2. [`Claim::bind`] joins it with the access key that the caller found for it.
//! 3. [`BoundClaim::verify`] hashes the body, computes the signature and compares in constant time.
//!
//! One form is accepted, with the key in the `Authorization` header or in the query (presigned).
//! Everything else is refused by name: other versions, streamed, unsigned and trailing payloads, and
//! anything that two readers may read differently (duplicate headers, and a query or path that is
//! not in canonical form). So an accepted request is, byte for byte, the one that was signed, except
//! for unsigned headers without any meaning here.
//!
//! [`Signer`] is the client's side.
//!
//! Not here: a clock, a list of keys, tenants, policies.

mod canonical;
mod hash;
mod head;
pub mod key;
mod payload;
mod presented;
mod query;
pub mod refusal;
mod rules;
mod scope;
mod signer;
mod unverified;

use std::fmt;
use std::ops::Deref;

use smol_str::SmolStr;
use zeroize::Zeroizing;

use crate::error::AwsError;
use hash::sha256;
pub use head::RequestHead;
use key::AccessKey;
use payload::DeclaredHash;
use presented::Presented;
pub use query::uri_encode;
use refusal::Refusal;
use scope::Scope;
pub use scope::{EXPIRES_LIMIT_S, Policy, SKEW_LIMIT_MS};
pub use signer::Signer;
pub use unverified::{unverified_region, unverified_service};

/// A well-formed and timely signature whose key is not known yet.
pub struct Claim {
    access_key_id: SmolStr,
    scope: Scope,
    /// The text of `X-Amz-Date`.
    date: SmolStr,
    session_token: Option<Zeroizing<String>>,
    declared_hash: DeclaredHash,
    /// The canonical request up to the hash of the body.
    canonical_head: Vec<u8>,
    signature: [u8; 32],
}

impl Claim {
    /// Reads what a request's head claims and checks all of it that needs neither key nor body.
    pub fn read(head: &RequestHead<'_>, policy: &Policy<'_>) -> Result<Self, Refusal> {
        let query = query::Query::read(head.query)?;
        let presented = Presented::read(head, &query)?;
        presented.check_time(policy.now_ms)?;
        presented.check_scope(policy)?;
        let signed = rules::signed_headers(head, &presented.signed_headers)?;
        rules::check_path(head.path)?;
        let declared_hash = payload::declared(head, &query)?;
        let canonical_head = canonical::head(head, &query, &signed, &presented.signed_headers);
        Ok(Self {
            access_key_id: presented.access_key_id,
            scope: presented.scope,
            date: SmolStr::new(&presented.date),
            session_token: presented.session_token,
            declared_hash,
            canonical_head,
            signature: presented.signature,
        })
    }

    /// The id of the access key that the signature names.
    #[must_use]
    pub fn access_key_id(&self) -> &str {
        &self.access_key_id
    }

    /// The service that was signed for: one of the policy's.
    #[must_use]
    pub fn service(&self) -> &str {
        &self.scope.service
    }

    /// The session token that the request carries.
    #[must_use]
    pub fn session_token(&self) -> Option<&str> {
        self.session_token.as_deref().map(String::as_str)
    }

    fn string_to_sign(&self, body_hash: &[u8; 32]) -> canonical::StringToSign {
        let request_hash = canonical::request_hash(&self.canonical_head, body_hash);
        canonical::string_to_sign(&self.date, &self.scope, &request_hash)
    }

    /// Joins the claim with its key, which must be of the same session.
    pub fn bind<K: Deref<Target = AccessKey>>(self, key: K) -> Result<BoundClaim<K>, Refusal> {
        assert_eq!(
            key.id(),
            self.access_key_id(),
            "a claim is bound to its own key"
        );
        if !key.is_of_session(self.session_token()) {
            return Err(Refusal::SessionToken);
        }
        Ok(BoundClaim { claim: self, key })
    }
}

/// Leaves out the token, the signature and the signed text, which must not be logged.
impl fmt::Debug for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Claim")
            .field("access_key_id", &self.access_key_id)
            .field("scope", &self.scope)
            .finish_non_exhaustive()
    }
}

/// A claim whose key is known, and whose body is not.
#[derive(Debug)]
pub struct BoundClaim<K> {
    claim: Claim,
    key: K,
}

impl<K: Deref<Target = AccessKey>> BoundClaim<K> {
    /// The service that was signed for: one of the policy's.
    #[must_use]
    pub fn service(&self) -> &str {
        self.claim.service()
    }

    /// The region that was signed for.
    #[must_use]
    pub fn region(&self) -> &str {
        &self.claim.scope.region
    }

    /// The id of the key that is said to have signed.
    #[must_use]
    pub fn access_key_id(&self) -> &str {
        self.key.id()
    }

    /// Checks that the key signed this request with this body.
    pub fn verify(&self, body: &[u8]) -> Result<(), Refusal> {
        let claim = &self.claim;
        let body_hash = sha256(&[body]);
        if !claim.declared_hash.allows(&body_hash) {
            return Err(Refusal::BodyHash);
        }
        let to_sign = claim.string_to_sign(&body_hash);
        self.key.check(&claim.scope, &to_sign, &claim.signature)
    }

    /// The answer to a client whose request [`BoundClaim::verify`] refused with this body.
    #[must_use]
    pub fn explain(&self, refusal: &Refusal, body: &[u8]) -> AwsError {
        if !matches!(refusal, Refusal::BodyHash | Refusal::Signature) {
            return refusal.to_error();
        }
        let body_hash = sha256(&[body]);
        let shown = canonical::shown(&self.claim.canonical_head);
        let canonical_request = [shown.as_bytes(), &crate::hex::digits(&body_hash)];
        let to_sign = self.claim.string_to_sign(&body_hash);
        refusal::mismatch(&canonical_request.concat(), &to_sign)
    }
}
