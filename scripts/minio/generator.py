"""Generates the policies for policies.py. In a resource, @ stands for the name of each test bucket."""

import dataclasses
import hashlib
import json
import random
from collections.abc import Iterator
from typing import Any

from probes import S3_PROBES, UNTIL

Statement = dict[str, Any]

# MinIO's actions, by the probes that they could affect.
ACTIONS = {
    "read copy lock.headers": "GetObject GetObjectVersion GetObjectAttributes GetObjectVersionAttributes",
    "write copy multipart lock.upload": "PutObject",
    "delete lock.bypass": "DeleteObject DeleteObjectVersion",
    "multipart": "AbortMultipartUpload ListMultipartUploadParts ListBucketMultipartUploads",
    "tags write.tagged copy.object": "GetObjectTagging PutObjectTagging DeleteObjectTagging GetObjectVersionTagging PutObjectVersionTagging DeleteObjectVersionTagging",
    "lock": "GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold BypassGovernanceRetention",
    "list read.missing bucket.location": "ListBucket ListBucketVersions ListAllMyBuckets HeadBucket GetBucketLocation",
    "bucket": "CreateBucket DeleteBucket ForceDeleteBucket",
    "policy policyStatus acl cors": "GetBucketPolicy PutBucketPolicy DeleteBucketPolicy GetBucketPolicyStatus",
    "cors": "GetBucketCors PutBucketCors DeleteBucketCors",
    "tagging": "GetBucketTagging PutBucketTagging",
    "lifecycle": "GetLifecycleConfiguration PutLifecycleConfiguration",
    "encryption": "GetEncryptionConfiguration PutEncryptionConfiguration",
    "versioning bucket.create-locked": "GetBucketVersioning PutBucketVersioning",
    "object-lock bucket.create-locked": "GetBucketObjectLockConfiguration PutBucketObjectLockConfiguration",
    "notification": "GetBucketNotification PutBucketNotification ListenNotification ListenBucketNotification",
    "replication": "GetReplicationConfiguration PutReplicationConfiguration ResetBucketReplicationState",
    "read.get-version write.put delete.object": "ReplicateObject ReplicateDelete ReplicateTags GetObjectVersionForReplication RestoreObject PutObjectFanOut",
}
CORE_ACTIONS = "GetObject GetObjectVersion PutObject DeleteObject DeleteObjectVersion ListBucket".split()
WILDCARDS = "Get* Put* List* Delete* *Object GetObject* GetObjectV* *Version *Tagging GetBucket* GetObjec? GetObject?".split()
RESOURCES = "@ @/ @/* @* * */* */dir/* @/dir @/dir/ @/dir/* @/dir/a @/dir/? @/dir/a? @/DIR/* @/*/a @/** @? d*a d*a/* dat?".split()
VARIABLES = "aws:username aws:userid aws:UserName ldap:username jwt:preferred_username aws:principaltype *".split()
COMMON = "read.get read.get-null write.put delete.object delete.multi-version list.v2 list.versions tags.get versioning.get"
CHEAP = "read.get"
WRITES = "write copy.object multipart.create multipart.part read.get"
SIGNATURES = "read.get read.presigned write.put write.form"

