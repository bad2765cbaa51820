"""Uses a second client to check that objects have the requested SSE-S3 or SSE-KMS encryption."""

import botocore.exceptions

from c_boto3 import connect


class Encrypted:
    """Sends a HEAD request with boto3 for each object added to a bucket since the last check."""

    def __init__(self, case):
        self.c = case
        self.s3 = connect(case.server)
        self.seen = set()

    def look(self):
        try:
            for page in self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.c.bucket):
                for found in page.get("Contents", []):
                    self.check(found)
        except botocore.exceptions.ClientError as e:
            if e.response["Error"]["Code"] != "NoSuchBucket":  # the client has deleted it
                raise

    def check(self, found):
        name = found["Key"]
        version = (name, found["ETag"], found["LastModified"])
        if version in self.seen:
            return
        h = self.s3.head_object(Bucket=self.c.bucket, Key=name)
        asked = self.c.key2 if name.startswith("copy") else self.c.key
        asked.check(h.get("ServerSideEncryption"), h.get("SSEKMSKeyId"), name)
        self.seen.add(version)
