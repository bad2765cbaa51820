#!/usr/bin/env python3
"""Installs generated policies in a real MinIO and in Holdfast, and compares the requests that they allow.

The test fails if Holdfast allows a request that MinIO denies, unless exceptions.py lists the case. A policy
that Holdfast rejects must be listed there too, and a policy that MinIO rejects is skipped. Holdfast runs in MinIO mode,
except on the routes that start with "import-". See generator.py for the policies, routes.py for the entry
points and callers, and probes.py for the requests.

By default, each policy is tested with all its probes on a user and on a bucket, and with a sample of them on a
sample of the other routes. The samples depend only on the seed and the policy's name, so a filtered run
repeats the same cases."""

import argparse
import base64
import concurrent.futures
import contextlib
import random
import re
import sys

from client import ROOT, Caller, Client, Rejected
from generator import Policy, generate
from probes import PROBES, S3_PROBES, select
from report import Case, Report
from routes import IMPORT_ROUTES, ROUTES, Installer, applies, imported_client, install_in_buckets, run_import
from servers import Server, find_holdfast, find_minio, work_directory

MINIO_ENV = {"MINIO_KMS_SECRET_KEY": "test:" + base64.b64encode(bytes(32)).decode(), "MINIO_SCANNER_SPEED": "slowest"}
GO_ENV = {"GOMAXPROCS": "1"}  # the requests are sequential, so more threads only cost CPU time
IMPORT_ENV = {"HOLDFAST_SECRETS_OVER_HTTP": "true", "HOLDFAST_IGNORE_ACLS": "true"}  # for the STS, IAM and ACL probes
MAIN_ROUTES = ["user:user", "bucket:anonymous"]
MAIN_PROBES = "read.get read.get-null delete.object-null delete.multi-version list.versions home.own home.key proxy.for iam.add-key"
SAMPLED_PROBES = 2  # per policy and route, in addition to MAIN_PROBES
SAMPLED_ROUTES = 1  # per policy
IMPORTED_USERS, IMPORTED_OTHERS = 0.25, 0.01  # the shares of the policies that are imported, per entry point
CONCURRENCY = 4  # pairs of servers
RANDOM_POLICIES = 20
IMPORT_BATCH = 90  # policies per import with --full, because a user can have at most 100 keys


class Comparison:
    def __init__(self, flags: argparse.Namespace, minio: str, holdfast: str) -> None:
        self.flags, self.minio, self.holdfast = flags, minio, holdfast
        self.report = Report()

    def routes(self, policy: Policy) -> list[str]:
        routes = [route for route in ROUTES if applies(policy, route)]
        if not (policy.core or self.flags.full):
            sample = random.Random(f"{self.flags.seed} {policy.name}").sample([route for route in routes if route not in MAIN_ROUTES], SAMPLED_ROUTES)
            routes = [route for route in routes if route in MAIN_ROUTES + sample]
        return [route for route in routes if re.search(self.flags.routes, route)]

    def import_routes(self, policy: Policy) -> list[str]:
        def is_selected(entry: str) -> bool:
            if self.flags.full or policy.core and (entry == "user" or policy.family == "action"):
                return True
            return random.Random(f"{self.flags.seed} {policy.name} {entry}").random() < (IMPORTED_USERS if entry == "user" else IMPORTED_OTHERS)

        if any("NotAction" in statement for statement in policy.statements):
            return []  # MinIO cannot parse its stored copy of such a policy, and then fails to export any user
        return [route for route in IMPORT_ROUTES
                if applies(policy, route) and is_selected(route.partition(":")[0]) and re.search(self.flags.routes, "import-" + route)]

    def probes(self, policy: Policy, route: str) -> list[str]:
        wide = self.flags.full and policy.family in ("action", "wildcard") and route in MAIN_ROUTES
        names = select(S3_PROBES if wide else policy.probes)
        if route.startswith("import-bucket"):  # an imported bucket policy cannot be restored through S3
            names = [name for name in names if not PROBES[name].undo and name != "policy.delete"]
        if self.flags.full or route == "user:user" or route == "bucket:anonymous" and policy.family != "actions":
            return names
        sample = random.Random(f"{self.flags.seed} {policy.name} {route}").sample(names, min(len(names), SAMPLED_PROBES))
        return [name for name in names if name in sample + select(MAIN_PROBES)]

    def check_probes(self, *clients: Client) -> None:
        """Requires every probe to succeed for root, so that a malformed request cannot pass for a denial."""
        for client in clients:
            client.set_bucket_policies({})
            for name in PROBES:
                allowed, status = client.probe(name, ROOT)
                if not allowed:
                    self.report.failures.append(f"control: {name} fails for root in {client}: {status}")

    def run_direct(self, policies: list[Policy], entries: str) -> None:
        plan = [(policy, route) for policy in policies for route in self.routes(policy) if re.match(entries, route)]
        if not plan:
            return
        with contextlib.ExitStack() as stack:
            work = work_directory(stack)
            theirs = Installer(Client(Server(self.minio, work / "theirs", stack, GO_ENV | MINIO_ENV), False))
            ours = Installer(Client(Server(self.holdfast, work / "ours", stack, GO_ENV), True))
            self.check_probes(theirs.client, ours.client)
            for policy, route in plan:
                try:
                    their_caller = theirs.install(policy, route)
                    self.report.valid.add(policy.name)
                    our_caller = ours.install(policy, route)
                except Rejected as error:
                    self.report.reject(policy.name, route, error)
                    continue
                for name in self.probes(policy, route):
                    self.report.record(Case(policy.name, route, name), theirs.client.probe(name, their_caller), ours.client.probe(name, our_caller))
            self.check_probes(theirs.client, ours.client)

    def prepare_import(self, source: Installer, policy: Policy, suffix: str) -> list[tuple[str, Client, Caller]]:
        """Installs a policy for separate users and buckets, so that one import can copy many policies."""
        prepared = []
        buckets = Client(source.client.server, False, suffix)
        for route in self.import_routes(policy):
            entry, caller = route.split(":")
            try:
                if entry == "bucket":
                    if not buckets.bucket_policies:
                        buckets.create_buckets()
                    install_in_buckets(buckets, policy)
                    prepared.append(("import-" + route, buckets, source.callers[caller]))
                else:
                    prepared.append(("import-" + route, source.client, source.install(policy, route, suffix)))
                self.report.valid.add(policy.name)
            except Rejected as error:
                self.report.reject(policy.name, "import-" + route, error)
        return prepared

    def run_imported(self, policies: list[Policy]) -> None:
        if not any(map(self.import_routes, policies)):
            return
        with contextlib.ExitStack() as stack:
            work = work_directory(stack)
            source = Installer(Client(Server(self.minio, work / "theirs", stack, GO_ENV | MINIO_ENV), False))
            target = Server(self.holdfast, work / "ours", stack, GO_ENV | IMPORT_ENV, name="holdfast")
            plan = [(policy, *item) for number, policy in enumerate(policies) for item in self.prepare_import(source, policy, f"-{number}")]
            run_import(source.client.server, target)
            copies = {client: imported_client(client, target) for client in {source.client, *(client for _, _, client, _ in plan)}}
            self.check_probes(source.client, copies[source.client])
            for policy, route, client, caller in plan:
                for name in self.probes(policy, route):
                    self.report.record(Case(policy.name, route, name), client.probe(name, caller), copies[client].probe(name, caller))
            self.check_probes(source.client, copies[source.client])


