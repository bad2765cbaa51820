"""Runs Ceph's s3-tests against a fresh server, and compares the results with expected.txt.

The exit status is 1 if a result is unexpected, or if no test ran."""

import argparse
import configparser
import contextlib
import functools
import gc
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

import pytest

import results
from server import Holdfast

COMMIT = "8f0ae7b404a3a2fcf7038bf1e6bf29544fe9b6a3"  # the commit that expected.txt describes
SELECTED = 622  # the number of tests that FILES and EXCLUDED_MARKERS select at that commit
FILES = ("s3tests/functional/test_s3.py", "s3tests/functional/test_headers.py")
EXCLUDED_MARKERS = ("fails_on_aws", "lifecycle", "lifecycle_expiration", "lifecycle_transition",
                    "cloud_transition", "cloud_restore", "bucket_logging", "bucket_logging_cleanup")


class Recorder:
    """A pytest plugin that isolates the tests and records their outcomes."""

    def __init__(self) -> None:
        self.outcomes: dict[str, str] = {}

    def pytest_collection_finish(self) -> None:
        # Creating clients for the setup and cleanup of each test would take most of the time. The
        # tests have already imported the original functions, so they still get new clients.
        if suite := sys.modules.get("s3tests.functional"):
            for name in ("get_client", "get_alt_client", "get_tenant_client", "get_iam_client"):
                setattr(suite, name, functools.cache(getattr(suite, name)))
        gc.freeze()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        # This selects a new bucket prefix. Otherwise a bucket that one test cannot delete would
        # fail the setup of all later tests.
        sys.modules["s3tests.functional"].configure()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Counts a test as passed only if its setup and cleanup also passed."""
        name = report.nodeid.partition("::")[2]
        if report.when == "call" or not report.passed:
            self.outcomes[name] = report.outcome


def admin(holdfast: Holdfast, *args: str) -> Any:
    """Runs an admin command, and returns its JSON output."""
    s = holdfast.server
    command = [holdfast.binary, "admin", *args, "--json", "--endpoint", s.url, "--ca", s.ca]
    env = {"HOLDFAST_ROOT_USER": s.access, "HOLDFAST_ROOT_PASSWORD": s.secret}
    return json.loads(subprocess.run(command, env=env, stdout=subprocess.PIPE, check=True).stdout)


def provision(holdfast: Holdfast) -> configparser.RawConfigParser:
    """Creates the accounts and master keys that the suite needs, and returns its configuration."""
    s = holdfast.server
    host, port = s.host.split(":")
    config = configparser.RawConfigParser({"host": host, "port": port, "is_secure": "true", "ssl_verify": "false"})
    main = admin(holdfast, "account", "list")["accounts"][0] | {"email": "", "access_key": s.access, "secret_key": s.secret}
    alt, tenant = (admin(holdfast, "account", "create", name, "--email", f"{name}@example.com") for name in ("alt", "tenant"))
    sections = {"s3 main": main, "s3 alt": alt, "s3 tenant": tenant, "iam": main, "iam root": main, "iam alt root": alt}
    for section, account in sections.items():
        config[section] = {field: account[field] for field in ("access_key", "secret_key", "email")}
        config[section].update(display_name=account["name"], user_id=account["canonical_id"])
    config["s3 tenant"]["tenant"] = tenant["name"]
    config["s3 main"]["api_name"] = "us-east-1"
    for setting, name in (("kms_keyid", "testkey-1"), ("kms_keyid2", "testkey-2")):
        admin(holdfast, "master-key", "create", name)
        config["s3 main"][setting] = f"arn:aws:kms:us-east-1:{main['id']}:key/{name}"
    return config


def run_tests(holdfast: Holdfast, checkout: pathlib.Path, only: str) -> dict[str, str]:
    """Runs the selected tests, and returns the outcome of each."""
    config = holdfast.dir / "s3tests.conf"
    with config.open("w") as file:
        provision(holdfast).write(file)
    # The caller's AWS settings and proxies must not affect the clients.
    os.environ.clear()
    os.environ.update(S3TEST_CONF=str(config), HOME=str(holdfast.dir), REQUESTS_CA_BUNDLE=holdfast.server.ca,
                      SSL_CERT_FILE=holdfast.server.ca, AWS_DEFAULT_REGION="us-east-1", AWS_EC2_METADATA_DISABLED="true")
    recorder = Recorder()
    with contextlib.chdir(checkout):
        status = pytest.main([*FILES, "-m", f"not ({' or '.join(EXCLUDED_MARKERS)})", "-k", only, "-p", "no:cacheprovider",
                              "--quiet", "--disable-warnings", "--show-capture=no", "--tb=short" if only else "--tb=no"], [recorder])
    if status not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.NO_TESTS_COLLECTED):
        raise SystemExit(f"pytest did not finish (status {int(status)}); see its output above")
    return recorder.outcomes


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/s3tests/run", description=__doc__)
    parser.add_argument("checkout", type=pathlib.Path, help=f"checkout of https://github.com/ceph/s3-tests at commit {COMMIT}")
    parser.add_argument("--holdfast", type=os.path.abspath, help="binary to test (default: build it from source)")
    parser.add_argument("--only", default="", help="run only the tests that match this expression, as in pytest -k, and show why they fail")
    args = parser.parse_args()
    for file in FILES:
        if not (args.checkout / file).is_file():
            parser.error(f"{args.checkout / file} does not exist; clone https://github.com/ceph/s3-tests and check out {COMMIT}")
    expected = results.parse_expected(pathlib.Path(__file__).with_name("expected.txt").read_text())
    os.environ.update(HOLDFAST_DEFAULT_OBJECT_OWNERSHIP="ObjectWriter", HOLDFAST_POST_SIGNATURE_V2="true")
    with tempfile.TemporaryDirectory(prefix="s3tests-") as directory:
        holdfast = Holdfast(directory, args.holdfast)
        try:
            holdfast.start()
            outcomes = run_tests(holdfast, args.checkout, args.only)
        finally:
            stopped = holdfast.stop()
        problems = results.compare(outcomes, expected, None if args.only else SELECTED)
        if not stopped:
            problems.append(f"the server did not stop cleanly:\n{holdfast.tail()}")
    print(f"\n{list(outcomes.values()).count('passed')} of {len(outcomes)} tests passed.", *problems, sep="\n")
    print(f"FAIL: see scripts/s3tests/expected.txt, which describes commit {COMMIT}" if problems else "All results are as expected.")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
