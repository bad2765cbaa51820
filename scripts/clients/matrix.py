"""Runs real S3 clients against Holdfast, unencrypted and with SSE-C, SSE-S3 and SSE-KMS. Then
searches the server's files for leaked plaintext and keys (canaries).

Prints a table and exits with a nonzero status if a step failed or a canary was found. See
README.md."""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import shutil
import ssl
import sys
import tempfile
import time
import traceback
import uuid

import c_awscli
import c_boto3
import c_delta
import c_go
import c_java
import c_javascript
import c_mc
import c_miniopy
import c_parquet
import c_rclone
import c_restic
import c_rules
import c_s3cmd
import c_s3fs
import c_settings
import c_signin
import c_terraform
import canary
import masterkeys
from case import BIG, SMALLER, STEPS, Case, Key, Managed, NotOffered, Payloads, Server
from encrypted import Encrypted
from install import Missing, prepare
from server import Holdfast, build
from table import Row, Table

CLIENTS = (c_boto3.Client, c_awscli.Client, c_rclone.Client, c_s3cmd.Client, c_miniopy.Client, c_go.MinioGo, c_go.AWSGo, c_go.Transfer,
           c_settings.Client, c_signin.Client, c_delta.Client, c_rules.Boto3, c_rules.AWSCLI, c_mc.Client, c_mc.Rules)
# These clients are slow and have large dependencies, so they run only with --all or by name.
MORE = (c_javascript.Client, c_java.Client, c_java.Transfer, c_signin.JavaClient, c_s3fs.Client, c_restic.Client,
        c_parquet.DuckDB, c_parquet.Arrow, c_terraform.Client, c_terraform.Rules)
MODES = ("plain", "SSE-C", "SSE-S3", "SSE-KMS")
LISTED = MODES[:2]  # listings do not depend on who manages the keys
# Terraform accepts only AWS-style key IDs. The second key is used for copies.
MASTER_KEYS = (str(uuid.uuid4()), str(uuid.uuid4()))


def arguments():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--only", help="comma-separated clients to run: " + ", ".join(c.name for c in CLIENTS + MORE))
    p.add_argument("--all", action="store_true", help="also run the clients with large dependencies: " + ", ".join(c.name for c in MORE))
    p.add_argument("--install", action="store_true", help="install the selected clients' dependencies and exit")
    p.add_argument("--endpoint", help="use this server (https://HOST:PORT) instead of starting one; skips the canary search. "
                                      "Several nodes of one cluster, separated by commas, are used in turn, one a step. "
                                      "The credentials come from HOLDFAST_ROOT_USER and HOLDFAST_ROOT_PASSWORD")
    p.add_argument("--ca", help="CA certificate of --endpoint")
    p.add_argument("--holdfast", help="holdfast binary to start; the default is to build it")
    p.add_argument("--keep", action="store_true", help="keep the directory with the server's data and log")
    p.add_argument("--verbose", action="store_true", help="print the whole trace of a failed step")
    return p.parse_args()


