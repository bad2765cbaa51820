"""Tests bucket notification and replication rules. Real clients create, read, change and delete the
rules, and the resulting events and replicas must arrive. Events go to a webhook in this process.
Replicas go to another bucket on the same server."""

import contextlib
import json
import time
import zlib

import boto3
import botocore.exceptions

import c_awscli
from c_boto3 import connect
from case import Wrong, check
from hook import SECONDS, Hook

ROLE = "arn:aws:iam::111122223333:role/replication"
NONE = "ReplicationConfigurationNotFoundError"


class Rules:
    """The shared steps. A subclass implements set, unset and optionally show for "events" and
    "replication" with its client."""

    steps = ("create", "events", "replication", "change", "remove")
    modes = ("plain",)  # encryption does not affect the rules
    times = 2  # put each document repeatedly, as declarative tools do

    def __init__(self, case):
        self.c, self.s3 = case, connect(case.server)
        self.target, self.replicas = case.bucket, case.bucket + "-replicas"
        # Terraform requires a 12-digit target name, because it takes the place of the account ID in
        # the ARN.
        self.store = f"{zlib.crc32(case.bucket.encode()):012d}"
        self.stack = contextlib.ExitStack()
        self.close = self.stack.close
        self.hook = Hook(case.server)
        self.stack.callback(self.hook.server_close)
        self.stack.callback(self.hook.shutdown)

    def define(self):
        """Adds the event target, replication source and replication target, as an operator would.
        The buckets must already exist."""
        s = self.c.server
        key = self.c.scratch / "store.env"
        key.touch(0o600)
        key.write_bytes(s.admin("replication", "source", "add", self.target, "--buckets", self.replicas))
        s.admin("target", "add", self.target, "--kind", "webhook", "--url", self.hook.url)
        s.admin("replication", "target", "add", self.store, "--url", s.url, "--target-credentials", key, "--target-ca", s.ca)

    def create(self):
        for bucket in (self.c.bucket, self.replicas):
            self.s3.create_bucket(Bucket=bucket)
            self.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        self.define()

    def documents(self):
        """Returns both configurations. The client must read them back unchanged."""
        queue = {"Id": "pictures", "QueueArn": f"arn:aws:sqs:us-east-1:111122223333:{self.target}", "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"],
                 "Filter": {"Key": {"FilterRules": [{"Name": "prefix", "Value": "in/"}, {"Name": "suffix", "Value": ".jpg"}]}}}
        topic = {"Id": "tags", "TopicArn": f"arn:aws:sns:us-east-1:111122223333:{self.target}", "Events": ["s3:ObjectTagging:Put"]}
        function = {"Id": "sizes", "LambdaFunctionArn": f"arn:aws:lambda:us-east-1:111122223333:function:{self.target}", "Events": ["s3:ObjectAcl:Put"]}
        rule = {"ID": "all", "Priority": 1, "Filter": {}, "Status": "Enabled", "Destination": {"Bucket": f"arn:aws:s3::{self.store}:{self.replicas}"},
                "DeleteMarkerReplication": {"Status": "Enabled"}}
        return {"events": {"QueueConfigurations": [queue], "TopicConfigurations": [topic], "LambdaFunctionConfigurations": [function]},
                "replication": {"Role": ROLE, "Rules": [rule]}}

    def put(self, what, document):
        for _ in range(self.times):
            self.set(what, document)
            check(self.show(what), document, what)

    def events(self):
        check(self.show("events"), {}, "events of a new bucket")
        self.put("events", self.documents()["events"])
        self.check_events()

    def check_events(self, rule="pictures"):
        at = {"Bucket": self.c.bucket, "Key": "in/a cat+dog.jpg"}
        version = self.s3.put_object(**at, Body=b"cat")["VersionId"]
        self.s3.put_object(Bucket=self.c.bucket, Key="a cat.jpg", Body=b"no event")
        self.s3.delete_object(**at)
        r = self.hook.wait(at["Key"], "ObjectCreated:Put", "ObjectRemoved:DeleteMarkerCreated")[0]["s3"]
        check((r["bucket"]["name"], r["configurationId"], r["object"]["size"], r["object"]["versionId"]), (self.c.bucket, rule, 3, version), "record")
        check(set(self.hook.records), {at["Key"]}, "keys with events")

    def replication(self):
        check(self.show("replication"), None, "replication of a new bucket")
        self.put("replication", self.documents()["replication"])
        self.check_replication()

    def check_replication(self):
        body = self.c.files.read("mid")
        version = self.s3.put_object(Bucket=self.c.bucket, Key="copied", Body=body)["VersionId"]
        self.wait_replica("copied", version)
        got = self.s3.get_object(Bucket=self.replicas, Key="copied", VersionId=version)
        check((got["ReplicationStatus"], got["Body"].read()), ("REPLICA", body), "replica")

    def wait_replica(self, key, version):
        until = time.monotonic() + SECONDS
        while (status := self.s3.head_object(Bucket=self.c.bucket, Key=key, VersionId=version).get("ReplicationStatus")) != "COMPLETED":
            if time.monotonic() > until or status == "FAILED":
                raise Wrong(f"replication of {key} is {status} after {SECONDS} s")
            time.sleep(0.1)

    def change(self):
        """Changes the rules to fewer events, a disabled rule and a rule with a tag filter."""
        d = self.documents()
        d["events"] = {"QueueConfigurations": d["events"]["QueueConfigurations"]}
        d["events"]["QueueConfigurations"][0]["Events"] = ["s3:ObjectCreated:Copy"]
        d["replication"]["Rules"][0]["Status"] = "Disabled"
        d["replication"]["Rules"].append(d["replication"]["Rules"][0] | {
            "ID": "tagged", "Priority": 2, "Filter": {"Tag": {"Key": "copy", "Value": "yes"}}, "DeleteMarkerReplication": {"Status": "Disabled"}})
        for what, document in d.items():
            self.put(what, document)

    def remove(self):
        for _ in range(self.times):
            self.unset("events")
            self.unset("replication")
            check((self.show("events"), self.show("replication")), ({}, None), "rules that were removed")

    def show(self, what):
        """Returns the bucket's configuration, or None if it has no replication rules."""
        get = self.s3.get_bucket_notification_configuration if what == "events" else self.s3.get_bucket_replication
        try:
            out = get(Bucket=self.c.bucket)
        except botocore.exceptions.ClientError as e:
            if e.response["Error"]["Code"] != NONE:
                raise
            return None
        out.pop("ResponseMetadata")
        return out.get("ReplicationConfiguration", out)


