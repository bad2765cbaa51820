"""Payloads, keys and checks shared by all clients in the matrix."""

import base64
import dataclasses
import hashlib
import os
import pathlib
import random
import secrets
import ssl
import subprocess
import urllib.request

MIB = 1 << 20
BIG, SMALLER = 100 * MIB, 25 * MIB  # sizes of the multipart object
ORDER = (3, 1, 5, 2, 4)  # order in which low-level clients upload the five parts
RANGE = (65_000, 66_199)  # first and last byte; crosses a 64 KiB chunk boundary
STEPS = ("bucket", "put", "get", "range", "head", "copy", "multipart", "rotate", "list", "presign")

LIST_DIRS, LIST_FILES, LIST_TOP = 50, 99, 50  # 50 prefixes with 99 keys each, plus 50 top-level keys
LIST_KEYS = LIST_DIRS * LIST_FILES + LIST_TOP


class NotOffered(Exception):
    """The client does not support the step."""


class Wrong(Exception):
    """The server returned an incorrect response."""


def check(got, want, what):
    if got != want:
        raise Wrong(f"{what}: got {got!r:.200}, want {want!r:.200}")


class Key:
    """An SSE-C key in the encodings that clients need."""

    def __init__(self):
        self.raw = secrets.token_bytes(32)
        self.b64 = base64.b64encode(self.raw).decode()
        self.md5 = base64.b64encode(hashlib.md5(self.raw).digest()).decode()

    def headers(self, prefix="x-amz-server-side-encryption-customer-"):
        return {prefix + "algorithm": "AES256", prefix + "key": self.b64, prefix + "key-MD5": self.md5}


@dataclasses.dataclass(frozen=True)
class Managed:
    """Encryption with a server-managed key: SSE-S3, or SSE-KMS with a named master key."""

    algorithm: str  # AES256 or aws:kms
    master: str = ""  # name of the master key, with aws:kms

    def headers(self):
        named = {"x-amz-server-side-encryption-aws-kms-key-id": self.master} if self.master else {}
        return {"x-amz-server-side-encryption": self.algorithm, **named}

    def check(self, algorithm, key, what):
        """Checks the encryption reported by a HEAD response, which identifies the master key by
        ARN."""
        check((algorithm, (key or "").split(":key/")[-1]), (self.algorithm, self.master), f"encryption of {what}")


@dataclasses.dataclass
class Server:
    """Connection details of the server under test."""

    url: str  # https://127.0.0.1:PORT
    ca: str  # path of the CA certificate
    access: str
    secret: str
    binary: str | pathlib.Path = ""  # path to holdfast, for admin commands

    @property
    def host(self):
        return self.url.removeprefix("https://")

    def admin(self, *args):
        """Runs `holdfast admin` as the operator."""
        return run(self.binary, "admin", *args, "--endpoint", self.url, "--ca", self.ca,
                   env={"HOLDFAST_ROOT_USER": self.access, "HOLDFAST_ROOT_PASSWORD": self.secret})

    def fetch(self, url, headers=None, data=None, method=None):
        """Sends one HTTPS request without an S3 library and returns (status, body)."""
        req = urllib.request.Request(url, data=data, headers=headers or {}, method=method)
        context = ssl.create_default_context(cafile=self.ca)
        try:
            with urllib.request.urlopen(req, context=context, timeout=60) as r:
                return r.status, r.read()
        except urllib.error.HTTPError as e:
            return e.code, e.read()


class Payloads:
    """The files to upload, by name. Each is filled with a canary string."""

    def __init__(self, directory, kind, big=BIG):
        self.big, self.part_size = big, big // len(ORDER)
        self.dir = pathlib.Path(directory, kind)
        self.dir.mkdir()
        self.canary = f"holdfast-canary-{kind}-{secrets.token_hex(16)}".encode()
        rng = random.Random(kind)
        for name, size in {"empty": 0, "tiny": 1_000, "mid": 300_007, "big": big}.items():
            data = bytearray(rng.randbytes(size))
            for at in range(100, size - len(self.canary), 4096):
                data[at : at + len(self.canary)] = self.canary
            self.path(name).write_bytes(data)

    def path(self, name):
        return self.dir / name

    def read(self, name):
        return self.path(name).read_bytes()

    def slice(self, name, first, last):
        with open(self.path(name), "rb") as f:
            f.seek(first)
            return f.read(last - first + 1)

    def part(self, number):
        return self.slice("big", (number - 1) * self.part_size, number * self.part_size - 1)


@dataclasses.dataclass
class Case:
    """One client in one mode."""

    server: Server
    files: Payloads
    bucket: str  # specific to this client and mode; created by the first step
    list_bucket: str  # filled with LIST_KEYS keys beforehand
    scratch: pathlib.Path  # for downloads
    key: Key | Managed | None = None  # encryption for uploads; None means unencrypted
    key2: Key | Managed | None = None  # encryption for copies (named "copy...") and for key rotation

    @property
    def sealed(self):
        """Whether the case uses SSE-C, so that every request for an object needs the key."""
        return isinstance(self.key, Key)

    @property
    def managed(self):
        """Whether the case uses SSE-S3 or SSE-KMS."""
        return isinstance(self.key, Managed)

    def needs_key(self, url):
        """Checks that the presigned URL of an SSE-C object fails without the key."""
        status, body = self.server.fetch(url)
        check((status, b"stored using a form of Server Side Encryption" in body), (400, True), f"presigned GET without the key ({body[:200]})")

    def same(self, path, name, what):
        """Checks that the downloaded file matches the payload."""
        check(digest(path), digest(self.files.path(name)), f"SHA-256 of {what}")


def digest(path):
    with open(path, "rb") as f:
        return hashlib.file_digest(f, "sha256").hexdigest()


def list_names():
    """Yields the keys of the listing bucket."""
    for d in range(LIST_DIRS):
        for f in range(LIST_FILES):
            yield f"dir-{d:02}/file-{f:03}"
    for f in range(LIST_TOP):
        yield f"top-{f:03}"


def check_listing(prefixes, keys):
    """Checks the result of a listing with delimiter '/'."""
    check(sorted(prefixes), [f"dir-{d:02}/" for d in range(LIST_DIRS)], "common prefixes")
    check(sorted(keys), [f"top-{f:03}" for f in range(LIST_TOP)], "keys beside the prefixes")


def run(*command, env=None, stdin=None, ok=True):
    """Runs a client program and returns its output, or its exit status if ok is False. S3 client
    settings in the caller's environment are not inherited."""
    inherited = {k: v for k, v in os.environ.items() if not k.startswith(("AWS_", "MC_", "RCLONE_", "S3_"))}
    p = subprocess.run([str(c) for c in command], env=inherited | (env or {}), input=stdin,
                       stdin=None if stdin is not None else subprocess.DEVNULL,
                       stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=300)
    if not ok:
        return p.returncode
    if p.returncode != 0:
        raise Wrong(f"{command[0]} exit {p.returncode}: {(p.stderr or p.stdout).decode(errors='replace').strip()[-600:]}")
    return p.stdout
