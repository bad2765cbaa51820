"""Tests applications as they run in pods, with an identity provider's token instead of an access
key and the environment described in docs/operate/oidc.md. The provider is the local program in idp."""

import contextlib
import json
import subprocess
import sys

import boto3

import install
from c_boto3 import connect
from c_go import ROOT
from c_java import Client as Java
from case import NotOffered, check, run

ROLE, AUDIENCE, USER = "pods", "holdfast", "system:serviceaccount:apps:backup"
PYTHON = """
import boto3, sys
s3 = boto3.client("s3")
s3.put_object(Bucket=sys.argv[1], Key="python", Body=b"by boto3")
assert s3.get_object(Bucket=sys.argv[1], Key="python")["Body"].read() == b"by boto3"
"""


class Client:
    name = "sign-in"
    steps = ("prepare", "python", "cli", "go", "stranger")
    modes = ("plain",)  # encryption does not depend on the kind of credentials

    def __init__(self, case):
        self.c, self.bucket, self.env = case, case.bucket, {}
        self.stack = contextlib.ExitStack()
        self.close = self.stack.close

    @classmethod
    def build(cls, into):
        cls.idp, cls.program = into / "idp", into / "signin"
        subprocess.run(["go", "build", "-o", cls.idp, "./scripts/clients/idp"], cwd=ROOT, check=True)
        subprocess.run(["go", "build", "-o", cls.program, "."], cwd=ROOT / "scripts" / "clients" / "signin", check=True)

    @staticmethod
    def version():
        return boto3.__version__

    def prepare(self):
        """Starts the provider and creates a role for one of its users."""
        if not self.c.server.url.startswith("https://127.0.0.1:"):
            raise NotOffered("the server does not reach the provider on this machine")
        tokens = {name: self.c.scratch / name for name in ("good", "stranger")}
        claims = {"good": {"sub": USER, "aud": [AUDIENCE]}, "stranger": {"sub": "system:serviceaccount:apps:other", "aud": [AUDIENCE]}}
        provider = self.stack.enter_context(subprocess.Popen(
            [self.idp, *(f"{tokens[name]}={json.dumps(claims[name])}" for name in tokens)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        issuer = provider.stdout.readline().strip()
        name = issuer.split("://")[1]
        c = self.c.server
        iam = boto3.client("iam", endpoint_url=c.url, verify=c.ca, region_name="us-east-1", aws_access_key_id=c.access, aws_secret_access_key=c.secret)
        arn = iam.create_open_id_connect_provider(Url=issuer, ClientIDList=[AUDIENCE])["OpenIDConnectProviderArn"]
        trust = {"Effect": "Allow", "Principal": {"Federated": arn}, "Action": "sts:AssumeRoleWithWebIdentity", "Condition": {"StringEquals": {name + ":sub": USER}}}
        role = iam.create_role(RoleName=f"{ROLE}-{self.bucket}", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [trust]}))["Role"]
        iam.attach_role_policy(RoleName=role["RoleName"], PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")
        connect(c).create_bucket(Bucket=self.bucket)
        self.stranger_token = str(tokens["stranger"])
        self.env = {"AWS_ROLE_ARN": role["Arn"], "AWS_WEB_IDENTITY_TOKEN_FILE": str(tokens["good"]), "AWS_ENDPOINT_URL_STS": c.url,
                    "AWS_ENDPOINT_URL_S3": c.url, "AWS_REGION": "us-east-1", "AWS_DEFAULT_REGION": "us-east-1", "AWS_CA_BUNDLE": c.ca,
                    "AWS_EC2_METADATA_DISABLED": "true", "HOME": str(self.c.scratch)}

    def start(self, *command, **more):
        if not self.env:
            raise NotOffered("there is no provider")
        return run(*command, env=self.env, **more)

    def python(self):
        self.start(sys.executable, "-c", PYTHON, self.bucket)

    def cli(self):
        self.start(sys.executable, "-m", "awscli", "s3", "cp", self.c.files.path("tiny"), f"s3://{self.bucket}/cli")
        who = json.loads(self.start(sys.executable, "-m", "awscli", "sts", "get-caller-identity"))
        check(f":assumed-role/{ROLE}-" in who["Arn"], True, "role of " + who["Arn"])

    def go(self):
        self.start(self.program, self.bucket)

    def stranger(self):
        """Checks that a different service account of the same cluster is denied access."""
        self.start("true")
        self.env["AWS_WEB_IDENTITY_TOKEN_FILE"] = self.stranger_token
        check(self.start(self.program, self.bucket, ok=False) != 0, True, "refusal")


class JavaClient(Client):
    """Tests the SDK for Java, which uses its own trust store instead of AWS_CA_BUNDLE."""

    name = "sign-in-java"
    steps = ("prepare", "java")

    @staticmethod
    def install():
        Java.install()

    @classmethod
    def build(cls, into):
        super().build(into)
        Java.build(into)

    @staticmethod
    def version():
        return Java.version()

    def java(self):
        store = self.c.scratch / "trust.p12"
        install.command("keytool", "-importcert", "-noprompt", "-alias", "holdfast", "-file", self.c.server.ca, "-keystore", store, "-storepass", "changeit")
        self.start(Java.command[0], f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=changeit", *Java.command[1:-1], "SignIn", self.bucket)
