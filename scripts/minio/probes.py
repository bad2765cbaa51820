"""Defines the requests whose authorization policies.py compares, and the data that they need.

$data is a bucket with suspended versioning, so that writes do not accumulate versions. $lock has object
lock, $new does not exist, and no policy names $other. Each probe is idempotent or has an undo call."""

import dataclasses
import functools
import re

ADMIN = "/minio/admin/v3/"
UNTIL = "2099-01-01T00:00:00Z"
REMOTE = "203.0.113.9"  # only used as a header value
TAGGED = {"x-amz-tagging": "team=red"}
LOCKED = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": UNTIL}
BYPASS = {"x-amz-bypass-governance-retention": "true"}
SOURCE = {"x-amz-copy-source": "/$data/dir/a"}
TAGS = "<Tagging><TagSet><Tag><Key>team</Key><Value>red</Value></Tag></TagSet></Tagging>"
RETENTION = f"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{UNTIL}</RetainUntilDate></Retention>"
VERSIONING = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>"
UNRELATED_POLICY = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::unrelated/*"]}]}'


@dataclasses.dataclass(frozen=True)
class Call:
    line: str  # method and target
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    body: str = ""
    sign: str = "v4"  # a kind of signature, or "sealed" for an encrypted admin request
    proof: str = r"^2"  # matches the status, headers and body if the request was authorized
    save: str = ""  # the variable that receives the new version ID, upload ID or access key
    undo: "Call | None" = None  # sent by root if the request was authorized
    holdfast: "Call | None" = None  # replaces the call in Holdfast, which has another API for the same task


START_UPLOAD = Call("POST /$data/dir/parts?uploads", save="upload")
PUT_LOCKED = Call("PUT /$lock/dir/bypass", LOCKED, "x", save="bypass")
SUSPEND = Call("PUT /$data?versioning", body=VERSIONING % "Suspended")
FIXTURES = [
    Call("PUT /$data"),
    Call("PUT /$data/dir/a", TAGGED, "null version"),
    Call("PUT /$data/top", body="x"),
    Call("PUT /$data?versioning", body=VERSIONING % "Enabled"),
    Call("PUT /$data/dir/a", TAGGED, "old version", save="old"),
    Call("PUT /$data/dir/a", TAGGED, "current version"),
    SUSPEND,
    START_UPLOAD,
    Call("PUT /$lock", {"x-amz-bucket-object-lock-enabled": "true"}),
    Call("PUT /$lock/dir/a", {**LOCKED, "x-amz-object-lock-legal-hold": "ON"}, "x", save="locked"),
    PUT_LOCKED,
]


def object_probes() -> dict[str, Call]:
    """Returns the probes that address the current version, an old version and the null version."""
    probes = {}
    for suffix, version in ("", ""), ("-version", "$old"), ("-null", "null"):
        query, element = (f"versionId={version}", f"<VersionId>{version}</VersionId>") if version else ("", "")
        target = f"/$data/dir/a?{query}"
        put_tags = Call(f"PUT {target}&tagging", body=TAGS)
        probes.update({name + suffix: call for name, call in {
            "read.get": Call(f"GET {target}"),
            "read.head": Call(f"HEAD {target}"),
            "read.attributes": Call(f"GET {target}&attributes", {"x-amz-object-attributes": "ETag"}),
            "copy.object": Call("PUT /$data/dir/new", {"x-amz-copy-source": target.rstrip("?")}),
            "delete.object": Call(f"DELETE /$data/dir/gone?{query}"),
            "delete.multi": Call("POST /$data?delete", body=f"<Delete><Object><Key>dir/gone</Key>{element}</Object></Delete>", proof="<Deleted>"),
            "tags.get": Call(f"GET {target}&tagging"),
            "tags.put": put_tags,
            "tags.delete": Call(f"DELETE {target}&tagging", undo=put_tags),
            "acl.get": Call(f"GET {target}&acl"),
            "acl.put": Call(f"PUT {target}&acl", {"x-amz-acl": "private"}),
        }.items()})
    return probes | {
        "read.top": Call("GET /$data/top"),
        "read.other": Call("GET /$other/dir/a"),
        "read.missing": Call("GET /$data/dir/missing", proof="NoSuchKey"),
        "read.presigned": Call("GET /$data/dir/a", sign="url"),
    }


def write_probes() -> dict[str, Call]:
    abort = Call("DELETE /$data/dir/new?uploadId=$created")
    return {
        "write.put": Call("PUT /$data/dir/new", body="x"),
        "write.tagged": Call("PUT /$data/dir/new", TAGGED, "x"),
        "write.class": Call("PUT /$data/dir/new", {"x-amz-storage-class": "STANDARD"}, "x"),
        "write.sse": Call("PUT /$data/dir/encrypted", {"x-amz-server-side-encryption": "AES256"}, "x"),
        "write.form": Call("POST /$data?key=dir/new", body="x", sign="form"),
        "home.own": Call("PUT /$data/home/$user/a", body="x"),
        "home.key": Call("PUT /$data/home/$key/a", body="x"),
        "home.foreign": Call("PUT /$data/home/colleague/a", body="x"),
        "home.literal": Call("PUT /$data/home/${aws:username}/a", body="x"),
        "home.list": Call("GET /$data?prefix=home/$user/"),
        "copy.replace": Call("PUT /$data/dir/new", {**SOURCE, "x-amz-metadata-directive": "REPLACE"}),
        "copy.no-slash": Call("PUT /$data/dir/new", {"x-amz-copy-source": "$data/dir/a"}),
        "copy.part": Call("PUT /$data/dir/parts?uploadId=$upload&partNumber=2", SOURCE),
        "multipart.create": Call("POST /$data/dir/new?uploads", save="created", undo=abort),
        "multipart.part": Call("PUT /$data/dir/parts?uploadId=$upload&partNumber=1", body="x"),
        "multipart.parts": Call("GET /$data/dir/parts?uploadId=$upload"),
        "multipart.complete": Call("POST /$data/dir/parts?uploadId=$upload", proof="<Code>InvalidPart<",
                                   body=f"<CompleteMultipartUpload><Part><PartNumber>9</PartNumber><ETag>{'0' * 32}</ETag></Part></CompleteMultipartUpload>"),
        "multipart.abort": Call("DELETE /$data/dir/parts?uploadId=$upload", undo=START_UPLOAD),
        "multipart.list": Call("GET /$data?uploads"),
    }


def lock_probes() -> dict[str, Call]:
    retain = Call("PUT /$lock/dir/a?retention", body=RETENTION)
    remove = Call("DELETE /$lock/dir/new?versionId=$created", BYPASS)
    return {
        "lock.get": Call("GET /$lock/dir/a?retention"),
        "lock.get-version": Call("GET /$lock/dir/a?retention&versionId=$locked"),
        "lock.headers": Call("HEAD /$lock/dir/a", proof="x-amz-object-lock-mode"),
        "lock.put": retain,
        "lock.shorten": Call(retain.line, BYPASS, RETENTION.replace("2099", "2098"), undo=retain),
        "lock.bypass": Call("DELETE /$lock/dir/bypass?versionId=$bypass", BYPASS, undo=PUT_LOCKED),
        "lock.get-hold": Call("GET /$lock/dir/a?legal-hold"),
        "lock.put-hold": Call("PUT /$lock/dir/a?legal-hold", body="<LegalHold><Status>ON</Status></LegalHold>"),
        "lock.upload": Call("PUT /$lock/dir/new", LOCKED, "x", save="created", undo=remove),
        "lock.upload-hold": Call("PUT /$lock/dir/new", {"x-amz-object-lock-legal-hold": "OFF"}, "x", save="created", undo=remove),
    }


def bucket_probes() -> dict[str, Call]:
    probes = {
        "list.v1": Call("GET /$data"),
        "list.v2": Call("GET /$data?list-type=2"),
        "list.prefix": Call("GET /$data?list-type=2&prefix=dir/&delimiter=/&max-keys=5"),
        "list.empty": Call("GET /$data?list-type=2&prefix=&delimiter="),
        "list.versions": Call("GET /$data?versions"),
        "list.versions-prefix": Call("GET /$data?versions&prefix=dir/"),
        "list.head": Call("HEAD /$data"),
        "list.buckets": Call("GET /", proof="<Name>data</Name>"),
        "bucket.location": Call("GET /$data?location"),
        "bucket.create": Call("PUT /$new", undo=Call("DELETE /$new")),
        "bucket.create-locked": Call("PUT /$new", {"x-amz-bucket-object-lock-enabled": "true"}, undo=Call("DELETE /$new")),
        "bucket.delete": Call("DELETE /$data", proof="BucketNotEmpty"),
        "acl.get-bucket": Call("GET /$data?acl"),
        "acl.put-bucket": Call("PUT /$data?acl", {"x-amz-acl": "private"}),
        "versioning.put": SUSPEND,
        "notification.put": Call("PUT /$data?notification", body="<NotificationConfiguration/>"),
        "object-lock.get": Call("GET /$lock?object-lock"),
        "object-lock.put": Call("PUT /$lock?object-lock", body="<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"),
        "replication.delete": Call("DELETE /$data?replication", proof="^(2|404)"),
    }
    settings = {
        "tagging": TAGS,
        "policy": UNRELATED_POLICY.replace("unrelated", "$data/unrelated").replace('"Effect"', '"Principal":"*","Effect"'),
        "lifecycle": "<LifecycleConfiguration><Rule><ID>a</ID><Status>Enabled</Status><Filter><Prefix>unrelated/</Prefix></Filter>"
                     "<Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>",
        "encryption": "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"
                      "</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>",
    }
    for name, body in settings.items():
        probes[f"{name}.delete"] = Call(f"DELETE /$data?{name}")
        probes[f"{name}.put"] = Call(f"PUT /$data?{name}", body=body, undo=probes[f"{name}.delete"])
    for name in *settings, "versioning", "notification", "replication", "cors", "policyStatus":
        probes[f"{name}.get"] = Call(f"GET /$data?{name}", proof="^(200|404)")
    return probes


def header_probes() -> dict[str, Call]:
    return {name: Call("GET /$data/top", headers) for name, headers in {
        "proxy.for": {"x-forwarded-for": REMOTE},
        "proxy.real-ip": {"x-real-ip": REMOTE},
        "proxy.forwarded": {"forwarded": f"for={REMOTE}"},
        "proxy.proto": {"x-forwarded-proto": "https"},
        "header.equal": {"referer": "app", "user-agent": "app"},
        "header.upper": {"referer": "APP", "user-agent": "APP"},
        "header.different": {"referer": "web", "user-agent": "web"},
        "header.empty": {"referer": "", "user-agent": ""},
    }.items()}


def iam(query: str, save: str = "", undo: Call | None = None) -> Call:
    return Call(f"POST /?Version=2010-05-08&Action={query}", sign="iam", save=save, undo=undo)


def admin_probes() -> dict[str, Call]:
    """Returns admin calls. Each iam probe compares an IAM operation with MinIO's call for the same task."""
    probes = {
        "admin.user-info": Call(f"GET {ADMIN}user-info?accessKey=colleague"),
        "admin.groups": Call(f"GET {ADMIN}groups"),
        "admin.quota": Call(f"GET {ADMIN}get-bucket-quota?bucket=$data"),
        "admin.add-user": Call(f"PUT {ADMIN}add-user?accessKey=hired", body='{"secretKey":"hired-password","status":"enabled"}', sign="sealed",
                               undo=Call(f"DELETE {ADMIN}remove-user?accessKey=hired")),
        "admin.add-policy": Call(f"PUT {ADMIN}add-canned-policy?name=added", body=UNRELATED_POLICY),
        "admin.attach": Call(f"PUT {ADMIN}set-user-or-group-policy?isGroup=false&userOrGroup=colleague&policyName=unrelated"),
        "admin.join": Call(f"PUT {ADMIN}update-group-members", body='{"group":"colleagues","members":["colleague"]}'),
        "sts.short": Call("POST /?Action=AssumeRole&Version=2011-06-15&DurationSeconds=900", sign="sts"),
        "sts.long": Call("POST /?Action=AssumeRole&Version=2011-06-15&DurationSeconds=7200", sign="sts"),
        "iam.add-key": Call(f"PUT {ADMIN}add-service-account", body='{"targetUser":"colleague","accessKey":"added","secretKey":"added-password"}', sign="sealed",
                            undo=Call(f"DELETE {ADMIN}delete-service-account?accessKey=added"),
                            holdfast=iam("CreateAccessKey&UserName=colleague", "created", iam("DeleteAccessKey&UserName=colleague&AccessKeyId=$created"))),
    }
    for name, call in {
        "user-info": iam("GetUser&UserName=colleague"),
        "groups": iam("ListGroups"),
        "add-user": iam("CreateUser&UserName=hired", undo=iam("DeleteUser&UserName=hired")),
        "attach": iam(f"PutUserPolicy&UserName=colleague&PolicyName=inline&PolicyDocument={UNRELATED_POLICY}"),
        "join": iam("AddUserToGroup&UserName=colleague&GroupName=colleagues"),
    }.items():
        probes[f"iam.{name}"] = dataclasses.replace(probes[f"admin.{name}"], holdfast=call)
    return probes


PROBES = object_probes() | write_probes() | lock_probes() | bucket_probes() | header_probes() | admin_probes()


@functools.cache
def select(names: str) -> list[str]:
    """Returns the probes for a space-separated list of names, and of groups such as "read"."""
    wanted = set(names.split())
    if unknown := wanted - PROBES.keys() - {name.partition(".")[0] for name in PROBES}:
        raise ValueError(f"unknown probes: {sorted(unknown)}")
    return [name for name in PROBES if wanted & {name, name.partition(".")[0]}]


S3_PROBES = " ".join(name for name in PROBES if not re.match("admin|iam|sts|proxy|header|home", name))
