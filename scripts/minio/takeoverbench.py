#!/usr/bin/env python3
"""Measures the scan, the conversion and the purge of a takeover, from a warm cache.

A real MinIO writes a few keys, and the script copies their directories under other names. The keys
are not encrypted, because MinIO binds encrypted objects to their names. Run it on an idle machine."""

import argparse
import contextlib
import os
import pathlib
import re
import shutil
import sys
import tempfile
import threading
import time

import servers
from deployment import Deployment, Failure, enter_namespaces
from history import History, Name, read
from probes import VERSIONING
from takeover import failures, timestamp, unconverted

BUCKET = "measured"
# The sizes of each template's versions. Only the largest version has part files.
TEMPLATES = [(1000,)] * 60 + [(16_000,)] * 19 + [(4000,) * 4] * 5 + [(300_000,)]
VERSIONS_PER_COPY = sum(map(len, TEMPLATES))
PHASE_TIMEOUT = 7200  # seconds
SAMPLE_INTERVAL = 0.1  # seconds


class Meter:
    """Measures the CPU time and the peak anonymous memory of a process, phase by phase."""

    def __init__(self, pid: int, stack: contextlib.ExitStack) -> None:
        self.proc, self.done = pathlib.Path(f"/proc/{pid}"), threading.Event()
        self.started, self.cpu, self.peak = time.monotonic(), 0.0, 0
        thread = threading.Thread(target=self.sample_until_done)
        thread.start()
        stack.callback(thread.join)
        stack.callback(self.done.set)

    def sample(self) -> None:
        self.peak = max([self.peak, *map(int, re.findall(r"RssAnon:\s*(\d+)", (self.proc / "status").read_text()))])

    def sample_until_done(self) -> None:
        with contextlib.suppress(OSError):  # the main thread reports that the process has exited
            while not self.done.wait(SAMPLE_INTERVAL):
                self.sample()

    def report(self, phase: str, versions: int) -> None:
        self.sample()
        now, cpu = time.monotonic(), sum(map(int, (self.proc / "stat").read_text().rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")
        print(f"| {versions:,} | {phase} | {now - self.started:.1f} | {versions / (now - self.started):,.0f} | {cpu - self.cpu:.1f} | {self.peak >> 10} |", flush=True)
        self.started, self.cpu, self.peak = now, cpu, 0


def fill(server: Deployment, minio: str, copies: int, flat: bool) -> dict[Name, str]:
    """Writes the volume, and returns the digests of the last copy's versions."""
    def key(copy: int, template: object) -> str:
        return f"{copy}{'-' if flat else '/'}{template}"

    server.start(minio)
    history = History(server, 1)
    history.require("PUT", f"/{BUCKET}")
    history.require("PUT", f"/{BUCKET}?versioning", body=VERSIONING % "Enabled")
    names = [(template, history.put(Name(BUCKET, key(0, template)), size)) for template, sizes in enumerate(TEMPLATES) for size in sizes]
    server.stop()
    for drive in server.drives:
        for copy in range(1, copies):
            for template in range(len(TEMPLATES)):
                shutil.copytree(drive / BUCKET / key(0, template), drive / BUCKET / key(copy, template), copy_function=shutil.copyfile)
    os.sync()
    return {name._replace(key=key(copies - 1, template)): history.versions[name].digest for template, name in names}


def measure(options: argparse.Namespace, versions: int, stack: contextlib.ExitStack) -> None:
    def is_converted() -> bool:
        status = server.import_status()
        if failed := failures(status, "left"):
            raise Failure(f"the conversion failed for {failed}")
        return any("left" in state and not unconverted(state) for state in status["moved"])

    home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-takeover-", dir=options.dir))).resolve()
    server = Deployment(home, stack, (options.drives,), {})
    expected = fill(server, options.minio, versions // VERSIONS_PER_COPY, options.flat)
    server.launch(options.holdfast)
    meter = Meter(server.processes[0].pid, stack)
    server.wait_for("the server is ready", server.is_ready, PHASE_TIMEOUT, SAMPLE_INTERVAL)
    meter.report("start until ready", versions)
    scan = server.import_status()["moved"][0]["last"]
    if scan["seen"] != versions:
        raise Failure(f"the scan found {scan['seen']} of {versions} versions")
    seconds = timestamp(scan["ended"]) - timestamp(scan["began"])
    print(f"| {versions:,} | of which the scan | {seconds:.1f} | {versions / seconds:,.0f} | | |", flush=True)
    server.wait_for("the conversion ends", is_converted, PHASE_TIMEOUT, SAMPLE_INTERVAL)
    meter.report("conversion", versions)
    server.run_import("purge", "minio", "--yes", timeout=PHASE_TIMEOUT)
    meter.report("purge", versions)
    if any(path.startswith(BUCKET) for _, path in server.minio_files()):
        raise Failure("MinIO's files remain after the purge")
    if wrong := [name for name, digest in expected.items() if read(server, name.target(), {}) != digest]:
        raise Failure(f"cannot read {wrong[0]} after the purge")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("versions", nargs="*", type=int, default=[20_000, 200_000], help="numbers of versions (default: 20000 200000)")
    parser.add_argument("--drives", type=int, default=1, choices=(1, 4, 8), help="number of drives, in one erasure set")
    parser.add_argument("--flat", action="store_true", help="put all keys in one directory")
    parser.add_argument("--dir", help="directory for the drives (default: the temporary directory)")
    parser.add_argument("--holdfast", help="binary to measure (default: $HOLDFAST, or a new build)")
    options = parser.parse_args()
    if any(versions <= 0 or versions % VERSIONS_PER_COPY for versions in options.versions):
        parser.error(f"the numbers of versions must be positive multiples of {VERSIONS_PER_COPY}, got {options.versions}")
    with contextlib.ExitStack() as stack:
        options.holdfast = servers.find_holdfast(options.holdfast, stack)
        enter_namespaces(options.holdfast)
        options.minio = servers.find_minio(needs_mc=False)
        print("| versions | phase | seconds | versions per second | CPU seconds | peak anonymous MiB |\n|--:|---|--:|--:|--:|--:|", flush=True)
        for versions in options.versions:
            with contextlib.ExitStack() as resources:
                measure(options, versions, resources)


if __name__ == "__main__":
    try:
        main()
    except Failure as error:
        sys.exit(str(error))
