//! The credential scope of a signature that is not verified.
//!
//! It is in the `Authorization` header or, without one, in a presigned query. Its fields are counted from the end, because a
//! made-up access key id may contain slashes.

use crate::arn::is_region;

/// The longest region or service, in bytes. A response can repeat a region once per message.
const FIELD_BYTES_MAX: usize = 64;

/// The region in a credential scope, for servers that accept any credentials. Like a service, it needs no escapes in JSON or XML.
#[must_use]
pub fn unverified_region<'a>(
    authorization: Option<&'a str>,
    query: Option<&'a str>,
) -> Option<&'a str> {
    // The scope of a SigV4a signature has no region.
    let has_region = authorization.is_none_or(|header| header.starts_with("AWS4-HMAC"));
    field_from_end(authorization, query, 2).filter(|_| has_region)
}

/// The service in the credential scope of a SigV4 or SigV4a signature: letters, digits, hyphens and underscores.
#[must_use]
pub fn unverified_service<'a>(
    authorization: Option<&'a str>,
    query: Option<&'a str>,
) -> Option<&'a str> {
    field_from_end(authorization, query, 1)
}

fn field_from_end<'a>(
    authorization: Option<&'a str>,
    query: Option<&'a str>,
    position: usize,
) -> Option<&'a str> {
    let field = match authorization {
        Some(header) => header.strip_prefix("AWS4-")?.rsplit('/').nth(position),
        None => {
            let mut parameters = query?.split('&');
            let credential =
                parameters.find_map(|parameter| parameter.strip_prefix("X-Amz-Credential="))?;
            credential.rsplit("%2F").nth(position)
        }
    };
    field.filter(|field| field.len() <= FIELD_BYTES_MAX && is_region(field))
}

#[cfg(test)]
mod tests {
    use super::{is_region, unverified_region, unverified_service};
    use proptest::prelude::proptest;

    proptest! {
        #[test]
        fn finds_a_valid_region_after_any_key(key in "[^&]{0,9}", region in "[a-z0-9:\"é-]{0,9}") {
            let expected = Some(&*region).filter(|it| is_region(it));
            let scope = format!("{key}/20260101/{region}/sqs/aws4_request");
            let header = format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=0");
            assert_eq!(unverified_region(Some(&header), None), expected);
            let query = format!("a=b&X-Amz-Credential={}&c=d", scope.replace('/', "%2F"));
            assert_eq!(unverified_region(None, Some(&query)), expected);
            assert_eq!(unverified_region(Some(&key), Some(&key)), None);
        }

        #[test]
        fn finds_a_valid_service_with_or_without_a_region(service in "[a-z0-9<\"é-]{0,9}") {
            let expected = Some(&*service).filter(|name| is_region(name));
            for (algorithm, region) in [("HMAC-SHA256", "r/"), ("ECDSA-P256-SHA256", "")] {
                let header = format!("AWS4-{algorithm} Credential=k/20260101/{region}{service}/aws4_request, Signature=0");
                assert_eq!(unverified_service(Some(&header), None), expected);
            }
        }
    }
}
