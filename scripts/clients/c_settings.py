"""Uses boto3 to write and read bucket settings as Terraform's aws_s3_bucket* resources do. Each
setting must read back unchanged, and a missing setting must return the error code that Terraform
expects."""

import json

import botocore.exceptions

from c_boto3 import connect, default_rule, refused
from case import Managed, Wrong, check

# Expected result of each GET on a new bucket: an error code or a response.
UNSET = {
    "get_bucket_versioning": {},
    "get_bucket_encryption": "ServerSideEncryptionConfigurationNotFoundError",
    "get_bucket_lifecycle_configuration": "NoSuchLifecycleConfiguration",
    "get_bucket_policy": "NoSuchBucketPolicy",
    "get_public_access_block": "NoSuchPublicAccessBlockConfiguration",
    "get_bucket_ownership_controls": "OwnershipControlsNotFoundError",
    "get_bucket_tagging": "NoSuchTagSet",
    "get_bucket_cors": "NoSuchCORSConfiguration",
    "get_bucket_replication": "ReplicationConfigurationNotFoundError",
    "get_object_lock_configuration": "ObjectLockConfigurationNotFoundError",
    "get_bucket_request_payment": {"Payer": "BucketOwner"},
    "get_bucket_website": "NoSuchWebsiteConfiguration",
    "get_bucket_logging": {},
    "get_bucket_accelerate_configuration": {},
    "get_bucket_notification_configuration": {},
}

LIFECYCLE = [
    {"ID": "all", "Status": "Enabled", "Filter": {}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 7}},
    {"ID": "empty prefix", "Status": "Disabled", "Filter": {"Prefix": ""}, "Expiration": {"ExpiredObjectDeleteMarker": True}},
    {"ID": "prefix", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30},
     "NoncurrentVersionExpiration": {"NoncurrentDays": 5, "NewerNoncurrentVersions": 3}},
    {"ID": "tag", "Status": "Enabled", "Filter": {"Tag": {"Key": "k", "Value": "v"}}, "Expiration": {"Days": 1}},
    {"ID": "and", "Status": "Enabled", "Expiration": {"Days": 2},
     "Filter": {"And": {"Prefix": "tmp/", "Tags": [{"Key": "a", "Value": "1"}, {"Key": "b", "Value": ""}], "ObjectSizeGreaterThan": 500}}},
    {"ID": "two tags", "Status": "Enabled", "Expiration": {"Days": 2},
     "Filter": {"And": {"Prefix": "", "Tags": [{"Key": "a", "Value": "1"}]}}},
    {"ID": "old form", "Status": "Enabled", "Prefix": "old/", "Expiration": {"Days": 2}},
]