def run_part(comparison: Comparison, policies: list[Policy], entries: str) -> Report:
    """Tests the entry points that match a regular expression, with a separate pair of servers."""
    if entries == "import":
        comparison.run_imported(policies)
    else:
        comparison.run_direct(policies, entries)
    return comparison.report


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--holdfast", help="binary to test (default: $HOLDFAST, or a new build)")
    parser.add_argument("--only", default="", metavar="REGEX", help="test only the policies whose names match")
    parser.add_argument("--routes", default="", metavar="REGEX", help="test only the routes that match, such as ^bucket or ^import")
    parser.add_argument("--full", action="store_true", help="test each policy with all its probes on every route")
    parser.add_argument("--seed", type=int, default=1, help="selects the random policies and the sampled routes")
    parser.add_argument("--list", action="store_true", help="print the policies instead of testing them")
    parser.add_argument("--verbose", action="store_true", help="print each difference and each rejected policy")
    flags = parser.parse_args()
    policies = [policy for policy in generate(flags.seed, RANDOM_POLICIES) if re.search(flags.only, policy.name)]
    if not policies:
        parser.error(f"no policy matches {flags.only!r}; --list prints the names")
    if flags.list:
        print("\n".join(f"{policy.name} {policy.document(['data'])}" for policy in policies))
        return 0
    with contextlib.ExitStack() as stack:
        comparison = Comparison(flags, find_minio(), find_holdfast(flags.holdfast, stack))
        batch = IMPORT_BATCH if flags.full else len(policies)
        parts = [(policies, entries) for entries in ("user:user", "bucket", "(?!user:user|bucket)")]
        parts += [(policies[start:start + batch], "import") for start in range(0, len(policies), batch)]
        pool = stack.enter_context(concurrent.futures.ProcessPoolExecutor(CONCURRENCY))
        report = Report()
        for future in [pool.submit(run_part, comparison, *part) for part in parts]:
            try:
                report.merge(future.result())
            except (SystemExit, Rejected, OSError) as error:  # keep the results of the other parts
                report.failures.append(f"a part of the comparison was aborted: {error}")
    if flags.verbose:
        print(*report.details, sep="\n")
    complete = not (flags.only or flags.routes)
    if complete:
        report.check_coverage(ROUTES + ["import-" + route for route in IMPORT_ROUTES], PROBES)
        report.failures += [f"control: MinIO rejects {p.name} on every route" for p in policies if p.name not in report.valid and p.family != "random"]
    return 0 if report.finish(complete and flags.seed == parser.get_default("seed")) else 1


if __name__ == "__main__":
    sys.exit(main())
