"""Tests mc. It is a separate AGPL program that is only executed, never linked or distributed. Set
MC=/path to use a binary other than the one that scripts/conda installs."""

import json
import os
import time

import c_rules
import install
from case import Key, Managed, NotOffered, Wrong, check, check_listing, run
from hook import SECONDS


def program() -> str:
    return os.environ.get("MC") or str(install.conda("minio") / "bin" / "mc")


class Client:
    name = "mc"
    install = staticmethod(program)

    def __init__(self, case):
        self.c = case
        self.config = case.scratch / ("mc-" + case.server.host.replace(":", "-"))  # one config per server, so the alias name can be reused
        (self.config / "certs" / "CAs").mkdir(parents=True)
        (self.config / "certs" / "CAs" / "ca.pem").write_bytes(open(case.server.ca, "rb").read())
        self.root = f"hf/{case.bucket}"
        self.sse, self.encryption = self.enc("", case.key), self.encrypt("", case.key)
        self.mc("alias", "set", "hf", case.server.url, case.server.access, case.server.secret, "--api", "S3v4")

    @staticmethod
    def version():
        return run(program(), "--version").decode().split("\n")[0].split()[2]

    def mc(self, *args, **kw):
        return run(program(), "--config-dir", self.config, "--quiet", *args, **kw)

    def enc(self, prefix, key):
        """Returns the --enc-c option for keys under prefix. mc requires base64 without padding."""
        return ["--enc-c", f"{self.root}/{prefix}={key.b64.rstrip('=')}"] if isinstance(key, Key) else []

    def encrypt(self, prefix, key):
        """Like enc, but for commands that create an object. Also supports SSE-S3 and SSE-KMS."""
        if not isinstance(key, Managed):
            return self.enc(prefix, key)
        return ["--enc-kms", f"{self.root}/{prefix}={key.master}"] if key.master else ["--enc-s3", f"{self.root}/{prefix}"]

    def bucket(self):
        self.mc("mb", self.root)
        check(self.c.bucket + "/" in self.mc("ls", "hf").decode(), True, "the bucket is listed")

    def put(self):
        for name in ("empty", "tiny", "mid"):
            self.mc("put", *self.encryption, self.c.files.path(name), f"{self.root}/{name}")

    def get_(self):
        for name in ("empty", "tiny", "mid"):
            self.mc("cp", *self.sse, f"{self.root}/{name}", self.c.scratch / "got")
            self.c.same(self.c.scratch / "got", name, name)

    def range(self):
        got = self.mc("cat", *self.sse, "--offset", "65000", f"{self.root}/mid")
        check(got, self.c.files.slice("mid", 65_000, 300_006), "all from an offset")
        got = self.mc("cat", *self.sse, "--tail", "100", f"{self.root}/mid")
        check(got, self.c.files.slice("mid", 300_007 - 100, 300_006), "tail")

    def head(self):
        h = json.loads(self.mc("stat", "--json", *self.sse, f"{self.root}/mid"))
        check(h["size"], 300_007, "stat")
        if self.c.managed:
            found = {k.lower(): v for k, v in h["metadata"].items()}
            self.c.key.check(found.get("x-amz-server-side-encryption"), found.get("x-amz-server-side-encryption-aws-kms-key-id"), "mid")

    def copy(self):
        self.mc("cp", *self.enc("mid", self.c.key), *self.encrypt("copy", self.c.key2), f"{self.root}/mid", f"{self.root}/copy")
        check(self.mc("cat", *self.enc("copy", self.c.key2), f"{self.root}/copy"), self.c.files.read("mid"), "copy")

    def multipart(self):
        self.mc("put", *self.encryption, "--part-size", "10MiB", "--parallel", "4", self.c.files.path("big"), f"{self.root}/big")
        self.mc("cp", *self.sse, f"{self.root}/big", self.c.scratch / "big")
        self.c.same(self.c.scratch / "big", "big", "the multipart object")

    def rotate(self):
        raise NotOffered("one --enc-c a path, and both sides have the same path")

    def list(self):
        found = [json.loads(line) for line in self.mc("ls", "--json", f"hf/{self.c.list_bucket}/").splitlines()]
        check_listing([f["key"] for f in found if f["type"] == "folder"], [f["key"] for f in found if f["type"] != "folder"])
        check(len(self.mc("ls", "--recursive", f"hf/{self.c.list_bucket}/").splitlines()), 5_000, "keys listed recursively")

    def presign(self):
        if self.c.sealed:
            raise NotOffered("mc share takes no --enc-c")
        out = json.loads(self.mc("share", "download", "--json", "--expire", "1m", f"{self.root}/tiny"))
        check(self.c.server.fetch(out["share"]), (200, self.c.files.read("tiny")), "presigned GET")


