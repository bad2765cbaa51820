"""Tests restic by creating, checking, restoring and pruning a backup."""

import json
import os
import secrets

import install
from c_boto3 import make_bucket
from case import MIB, check, run


class Client:
    name = "restic"
    steps = ("init", "backup", "again", "check", "restore", "forget")
    unsealed = "it encrypts by itself and sends no keys"

    def __init__(self, case):
        self.c = case
        self.tree = case.scratch / "tree"
        self.env = {"RESTIC_REPOSITORY": f"s3:{case.server.url}/{case.bucket}/backup", "RESTIC_PASSWORD": secrets.token_hex(16),
                    "RESTIC_CACHE_DIR": str(case.scratch / "cache"), "AWS_DEFAULT_REGION": "us-east-1",
                    "AWS_ACCESS_KEY_ID": case.server.access, "AWS_SECRET_ACCESS_KEY": case.server.secret}

    @staticmethod
    def install():
        install.debian(restic="restic")

    @staticmethod
    def version():
        return run("restic", "version").decode().split()[1]

    def restic(self, *args):
        return run("restic", "--cacert", self.c.server.ca, *args, env=self.env).decode()

    def init(self):
        """Initializes the repository. restic also creates the bucket, unless it needs default
        encryption."""
        if self.c.managed:
            make_bucket(self.c, default=True)
        self.restic("init")

    def backup(self):
        (self.tree / "deep" / "er").mkdir(parents=True)
        for name in ("empty", "tiny", "mid"):
            (self.tree / name).write_bytes(self.c.files.read(name))
        for n in range(100):
            (self.tree / "deep" / f"file ä {n}").write_bytes(os.urandom(5_000))
        (self.tree / "deep" / "er" / "big").write_bytes(os.urandom(40 * MIB))
        self.restic("backup", self.tree)

    def again(self):
        """Checks that a second backup uploads only the changes."""
        (self.tree / "mid").write_bytes(os.urandom(300_007))
        (self.tree / "tiny").unlink()
        summary = json.loads(self.restic("backup", "--json", self.tree).splitlines()[-1])
        check((summary["files_new"], summary["files_changed"], summary["data_added"] < MIB), (0, 1, True), "files new, changed; little sent")

    def check(self):
        out = self.restic("check", "--read-data")
        check("no errors were found" in out, True, "no errors in restic check")

    def restore(self):
        into = self.c.scratch / "restored"
        self.restic("restore", "latest", "--target", into)
        run("diff", "--recursive", self.tree, into / self.tree.relative_to("/"))

    def forget(self):
        self.restic("forget", "--keep-last", "1", "--prune")
        check(len(json.loads(self.restic("snapshots", "--json"))), 1, "snapshots that are left")
        self.check()
