"""Tests Parquet files with DuckDB and Arrow. They write row groups and read columns with range
requests."""

import hashlib
import pathlib

import install
from c_boto3 import make_bucket
from case import MIB, check

ROWS, GROUP = 1_000_000, 100_000


class DuckDB:
    name = "duckdb"
    steps = ("write", "count", "column", "group", "partitions")
    unsealed = "its httpfs has no option for SSE-C"

    def __init__(self, case):
        self.c = case
        self.file = f"s3://{case.bucket}/rows.parquet"
        s3 = install.python("duckdb_extension_httpfs")
        self.db = install.python("duckdb").connect()
        self.db.load_extension(str(next(pathlib.Path(s3.__path__[0]).rglob("httpfs.duckdb_extension"))))
        self.db.execute(f"SET ca_cert_file = '{case.server.ca}'")
        kms = f", KMS_KEY_ID '{case.key.master}'" if case.managed and case.key.master else ""
        self.db.execute(f"""CREATE SECRET (TYPE s3, KEY_ID '{case.server.access}', SECRET '{case.server.secret}', REGION 'us-east-1',
                                           ENDPOINT '{case.server.host}', URL_STYLE 'path'{kms})""")

    @staticmethod
    def install():
        install.python("duckdb")

    @staticmethod
    def version():
        return install.python("duckdb").__version__

    def one(self, query):
        return self.db.execute(query).fetchone()

    def write(self):
        """Writes about 40 MB, uploading each part as soon as it is full."""
        make_bucket(self.c, default=not self.c.managed or not self.c.key.master)  # the client only has an option for SSE-KMS
        self.db.execute(f"""COPY (SELECT range AS id, range % 7 AS day, md5(range::VARCHAR) AS text FROM range({ROWS}))
                            TO '{self.file}' (FORMAT parquet, ROW_GROUP_SIZE {GROUP})""")

    def count(self):
        check(self.one(f"SELECT count(*), count(DISTINCT row_group_id) FROM parquet_metadata('{self.file}')")[1] > 5, True, "several row groups")
        check(self.one(f"SELECT count(*) FROM '{self.file}'"), (ROWS,), "rows")

    def column(self):
        check(self.one(f"SELECT sum(id) FROM '{self.file}'"), (ROWS * (ROWS - 1) // 2,), "sum of a column")

    def group(self):
        """Runs a query that the column statistics narrow to one row group."""
        row = hashlib.md5(b"654321").hexdigest(), 654321 % 7
        check(self.one(f"SELECT text, day FROM '{self.file}' WHERE id = 654321"), row, "a row")

    def partitions(self):
        """Writes a partitioned data set, whose files are found by listing."""
        into = f"s3://{self.c.bucket}/by-day"
        self.db.execute(f"COPY (FROM '{self.file}') TO '{into}' (FORMAT parquet, PARTITION_BY (day), OVERWRITE_OR_IGNORE)")
        query = f"SELECT count(*), count(DISTINCT filename) FROM read_parquet('{into}/*/*.parquet', hive_partitioning = true, filename = true)"
        rows, files = self.one(query)
        check((rows, files >= 7), (ROWS, True), "rows of all files")
        check(self.one(query + " WHERE day = 3")[0], len(range(3, ROWS, 7)), "rows of one partition")

    def close(self):
        self.db.close()


class Arrow:
    name = "pyarrow"
    steps = ("write", "read", "column", "group", "partitions", "delete")
    unsealed = "its S3FileSystem has no option for SSE-C"

    def __init__(self, case):
        self.c = case
        self.fs = install.python("pyarrow.fs").S3FileSystem(
            access_key=case.server.access, secret_key=case.server.secret, region="us-east-1", endpoint_override=case.server.host,
            tls_ca_file_path=case.server.ca, allow_bucket_creation=True, allow_bucket_deletion=True)
        self.pa, self.parquet = install.python("pyarrow"), install.python("pyarrow.parquet")
        self.file = f"{case.bucket}/rows.parquet"

    @staticmethod
    def install():
        install.python("pyarrow")

    @staticmethod
    def version():
        return install.python("pyarrow").__version__

    def write(self):
        if self.c.managed:
            make_bucket(self.c, default=True)
        self.fs.create_dir(self.c.bucket)
        body = (self.c.files.read("big") * 2)[: 40 * ROWS]
        self.rows = self.pa.table({"id": range(ROWS), "day": [n % 7 for n in range(ROWS)],
                                   "bytes": self.pa.Array.from_buffers(self.pa.binary(40), ROWS, [None, self.pa.py_buffer(body)])})
        self.parquet.write_table(self.rows, self.file, filesystem=self.fs, row_group_size=GROUP, compression="none")
        check(self.fs.get_file_info(self.file).size > 38 * MIB, True, "size")

    def open(self):
        return self.parquet.ParquetFile(self.fs.open_input_file(self.file))

    def read(self):
        check(self.parquet.read_table(self.file, filesystem=self.fs).equals(self.rows), True, "the whole table")

    def column(self):
        check(self.open().read(columns=["id"]).equals(self.rows.select(["id"])), True, "a column")

    def group(self):
        f = self.open()
        check(f.num_row_groups, ROWS // GROUP, "row groups")
        check(f.read_row_group(6, columns=["bytes"]).equals(self.rows.select(["bytes"]).slice(6 * GROUP, GROUP)), True, "a column of a row group")

    def partitions(self):
        """Writes a partitioned data set, whose files are found by listing."""
        into = f"{self.c.bucket}/by-day"
        self.parquet.write_to_dataset(self.rows, into, partition_cols=["day"], filesystem=self.fs)
        found = self.parquet.read_table(into, filesystem=self.fs, filters=[("day", "=", 3)], columns=["id"])
        check(sorted(found["id"].to_pylist()), list(range(3, ROWS, 7)), "one partition")

    def delete(self):
        self.fs.delete_dir(self.c.bucket)
        check([b.path for b in self.fs.get_file_info(install.python("pyarrow.fs").FileSelector("")) if b.path == self.c.bucket], [], "the bucket")