class Rules(c_rules.Rules):
    """Tests mc event and mc replicate."""

    name = "rules-mc"
    steps = ("create", "events", "replication", "replicate")
    install = staticmethod(Client.install)
    version = staticmethod(Client.version)

    def __init__(self, case):
        super().__init__(case)
        self.mc, self.root = Client(case).mc, f"hf/{case.bucket}"

    def events(self):
        arn, which = f"arn:minio:sqs::{self.target}:webhook", ["--event", "put,delete", "--prefix", "in/", "--suffix", ".jpg"]
        self.mc("event", "add", self.root, arn, *which)
        shown = json.loads(self.mc("event", "ls", "--json", self.root))
        check((shown["arn"], shown["prefix"], shown["suffix"]), (arn, "in/", ".jpg"), "mc event ls")
        self.check_events(shown["id"])
        self.mc("event", "rm", self.root, arn, *which)
        check(self.show("events"), {}, "events that were removed")

    def replication(self):
        """Sets the rules in mc's format, which includes MinIO-specific elements."""
        rules = json.dumps(self.documents()["replication"]).encode()
        self.mc("replicate", "import", self.root, stdin=rules)
        self.mc("replicate", "import", self.root, stdin=self.mc("replicate", "export", self.root))
        self.check_replication()

    def replicate(self):
        """Lets mc generate the rules from a remote bucket instead of a document."""
        self.mc("replicate", "rm", "--all", "--force", self.root)
        check(self.show("replication"), None, "rules that were removed")
        remote = f"hf/{self.replicas}"
        self.mc("replicate", "add", self.root, "--remote-bucket", remote, "--id", "all", "--priority", "1")
        self.mc("replicate", "add", self.root, "--remote-bucket", remote, "--id", "tagged", "--priority", "2", "--tags", "copy=yes", "--replicate", "existing-objects")
        self.mc("replicate", "update", self.root, "--id", "tagged", "--state", "disable")
        self.mc("replicate", "update", self.root, "--id", "all", "--remote-bucket", remote)
        rules = [json.loads(line)["rule"] for line in self.mc("replicate", "ls", "--json", self.root).splitlines()]
        check([(r["ID"], r["Status"]) for r in rules], [("all", "Enabled"), ("tagged", "Disabled")], "mc replicate ls")
        self.mc("replicate", "rm", "--id", "tagged", self.root)
        arn = rules[0]["Destination"]["Bucket"]

        version = self.s3.put_object(Bucket=self.c.bucket, Key="added", Body=b"added")["VersionId"]
        self.wait_replica("added", version)
        shown = json.loads(self.mc("replicate", "status", "--json", self.root))
        check((shown["remoteTargets"][0]["isOnline"], shown["replicationstats"]["currStats"]["Stats"][arn]["replicationCount"] > 0), (True, True), "mc replicate status")
        check(self.mc("replicate", "backlog", "--json", "--full", self.root), b"", "mc replicate backlog")

        self.s3.delete_object(Bucket=self.replicas, Key="added", VersionId=version)
        self.mc("replicate", "resync", "start", self.root, "--remote-bucket", arn)
        until = time.monotonic() + SECONDS
        while json.loads(self.mc("replicate", "resync", "status", "--json", self.root))["resyncInfo"]["target"][0]["resyncStatus"] != "Completed":
            if time.monotonic() > until:
                raise Wrong(f"the resync goes on after {SECONDS} s")
            time.sleep(0.5)
        check(self.s3.get_object(Bucket=self.replicas, Key="added", VersionId=version)["Body"].read(), b"added", "a replica that was deleted and came back")
        self.mc("replicate", "rm", "--all", "--force", self.root)