CORS = [
    {"ID": "one", "AllowedHeaders": ["*"], "AllowedMethods": ["PUT", "POST"], "AllowedOrigins": ["https://a.example", "https://*.b.example"],
     "ExposeHeaders": ["ETag", "x-amz-request-id"], "MaxAgeSeconds": 3000},
    {"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]},
]

OFF, TO = {"Status": "Disabled"}, {"Destination": {"Bucket": "arn:aws:s3:::elsewhere"}}
REPLICATION = [
    [{"ID": "older", "Prefix": "a/", **OFF, **TO}, {"ID": "older 2", "Prefix": "b/", **OFF, **TO}],
    [{"ID": "all", "Prefix": "", **OFF, **TO}],
    [{"ID": str(n), "Priority": n, "Filter": filter, "DeleteMarkerReplication": OFF, **OFF, **TO} for n, filter in enumerate([
        {}, {"Prefix": ""}, {"Prefix": "x/"}, {"Tag": {"Key": "k", "Value": "v w"}},
        {"And": {"Prefix": "x/", "Tags": [{"Key": "a", "Value": ""}]}},
        {"And": {"Tags": [{"Key": "b", "Value": "2"}, {"Key": "a", "Value": "1"}]}},
    ])],
    [{"ID": "timed", "Priority": 0, "Filter": {"Prefix": ""}, "DeleteMarkerReplication": {"Status": "Enabled"}, "ExistingObjectReplication": {"Status": "Enabled"}, **OFF,
      "SourceSelectionCriteria": {"SseKmsEncryptedObjects": {"Status": "Enabled"}, "ReplicaModifications": {"Status": "Enabled"}},
      "Destination": {"Bucket": "arn:aws:s3:::elsewhere", "Account": "123456789012", "StorageClass": "STANDARD_IA", "AccessControlTranslation": {"Owner": "Destination"},
                      "EncryptionConfiguration": {"ReplicaKmsKeyID": "arn:aws:kms:us-east-1:123456789012:key/1"},
                      "ReplicationTime": {"Status": "Enabled", "Time": {"Minutes": 15}}, "Metrics": {"Status": "Enabled", "EventThreshold": {"Minutes": 15}}}}],
]


class Client:
    name = "settings"
    steps = ("create", "unset", "versioning", "encryption", "lifecycle", "policy", "access", "ownership", "tagging", "cors", "acl", "payer",
             "notification", "replication", "lock", "destroy")
    managed_steps = ("create", "encryption", "destroy")
    unsealed = "there is nothing to seal"

    def __init__(self, case):
        self.c = case
        self.s3 = connect(case.server)

    @staticmethod
    def version():
        return "(boto3)"

    def call(self, operation, **args):
        """Calls the operation and returns its response without the common metadata."""
        out = getattr(self.s3, operation)(Bucket=self.c.bucket, **args)
        out.pop("ResponseMetadata")
        return out

    def twice(self, put, get, want, **document):
        """Puts a setting and reads it back, then repeats this as a second `terraform apply`
        would."""
        for _ in range(2):
            self.call(put, **document)
            for _ in range(2):
                check(self.call(get), want, get)

    def gone(self, delete, get):
        """Deletes a setting twice, as if it had already been removed manually, and checks that it
        is unset."""
        for _ in range(2):
            self.call(delete)
        self.unset_as_new(get)

    def unset_as_new(self, get):
        want = UNSET[get]
        if isinstance(want, dict):
            check(self.call(get), want, get)
            return
        try:
            refused(want, getattr(self.s3, get), Bucket=self.c.bucket)
        except Wrong as e:
            raise Wrong(f"{get}: {e}") from None

    def create(self):
        refused("404", self.s3.head_bucket, Bucket=self.c.bucket)
        self.call("create_bucket", ACL="private")  # the provider always sends this ACL
        self.call("head_bucket")
        check(self.call("get_bucket_location"), {"LocationConstraint": None}, "location")

    def unset(self):
        wrong = []
        for get in UNSET:
            try:
                self.unset_as_new(get)
            except (Wrong, botocore.exceptions.ClientError) as e:
                wrong.append(str(e))
        check(wrong, [], "a new bucket")

    def versioning(self):
        for status in ("Enabled", "Suspended", "Enabled"):
            document = {"Status": status}
            self.twice("put_bucket_versioning", "get_bucket_versioning", document, VersioningConfiguration=document)

    def encryption(self):
        rule = default_rule(self.c.key or Managed("AES256")) | {"BucketKeyEnabled": True}
        document = {"ServerSideEncryptionConfiguration": {"Rules": [rule]}}
        self.twice("put_bucket_encryption", "get_bucket_encryption", document, **document)
        if self.c.managed:
            self.call("put_object", Key="encrypted by default", Body=self.c.files.read("mid"))
        self.gone("delete_bucket_encryption", "get_bucket_encryption")

    def lifecycle(self):
        """The provider polls until the rules and the minimum transition size match what it
        wrote."""
        for size in ("all_storage_classes_128K", "varies_by_storage_class"):
            self.twice("put_bucket_lifecycle_configuration", "get_bucket_lifecycle_configuration",
                       {"Rules": LIFECYCLE, "TransitionDefaultMinimumObjectSize": size},
                       LifecycleConfiguration={"Rules": LIFECYCLE}, TransitionDefaultMinimumObjectSize=size)
        self.call("put_bucket_lifecycle_configuration", LifecycleConfiguration={"Rules": LIFECYCLE[:1]})
        check(self.call("get_bucket_lifecycle_configuration"),
              {"Rules": LIFECYCLE[:1], "TransitionDefaultMinimumObjectSize": "all_storage_classes_128K"}, "the default of the least size")
        self.gone("delete_bucket_lifecycle", "get_bucket_lifecycle_configuration")

    def policy(self):
        arn = f"arn:aws:s3:::{self.c.bucket}"
        policy = json.dumps({"Version": "2012-10-17", "Id": "x", "Statement": [
            {"Sid": "TLS", "Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": [arn, arn + "/*"],
             "Condition": {"Bool": {"aws:SecureTransport": "false"}}}]})
        for _ in range(2):
            self.call("put_bucket_policy", Policy=policy)
            for _ in range(2):
                check(json.loads(self.call("get_bucket_policy")["Policy"]), json.loads(policy), "policy")
        check(self.call("get_bucket_policy_status"), {"PolicyStatus": {"IsPublic": False}}, "policy status")
        self.gone("delete_bucket_policy", "get_bucket_policy")

    def access(self):
        block = {"BlockPublicAcls": True, "IgnorePublicAcls": False, "BlockPublicPolicy": True, "RestrictPublicBuckets": False}
        document = {"PublicAccessBlockConfiguration": block}
        self.twice("put_public_access_block", "get_public_access_block", document, **document)
        self.gone("delete_public_access_block", "get_public_access_block")

    def ownership(self):
        for owner in ("BucketOwnerPreferred", "BucketOwnerEnforced"):
            document = {"OwnershipControls": {"Rules": [{"ObjectOwnership": owner}]}}
            self.twice("put_bucket_ownership_controls", "get_bucket_ownership_controls", document, **document)
        self.gone("delete_bucket_ownership_controls", "get_bucket_ownership_controls")

    def tagging(self):
        document = {"TagSet": [{"Key": "Name", "Value": "a b+c/ä"}, {"Key": "empty", "Value": ""}]}
        self.twice("put_bucket_tagging", "get_bucket_tagging", document, Tagging=document)
        self.gone("delete_bucket_tagging", "get_bucket_tagging")

    def cors(self):
        document = {"CORSRules": CORS}
        self.twice("put_bucket_cors", "get_bucket_cors", document, CORSConfiguration=document)
        self.gone("delete_bucket_cors", "get_bucket_cors")

    def acl(self):
        """Emulates aws_s3_bucket_acl, which requires ownership controls that enable ACLs."""
        self.call("put_bucket_ownership_controls", OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerPreferred"}]})
        self.call("put_bucket_acl", ACL="private")
        first = self.call("get_bucket_acl")
        check([g["Permission"] for g in first["Grants"]], ["FULL_CONTROL"], "grants of a private bucket")
        self.call("put_bucket_acl", AccessControlPolicy=first)
        check(self.call("get_bucket_acl"), first, "the list that was read and put back")
        self.call("delete_bucket_ownership_controls")

    def payer(self):
        for payer in ("Requester", "BucketOwner"):
            document = {"Payer": payer}
            self.twice("put_bucket_request_payment", "get_bucket_request_payment", document, RequestPaymentConfiguration=document)

    def notification(self):
        """Tests an empty notification configuration. c_rules.py covers actual events."""
        self.twice("put_bucket_notification_configuration", "get_bucket_notification_configuration", {}, NotificationConfiguration={})
        unknown = {"Id": "tf-s3-queue-1", "QueueArn": "arn:aws:sqs:us-east-1:123456789012:unknown", "Events": ["s3:ObjectCreated:*"]}
        refused("InvalidArgument", self.s3.put_bucket_notification_configuration, Bucket=self.c.bucket, NotificationConfiguration={"QueueConfigurations": [unknown]})

    def replication(self):
        """Disabled rules may refer to a destination that does not exist."""
        for rules in REPLICATION:
            document = {"ReplicationConfiguration": {"Role": "arn:aws:iam::123456789012:role/r", "Rules": rules}}
            self.twice("put_bucket_replication", "get_bucket_replication", document, **document)
        self.gone("delete_bucket_replication", "get_bucket_replication")

    def lock(self):
        """Enables Object Lock on an existing versioned bucket, as AWS has allowed since 2023. This
        cannot be undone."""
        for rule in ({}, {"Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}):
            document = {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled", **rule}}
            self.twice("put_object_lock_configuration", "get_object_lock_configuration", document, **document)

    def destroy(self):
        if self.c.managed:
            self.call("delete_object", Key="encrypted by default")
        self.call("delete_bucket")
        refused("404", self.s3.head_bucket, Bucket=self.c.bucket)
        refused("NoSuchBucket", self.s3.get_bucket_tagging, Bucket=self.c.bucket)
