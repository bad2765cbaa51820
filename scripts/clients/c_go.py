"""Tests the Go clients, which are small programs in this repository that run once per step."""

import pathlib
import subprocess

from case import STEPS, Key, Managed, NotOffered, run

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Program:
    """A client program in this repository. Its argument names the step, and all other settings come
    from environment variables."""

    command = []
    without = {}  # unsupported step -> reason

    def __init__(self, case):
        self.c = case
        self.env = {
            "HF_URL": case.server.url, "HF_CA": case.server.ca, "HF_ACCESS": case.server.access, "HF_SECRET": case.server.secret,
            "HF_BUCKET": case.bucket, "HF_LIST_BUCKET": case.list_bucket, "HF_FILES": str(case.files.dir),
            "HF_SCRATCH": str(case.scratch),
        }
        for number, key in (("", case.key), ("2", case.key2)):
            if isinstance(key, Key):
                self.env["HF_KEY" + number] = key.b64
            if isinstance(key, Managed):
                self.env |= {"HF_ENCRYPTION" + number: key.algorithm, "HF_MASTER" + number: key.master}
        for step in STEPS:
            setattr(self, step + "_" if step == "get" else step, lambda step=step: self.step(step))

    def step(self, name):
        if name in self.without:
            raise NotOffered(self.without[name])
        run(*self.command, name, env=self.env)


class Go(Program):
    """A client program written in Go, under scripts/clients."""

    package = ""
    module = ""

    @classmethod
    def build(cls, into):
        cls.command = [into / cls.package]
        subprocess.run(["go", "build", "-o", *cls.command, f"./scripts/clients/{cls.package}"], cwd=ROOT, check=True)

    @classmethod
    def version(cls):
        out = run("go", "version", "-m", *cls.command).decode()
        return next(line.split()[2] for line in out.splitlines() if f"\t{cls.module}\t" in line).removeprefix("v")


class MinioGo(Go):
    name = "minio-go"
    package = "miniogo"
    module = "github.com/minio/minio-go/v7"


class AWSGo(Go):
    name = "aws-sdk-go"
    package = "awsgo"
    module = "github.com/aws/aws-sdk-go-v2/service/s3"


class Transfer(AWSGo):
    """Runs the same program with the SDK's transfer manager."""

    name = "aws-sdk-go-transfer"
    module = "github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
    without = dict.fromkeys(("copy", "rotate", "presign"), "that is left to aws-sdk-go's client")

    def __init__(self, case):
        super().__init__(case)
        self.env["HF_TRANSFER"] = "1"