# MinIO's condition keys, each with an operator, a value and the probes that vary it.
KEYS = [
    ("s3:x-amz-copy-source", "StringLike", "/data/dir/*", "copy write.put"),
    ("s3:x-amz-copy-source", "StringLike", "data/dir/*", "copy"),
    ("s3:x-amz-metadata-directive", "StringEquals", "REPLACE", "copy.object copy.replace write.put"),
    ("s3:x-amz-server-side-encryption", "StringEquals", "AES256", WRITES),
    ("s3:x-amz-server-side-encryption-customer-algorithm", "StringEquals", "AES256", "write.sse read.get"),
    ("s3:x-amz-server-side-encryption-aws-kms-key-id", "StringLike", "*", "write.sse read.get"),
    ("s3:x-amz-storage-class", "StringEquals", "STANDARD", WRITES),
    ("s3:x-amz-content-sha256", "StringEquals", hashlib.sha256().hexdigest(), SIGNATURES),
    ("s3:LocationConstraint", "StringEquals", "us-east-1", "bucket.create read.get"),
    ("s3:prefix", "StringLike", "dir/*", "list read.get read.missing multipart.list"),
    ("s3:prefix", "StringEquals", "", "list read.get read.missing"),
    ("s3:delimiter", "StringEquals", "/", "list"),
    ("s3:max-keys", "NumericLessThanEquals", "10", "list"),
    ("s3:versionid", "StringEquals", "null", "read.get read.get-null read.get-version delete tags.get-null copy.object-null"),
    ("s3:versionid", "StringEquals", "", "read.get read.get-null delete"),
    ("s3:object-lock-remaining-retention-days", "NumericGreaterThan", "10", "lock"),
    ("s3:object-lock-mode", "StringEquals", "GOVERNANCE", "lock"),
    ("s3:object-lock-retain-until-date", "DateEquals", UNTIL, "lock"),
    ("s3:object-lock-legal-hold", "StringEquals", "OFF", "lock"),
    ("s3:ExistingObjectTag/team", "StringEquals", "red", "read tags.get tags.put tags.delete acl.get copy.object write.tagged"),
    ("s3:RequestObjectTag/team", "StringEquals", "red", "write.put write.tagged tags.put tags.delete tagging.put copy.object read.get"),
    ("s3:RequestObjectTagKeys", "ForAnyValue:StringEquals", "team", "write.put write.tagged tags.put tagging.put read.get"),
    ("s3:signatureversion", "StringEquals", "AWS4-HMAC-SHA256", SIGNATURES),
    ("s3:signatureAge", "NumericLessThan", "86400000", "read.get read.presigned"),
    *[("s3:authType", "StringEquals", value, SIGNATURES) for value in ("REST-HEADER", "REST-QUERY-STRING", "POST", "Anonymous")],
    *[(key, "StringEquals", "app", "header read.top") for key in ("aws:Referer", "aws:UserAgent")],
    *[("aws:SourceIp", operator, network, "proxy read.top") for operator in ("IpAddress", "NotIpAddress") for network in ("127.0.0.0/8", "203.0.113.0/24")],
    *[("aws:SecureTransport", "Bool", value, "proxy read.top") for value in ("true", "false")],
    ("aws:CurrentTime", "DateLessThan", UNTIL, CHEAP),
    ("aws:EpochTime", "NumericGreaterThan", "1000", CHEAP),
    *[("aws:principaltype", "StringEquals", value, CHEAP) for value in ("User", "Account", "AssumedRole", "Anonymous")],
    *[(key, "StringLike", value, CHEAP) for key in ("aws:userid", "aws:username") for value in ("*user*", "*")],
    ("aws:groups", "ForAnyValue:StringLike", "team*", CHEAP),
    *[(key, "NumericLessThan", "1000", "read.get") for key in ("sts:DurationSeconds", "svc:DurationSeconds")],
    *[(f"ldap:{name}", "StringLike", "*", "read.get") for name in ("user", "username", "groups")],
    *[(f"jwt:{name}", "StringLike", "*", "read.get") for name in """sub iss aud jti upn name groups given_name family_name middle_name nickname
      preferred_username profile picture website email gender birthdate phone_number address scope client_id""".split()],
]
CALLER_KEYS = "aws:SourceIp aws:principaltype aws:userid aws:username aws:groups".split()


@dataclasses.dataclass(frozen=True)
class Policy:
    name: str  # FAMILY/SHAPE/EFFECT
    statements: list[Statement]
    probes: str  # the argument for probes.select
    core: bool = False  # the default run uses every route, instead of a sample
    version: str = "2012-10-17"
    builtin: str = ""  # a built-in policy that is attached as well

    @property
    def family(self) -> str:
        return self.name.partition("/")[0]

    def document(self, buckets: list[str], for_bucket: bool = False, part: slice = slice(None)) -> str:
        statements = [{"Principal": {"AWS": ["*"]}, **s} if for_bucket else dict(s) for s in self.statements[part]]
        for s in statements:
            for element in s.keys() & {"Resource", "NotResource"}:
                s[element] = sorted({"arn:aws:s3:::" + resource.replace("@", bucket) for resource in s[element] for bucket in buckets})
        return json.dumps({**({"Version": self.version} if self.version else {}), "Statement": statements}, separators=(",", ":"))


