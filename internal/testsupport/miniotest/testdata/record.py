"""Records the volumes of package miniotest with a real MinIO. Needs boto3 and openssl.

usage: record.py single|set|pools|tiered MINIO MC PORT
"""
import base64
import contextlib
import datetime
import hashlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import zlib

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

NAME, MINIO, MC, PORT = *sys.argv[1:4], int(sys.argv[4])
ARCHIVE = pathlib.Path(__file__).resolve().with_name(NAME + ".tar.gz")
USER, PASSWORD, MIB = "storage-admin", "password-for-tests", 1 << 20
SSEC = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "customer-key-for-tests-012345678"}
MASTER_KEY = "test-key:" + base64.b64encode(b"master-key-for-tests-01234567890").decode()
ODD_KEY = "odd/ü 日本+%20<a&b>\"q\"\\b"
ENV = {"PATH": os.environ["PATH"], "SSL_CERT_FILE": "tls/public.crt", "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD,
       "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1", "MINIO_COMPRESSION_ENABLE": "on",
       "MINIO_COMPRESSION_ALLOW_ENCRYPTION": "on", "MINIO_COMPRESSION_EXTENSIONS": ".log", "MINIO_COMPRESSION_MIME_TYPES": "text/csv",
       "MC_HOST_s": f"https://{USER}:{PASSWORD}@127.0.0.1:{PORT}"}
versions = {}  # (bucket, key, version ID) -> fields of miniotest.Version


def until(condition):
    for _ in range(600):
        with contextlib.suppress(BotoCoreError, ClientError):
            if condition():
                return
        time.sleep(0.2)
    sys.exit("timeout")


@contextlib.contextmanager
def server(port, *pools, **env):
    client = boto3.client("s3", endpoint_url=f"https://127.0.0.1:{port}", region_name="us-east-1", verify="tls/public.crt",
                          aws_access_key_id=USER, aws_secret_access_key=PASSWORD,
                          config=Config(request_checksum_calculation="when_required", retries={"total_max_attempts": 1}))
    with subprocess.Popen([MINIO, "server", *pools, "--quiet", "--address", f"127.0.0.1:{port}", "--certs-dir", "tls"], env=ENV | env) as process:
        try:
            until(client.list_buckets)
            yield client
        finally:
            client.close()
            process.terminate()


def mc(*arguments):
    subprocess.run([MC, *arguments], env=ENV, check=True, stdout=subprocess.DEVNULL)


