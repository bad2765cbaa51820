"""Tests s3cmd, an older client with quirks such as requesting the bucket location first."""

import pathlib
import sys

from case import RANGE, check, check_listing, run


def program():
    """Returns the path of s3cmd in this virtual environment."""
    return str(pathlib.Path(sys.executable).parent / "s3cmd")


def encryption(key):
    """Returns the encryption options for commands that create an object."""
    if key is None:
        return []
    return ["--server-side-encryption-kms-id", key.master] if key.master else ["--server-side-encryption"]


class Client:
    name = "s3cmd"
    unsealed = "it has no option for SSE-C"

    def __init__(self, case):
        self.c = case
        self.root = f"s3://{case.bucket}"
        self.encryption = encryption(case.key)
        self.config = case.scratch / f"s3cmd-{case.server.host.replace(':', '-')}"
        self.config.write_text(f"""[default]
access_key = {case.server.access}
secret_key = {case.server.secret}
host_base = {case.server.host}
host_bucket = {case.server.host}
ca_certs_file = {case.server.ca}
multipart_chunk_size_mb = 10
signurl_use_https = True
""")

    @staticmethod
    def version():
        return run(program(), "--version").decode().split()[-1]

    def s3cmd(self, *args, **kw):
        return run(program(), "--config", self.config, "--no-progress", *args, **kw)

    def read(self, name):
        self.s3cmd("get", "--force", f"{self.root}/{name}", self.c.scratch / "got")
        return (self.c.scratch / "got").read_bytes()

    def bucket(self):
        self.s3cmd("mb", self.root)
        check(self.root in self.s3cmd("ls").decode().split(), True, "the bucket is listed")
        check("us-east-1" in self.s3cmd("info", self.root).decode(), True, "location in s3cmd info")

    def put(self):
        for name in ("empty", "tiny", "mid"):
            self.s3cmd("put", *self.encryption, "--mime-type", "text/x-test", "--add-header", "x-amz-meta-colour:green",
                       self.c.files.path(name), f"{self.root}/{name}")
        self.sync()

    def sync(self):
        """Checks that a second sync uploads nothing. s3cmd compares MD5 sums with the listed
        ETags."""
        tree = self.c.scratch / "tree"
        # With SSE-KMS the ETag is not an MD5, as on AWS, so compare only sizes.
        options = [*self.encryption, "--no-check-md5"] if self.c.managed and self.c.key.master else self.encryption
        for n in range(3):
            (tree / f"d{n}").mkdir(parents=True, exist_ok=True)
            (tree / f"d{n}" / "file ä+&.txt").write_bytes(self.c.files.read("tiny"))
        check(self.s3cmd("sync", *options, f"{tree}/", f"{self.root}/tree/").decode().count("upload:"), 3, "files sent by s3cmd sync")
        check(self.s3cmd("sync", *options, f"{tree}/", f"{self.root}/tree/").decode().count("upload:"), 0, "files sent again")
        (tree / "d1" / "file ä+&.txt").unlink()
        self.s3cmd("sync", *options, "--delete-removed", f"{tree}/", f"{self.root}/tree/")
        left = self.s3cmd("ls", "--recursive", f"{self.root}/tree/").decode().splitlines()
        check([line.split("tree/")[1] for line in left], ["d0/file ä+&.txt", "d2/file ä+&.txt"], "files left by --delete-removed")

    def get_(self):
        for name in ("empty", "tiny", "mid"):
            check(self.read(name), self.c.files.read(name), name)
        check(self.s3cmd("get", f"{self.root}/none", self.c.scratch / "none", ok=False) != 0, True, "a missing key is refused")

    def range(self):
        """Resumes a partial download, which makes s3cmd send a range request."""
        (self.c.scratch / "half").write_bytes(self.c.files.slice("mid", 0, RANGE[0] - 1))
        self.s3cmd("get", "--continue", f"{self.root}/mid", self.c.scratch / "half")
        self.c.same(self.c.scratch / "half", "mid", "a file gone on with")

    def head(self):
        fields = dict(line.strip().split(":", 1) for line in self.s3cmd("info", f"{self.root}/mid").decode().splitlines()[1:])
        check([fields[k].strip() for k in ("File size", "MIME type", "x-amz-meta-colour")], ["300007", "text/x-test", "green"], "info")
        check(fields["SSE"].strip(), self.c.key.algorithm if self.c.managed else "none", "encryption in s3cmd info")

    def copy(self):
        # Without --acl-private, s3cmd sets the ACL after the copy. A bucket with ACLs disabled
        # rejects that, as on AWS: https://github.com/s3tools/s3cmd/issues/1304
        encrypt = encryption(self.c.key2)
        self.s3cmd("cp", *encrypt, "--acl-private", f"{self.root}/mid", f"{self.root}/copy")
        check(self.read("copy"), self.c.files.read("mid"), "copy")
        self.s3cmd("mv", *encrypt, "--acl-private", f"{self.root}/copy", f"{self.root}/copy-moved")
        check(self.read("copy-moved"), self.c.files.read("mid"), "moved")

    def multipart(self):
        self.s3cmd("put", *self.encryption, self.c.files.path("big"), f"{self.root}/big")
        check(str(self.c.files.big) in self.s3cmd("ls", f"{self.root}/big").decode().split(), True, "listed size")
        self.s3cmd("get", f"{self.root}/big", self.c.scratch / "big")
        self.c.same(self.c.scratch / "big", "big", "the multipart object")

    def list(self):
        names = [line.split(f"s3://{self.c.list_bucket}/")[1] for line in self.s3cmd("ls", f"s3://{self.c.list_bucket}").decode().splitlines()]
        check_listing([n for n in names if n.endswith("/")], [n for n in names if not n.endswith("/")])
        found = self.s3cmd("ls", "--recursive", f"s3://{self.c.list_bucket}").decode().splitlines()
        check(len(found), 5_000, "keys listed by s3cmd ls --recursive")

    def presign(self):
        """Tests a Signature Version 2 URL, the only kind that s3cmd can presign."""
        url = self.s3cmd("signurl", f"{self.root}/tiny", "+60").decode().strip()
        check(self.c.server.fetch(url), (200, self.c.files.read("tiny")), "presigned GET")