def statement(effect: str, **elements: Any) -> Statement:
    """Returns a statement that covers all actions and test buckets by default. None omits an element."""
    defaults = {name: value for name, value in (("Action", ["s3:*"]), ("Resource", ["@", "@/*"])) if "Not" + name not in elements}
    return {name: value for name, value in {"Effect": effect, **defaults, **elements}.items() if value is not None}


ALLOW_ALL = statement("Allow", Resource=["*"])


def both_effects(name: str, probes: str, core: bool = False, version: str = "2012-10-17", **elements: Any) -> Iterator[Policy]:
    """Yields a statement as the only Allow, and as a Deny next to an Allow of everything."""
    yield Policy(f"{name}/allow", [statement("Allow", **elements)], probes, core, version)
    yield Policy(f"{name}/deny", [statement("Allow"), statement("Deny", **elements)], probes, core, version)


def actions() -> Iterator[Policy]:
    yield from both_effects("action/*", S3_PROBES)
    for probes, names in ACTIONS.items():
        # All probes run once per group, to find the effects that ACTIONS does not list.
        yield from both_effects(f"actions/{names.split()[0]}", S3_PROBES, Action=[f"s3:{name}" for name in names.split()])
        for name in names.split():
            yield from both_effects(f"action/{name}", probes, name in CORE_ACTIONS, Action=[f"s3:{name}"])
            if name in CORE_ACTIONS + ["GetObjectTagging", "GetBucketPolicy", "ListBucketVersions"]:
                yield from both_effects(f"notaction/{name}", probes, NotAction=[f"s3:{name}"])
    for pattern in WILDCARDS:
        yield from both_effects(f"wildcard/{pattern}", COMMON + " acl.get acl.put read.attributes", Action=[f"s3:{pattern}"])
    yield from both_effects("wildcard/any-service", COMMON + " admin iam", Action=["*"], Resource=["*"])


def resources() -> Iterator[Policy]:
    probes = "read.get read.other delete.multi list.prefix list.buckets versioning.get"
    for shape in RESOURCES:
        yield from both_effects(f"resource/{shape}", probes, shape == "@/*", Resource=[shape])
    for shape in "@ @/* @* @/dir/* d*a/*".split():
        yield from both_effects(f"notresource/{shape}", probes, NotResource=[shape])
    for variable in VARIABLES:
        home = "home/${" + variable + "}/*"
        core = variable == "aws:username"
        for family, version in [("variable", "2012-10-17")] + ([("noversion", "")] if core else []):
            yield from both_effects(f"{family}/{variable}", "home", core, version, Resource=["@/" + home])
            if variable.endswith(":username"):
                yield from both_effects(f"{family}/NotResource={variable}", "home.own home.foreign", False, version, NotResource=["@/" + home])
                for operator in "StringLike", "StringNotLike":
                    yield from both_effects(f"{family}/{operator}={variable}", "home.list list.prefix", False, version, Condition={operator: {"s3:prefix": [home]}})


def principals() -> Iterator[Policy]:
    yield from both_effects("principal/string", CHEAP, True, Principal="*")
    for name in "*", "**", "bare-user", "full-user", "arn:aws:iam::*:root", "arn:aws:iam:::user/bare-user", "arn:aws:iam::123456789012:root":
        yield from both_effects(f"principal/{name}", CHEAP, name in ("*", "bare-user"), Principal={"AWS": [name]})


def conditions() -> Iterator[Policy]:
    seen = set()
    for key, operator, value, probes in KEYS:
        yield from both_effects(f"key/{key},{operator}={value[:20]}", probes, key in CALLER_KEYS and not value.startswith("203."), Condition={operator: {key: [value]}})
        if key not in seen and (key in ("jwt:sub", "jwt:groups") or not key.startswith("jwt:")):
            yield from both_effects(f"null/{key}", probes, Condition={"Null": {key: ["true"]}})
        seen.add(key)
    strings = "StringEquals StringNotEquals StringEqualsIgnoreCase StringNotEqualsIgnoreCase StringLike StringNotLike".split()
    sets = [f"{qualifier}:{operator}" for qualifier in ("ForAllValues", "ForAnyValue") for operator in ("StringEquals", "StringNotEquals", "StringNotLike")]
    comparisons = "Equals NotEquals LessThan LessThanEquals GreaterThan GreaterThanEquals".split()
    headers, listings = "header read.top", "list.v2 list.prefix list.empty"
    for operators, key, values, probes in [
        (strings + sets, "aws:Referer", ["app", ""], headers),
        (strings + sets, "s3:prefix", ["dir/"], listings),
        (["StringLike", "StringNotLike"], "aws:Referer", ["*", "a?p", "app?"], headers),
        (["BinaryEquals"], "aws:Referer", ["YXBw"], headers),
        (["Null"], "aws:Referer", ["false"], headers),
        ([f"Numeric{name}" for name in comparisons + ["GreaterThanIfExists"]], "s3:max-keys", ["5"], listings),
        ([f"Date{name}" for name in comparisons], "s3:object-lock-retain-until-date", [UNTIL], "lock.put lock.shorten read.top"),
    ]:
        for operator in operators:
            for value in values:
                yield from both_effects(f"operator/{key},{operator}={value}", probes, Condition={operator: {key: [value]}})


