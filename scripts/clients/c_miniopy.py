"""Tests the MinIO client for Python. It also populates the listing buckets for all clients, because
it uses the least CPU per request."""

import concurrent.futures
import datetime
import io

import minio
import minio.commonconfig
import minio.error
import minio.sse
import urllib3

from case import RANGE, Key, Managed, NotOffered, Wrong, check, check_listing, list_names


def ssec(key):
    return minio.sse.SseCustomerKey(key.raw) if isinstance(key, Key) else None


def encryption(key):
    """Returns the encryption setting for calls that create an object."""
    if not isinstance(key, Managed):
        return ssec(key)
    return minio.sse.SseKMS(key.master, {}) if key.master else minio.sse.SseS3()


def connect(server):
    pool = urllib3.PoolManager(ca_certs=server.ca, cert_reqs="CERT_REQUIRED", retries=False, maxsize=8)
    return minio.Minio(server.host, access_key=server.access, secret_key=server.secret, http_client=pool)


def fill(server, bucket, key):
    """Populates the listing bucket."""
    mc = connect(server)
    mc.make_bucket(bucket)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        for _ in pool.map(lambda name: mc.put_object(bucket, name, io.BytesIO(name.encode()), len(name), sse=ssec(key)), list_names()):
            pass


class Client:
    name = "minio-py"

    def __init__(self, case):
        self.c = case
        self.sse, self.encryption = ssec(case.key), encryption(case.key)
        self.mc = connect(case.server)

    @staticmethod
    def version():
        return minio.__version__

    def read(self, name, sse, offset=0, length=0):
        r = self.mc.get_object(self.c.bucket, name, offset=offset, length=length, ssec=sse)
        try:
            return r.read()
        finally:
            r.close()
            r.release_conn()

    def bucket(self):
        self.mc.make_bucket(self.c.bucket)
        check(self.mc.bucket_exists(self.c.bucket), True, "bucket_exists")
        check(self.c.bucket in [b.name for b in self.mc.list_buckets()], True, "the bucket is listed")

    def put(self):
        for name in ("empty", "tiny", "mid"):
            self.mc.fput_object(self.c.bucket, name, str(self.c.files.path(name)), sse=self.encryption, metadata={"colour": "green"})

    def get_(self):
        for name in ("empty", "tiny", "mid"):
            check(self.read(name, self.sse), self.c.files.read(name), name)

    def range(self):
        first, last = RANGE
        check(self.read("mid", self.sse, first, last - first + 1), self.c.files.slice("mid", first, last), "range")

    def head(self):
        h = self.mc.stat_object(self.c.bucket, "mid", ssec=self.sse)
        check((h.size, h.metadata["x-amz-meta-colour"]), (300_007, "green"), "stat")
        if self.c.managed:
            self.c.key.check(h.metadata.get("x-amz-server-side-encryption"), h.metadata.get("x-amz-server-side-encryption-aws-kms-key-id"), "mid")

    def copy(self):
        self.mc.copy_object(self.c.bucket, "copy", minio.commonconfig.CopySource(self.c.bucket, "mid", ssec=self.sse), sse=encryption(self.c.key2))
        check(self.read("copy", ssec(self.c.key2)), self.c.files.read("mid"), "copy")

    def multipart(self):
        # The library uploads parts from several threads, so they can arrive in any order.
        self.mc.fput_object(self.c.bucket, "big", str(self.c.files.path("big")), sse=self.encryption,
                             part_size=self.c.files.part_size, num_parallel_uploads=4)
        self.mc.fget_object(self.c.bucket, "big", str(self.c.scratch / "big"), ssec=self.sse)
        self.c.same(self.c.scratch / "big", "big", "the multipart object")

    def rotate(self):
        for name in ("mid", "big"):
            self.mc.copy_object(self.c.bucket, name, minio.commonconfig.CopySource(self.c.bucket, name, ssec=self.sse), sse=ssec(self.c.key2))
        check(self.read("mid", ssec(self.c.key2)), self.c.files.read("mid"), "mid under the new key")
        try:
            self.read("mid", self.sse)
        except minio.error.S3Error as e:
            check(e.code, "AccessDenied", "error code for the old key")
        else:
            raise Wrong("the old key still opens the object")

    def list(self):
        for v1 in (False, True):
            found = list(self.mc.list_objects(self.c.list_bucket, use_api_v1=v1))
            check_listing([o.object_name for o in found if o.is_dir], [o.object_name for o in found if not o.is_dir])
        check(len(list(self.mc.list_objects(self.c.list_bucket, recursive=True))), 5_000, "keys listed recursively")

    def presign(self):
        url = self.mc.presigned_get_object(self.c.bucket, "tiny", expires=datetime.timedelta(minutes=1))
        if self.c.sealed:
            self.c.needs_key(url)
            raise NotOffered("it signs no headers; without the key the URL answers 400")
        check(self.c.server.fetch(url), (200, self.c.files.read("tiny")), "presigned GET")
