//! What is known about the AWS services that are not served. A service without an entry is named by its signing name.

use super::encoding::Encoding;

/// What to do instead, unless a service has advice of its own.
const OTHER_ENDPOINT: &str = "Set this endpoint only for SQS, SNS, EventBridge, Scheduler and STS.";

/// The services whose errors are XML, by signing name. No header reveals that.
#[rustfmt::skip] // a table
const XML_SERVICES: [(&str, Encoding); 18] = [
    ("autoscaling", Encoding::Query),
    ("cloudformation", Encoding::Query),
    ("cloudfront", Encoding::RestXml),
    ("cloudsearch", Encoding::Query),
    ("ec2", Encoding::Ec2),
    ("elasticache", Encoding::Query),
    ("elasticbeanstalk", Encoding::Query),
    ("elasticloadbalancing", Encoding::Query),
    ("iam", Encoding::Query),
    ("importexport", Encoding::Query),
    ("monitoring", Encoding::Query),
    ("rds", Encoding::Query),
    ("redshift", Encoding::Query),
    ("route53", Encoding::RestXml),
    ("s3", Encoding::S3),
    ("s3-object-lambda", Encoding::S3),
    ("s3express", Encoding::S3),
    ("ses", Encoding::Query),
];

/// The signing name of IAM Identity Center.
pub(super) const SSO: &str = "awsssoportal";

/// The paths that an SSO profile calls, without a signature.
pub(super) const SSO_PATHS: [&str; 7] = [
    "/assignment/accounts",
    "/assignment/roles",
    "/client/register",
    "/device_authorization",
    "/federation/credentials",
    "/logout",
    "/token",
];

/// The encoding of a service that has an XML protocol. It may have other protocols too.
pub(super) fn xml_encoding(signing_name: &str) -> Option<Encoding> {
    let entry = XML_SERVICES.iter().find(|(name, _)| *name == signing_name);
    entry.map(|(_, encoding)| *encoding)
}

/// Whether a service has paths that are also served here: DataBrew has `/schedules`, and a bucket may have any name.
pub(super) fn has_overlapping_paths(signing_name: &str) -> bool {
    signing_name == "databrew" || xml_encoding(signing_name) == Some(Encoding::S3)
}

/// The message of the error. It names the service, and says what to do instead.
pub(super) fn rejection(signing_name: &str) -> String {
    let (name, advice) = match signing_name {
        "iam" => (
            "IAM",
            "Targets and schedules need no role: give any role ARN, and set create_role = false in Terraform modules.",
        ),
        "cloudformation" => (
            "CloudFormation",
            "Create resources with Terraform, an SDK, or `hikyaku apply`.",
        ),
        "logs" => (
            "CloudWatch Logs",
            "Set create_log_delivery = false in Terraform modules.",
        ),
        "ssm" => (
            "Systems Manager",
            "The CDK cannot deploy here: use Terraform, an SDK, or `hikyaku apply`.",
        ),
        "lambda" => ("Lambda", "Run handlers with `hikyaku worker`."),
        "kms" => ("KMS", OTHER_ENDPOINT),
        "monitoring" | "cloudwatch" => ("CloudWatch", OTHER_ENDPOINT),
        SSO => ("IAM Identity Center", OTHER_ENDPOINT),
        "states" => ("Step Functions", OTHER_ENDPOINT),
        other => {
            return format!(
                "The AWS service {other} is not offered by this endpoint. {OTHER_ENDPOINT}"
            );
        }
    };
    format!("{name} is not offered by this endpoint. {advice}")
}