class Boto3(Rules):
    name = "rules-boto3"

    @staticmethod
    def version():
        return boto3.__version__

    def set(self, what, document):
        if what == "events":
            self.s3.put_bucket_notification_configuration(Bucket=self.c.bucket, NotificationConfiguration=document)
        else:
            self.s3.put_bucket_replication(Bucket=self.c.bucket, ReplicationConfiguration=document)

    def unset(self, what):
        if what == "events":
            self.set(what, {})
        else:
            self.s3.delete_bucket_replication(Bucket=self.c.bucket)


class AWSCLI(Rules):
    name = "rules-aws-cli"
    times = 1  # slow to start

    def __init__(self, case):
        super().__init__(case)
        self.cli = c_awscli.Client(case)

    @staticmethod
    def version():
        return c_awscli.Client.version()

    def set(self, what, document):
        if what == "events":
            self.cli.api("put-bucket-notification-configuration", "--notification-configuration", json.dumps(document))
        else:
            self.cli.api("put-bucket-replication", "--replication-configuration", json.dumps(document))

    def unset(self, what):
        if what == "events":
            self.set(what, {})
        else:
            self.cli.api("delete-bucket-replication")

    def show(self, what):
        if what == "events":
            return self.cli.api("get-bucket-notification-configuration")
        try:
            return self.cli.api("get-bucket-replication")["ReplicationConfiguration"]
        except Wrong as e:
            if NONE not in str(e):
                raise
            return None
