"""Compares the outcomes of a run with the list of expected failures."""


def parse_expected(text: str) -> dict[str, str]:
    """Returns the expected outcome of each test in expected.txt."""
    expected: dict[str, str] = {}
    outcome = ""
    for number, line in enumerate(text.splitlines(), 1):
        kind, _, reason = line.partition(": ")
        if not line or line.startswith("#"):
            outcome = ""
        elif kind in ("failed", "skipped") and reason.strip():
            outcome = kind
        elif outcome and line.startswith("  test_") and line.strip() not in expected:
            expected[line.strip()] = outcome
        else:
            raise SystemExit(f"expected.txt:{number}: each test must be listed once, below its outcome and reason: {line!r}")
    return expected


def compare(outcomes: dict[str, str], expected: dict[str, str], total: int | None) -> list[str]:
    """Describes the unexpected results. total is the number of tests, or None for a partial run."""
    if not set(outcomes.values()) - {"skipped"}:
        return ["no test ran"]
    problems = [f"{name} {got} unexpectedly" for name, got in outcomes.items() if got != expected.get(name, "passed")]
    if total is not None:
        problems += [f"{name} is listed, but did not run" for name in expected if name not in outcomes]
        if len(outcomes) != total:
            problems.append(f"{len(outcomes)} tests ran instead of {total}")
    return problems
