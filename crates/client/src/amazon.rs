//! Recognises the URLs of AWS.

const DOMAINS: [&str; 5] = [
    "amazonaws.com",
    "amazonaws.com.cn",
    "amazonaws.eu",
    "api.aws",
    "api.amazonwebservices.com.cn",
];

/// The region in a URL of Amazon SQS, which accepts signatures for no other.
pub(crate) fn amazon_region(url: &str) -> Option<&str> {
    let (service, rest) = host(url)?.split_once('.')?;
    let (region, domain) = rest.split_once('.')?;
    (DOMAINS.contains(&domain) && matches!(service, "sqs" | "sqs-fips")).then_some(region)
}

/// Whether a URL is one of Amazon SQS or STS, in any form. Load balancers and instances have the same domains.
pub(crate) fn is_amazon(url: &str) -> bool {
    let host = host(url).unwrap_or_default().to_ascii_lowercase();
    let host = host.trim_end_matches('.');
    let is_service =
        |label: &str| matches!(label.trim_end_matches("-fips"), "sqs" | "sts" | "queue");
    let mut prefixes = DOMAINS
        .iter()
        .filter_map(|domain| host.strip_suffix(*domain)?.strip_suffix('.'));
    prefixes.any(|prefix| prefix.split('.').any(is_service))
}

/// The STS endpoint that belongs to an SQS endpoint.
pub(crate) fn sts_beside(sqs_url: &str, region: &str) -> String {
    match (amazon_region(sqs_url), host(sqs_url)) {
        (Some(_), Some(host)) => format!("https://{}", host.replacen("sqs", "sts", 1)),
        _ if !is_amazon(sqs_url) => sqs_url.to_owned(),
        _ if region.starts_with("cn-") => format!("https://sts.{region}.amazonaws.com.cn"),
        _ => format!("https://sts.{region}.amazonaws.com"),
    }
}

fn host(url: &str) -> Option<&str> {
    url.split_once("://")?.1.split(['/', ':']).next()
}
