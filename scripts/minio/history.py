"""Writes a random history to a server, and tracks the content that each version must have."""

import collections
import hashlib
import http.client
import json
import random
import re
import zlib
from typing import NamedTuple

from client import ANONYMOUS, ROOT, Client
from deployment import Deployment, Failure, Reply
from probes import ADMIN, RETENTION, TAGS, UNTIL, VERSIONING, Call
from signing import encode, quote

MIB = 1 << 20
MASTER_KEY = "test-key:" + encode(hashlib.sha256(b"master").digest())
ORIGIN = "https://app.example"  # only used as a header value
CUSTOMER_KEYS = ("first", "second", "third")

# A Holdfast drive has directories named backup, blobs and certs.
PLAIN, VERSIONED, SUSPENDED, LOCKED, MANAGED = "backup", "certs", "suspended", "locked", "managed"
UNREAD = "unread"  # SSE-C objects, whose keys Holdfast does not receive until MinIO's files are deleted
BULK = ("blobs", "bulk-1", "bulk-2", "bulk-3")  # these make each phase long enough to interrupt

# MinIO compresses the keys that end in .log. It does not list a key below another object.
NESTED = ("parent/child", "parent/child/leaf.log")
KEYS = ("parent", *NESTED, "a-b", "a/b", "a0", "a/", "text.log", "deep/er/still/text.log", "names/xl.meta", "names/.holdfast/x",
        "names/0b1e5d0c-7a52-4c0e-9d3f-5a6b7c8d9e0f/part.1", "odd/ü 日本+%20<a&b>\"q\"?#.bin", "odd/😀 =;,'.log", "long/" + "k" * 240)
# The sizes surround the limits of inline data, encrypted packages and stripes.
SIZES = (0, 1, 700, 4097, 8192, 8193, 65_535, 65_536, 65_537, 131_072, 262_145, MIB, MIB + 1, 2 * MIB + 5)
HEADERS = {"content-type": "image/x-test", "cache-control": "max-age=5", "content-language": "de", "content-encoding": "identity",
           "content-disposition": 'attachment; filename="a b"', "expires": "Thu, 01 Jan 2099 00:00:00 GMT", "x-amz-meta-two-words": "a b"}
CHECKSUMS = {"crc32": lambda body: zlib.crc32(body).to_bytes(4, "big"), "sha1": lambda body: hashlib.sha1(body).digest(),
             "sha256": lambda body: hashlib.sha256(body).digest()}


class Name(NamedTuple):
    bucket: str
    key: str
    version: str = ""  # as the writer received it

    def target(self, query: str = "") -> str:
        query = "&".join(filter(None, [query, self.version and f"versionId={self.version}"]))
        return f"/{self.bucket}/{quote(self.key, '/')}" + (query and f"?{query}")


class Content(NamedTuple):
    digest: str
    customer: str = ""  # the name of the SSE-C key
    checksum: str = ""  # the algorithm that the writer selected
    numbered: bool = False  # the parts have the numbers 1 and 2


