"""Tests Delta Lake with delta-rs, which uses the object_store crate for S3. A commit is a PUT with
If-None-Match, so concurrent writers need no external lock."""

import concurrent.futures
import importlib.metadata
import pathlib
import sys

from c_boto3 import connect, make_bucket, refused
from case import check, run

TABLE = pathlib.Path(__file__).with_name("delta") / "table.py"
ROWS = 10_000  # rows per write by table.py
WRITERS = 4


class Client:
    name = "deltalake"
    steps = ("write", "race", "past", "compact")
    usual_modes = ("plain", "SSE-C")

    def __init__(self, case):
        self.c = case
        self.url = f"s3://{case.bucket}/table"
        self.env = {"AWS_ENDPOINT_URL": case.server.url, "SSL_CERT_FILE": case.server.ca, "AWS_REGION": "us-east-1",
                    "AWS_ACCESS_KEY_ID": case.server.access, "AWS_SECRET_ACCESS_KEY": case.server.secret}
        if case.sealed:
            self.env |= {"AWS_SERVER_SIDE_ENCRYPTION": "sse-c", "AWS_SSE_CUSTOMER_KEY_BASE64": case.key.b64}
        if case.managed:
            self.env |= {"AWS_SERVER_SIDE_ENCRYPTION": case.key.algorithm, "AWS_SSE_KMS_KEY_ID": case.key.master}

    @staticmethod
    def version():
        return importlib.metadata.version("deltalake")

    def table(self, command, *number):
        return run(sys.executable, TABLE, command, self.url, *number, env=self.env).decode().split()

    def holds(self, version, writes, answer):
        """Checks that table.py reported this version, with every row of the given number of writes
        exactly once."""
        rows = str(writes * ROWS)
        check([answer[0], *answer[2:]], [str(version), rows, rows, rows], "version, rows, different rows, right rows")

    def write(self):
        make_bucket(self.c)
        self.table("write", "0")
        self.holds(0, 1, self.table("read"))
        if self.c.sealed:
            first = "table/_delta_log/00000000000000000000.json"
            refused("InvalidRequest", connect(self.c.server).get_object, Bucket=self.c.bucket, Key=first)

    def race(self):
        """Checks that concurrent writers each commit a different version."""
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(lambda n: self.table("append", str(n * ROWS)), range(1, WRITERS + 1)))
        self.holds(WRITERS, 1 + WRITERS, self.table("read"))

    def past(self):
        self.holds(1, 2, self.table("read", "1"))

    def compact(self):
        """Checks that compaction merges the small files and deletes them."""
        answer = self.table("compact")
        check(answer[1], "1", "files")
        check(answer[2:], [str((1 + WRITERS) * ROWS)] * 3, "rows, different rows, right rows")
        left = connect(self.c.server).list_objects_v2(Bucket=self.c.bucket, Prefix="table/part-")
        check(left["KeyCount"], 1, "objects with rows")
