"""Tests Terraform's S3 backend, which stores its state in an object and locks it with a conditional
write. Also tests notification and replication rules with the AWS provider."""

import json
import os
import pathlib
import shutil

import c_rules
import install
from c_boto3 import connect, refused, sse
from case import Wrong, check, run

QUIET = {"TF_IN_AUTOMATION": "1", "CHECKPOINT_DISABLE": "1", "TF_CLI_CONFIG_FILE": os.devnull}
CONFIG = """
terraform {
  backend "s3" {
    key                         = "state"
    region                      = "us-east-1"
    use_lockfile                = true
    use_path_style              = true
    encrypt                     = ENCRYPT
    skip_credentials_validation = true
    skip_metadata_api_check     = true
    skip_region_validation      = true
    skip_requesting_account_id  = true
  }
}
variable "text" {}
resource "terraform_data" "kept" {
  input = var.text
}
output "kept" {
  value = terraform_data.kept.output
}
"""


class Client:
    name = "terraform"
    steps = ("init", "apply", "refresh", "lock", "workspace", "destroy")

    def __init__(self, case):
        self.c = case
        self.s3 = connect(case.server)
        self.dir = case.scratch / "configuration"
        self.dir.mkdir()
        (self.dir / "main.tf").write_text(CONFIG.replace("ENCRYPT", "true" if case.key else "false"))
        self.env = {"AWS_ENDPOINT_URL_S3": case.server.url, "AWS_CA_BUNDLE": case.server.ca, "AWS_ACCESS_KEY_ID": case.server.access,
                    "AWS_SECRET_ACCESS_KEY": case.server.secret, "TF_VAR_text": case.files.canary.decode(), **QUIET}
        if case.sealed:
            self.env["AWS_SSE_CUSTOMER_KEY"] = case.key.b64

    @staticmethod
    def program() -> str:
        return os.environ.get("TERRAFORM") or str(install.conda("terraform") / "bin" / "terraform")

    install = program

    @classmethod
    def version(cls):
        return json.loads(run(cls.program(), "version", "-json", env={"CHECKPOINT_DISABLE": "1"}))["terraform_version"]

    def terraform(self, *args, **kw):
        return run(self.program(), f"-chdir={self.dir}", *args, env=self.env, **kw)

    def stored(self, key, sse_args):
        return json.loads(self.s3.get_object(Bucket=self.c.bucket, Key=key, **sse_args)["Body"].read())

    def init(self):
        self.s3.create_bucket(Bucket=self.c.bucket)
        settings = {"bucket": self.c.bucket}
        if self.c.managed and self.c.key.master:
            settings["kms_key_id"] = self.c.key.master
        self.terraform("init", "-input=false", *(f"-backend-config={k}={v}" for k, v in settings.items()))

    def apply(self):
        self.terraform("apply", "-input=false", "-auto-approve")
        check(self.stored("state", sse(self.c.key))["outputs"]["kept"]["value"], self.env["TF_VAR_text"], "the state in the bucket")
        if self.c.sealed:
            refused("InvalidRequest", self.s3.get_object, Bucket=self.c.bucket, Key="state")

    def refresh(self):
        """Checks that a second plan has no changes (exit status 0 rather than 2)."""
        check(self.terraform("plan", "-input=false", "-detailed-exitcode", ok=False), 0, "status of a second plan")

    def lock(self):
        """Checks that Terraform releases its lock and respects one held by another process. The
        lock object never uses SSE-C."""
        refused("NoSuchKey", self.s3.get_object, Bucket=self.c.bucket, Key="state.tflock")
        held = json.dumps({"ID": "0", "Who": "somebody", "Operation": "test"}).encode()
        self.s3.put_object(Bucket=self.c.bucket, Key="state.tflock", Body=held)
        try:
            self.terraform("apply", "-input=false", "-auto-approve")
        except Wrong as e:
            check("somebody" in str(e), True, f"the holder is named in {e}")
        else:
            raise Wrong("somebody's lock was ignored")
        finally:
            self.s3.delete_object(Bucket=self.c.bucket, Key="state.tflock")

    def workspace(self):
        self.terraform("workspace", "new", "other")
        self.terraform("apply", "-input=false", "-auto-approve")
        check(self.terraform("workspace", "list").decode().replace("*", "").split(), ["default", "other"], "workspaces")
        self.terraform("destroy", "-input=false", "-auto-approve")
        self.terraform("workspace", "select", "default")
        self.terraform("workspace", "delete", "other")

    def destroy(self):
        self.terraform("destroy", "-input=false", "-auto-approve")
        check(self.stored("state", sse(self.c.key))["resources"], [], "resources that are left")


class Rules(c_rules.Rules):
    """Tests the AWS provider. The plan must be empty after each apply."""

    name = "rules-terraform"

    def __init__(self, case):
        super().__init__(case)
        self.dir = case.scratch / "configuration"
        shutil.copytree(pathlib.Path(__file__).with_name("terraform"), self.dir)
        s = case.server
        self.env = {"AWS_ENDPOINT_URL": s.url, "AWS_CA_BUNDLE": s.ca, "AWS_ACCESS_KEY_ID": s.access, "AWS_SECRET_ACCESS_KEY": s.secret,
                    "AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull, **QUIET,
                    "TF_VAR_bucket": case.bucket, "TF_VAR_target": self.target, "TF_VAR_store": self.store, "TF_VAR_role": c_rules.ROLE}

    @staticmethod
    def plugins() -> str:
        return os.environ.get("TERRAFORM_PLUGINS") or str(install.conda("terraform") / "plugins")

    @classmethod
    def install(cls) -> None:
        Client.install()
        cls.plugins()

    @staticmethod
    def version():
        return Client.version()

    def terraform(self, *args, **kw):
        return run(Client.program(), f"-chdir={self.dir}", *args, env=self.env, **kw)

    def apply(self, **variables):
        variables = [f"-var={name}={value if isinstance(value, str) else json.dumps(value)}" for name, value in variables.items()]
        self.terraform("apply", "-no-color", "-input=false", "-auto-approve", *variables)
        left = self.terraform("plan", "-no-color", "-input=false", "-detailed-exitcode", *variables, ok=False)
        check(left, 0, "status of the plan after an apply")

    def create(self):
        self.terraform("init", "-no-color", "-input=false", "-plugin-dir=" + self.plugins())
        self.apply(rules=False)
        self.define()

    def events(self):
        self.apply(rules=True)
        self.check_events()

    def replication(self):
        self.check_replication()

    def change(self):
        self.apply(rules=True, status="Disabled", events=["s3:ObjectCreated:Copy"])
        rules = self.show("replication")["Rules"]
        check([r["Status"] for r in rules], ["Disabled"] * 5, "rules")

    def remove(self):
        self.apply(rules=False)
        check((self.show("events"), self.show("replication")), ({}, None), "rules that were removed")
        self.terraform("destroy", "-no-color", "-input=false", "-auto-approve", "-var=rules=false")
        refused("404", self.s3.head_bucket, Bucket=self.c.bucket)