def digest(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()[:24]


def read(server: Deployment, target: str, headers: dict[str, str], node: int = 0) -> object:
    """Returns the digest of the response body, or the status of an error."""
    try:
        reply = server.call("GET", target, headers, node=node)
    except (http.client.IncompleteRead, ConnectionError):
        return "aborted"
    return digest(reply.body) if reply.status < 300 else reply.status


def customer_headers(name: str, prefix: str = "x-amz-") -> dict[str, str]:
    key = hashlib.sha256(name.encode()).digest()
    fields = {"algorithm": "AES256", "key": encode(key), "key-md5": encode(hashlib.md5(key).digest())} if name else {}
    return {f"{prefix}server-side-encryption-customer-{field}": value for field, value in fields.items()}


def policy(actions: list[str], buckets: list[str], **more: object) -> str:
    resources = [f"arn:aws:s3:::{bucket}{suffix}" for bucket in buckets for suffix in ("", "/*")]
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": resources, **more}]})


class CorruptKey(Failure):
    """MinIO cannot change a key that it has corrupted. The first argument is the key's path."""


class History:
    def __init__(self, server: Deployment, seed: int, reduced_redundancy: bool = True) -> None:
        self.server, self.random, self.admin = server, random.Random(seed), Client(server, False)
        self.has_master_key = "MINIO_KMS_SECRET_KEY" in server.env
        self.buckets = [PLAIN, VERSIONED, SUSPENDED, LOCKED, *[MANAGED] * self.has_master_key]
        self.versions: dict[Name, Content | None] = {}  # None for delete markers and deleted versions
        self.changed: set[Name] = set()
        self.unreadable: set[Name] = set()  # the versions that MinIO itself does not return correctly
        self.unlistable: set[Name] = set()  # the keys that MinIO cannot list because of such a version
        self.storage_class = {"x-amz-storage-class": "REDUCED_REDUNDANCY"} if reduced_redundancy else {}
        self.callers = [ANONYMOUS]
        self.operations: collections.Counter[str] = collections.Counter()

    def require(self, method: str, target: str, headers: dict[str, str] | None = None, body: bytes | str = b"") -> Reply:
        reply = self.server.call(method, target, headers, body.encode() if isinstance(body, str) else body)
        with open(self.server.home / "history.log", "a", encoding="utf-8") as log:
            print(method, target, headers, len(body), "->", reply.status, reply.headers.get("x-amz-version-id"), file=log)
        if reply.status == 500 and b"file is corrupted" in reply.body and not self.admin.is_holdfast:
            raise CorruptKey(target.split("?")[0], "MinIO has corrupted this key")
        if reply.status >= 300 or b"<Error>" in reply.body:
            raise Failure(f"{method} {target} returned {reply.status}: {reply.body[:400]!r}")
        return reply

    def track(self, name: Name, reply: Reply, content: Content | None) -> Name:
        version = reply.headers.get("x-amz-version-id") or "null"
        if version.replace("-", "") != name.version.replace("-", ""):
            name = name._replace(version=version)
        self.versions[name] = content
        self.changed.add(name)
        return name

    def body(self, key: str, size: int) -> bytes:
        if key.endswith(".log"):
            return b"".join(self.random.randbytes(50).hex().encode() * 10 for _ in range(size // 1000 + 1))[:size]
        return self.random.randbytes(size)

    def put(self, name: Name, size: int, customer: str = "", headers: dict[str, str] | None = None, checksum: str = "") -> Name:
        body, headers = self.body(name.key, size), {**(headers or {}), **customer_headers(customer)}
        if not body:  # the signer adds it to all other uploads
            headers["content-md5"] = encode(hashlib.md5().digest())
        if checksum:
            headers[f"x-amz-checksum-{checksum}"] = encode(CHECKSUMS[checksum](body))
        return self.track(name, self.require("PUT", name.target(), headers, body), Content(digest(body), customer, checksum))

    def put_parts(self, name: Name, numbers: tuple[int, ...], customer: str = "", headers: dict[str, str] | None = None, checksum: str = "") -> None:
        keyed, parts, whole = customer_headers(customer), "", b""
        reply = self.require("POST", name.target("uploads"), {**(headers or {}), **keyed, **({"x-amz-checksum-algorithm": checksum.upper()} if checksum else {})})
        upload = "uploadId=" + re.findall("<UploadId>(.*?)<", reply.body.decode())[0]
        for number in numbers:
            body = self.body(name.key, self.random.choice(SIZES[1:10]) + (0 if number == numbers[-1] else 5 * MIB - 1))
            value = checksum and encode(CHECKSUMS[checksum](body))
            reply = self.require("PUT", name.target(f"{upload}&partNumber={number}"), {**keyed, **({f"x-amz-checksum-{checksum}": value} if checksum else {})}, body)
            element = checksum and f"<Checksum{checksum.upper()}>{value}</Checksum{checksum.upper()}>"
            parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{reply.headers['etag']}</ETag>{element}</Part>"
            whole += body
        reply = self.require("POST", name.target(upload), keyed, f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>")
        self.track(name, reply, Content(digest(whole), customer, checksum, numbers == (1, 2)))

    def copy(self, source: Name, key: str, customer: str, headers: dict[str, str] | None = None, by_version: bool = True) -> None:
        old = self.versions[source]
        headers = {"x-amz-copy-source": (source if by_version and source.bucket not in (PLAIN, MANAGED, UNREAD) else source._replace(version="")).target(),
                   **customer_headers(old.customer, "x-amz-copy-source-"), **customer_headers(customer), **(headers or {})}
        name = self.track(source._replace(key=key), self.require("PUT", Name(source.bucket, key).target(), headers), Content(old.digest, customer))
        if not self.admin.is_holdfast:  # while versioning is suspended, a copy onto itself can also damage its source
            for version in {name, source}:
                if read(self.server, version.target(), customer_headers(self.versions[version].customer)) != old.digest:
                    self.unreadable.add(version)

    def random_headers(self) -> dict[str, str]:
        return {"x-amz-meta-serial": str(self.random.randrange(1000)), **dict(self.random.sample(sorted(HEADERS.items()), self.random.randrange(4)))}

    def write(self, name: Name, multipart: bool) -> None:
        pick, headers = self.random.choice, self.random_headers()
        if name.key.endswith("/"):
            self.put(name, 0)
            return
        customer, checksum = pick(("", "", "", "", *CUSTOMER_KEYS)), pick(("", "", "", *CHECKSUMS))
        headers |= pick(({}, {}, {"x-amz-tagging": "a=1&b=x%20y"}, self.storage_class))
        if self.has_master_key and not customer:
            kms = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "test-key",
                   "x-amz-server-side-encryption-context": encode(b'{"team":"a&b"}')}
            headers |= pick(({}, {}, {"x-amz-server-side-encryption": "AES256"}, {} if self.admin.is_holdfast else kms))
        if name.bucket == LOCKED:
            headers |= pick(({}, {"x-amz-object-lock-legal-hold": "ON"}, {"x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": UNTIL}))
        if multipart:
            self.put_parts(name, pick(((1,), (1, 2)) if checksum else ((3,), (1, 2), (2, 7))), customer, headers, checksum)
        else:
            self.put(name, pick((pick(SIZES), self.random.randrange(300_000))), customer, headers, checksum)

    def step(self) -> None:
        """Applies one random operation, if the selected version allows it."""
        pick = self.random.choice
        damaged = {name[:2] for name in self.unreadable}
        old = pick([name for name, content in self.versions.items() if content and name.bucket in self.buckets])
        new, customer = Name(pick(self.buckets), pick(KEYS)), self.versions[old].customer
        operation = pick(("put",) * 6 + ("rotate", "lock") * 2 + ("multipart", "delete", "delete version", "copy", "self-copy", "tag", "versioning"))
        if {old[:2], new[:2]} & damaged:
            return
        # Some releases of MinIO delete the keys below a key that is changed.
        if not self.admin.is_holdfast and any(key.startswith((old.key + "/", new.key + "/")) for key in NESTED):
            return
        if operation in ("put", "multipart"):
            self.write(new, operation == "multipart")
        elif operation == "versioning":
            self.require("PUT", f"/{SUSPENDED}?versioning", body=VERSIONING % pick(("Enabled", "Suspended")))
        elif old.key == "probe" or old.key.endswith("/"):
            return
        elif operation == "delete":
            self.track(old, self.require("DELETE", old._replace(version="").target()), None)
        elif operation == "delete version" and old.bucket in (VERSIONED, SUSPENDED):
            self.track(old, self.require("DELETE", old.target()), None)
        elif operation == "copy":
            self.copy(old, f"copies/{self.operations[operation]}", pick(("", *CUSTOMER_KEYS)))
        elif operation == "self-copy" and old.bucket != LOCKED and not customer:
            self.copy(old, old.key, "", {"x-amz-metadata-directive": "REPLACE", **self.random_headers()})
        elif operation == "rotate" and old.bucket != LOCKED and customer:
            self.copy(old, old.key, pick([name for name in CUSTOMER_KEYS if name != customer]))
        elif operation == "tag":
            self.require("PUT", old.target("tagging"), body=TAGS.replace("red", f"team {self.random.randrange(1000)}"))
            self.changed.add(old)
        elif operation == "lock" and old.bucket == LOCKED:
            query, body = pick([("retention", RETENTION.replace("GOVERNANCE", "COMPLIANCE")),
                                *(("legal-hold", f"<LegalHold><Status>{status}</Status></LegalHold>") for status in ("ON", "OFF"))])
            self.require("PUT", old.target(query), {"x-amz-bypass-governance-retention": "true"}, body)
            self.changed.add(old)
        else:
            return
        self.operations[operation] += 1

    def advance(self, operations: int) -> None:
        goal = self.operations.total() + operations
        while self.operations.total() < goal:
            try:
                self.step()
            except CorruptKey as error:
                self.unreadable |= {name for name in self.versions if name._replace(version="").target().split("?")[0] == error.args[0]}

    def create_buckets(self) -> None:
        for setting in f"api cors_allow_origin={ORIGIN}", "compression enable=on allow_encryption=on extensions=.log mime_types=text/csv":
            self.admin.require(Call(f"PUT {ADMIN}set-config-kv", body=setting, sign="sealed"))
        for bucket in *self.buckets, *BULK, UNREAD, "empty", "dropped":
            self.require("PUT", f"/{bucket}", {"x-amz-bucket-object-lock-enabled": "true"} if bucket == LOCKED else {})
        self.require("PUT", f"/{LOCKED}?object-lock", body="<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                     f"<Mode>GOVERNANCE</Mode><Days>{self.random.randint(1, 99)}</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
        if self.has_master_key:
            self.require("PUT", f"/{MANAGED}?encryption", body="<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
                         "<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>")
        for bucket in self.buckets:
            for key in "probe", "parent", NESTED[0]:
                self.put(Name(bucket, key), 300_000)
        for bucket in VERSIONED, SUSPENDED:
            self.require("PUT", f"/{bucket}?versioning", body=VERSIONING % "Enabled")
        self.require("POST", f"/{PLAIN}/unfinished?uploads")

    def write_customer_objects(self, with_kept: bool) -> None:
        """Writes the SSE-C cases that every history needs. with_kept adds those that a purge must keep."""
        for size in SIZES:
            name = self.put(Name(UNREAD, f"size/{size}"), size, "first")
            if self.random.random() < 0.4:
                self.copy(name, name.key, "second")
        self.put_parts(Name(UNREAD, "gaps"), (2, 7), "first")
        if with_kept:
            self.put(Name(UNREAD, "compressed.log"), 300_000, "first")
            # MinIO stores the result of this rotation as plaintext that is labeled SSE-C.
            self.copy(self.put(Name(VERSIONED, "mislabeled"), 300_000, "first"), "mislabeled", "second", by_version=False)

    def write_bulk(self, count: int, size: int) -> None:
        for n in range(count):
            self.put(Name(BULK[n % len(BULK)], f"{size}/{n % 7}/{n}"), size, "first" if n % 5 == 0 else "")

    def random_policy(self, **more: object) -> str:
        return policy(self.random.sample(["s3:GetObject", "s3:ListBucket", "s3:GetObjectTagging"], 2), self.random.sample(self.buckets, 2), **more)

    def create_users(self) -> None:
        for n in range(3):
            self.admin.put_policy(f"policy-{n}", self.random_policy())
        # The members of group-1 have no policies of their own. If it is disabled, they would keep these
        # in MinIO's release of 2023, and lose them in the release of 2025 and in Holdfast.
        users = [self.admin.add_user(f"user-{n}", *self.random.sample(["policy-0", "policy-1", "readonly"], 0 if n % 2 else 2), group=f"group-{n % 2}") for n in range(6)]
        self.admin.attach("group-0", "policy-2", group=True)
        self.admin.attach("group-1", "readwrite", group=True)
        owner = self.admin.add_user("owner", "readwrite")
        self.callers += [*users, owner, self.admin.add_service_account(owner, "limited-key", self.random_policy()),
                         self.admin.add_service_account(users[4], "inherited-key"), self.admin.add_service_account(ROOT, "root-key", self.random_policy())]

    def revoke(self) -> None:
        """Removes things that a stale drive still holds."""
        self.require("DELETE", "/dropped")
        self.require("DELETE", f"{ADMIN}remove-user?accessKey=user-0")
        self.require("PUT", f"{ADMIN}set-user-status?accessKey=user-2&status=disabled")
        self.require("PUT", f"{ADMIN}set-group-status?group=group-1&status={self.random.choice(('enabled', 'disabled'))}")
        self.admin.put_policy("policy-0", self.random_policy())

    def change_settings(self) -> None:
        pick, number = self.random.choice, self.random.randint(10, 99)
        public = pick(self.buckets)
        self.admin.set_bucket_policies({public: policy(["s3:GetObject", "s3:ListBucket"], [public], Principal={"AWS": ["*"]})})
        self.require("PUT", f"/{pick(self.buckets)}?tagging", body=TAGS.replace("red", str(number)))
        self.require("PUT", f"/{pick(self.buckets)}?lifecycle", body="<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status>"
                     f"<Filter><Prefix>tmp/</Prefix></Filter><Expiration><Days>{number}</Days></Expiration></Rule></LifecycleConfiguration>")
        self.require("PUT", f"{ADMIN}set-bucket-quota?bucket=empty", body=json.dumps({"quota": number << 30, "quotatype": "hard"}))
