"""Tests s3fs, which mounts a bucket as a FUSE file system."""

import os
import subprocess
import time

import install
from c_boto3 import connect, refused, sse
from case import MIB, RANGE, Wrong, check, digest, run


class Client:
    name = "s3fs"
    steps = ("mount", "write", "read", "rename", "list", "delete", "unmount")

    def __init__(self, case):
        self.c = case
        self.at = case.scratch / "mounted"
        self.process = None

    @staticmethod
    def install():
        install.debian(s3fs="s3fs", fusermount="fuse")
        if not os.access("/dev/fuse", os.R_OK | os.W_OK):
            raise install.Missing("/dev/fuse cannot be opened: run as root, in a container with --device /dev/fuse --cap-add SYS_ADMIN")

    @staticmethod
    def version():
        return run("s3fs", "--version").decode().split("System V")[1].split()[0]

    def secret(self, name, text):
        path = self.c.scratch / name
        path.touch(0o600)
        path.write_text(text + "\n")
        return path

    def mount(self):
        connect(self.c.server).create_bucket(Bucket=self.c.bucket)
        self.at.mkdir()
        options = {"url": self.c.server.url, "passwd_file": self.secret("passwd", f"{self.c.server.access}:{self.c.server.secret}"),
                   "endpoint": "us-east-1", "multipart_size": 10}
        flags = ["use_path_request_style"]
        if self.c.sealed:
            options["use_sse"] = f"custom:{self.secret('key', self.c.key.b64)}"
            # Versions up to 1.91 send parts without the key:
            # https://github.com/s3fs-fuse/s3fs-fuse/issues/2085
            flags.append("nomultipart")
        if self.c.managed:
            options["use_sse"] = f"kmsid:{self.c.key.master}" if self.c.key.master else "1"
            flags.append("nomultipart")  # 1.90 does not request encryption for multipart uploads
        self.log = open(self.c.scratch / "s3fs.log", "wb")
        self.process = subprocess.Popen(
            ["s3fs", self.c.bucket, self.at, "-f", *(f"-o{f}" for f in flags), *(f"-o{k}={v}" for k, v in options.items())],
            env={**os.environ, "CURL_CA_BUNDLE": self.c.server.ca}, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)
        until = time.monotonic() + 30
        while not os.path.ismount(self.at):
            if self.process.poll() is not None or time.monotonic() > until:
                raise Wrong("not mounted: " + (self.c.scratch / "s3fs.log").read_text()[-600:])
            time.sleep(0.05)

    def write(self):
        (self.at / "dir").mkdir()
        for name in ("empty", "tiny", "mid"):
            (self.at / "dir" / name).write_bytes(self.c.files.read(name))
        with open(self.at / "big", "wb") as out:  # multipart upload
            for at in range(0, self.c.files.big, 8 * MIB):
                out.write(self.c.files.slice("big", at, min(at + 8 * MIB, self.c.files.big) - 1))
        with open(self.at / "dir" / "tiny", "ab") as out:
            out.write(b"appended")
        self.others()

    def others(self):
        """Checks the object and its encryption with a second client."""
        s3, at = connect(self.c.server), {"Bucket": self.c.bucket, "Key": "dir/mid"}
        check(s3.get_object(**at, **sse(self.c.key))["Body"].read(), self.c.files.read("mid"), "what boto3 reads")
        if self.c.sealed:
            refused("InvalidRequest", s3.get_object, **at)

    def read(self):
        check((self.at / "dir" / "tiny").read_bytes(), self.c.files.read("tiny") + b"appended", "a file that grew")
        check(digest(self.at / "big"), digest(self.c.files.path("big")), "SHA-256 of the big file")
        with open(self.at / "dir" / "mid", "rb") as f:
            f.seek(RANGE[0])
            check(f.read(RANGE[1] - RANGE[0] + 1), self.c.files.slice("mid", *RANGE), "the middle of a file")

    def rename(self):
        os.rename(self.at / "dir" / "mid", self.at / "moved")
        os.rename(self.at / "big", self.at / "dir" / "big")  # multipart copy
        os.rename(self.at / "dir", self.at / "dir2")
        check((self.at / "moved").read_bytes(), self.c.files.read("mid"), "the renamed file")
        check(digest(self.at / "dir2" / "big"), digest(self.c.files.path("big")), "SHA-256 of the renamed big file")

    def list(self):
        check(sorted(os.listdir(self.at)), ["dir2", "moved"], "the top")
        check(sorted(os.listdir(self.at / "dir2")), ["big", "empty", "tiny"], "the directory")
        check((self.at / "dir2" / "big").stat().st_size, self.c.files.big, "size")

    def delete(self):
        for name in ("big", "empty", "tiny"):
            (self.at / "dir2" / name).unlink()
        (self.at / "dir2").rmdir()
        (self.at / "moved").unlink()
        check(os.listdir(self.at), [], "what is left")
        check(connect(self.c.server).list_objects_v2(Bucket=self.c.bucket)["KeyCount"], 0, "objects that are left")

    def unmount(self):
        run("fusermount", "-u", self.at)
        check(self.process.wait(60), 0, "exit status")

    def close(self):
        """Unmounts the file system, even after a failed step."""
        if self.process and self.process.poll() is None:
            run("fusermount", "-uz", self.at, ok=False)
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        if self.process:
            self.log.close()