class Matrix:
    def __init__(self, directory, servers, big, usual, verbose):
        """servers lists the nodes to use round-robin. big is the size of the multipart objects for
        SSE-S3 and SSE-KMS. usual is true for the default run, without --all or --only."""
        self.dir, self.servers, self.usual, self.verbose = directory, servers, usual, verbose
        self.server = servers[0]
        managed = Payloads(directory, "managed", big)
        self.files = {"plain": Payloads(directory, "plain"), "SSE-C": Payloads(directory, "sealed"), "SSE-S3": managed, "SSE-KMS": managed}
        for name in MASTER_KEYS:
            self.server.admin("master-key", "create", name)
        kms, kms2 = (Managed("aws:kms", name) for name in MASTER_KEYS)
        # Each mode has one key for uploads and one for copies.
        self.keys = {"plain": (None, None), "SSE-C": (Key(), Key()), "SSE-S3": (Managed("AES256"), kms), "SSE-KMS": (kms, kms2)}
        self.table = Table()
        self.notes, self.failures = self.table.notes, self.table.failures
        self.filled = False

    def fill(self):
        """Populates both listing buckets concurrently, before the first client needs them."""
        if self.filled:
            return
        self.filled = True
        with concurrent.futures.ProcessPoolExecutor(len(LISTED)) as pool:
            for f in [pool.submit(c_miniopy.fill, self.server, self.list_bucket(mode), self.keys[mode][0]) for mode in LISTED]:
                f.result()

    def list_bucket(self, mode):
        return f"list-of-5000-{mode.lower()}"

    def install(self, client):
        """Installs the client's dependencies and returns whether it can run here."""
        try:
            if not prepare(client):
                return False
            if hasattr(client, "build"):
                client.build(self.dir)
        except Missing as e:
            self.failures.append(f"{client.name}: {e}")
            return False
        return True

    def run(self, client):
        if not self.install(client):
            return
        steps = getattr(client, "steps", STEPS)
        if steps == STEPS:
            self.fill()
        name = f"{client.name} {client.version()}"
        # Run the modes concurrently, because process startup dominates the time.
        modes = client.usual_modes if self.usual and hasattr(client, "usual_modes") else getattr(client, "modes", MODES)
        with concurrent.futures.ThreadPoolExecutor(len(modes)) as pool:
            self.table.rows += pool.map(lambda mode: self.row(client, name, steps, mode), modes)

    def row(self, client, name, steps, mode):
        if mode == "SSE-C" and hasattr(client, "unsealed"):
            self.notes.append(f"{client.name}, {mode}: {client.unsealed}")
            return Row(name, mode, steps, ["n/a"] * len(steps))
        key, key2 = self.keys[mode]
        scratch = pathlib.Path(tempfile.mkdtemp(dir=self.dir, prefix="scratch-"))
        case = Case(self.server, self.files[mode], f"{client.name}-{mode.lower()}", self.list_bucket(mode), scratch, key, key2)
        started = time.monotonic()
        cells = self.steps(client, steps, case, f"{client.name}, {mode}")
        took = time.monotonic() - started
        shutil.rmtree(scratch)
        return Row(name, mode, steps, cells, f"{took:.0f} s")

    def steps(self, client, steps, case, label):
        # Clients with custom steps keep state between steps, so they use a single node.
        servers = self.servers if steps == STEPS else self.servers[-1:]
        with contextlib.ExitStack() as stack:
            try:
                through = [client(dataclasses.replace(case, server=s)) for s in servers]
            except Exception as e:
                self.failures.append(f"{label}: {type(e).__name__}: {e}")
                return ["FAIL"] * len(steps)
            for c in through:
                if hasattr(c, "close"):
                    stack.callback(c.close)
            return self.each(through, steps, case, label)

    def each(self, through, steps, case, label):
        cells, without = [], {}  # reason -> steps
        skipped = self.skipped(through[0], steps, case)
        encrypted = Encrypted(case) if case.managed else None
        for number, step in enumerate(steps):
            c = through[number % len(through)]
            if step in skipped:
                cells.append("")
                continue
            try:
                getattr(c, step + "_" if step == "get" else step)()
                if encrypted:
                    encrypted.look()
                cells.append("ok")
            except NotOffered as e:
                cells.append("n/a")
                without.setdefault(str(e), []).append(step)
            except Exception as e:
                cells.append("FAIL")
                self.failures.append(f"{label}, {step}: {type(e).__name__}: {e}")
                if self.verbose:
                    traceback.print_exc()
        if encrypted and not encrypted.seen:
            self.failures.append(f"{label}: no object was found whose encryption could be checked")
        self.notes += [f"{label}, {' and '.join(left)}: {reason}" for reason, left in without.items()]
        return cells

    @staticmethod
    def skipped(client, steps, case):
        """Returns the steps that do not apply in a mode or would add no coverage."""
        if not case.managed:
            return set() if case.sealed else {"rotate"}
        return {"rotate", "list"} if steps == STEPS else set(steps) - set(getattr(client, "managed_steps", steps))

    def prepare(self, holdfast):
        """Extracts the master keys for the canary search while their records are still in the
        logs."""
        c_boto3.control(self.server, self.files["plain"].read("mid"))  # not every client leaves plaintext
        names = (*MASTER_KEYS, "sse-s3")
        found = masterkeys.find(holdfast.data, names)
        self.failures += [f"canary: no record of the master key {name} was found on the drives" for name in names if name not in found]
        self.forbidden = {"plaintext with SSE-C": self.files["SSE-C"].canary, "plaintext with SSE-S3 or SSE-KMS": self.files["SSE-S3"].canary}
        self.forbidden |= canary.forms("root key", masterkeys.root_key(holdfast.data))
        for number, key in enumerate(self.keys["SSE-C"], 1):
            self.forbidden |= canary.key_patterns(f"SSE-C key {number}", key)
        for name, versions in found.items():
            for version in versions:
                self.forbidden |= canary.forms(f"master key {name}", version)

    def search(self, holdfast):
        """Checks that no file contains keys or the plaintext of encrypted objects. As a control,
        the content of unencrypted objects must be found."""
        metrics = self.dir / "metrics.txt"
        metrics.write_bytes(holdfast.metrics())
        forbidden = self.forbidden | {"root password": self.server.secret.encode()}
        control = {"plaintext of plain objects": self.files["plain"].canary}
        searcher = canary.Searcher(forbidden | control)
        for when in ("while it ran", "after it stopped"):
            hits, files, size = searcher.search(holdfast.data, holdfast.log, metrics)
            # The root password is expected in the credentials file of `holdfast dev`.
            hits["root password"] = [p for p in hits["root password"] if p.parent != holdfast.data]
            for label in forbidden:
                self.failures += [f"canary: {label} found {when} in {p.relative_to(self.dir)}" for p in hits[label][:3]]
            if not hits["plaintext of plain objects"]:
                self.failures.append(f"canary: the control was not found {when}, so the search proves nothing")
            print(f"canary search {when}: {files} files, {size / 1e6:.0f} MB; control in {len(hits['plaintext of plain objects'])} files, "
                  f"forbidden strings in {sum(len(hits[label]) for label in forbidden)}")
            if when == "while it ran" and not holdfast.stop():
                self.failures.append("the server did not stop cleanly:\n" + holdfast.tail())


