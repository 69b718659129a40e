//! Signs a client's requests.

use zeroize::Zeroizing;

use super::canonical;
use super::head::RequestHead;
use super::key::{derive_key, mac};
use super::presented::ALGORITHM;
use super::query::Query;
use super::scope::Scope;
use crate::hex::digits;
use crate::timestamp::Timestamp;

/// Signs the requests of one second to one service.
pub struct Signer {
    date: String,
    scope: Scope,
    /// The `Authorization` header up to the names of the signed headers.
    prefix: String,
    key: Zeroizing<[u8; 32]>,
}

impl Signer {
    /// Derives the signing key from an access key's id and secret. `second` counts from the epoch.
    pub fn new(id: &str, secret: &str, region: &str, service: &str, second: u64) -> Self {
        let date = Timestamp::from_ms(second * 1_000).to_string();
        let day = &date[..8];
        let credential = format!("{id}/{day}/{region}/{service}/aws4_request");
        let scope = Scope {
            day: day.into(),
            region: region.into(),
            service: service.into(),
        };
        Self {
            prefix: format!("{ALGORITHM} Credential={credential}, SignedHeaders="),
            key: derive_key(secret, &scope),
            date,
            scope,
        }
    }

    /// The `X-Amz-Date` header.
    pub fn date(&self) -> &str {
        &self.date
    }

    /// The `Authorization` header of a POST to `/`. The names of `headers` are in lower case and sorted; `body_hash` is a SHA-256.
    pub fn authorization(&self, headers: &[(&str, &[u8])], body_hash: &[u8; 32]) -> Vec<u8> {
        self.authorization_of("POST", "/", headers, body_hash)
    }

    /// The same for any request. `target` is its path and query, whose parts come from [`uri_encode`](super::uri_encode).
    pub fn authorization_of(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &[u8])],
        body_hash: &[u8; 32],
    ) -> Vec<u8> {
        let names: Vec<_> = headers.iter().map(|(name, _)| *name).collect();
        let names = names.join(";");
        let (path, query) = target.split_once('?').unzip();
        let head = RequestHead {
            method,
            path: path.unwrap_or(target),
            query,
            headers,
        };
        let query = Query::read(query).expect("the caller has encoded the query");
        let head = canonical::head(&head, &query, headers, &names);
        let request_hash = canonical::request_hash(&head, body_hash);
        let text = canonical::string_to_sign(&self.date, &self.scope, &request_hash);
        let signature = digits(&mac(&*self.key, &text));
        let (prefix, names) = (self.prefix.as_bytes(), names.as_bytes());
        [prefix, names, b", Signature=", &signature].concat()
    }
}