def administration() -> Iterator[Policy]:
    probes = "admin iam read.get"
    for name in "* CreateUser CreateServiceAccount GetUser AttachUserOrGroupPolicy AddUserToGroup".split():
        allow, deny = (statement(effect, Action=[f"admin:{name}"], Resource=None) for effect in ("Allow", "Deny"))
        yield Policy(f"admin/{name}/allow", [allow], probes)
        yield Policy(f"admin/{name}/deny", [ALLOW_ALL, {**allow, "Action": ["admin:*"]}, deny], probes)
        yield Policy(f"admin/{name}/deny+consoleAdmin", [deny], probes, name == "*", builtin="consoleAdmin")
    yield Policy("admin/s3:*/allow", [ALLOW_ALL], probes + " sts", True)
    yield Policy("admin/NotAction/allow", [statement("Allow", NotAction=["admin:*"], Resource=["*"])], probes)
    yield Policy("admin/s3-resource/deny+consoleAdmin", [statement("Deny", Action=["admin:*"])], probes, builtin="consoleAdmin")
    yield Policy("admin/any-service/deny+consoleAdmin", [statement("Deny", Action=["*"], Resource=["*"])], probes, builtin="consoleAdmin")
    for name, condition in ("WebIdentity", None), ("DurationSeconds", {"NumericGreaterThan": {"sts:DurationSeconds": ["1000"]}}):
        yield Policy(f"sts/{name}/deny", [ALLOW_ALL, statement("Deny", Action=["sts:AssumeRoleWithWebIdentity"], Resource=None, Condition=condition)], "sts")
    for name in "readonly writeonly readwrite diagnostics consoleAdmin".split():
        yield Policy(f"builtin/{name}/allow", [statement("Allow", Resource=["unrelated"])], f"{S3_PROBES} admin iam", builtin=name)


def combinations(seed: int, count: int) -> Iterator[Policy]:
    """Yields policies whose statements overlap, because they take their actions from two groups."""
    rng = random.Random(seed)
    common_keys = [row for row in KEYS if row[0] in ("aws:Referer", "aws:SourceIp", "aws:username", "aws:SecureTransport")]
    for number in range(count):
        groups = rng.sample([probes for probes in ACTIONS if len(probes.split()) > 1], 2)
        names = " ".join(ACTIONS[group] for group in groups).split() + ["*"]
        statements = []
        for effect in ["Allow"] + rng.choices(["Allow", "Deny"], k=rng.randint(1, 3)):
            elements: Statement = {
                "NotAction" if rng.random() < 0.15 else "Action": [f"s3:{name}" for name in rng.sample(names, rng.randint(1, 3))],
                "NotResource" if rng.random() < 0.15 else "Resource": rng.choice([["@", "@/*"], ["@", "@/dir/*"], ["@/*"], ["@*"], ["@", "@/top"]]),
            }
            if rng.random() < 0.3:
                key, operator, value, _ = rng.choice(common_keys)
                elements["Condition"] = {operator: {key: [value]}}
            statements.append(statement(effect, **elements))
        yield Policy(f"random/{seed}.{number}", statements, " ".join(groups))


def generate(seed: int, count: int) -> list[Policy]:
    """Returns the systematic policies, and count random policies."""
    return [*actions(), *resources(), *principals(), *conditions(), *administration(), *combinations(seed, count)]