def choose(args):
    if not args.only:
        return CLIENTS + MORE if args.all else CLIENTS
    names = args.only.split(",")
    if unknown := set(names) - {c.name for c in CLIENTS + MORE}:
        sys.exit(f"no such client: {', '.join(sorted(unknown))}")
    return [c for c in CLIENTS + MORE if c.name in names]


def main():
    if ssl.SSLContext.set_alpn_protocols.__module__ != "sitecustomize":
        sys.exit("start it by scripts/clients/run, which brings site/sitecustomize.py in")
    args = arguments()
    chosen = choose(args)
    if args.install:
        try:
            for client in chosen:
                prepare(client)
        except Missing as e:
            sys.exit(f"{client.name}: {e}")
        return 0
    directory = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-clients-"))
    holdfast = None
    try:
        if args.endpoint:
            user, password = os.environ["HOLDFAST_ROOT_USER"], os.environ["HOLDFAST_ROOT_PASSWORD"]
            binary = args.holdfast or build(directory)
            servers = [Server(url, args.ca, user, password, binary) for url in args.endpoint.split(",")]
        else:
            holdfast = Holdfast(directory, args.holdfast)
            holdfast.start()
            servers = [holdfast.server]
        matrix = Matrix(directory, servers, BIG if args.all else SMALLER, not (args.all or args.only), args.verbose)
        if holdfast:
            matrix.prepare(holdfast)
        for client in chosen:
            matrix.run(client)
        matrix.table.print()
        if holdfast:
            matrix.search(holdfast)
    finally:
        if holdfast:
            holdfast.stop()
        if args.keep:
            print("kept:", directory)
        else:
            shutil.rmtree(directory, ignore_errors=True)
    for failure in matrix.failures:
        print("FAIL:", failure)
    done = matrix.table.passed()
    print(f"clients: {done} steps passed, {len(matrix.failures)} failed")
    return 1 if matrix.failures or not done else 0


if __name__ == "__main__":
    sys.exit(main())
