"""Collects the results of policies.py, and groups the differences by their likely cause."""

import collections
import html
import re
from collections.abc import Iterable
from typing import NamedTuple

from exceptions import EXCEPTIONS, REJECTED, Accepted

MAX_NAMES = 8  # per list; --verbose prints each difference


class Case(NamedTuple):
    policy: str
    route: str
    probe: str


def abbreviate(names: Iterable[str]) -> str:
    unique = list(dict.fromkeys(names))
    return " ".join(unique[:MAX_NAMES]) + (f" (+{len(unique) - MAX_NAMES})" if len(unique) > MAX_NAMES else "")


def shape(case: Case) -> str:
    """Returns the policy's name without its effect and its condition's value."""
    return re.sub(r"=.*|/(allow|deny)[^/]*$", "", case.policy)


def print_groups(label: str, cases: list[Case], by_family: bool) -> None:
    """Prints one entry for each group of policy shapes that differ in the same probes."""
    causes = collections.defaultdict(list)
    general = {(case.route, case.probe) for case in cases if case.policy == "action/*/allow"}
    for case in cases:
        if re.search("bucket:(?!anonymous)", case.route):
            cause = "bucket policies for signed callers"
        elif (case.route, case.probe) in general:
            cause = "even with s3:*"
        else:
            cause = case.policy.partition("/")[0] if by_family else shape(case)
        causes[cause].append(case)
    groups = collections.defaultdict(list)
    for cause, members in causes.items():
        groups[cause.partition("/")[0], frozenset(case.probe for case in members)].extend(members)
    for (family, _), members in groups.items():
        policies, routes, probes = zip(*members)
        print(f"{label} {family} ({len(members)}): {abbreviate(name.removeprefix(family + '/') for name in policies)}")
        print(f"    requests: {abbreviate(probes)}\n    routes:   {abbreviate(routes)}")


class Report:
    def __init__(self) -> None:
        self.details: list[str] = []  # one line per difference and per rejected policy
        self.results: dict[Case, tuple[bool, bool]] = {}  # whether MinIO and Holdfast allowed the request
        self.rejected: dict[str, list[str]] = collections.defaultdict(list)  # policies by error message
        self.valid: set[str] = set()  # policies that MinIO accepted
        self.failures: list[str] = []

    def merge(self, other: "Report") -> None:
        self.results |= other.results
        self.valid |= other.valid
        self.failures += other.failures
        self.details += other.details
        for message, names in other.rejected.items():
            self.rejected[message] += names

    def record(self, case: Case, minio: tuple[bool, str], holdfast: tuple[bool, str]) -> None:
        self.results[case] = minio[0], holdfast[0]
        if minio[0] != holdfast[0]:
            self.details.append(f"{'more' if holdfast[0] else 'less'} {' '.join(case)} MinIO: {minio[1]}, Holdfast: {holdfast[1]}")

    def reject(self, policy: str, route: str, error: Exception) -> None:
        message = html.unescape(str(error)).replace('\\"', '"')
        self.rejected["MinIO" if message.startswith("MinIO") else re.sub(r'"[^"]*"|\b\d+\b', "_", message)[:160]].append(policy)
        self.details.append(f"rejected {policy} {route} {message}")

    def check_coverage(self, routes: list[str], probes: Iterable[str]) -> None:
        """Requires evidence that the results depend on the policies, for each route and probe."""
        outcomes = collections.defaultdict(set)
        for case, result in self.results.items():
            outcomes[case.route].add(result)
            outcomes[case.probe].add(result)
        for name in probes:
            if all(minio for minio, _ in outcomes[name]):
                self.failures.append(f"control: MinIO never denied {name}")
        for route in routes:
            if (True, True) not in outcomes[route] and not re.search(":idle|bucket:(bare|service|session)", route):
                self.failures.append(f"control: no request on {route} was allowed by both servers")
            if (False, False) not in outcomes[route] and not re.search("bucket:(root|full)", route):
                self.failures.append(f"control: no request on {route} was denied by both servers")
        allowed = [holdfast for minio, holdfast in self.results.values() if minio]
        if 2 * sum(allowed) < len(allowed):
            self.failures.append(f"control: Holdfast allowed only {sum(allowed)} of the {len(allowed)} requests that MinIO allowed")

    def finish(self, complete: bool) -> bool:
        """Prints the report, and returns whether the test passed. Only a complete run finds unused exceptions."""
        rejected = {name for message, names in self.rejected.items() if message != "MinIO" for name in names}
        self.failures += [f"Holdfast rejects {name}" for name in sorted(rejected) if not re.fullmatch("|".join(REJECTED), name)]
        less = [case for case, result in self.results.items() if result == (True, False)]
        more = []
        used: collections.Counter[Accepted] = collections.Counter()
        for case in (case for case, result in self.results.items() if result == (False, True)):
            if exception := next((e for e in EXCEPTIONS if all(map(re.fullmatch, e[:3], case))), None):
                used[exception] += 1
            else:
                more.append(case)
        for message, names in self.rejected.items():
            print(f"Rejected on some route by {message}\n    {abbreviate(names)}")
        print_groups("Holdfast allows less:", less, by_family=True)
        for exception in EXCEPTIONS:
            if used[exception]:
                print(f"Exception ({used[exception]}): {exception.reason}")
            elif complete:
                self.failures.append(f"exceptions.py lists a difference that no longer occurs: {exception.reason}")
        print_groups("FAIL Holdfast allows more:", more, by_family=False)
        if not self.results:
            self.failures.append("no request was compared")
        for failure in dict.fromkeys(self.failures):
            print("FAIL", failure)
        print(f"{len(self.valid)} policies, {len(self.results)} requests. Holdfast rejects {len(rejected)} policies, allows less in {len(less)} requests, "
              f"and more in {len(more)}, with {used.total()} further exceptions. {len(self.failures)} other failures.")
        return not more and not self.failures
