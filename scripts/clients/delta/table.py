"""Runs one operation on a Delta Lake table. S3 settings come from the usual delta-rs environment variables.

table.py write|append|read|compact URL [NUMBER]    NUMBER is the first row of the ROWS to write, or the version to read"""

import sys

from arro3.core import Array, DataType, Table
from deltalake import DeltaTable, QueryBuilder, write_deltalake

ROWS = 10_000


def rows(first):
    return Table.from_pydict({
        "id": Array(range(first, first + ROWS), DataType.int64()),
        "text": Array([f"row {n}" for n in range(first, first + ROWS)], DataType.string())})


def main(command, url, number=None):
    if command in ("write", "append"):
        write_deltalake(url, rows(int(number)), mode="append" if command == "append" else "error")
        return
    table = DeltaTable(url, version=None if number is None else int(number))
    if command == "compact":
        table.optimize.compact()
        table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)
    query = "SELECT count(*), count(DISTINCT id), count(*) FILTER (WHERE text = 'row ' || id) FROM t"
    answer = QueryBuilder().register("t", table).execute(query).read_all()
    print(table.version(), len(table.file_uris()), *(column[0].as_py() for column in answer.columns))


main(*sys.argv[1:])
