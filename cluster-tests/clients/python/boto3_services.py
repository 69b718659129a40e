"""Clients of the AWS services that Hikyaku lacks. Each must read an error that names its service."""

import urllib.error
import urllib.request

import boto3
from boto3_dev_support import ONCE, DevSuite
from boto3_support import ENDPOINT
from botocore.exceptions import ClientError

RESOURCE = "arn:aws:any:us-east-1:000000000000:resource"
LOGIN = {"AuthFlow": "USER_AUTH", "ClientId": "app"}

# The client, its method and arguments, and the name in the error.
CALLS = [
    # JSON 1.0 and 1.1
    ("dynamodb", "list_tables", {}, "dynamodb"),
    ("kinesis", "list_streams", {}, "kinesis"),
    ("cloudwatch", "list_metrics", {}, "CloudWatch"),
    # CBOR
    ("cloudwatchomni", "list_spaces", {}, "CloudWatch"),
    # JSON without a signature
    ("cognito-idp", "initiate_auth", LOGIN, "AWSCognitoIdentityProviderService"),
    # Query, with the name of an action of SNS, and EC2's variant
    ("rds", "list_tags_for_resource", {"ResourceName": RESOURCE}, "rds"),
    ("ses", "list_identities", {}, "ses"),
    ("ec2", "describe_regions", {}, "ec2"),
    # REST-JSON, also at the paths of the Scheduler
    ("lambda", "invoke", {"FunctionName": "f", "Payload": b"x" * (4 << 20)}, "Lambda"),
    ("sesv2", "list_email_identities", {}, "ses"),
    ("eks", "list_tags_for_resource", {"resourceArn": RESOURCE}, "eks"),
    ("databrew", "list_schedules", {}, "databrew"),
    # REST-JSON without a signature
    ("sso", "get_role_credentials", {"roleName": "r", "accountId": "1", "accessToken": "t"}, "IAM Identity Center"),
    ("sso-oidc", "create_token", {"clientId": "c", "clientSecret": "s", "grantType": "g"}, "IAM Identity Center"),
    # REST-XML, and S3's variant
    ("route53", "list_hosted_zones", {}, "route53"),
    ("cloudfront", "list_distributions", {}, "cloudfront"),
    ("s3", "list_buckets", {}, "s3"),
    ("s3", "put_object", {"Bucket": "bucket", "Key": "key", "Body": b"x"}, "s3"),
]


class MissingServices(DevSuite):
    def error_of(self, endpoint, service, method, arguments):
        client = boto3.client(service, endpoint_url=endpoint, config=ONCE)
        with self.assertRaises(ClientError) as caught:
            getattr(client, method)(**arguments)
        self.assertTrue(caught.exception.response["ResponseMetadata"]["RequestId"])
        return caught.exception.response["Error"]

    def test_each_protocol_gets_an_error_that_names_the_service(self):
        for endpoint in [self.endpoint, ENDPOINT]:
            for service, method, arguments, name in CALLS:
                with self.subTest(service=service, method=method, has_keys=endpoint == ENDPOINT):
                    error = self.error_of(endpoint, service, method, arguments)
                    self.assertEqual(error["Code"], "InvalidAction")
                    self.assertIn(f"{name} is not offered by this endpoint.", error["Message"])

    def test_a_missing_protocol_of_eventbridge_is_named(self):
        error = self.error_of(self.endpoint, "eventbridgev2", "list_event_buses", {})
        self.assertRegex(error["Message"], "^The CBOR protocol of .*Events?.* is not supported")

    def post(self, service, body, headers, path="/"):
        signature = f"AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/{service}/aws4_request, Signature=0"
        request = urllib.request.Request(self.endpoint + path, body, {"Authorization": signature, **headers})
        return urllib.request.urlopen(request)

    def test_the_cbor_that_only_other_sdks_send_gets_cbor(self):
        smithy = {"Content-Type": "application/cbor", "smithy-protocol": "rpc-v2-cbor"}
        java = {"Content-Type": "application/x-amz-cbor-1.1", "X-Amz-Target": "Kinesis_20131202.ListStreams"}
        for service, path, headers, name in [
            ("monitoring", "/service/GraniteServiceVersion20100801/operation/ListMetrics", smithy, b"CloudWatch"),
            ("kinesis", "/", java, b"kinesis"),
        ]:
            with self.subTest(service):
                with self.assertRaises(urllib.error.HTTPError) as caught:
                    self.post(service, b"\xa0", headers, path)
                with caught.exception as response:
                    self.assertEqual(response.headers["Content-Type"], headers["Content-Type"])
                    self.assertRegex(response.read(), b"(?s)^\xa2.*__type.*" + name + b" is not offered")

    def test_a_form_with_a_guessed_signing_name_is_served(self):
        with self.post("execute-api", b"Action=ListQueues", {}) as response:
            self.assertIn(b"<ListQueuesResponse", response.read())