def content(key, size):
    line = f"{key} has {size} bytes\n".encode()
    return (line * (size // len(line) + 1))[:size]


def b64(data):
    return base64.b64encode(data).decode()


def crc(body):
    return {"ChecksumCRC32": b64(zlib.crc32(body).to_bytes(4, "big"))}


def record(bucket, key, response, **fields):
    name = (bucket, key, response.get("VersionId") or "null")
    versions[name] = fields
    return name


def put(bucket, key, size, checksum=False, **more):
    body = content(key, size)
    response = s3.put_object(Bucket=bucket, Key=key, Body=body, ContentMD5=b64(hashlib.md5(body).digest()), **(crc(body) if checksum else {}), **more)
    return record(bucket, key, response, Size=size, SSEC="SSECustomerKey" in more, Tags=more.get("Tagging", ""))


def multipart(bucket, key, sizes, customer={}, **more):
    at, parts, rest = {"Bucket": bucket, "Key": key, **customer}, [], content(key, sum(sizes.values()))
    at["UploadId"] = s3.create_multipart_upload(**at, **more)["UploadId"]
    for number, size in sizes.items():
        body, rest = rest[:size], rest[size:]
        part = {"PartNumber": number, **(crc(body) if "ChecksumAlgorithm" in more else {})}
        parts.append({**part, "ETag": s3.upload_part(**at, **part, Body=body)["ETag"]})
    record(bucket, key, s3.complete_multipart_upload(**at, MultipartUpload={"Parts": parts}), Size=sum(sizes.values()), SSEC=bool(customer))


def copy_onto_itself(name, **more):
    at = {"Bucket": name[0], "Key": name[1]}
    return record(*name[:2], s3.copy_object(**at, CopySource=at, **more), **versions[name])


def rotate(name, old, new):
    return copy_onto_itself(name, **{"CopySource" + field: value for field, value in old.items()}, **new)


def write_objects():
    for bucket in ("plain", "vault", "history", "empty"):
        s3.create_bucket(Bucket=bucket)
    for key, size in {"empty": 0, "small": 500, "large": 2 * MIB + 1, "text.log": 3 * MIB, ODD_KEY: 10, "names/xl.meta": 10,
                      "a": 300_000, "a-b": 10, "a/": 0, "a/b": 10, "a0": 10}.items():
        put("plain", key, size)
    put("plain", "headers", 9000, True, ContentType="a/b", CacheControl="max-age=5", Metadata={"color": "blue"}, Tagging="a=1&b=2")
    put("plain", "reduced", MIB + 11, StorageClass="REDUCED_REDUNDANCY")
    multipart("plain", "parts", {1: 5 * MIB + 3, 2: 100}, ChecksumAlgorithm="CRC32")
    for size in (900, 400_000):
        copy_onto_itself(put("plain", f"self-copy/{size}", size), MetadataDirective="REPLACE", Metadata={"a": "b"})

    other = SSEC | {"SSECustomerKey": "x" * 32}
    for key, size in {"empty": 0, "small": 500, "large": 9000 if NAME == "pools" else 70_000, "text.log": 200_000}.items():
        put("vault", key, size, **SSEC)
    multipart("vault", "parts", {3: 9000}, SSEC)
    multipart("vault", "parts.log", {2: 5 * MIB + 3, 7: 70_000}, SSEC)
    rotate(put("vault", "rotated", 700, **other), other, SSEC)

    put("history", "doc", 100)
    mc("version", "enable", "s/history")
    put("history", "doc", 400_000)
    record("history", "doc", s3.delete_object(Bucket="history", Key="doc"), Marker=True)
    copy_onto_itself(put("history", "doc", 200, Tagging="state=new"), MetadataDirective="REPLACE", Metadata={"a": "b"})
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    put("locked", "retained", 10, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=datetime.datetime(2100, 1, 1))
    put("locked", "held", 10, ObjectLockLegalHoldStatus="OFF")
    mc("legalhold", "set", "s/locked/held")
    mc("admin", "user", "add", "s", "alice", "secret-of-alice")
    mc("admin", "policy", "attach", "s", "readonly", "--user", "alice")

    if NAME != "single":
        s3.create_bucket(Bucket="managed")
        for key, size in {"empty": 0, "s3": 9000, ODD_KEY: 10, "text.log": 200_000}.items():
            put("managed", key, size, True, ServerSideEncryption="AES256")
        multipart("managed", "parts", {3: 500}, ServerSideEncryption="AES256")
        put("managed", "kms", 500, ServerSideEncryption="aws:kms", SSEKMSKeyId="test-key", SSEKMSEncryptionContext=b64(rb'{"a":"\b\f\r\t"}'))
    if NAME == "set":
        s3.create_bucket(Bucket="damaged")
        mc("version", "enable", "s/damaged")
        for key in ("rotated", "rotated.log"):
            versions[rotate(put("damaged", key, 5000, **SSEC), SSEC, other)]["Unreadable"] = True


def write_tiered():
    for bucket in ("tiered", "replicated"):
        s3.create_bucket(Bucket=bucket)
    with server(PORT + 1, "remote") as remote:
        remote.create_bucket(Bucket="cold")
        mc("ilm", "tier", "add", "minio", "s", "COLD", "--endpoint", f"https://127.0.0.1:{PORT + 1}", "--bucket", "cold",
           "--access-key", USER, "--secret-key", PASSWORD)
        mc("ilm", "rule", "add", "s/tiered", "--transition-days", "0", "--transition-tier", "COLD")
        for key in ("remote", "overwritten", "deleted"):
            versions[put("tiered", key, 200_000)]["Unreadable"] = True
            until(lambda: s3.head_object(Bucket="tiered", Key=key).get("StorageClass") == "COLD")
        s3.delete_bucket_lifecycle(Bucket="tiered")
        remote.create_bucket(Bucket="copy", ObjectLockEnabledForBucket=True)
        mc("version", "enable", "s/replicated")
        mc("replicate", "add", "s/replicated", "--remote-bucket", f"https://{USER}:{PASSWORD}@127.0.0.1:{PORT + 1}/copy", "--sync")
        put("replicated", "doc", 10)
        purged = put("replicated", "doc", 20)
    # The remote server is offline, so these deletions stay pending.
    put("tiered", "overwritten", 10)
    s3.delete_object(Bucket="tiered", Key="deleted")
    s3.delete_object(Bucket="replicated", Key="doc", VersionId=purged[2])
    del versions["tiered", "deleted", "null"], versions[purged]


def describe(name):
    fields = dict(zip(("Bucket", "Key", "ID"), name)) | versions[name]
    if not fields.get("Marker") and not fields.get("Unreadable"):
        response = s3.head_object(Bucket=name[0], Key=name[1], VersionId=name[2], ChecksumMode="ENABLED", **(SSEC if fields["SSEC"] else {}))
        fields["Header"] = {header.title(): [value] for header, value in response["ResponseMetadata"]["HTTPHeaders"].items()}
    return fields


with tempfile.TemporaryDirectory() as home:
    os.chdir(home)
    ENV["HOME"] = home
    os.mkdir("tls")
    subprocess.run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1 "
                   "-out tls/public.crt -keyout tls/private.key".split(), check=True, capture_output=True)
    pools, env = {"set": (["v/d{1...4}"], {"MINIO_KMS_SECRET_KEY": MASTER_KEY}),
                  "pools": (["v/d{01...10}", "v/d{11...15}"], {"MINIO_KMS_SECRET_KEY": MASTER_KEY, "MINIO_ERASURE_SET_DRIVE_COUNT": "5"}),
                  }.get(NAME, (["v/d1"], {}))
    with server(PORT, *pools, **env) as s3:
        write_tiered() if NAME == "tiered" else write_objects()
        pathlib.Path("v/versions.json").write_text(json.dumps([describe(name) for name in sorted(versions, key=lambda name: name[:2])]))
    subprocess.run(["tar", "-czf", ARCHIVE, "--sort=name", "--numeric-owner", "--exclude=.minio.sys/tmp/*", "-C", "v", "."], check=True)
