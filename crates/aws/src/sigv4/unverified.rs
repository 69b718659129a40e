//! The region of a signature that is not verified, for servers that accept any credentials.

use crate::arn::is_region;

/// The longest region, in bytes. A response can repeat it once per message.
const REGION_BYTES_MAX: usize = 64;

/// The region in the credential scope of an `Authorization` header or, without one, of a presigned query.
#[must_use]
pub fn unverified_region<'a>(
    authorization: Option<&'a str>,
    query: Option<&'a str>,
) -> Option<&'a str> {
    // Counted from the end, because a made-up access key id may contain slashes.
    let region = match authorization {
        Some(header) => header
            .rsplit('/')
            .nth(2)
            .filter(|_| header.starts_with("AWS4-HMAC")),
        None => {
            let mut parameters = query?.split('&');
            let credential = parameters.find_map(|it| it.strip_prefix("X-Amz-Credential="))?;
            credential.rsplit("%2F").nth(2)
        }
    };
    region.filter(|region| region.len() <= REGION_BYTES_MAX && is_region(region))
}

#[cfg(test)]
mod tests {
    use super::{is_region, unverified_region};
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
    }
}
