#!/usr/bin/env python3
"""Fills a real MinIO with a random history, and checks that Holdfast takes over its drives.

All facts are compared after the scan, after changes by clients, after the conversion and after the
purge. The servers are killed during the scan, the conversion and the purge. The seed determines the
history, but not the exact moments of the kills."""

import argparse
import collections
import contextlib
import dataclasses
import datetime
import json
import os
import pathlib
import random
import shutil
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator

import facts
import servers
from client import ANONYMOUS, Rejected
from deployment import CONNECTION_ERRORS, POLL_INTERVAL, Deployment, Exited, Failure, enter_namespaces, run
from history import BULK, LOCKED, MASTER_KEY, MIB, ORIGIN, SUSPENDED, UNREAD, History, digest, read
from probes import ADMIN

BULK_COUNTS = (200, 800, 3200)  # if a phase ends before its kill, the test is repeated with more objects
SMALL_DRIVE, FULL_FRACTION = 2048 * MIB, 0.8  # too full for a metadata backup
MIN_FREE = 64 * MIB  # a drive with less free space counts as filled


@dataclasses.dataclass(frozen=True)
class Layout:
    pools: tuple[int, ...] = (4,)  # the number of drives in each pool
    master_key: bool = True
    kept: bool = True  # the history includes keys that a purge must keep
    rollback: bool = False  # MinIO runs again before the purge, which would repair damaged drives
    stale: bool = False
    missing: bool = False
    full: bool = False
    distributed: bool = False
    mounted: bool = False  # another server imports from read-only mounts


LAYOUTS = {
    "single": Layout(pools=(1,), master_key=False, rollback=True),
    "stale": Layout(stale=True, kept=False),
    "degraded": Layout(stale=True, missing=True),
    "pools": Layout(pools=(4, 8), rollback=True),
    "full": Layout(full=True),
    "nodes": Layout(distributed=True, rollback=True),
    "mount": Layout(mounted=True, kept=False),
}


class MissedKill(Failure):
    """A phase ended before the kill that should have interrupted it."""


def timestamp(text: str) -> float:
    return datetime.datetime.fromisoformat(text).timestamp()


def failures(status: dict, *phases: str) -> dict[tuple[str, str], str]:
    """Returns the reasons that an import status reports, by bucket and key."""
    return {(state["bucket"], failure["key"]): failure["reason"] for state in status["moved"] for phase in phases for failure in state.get(phase, {}).get("failures", [])}


def unconverted(state: dict) -> int:
    return state["left"]["versions"] + state["left"]["customer"]


class Takeover:
    def __init__(self, options: argparse.Namespace, layout: Layout, home: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.options, self.layout, self.stack, self.started = options, layout, stack, time.monotonic()
        env = {"MINIO_KMS_SECRET_KEY": MASTER_KEY} if layout.master_key else {}
        if len(layout.pools) > 1:
            env["MINIO_ERASURE_SET_DRIVE_COUNT"] = "4"
        self.server = Deployment(home, stack, layout.pools, env, layout.distributed)
        self.history = History(self.server, options.seed, reduced_redundancy=not layout.missing)
        self.random = random.Random(options.seed)
        self.may_keep: set[tuple[str, str]] = set()

    def report(self, text: str) -> None:
        print(f"  {time.monotonic() - self.started:5.1f} s  {text}", flush=True)

    def mount(self, source: pathlib.Path, target: pathlib.Path, options: str) -> None:
        run("mount", "-o", options, source, target)
        self.stack.callback(run, "umount", "--lazy", target)

    def create_small_drives(self) -> None:
        images = pathlib.Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-images-")))
        for drive in self.server.drives:
            run("mkfs.ext4", "-q", "-m", "0", images / drive.name, f"{SMALL_DRIVE // MIB}M")
            self.mount(images / drive.name, drive, "loop")

    def fill_drives(self) -> None:
        """Stores more data than will be free, and occupies the rest with a file that needs no I/O."""
        self.history.write_bulk(SMALL_DRIVE // 2 // (8 * MIB), 8 * MIB)
        for drive in self.server.drives:
            usage = shutil.disk_usage(drive)
            run("fallocate", "--length", int(usage.free - (1 - FULL_FRACTION) * usage.total), drive / ".filler")

    def start_minio(self, volumes: list[str] | None = None) -> None:
        """Also waits until each node writes to all drives. MinIO is ready before it has connected to them."""
        server = self.server

        def is_connected(node: int) -> bool:
            key = f"connected/{time.monotonic_ns()}"
            server.call("PUT", "/connected")
            server.call("PUT", f"/{key}", node=node)
            return all((drive / key / "xl.meta").exists() for drive in server.drives)

        server.start(self.options.minio, volumes)
        if self.layout.distributed:
            server.wait_for("MinIO's nodes are connected", lambda: all(map(is_connected, range(len(server.hosts)))), interval=1)
            self.history.require("DELETE", "/connected", {"x-minio-force-delete": "true"})

    def write_history(self, bulk: int) -> None:
        server, history, layout, steps = self.server, self.history, self.layout, self.options.operations
        if layout.full:
            self.create_small_drives()
        self.start_minio(None if layout.distributed else server.volumes[:1])
        history.create_buckets()
        history.create_users()
        history.change_settings()
        history.write_customer_objects(layout.kept)
        history.write_bulk(bulk, 20_000)
        history.advance(steps * 2 // 3)
        server.stop()
        self.stale, missing = self.random.sample(server.drives, 2) if layout.stale else (None, None)
        if layout.stale:
            shutil.copytree(self.stale, server.home / "stale")
        self.start_minio()  # adds the other pools, and applies the stored configuration
        for drive in server.drives:  # MinIO does not create the existing buckets in a new pool in time
            for bucket in *history.buckets, *BULK, UNREAD, "empty", "dropped":
                (drive / bucket).mkdir(exist_ok=True)
        history.changed.clear()
        history.advance(steps // 3)
        history.change_settings()
        history.revoke()
        if layout.full:
            self.fill_drives()
        self.want = self.original = facts.record(history, True)
        history.unreadable |= {fact[0] for fact, value in facts.written(history).items() if self.want.get(fact) != value}
        history.unlistable |= facts.misreported_keys(history, self.want)
        self.report(f"MinIO stored {len(history.versions)} versions: {dict(history.operations)}")
        for name in history.unreadable:
            self.report(f"MinIO cannot read {name}")
        if len(history.unreadable) > 3 + steps // 10:
            raise Failure("MinIO cannot read too many of its versions")
        server.stop()
        # A compressed SSE-C version is converted only if a client reads it while there is free space, or after a purge.
        self.needs_key = {name for name, content in history.versions.items() if content and content.customer and name.key.endswith(".log")}
        self.may_keep = {name[:2] for name in history.unreadable} | {name[:2] for name in self.needs_key if layout.full or name.bucket == UNREAD}
        if layout.stale and not self.options.control:  # MinIO can return tags from a stale drive
            shutil.rmtree(self.stale)
            (server.home / "stale").rename(self.stale)
        if layout.missing:
            shutil.rmtree(missing)
            missing.mkdir()
        if layout.stale:  # a purge keeps encrypted versions that have no spare shard
            self.may_keep |= {name[:2] for name in history.changed if layout.missing or self.want.get((name, "x-amz-storage-class"))}
        self.files, self.minio_versions = self.hash_files(), dict(history.versions)
        history.admin.is_holdfast = not self.options.control

    def hash_files(self) -> dict[tuple[pathlib.Path, str], str]:
        return {(drive, path): digest((drive / path).read_bytes()) for drive, path in self.server.minio_files()}

    def check_files_unchanged(self) -> None:
        if changed := sorted({drive / path for (drive, path), _ in self.files.items() ^ self.hash_files().items()}):
            raise Failure(f"{len(changed)} of MinIO's files were changed, added or removed, such as {changed[0]}")
        self.report(f"MinIO's {len(self.files)} files are unchanged")

    def compare(self, moment: str, with_unread: bool = False) -> None:
        history = self.history
        self.report(f"{moment}: {facts.compare(history, self.want, facts.record(history, with_unread), with_unread)} facts are equal")
        for name in history.unreadable:
            if history.versions[name] and history.versions[name].customer and isinstance(read(history.server, name.target(), {}), str):
                raise Failure(f"{name} is served without its key")

    @contextlib.contextmanager
    def polling(self) -> Iterator[None]:
        """Checks in the background that existing objects are never missing or denied, and that no drive fills up."""
        history, done, errors = self.history, threading.Event(), []
        statuses: collections.Counter[int] = collections.Counter()
        owner = next(caller for caller in history.callers if caller.user == "owner")
        probes = [(name, content.digest) for name, content in history.versions.items() if content and not content.customer and name.bucket in BULK and name.key.startswith("20000/")]
        public = next((name._replace(version=""), content.digest) for name, content in history.versions.items() if name.key == "probe" and name.bucket in history.admin.bucket_policies)

        def poll() -> None:
            while not done.wait(POLL_INTERVAL) and not errors:
                (name, want), caller = random.choice([(random.choice(probes), owner), (public, ANONYMOUS)])
                with contextlib.suppress(*CONNECTION_ERRORS):
                    reply = self.server.call("GET", name.target(), caller=caller, node=statuses.total())
                    statuses[reply.status] += 1
                    if reply.status != 503 and digest(reply.body) != want:
                        errors.append(f"reading {name} as {caller.user} returned {reply.status}: {reply.body[:300]!r}")
                errors.extend(f"{drive} is full" for drive in self.server.drives if shutil.disk_usage(drive).free < MIN_FREE)

        thread = threading.Thread(target=poll)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
            if errors:
                raise Failure(errors[0])
        self.report(f"statuses of concurrent reads: {dict(statuses)}")

    def wait_for_status(self, description: str, condition: Callable[[dict], object]) -> dict:
        def check() -> dict | None:
            status = self.history.server.import_status()
            if unexpected := {key: reason for key, reason in failures(status, "now", "last", "left").items() if key not in self.may_keep}:
                raise Failure(f"the import failed for {unexpected}")
            return status if status["moved"] and condition(status) else None

        return self.history.server.wait_for(description, check)

    def crash(self) -> float:
        """Kills and restarts all nodes, and returns a time at which none was running."""
        self.server.kill()
        killed = time.time()
        self.server.launch(self.options.holdfast)
        return killed

    def scan(self) -> None:
        def scanned(status: dict) -> int:
            return sum(state.get("last", state["now"])["seen"] for state in status["moved"])

        def ended(status: dict) -> bool:
            return status["state"] == "switched" or status["takeover"].get("needs_force")

        self.server.launch(self.options.holdfast)
        goal = self.random.randint(1, len(self.history.versions) // 3)
        before = self.wait_for_status("the scan has progressed", lambda status: scanned(status) >= goal)
        killed = self.crash()
        status = self.wait_for_status("the scan ends", ended)
        if ended(before) or not any(timestamp(state["last"]["ended"]) > killed and state["last"]["seen"] for state in status["moved"]):
            raise MissedKill("the scan ended before the kill")
        self.report(f"killed during the scan, after {scanned(before)} of {scanned(status)} versions")
        if status["state"] != "switched":
            if status["takeover"].get("lost") or not failures(status, "last"):
                raise Failure(f"the takeover requires --force: {status['takeover']['waiting']}")
            self.report(f"forcing the switch despite {failures(status, 'last')}")
            command = self.stack.enter_context(self.server.spawn_import("switch", "minio", "--force"))
            self.stack.callback(command.kill)

    def interrupt_conversion(self) -> None:
        def bulk_states(status: dict) -> list[dict]:
            return [state for state in status["moved"] if state["bucket"] in BULK and "left" in state]

        def recounted(status: dict) -> int:
            return sum(unconverted(state) for state in bulk_states(status) if timestamp(state["left"]["counted"]) > killed)

        self.wait_for_status("the conversion has progressed", lambda status: any(unconverted(state) < state["last"]["seen"] for state in bulk_states(status)))
        killed = self.crash()
        status = self.wait_for_status("the conversion resumes", lambda status: recounted(status) or [unconverted(state) for state in bulk_states(status)] == [0] * len(BULK))
        if not recounted(status):
            raise MissedKill("the conversion ended before the kill")
        self.report(f"killed during the conversion, with at least {recounted(status)} versions left")

    def wait_for_conversion(self) -> None:
        allowed = collections.Counter(name.bucket for name in self.history.unreadable | self.needs_key)
        self.wait_for_status("the conversion ends", lambda status: all("left" in state and unconverted(state) <= allowed[state["bucket"]] for state in status["moved"]))

    def change(self) -> None:
        """Continues the history. Changed versions must have the written content, and all others the same facts."""
        history = self.history
        history.changed.clear()
        for name, content in history.versions.items():
            if content and name.bucket == LOCKED and name not in history.unreadable and self.want[name, "x-amz-object-lock-mode"]:
                if history.server.call("DELETE", name.target()).status not in (400, 403):
                    raise Failure(f"the lock of {name} is not enforced")
        history.advance(self.options.operations // 3)
        history.require("DELETE", f"{ADMIN}remove-user?accessKey=user-3")
        changed = history.changed | {name._replace(version="") for name in history.changed}
        got = facts.record(history, False)
        self.want = {fact: value for fact, value in self.want.items() if fact[0] not in changed}
        self.want |= {fact: value for fact, value in got.items() if fact[0] in changed or fact == (SUSPENDED, "versioning")} | facts.written(history)
        self.want["user-3", "permissions"] = [403] * len(self.want["user-3", "permissions"])
        self.report(f"after changes to {len(history.changed)} versions: {facts.compare(history, self.want, got, False)} facts are equal")

    def roll_back(self) -> None:
        """Starts MinIO, which must serve its old content, and then returns to Holdfast."""
        server, history = self.server, self.history
        server.stop()
        self.start_minio()
        current, history.versions, history.admin.is_holdfast = history.versions, self.minio_versions, False
        self.report(f"back on MinIO: {facts.compare(history, self.original, facts.record(history, True), True)} facts are equal")
        history.versions, history.admin.is_holdfast = current, True
        server.stop()
        server.launch(self.options.holdfast)
        server.wait_for("Holdfast reports that MinIO has run", lambda: "--force" in server.log() or server.is_ready())
        if any(server.call("GET", "/", node=node).status != 503 for node in range(len(server.hosts))):
            raise Failure("Holdfast did not notice that MinIO has run")
        server.run_import("switch", "minio", "--force")
        server.wait_for("the server is ready", server.is_ready)
        self.files = self.hash_files()

    def purge(self) -> None:
        server = self.server
        records = sorted((path, drive) for drive, path in self.files if path.endswith("/xl.meta") and path.partition("/")[0] in BULK)
        path, drive = self.random.choice(records[:len(records) // 2])
        command = self.stack.enter_context(server.spawn_import("purge", "minio", "--yes"))
        self.stack.callback(command.kill)
        server.wait_for("the purge has progressed", lambda: not (drive / path).exists() or command.poll() is not None, interval=0.002)
        if (drive / path).exists():
            raise Failure(f"the purge kept {path}:\n{command.communicate()[0][-2000:]}")
        server.kill()
        command.kill()
        left = [drive / path for path, drive in records if (drive / path).exists()]
        if not left:
            raise MissedKill("the purge ended before the kill")
        self.report(f"killed during the purge, with {len(left)} of {len(records)} bulk records left")
        server.start(self.options.holdfast)
        server.wait_for("the purge resumes without a command", lambda: not all(path.exists() for path in left))
        self.check_kept(*server.run_import("purge", "minio", "--yes", allowed=(0, 1)))

    def check_kept(self, code: int, output: str) -> None:
        """Checks that the purge kept all files of the keys that it reports, and no others."""
        def owner(drive: pathlib.Path, path: str) -> tuple[str, str]:
            directory = path.rsplit("/", 1 if path.endswith("/xl.meta") else 2)[0]
            bucket, _, key = directory.replace("__XLDIR__", "/").partition("/")
            return bucket, key

        status = self.server.import_status()
        kept = failures(status, "purge")
        if unexpected := {key: reason for key, reason in kept.items() if key not in self.may_keep}:
            raise Failure(f"the purge kept {unexpected}")
        required = {name[:2] for name in self.history.unreadable if name.key == "mislabeled"}
        if code != int(bool(kept)) or required - kept.keys():
            raise Failure(f"the purge exited with status {code} and kept {kept}, and must keep {required}:\n{output[-2000:]}")
        want = {file: value for file, value in self.files.items() if owner(*file) in kept}
        got = {file: value for file, value in self.hash_files().items() if not file[1].startswith(".minio.sys/")}
        # The purge only counts the keys that MinIO had deleted on all but the stale drive.
        stale = {owner(*file) for file in got} - {owner(*file) for file in self.files if file[0] != self.stale} - kept.keys()
        if len(stale) == sum(state["purge"].get("stale", 0) for state in status["moved"]):
            got = {file: value for file, value in got.items() if owner(*file) not in stale}
        if want != got:
            raise Failure(f"the purge left {sorted(got.keys() - want.keys())[:8]}, and changed or deleted {sorted(want.items() - got.items())[:8]}")
        self.report(f"the purge kept only the {len(got)} files of {len(kept)} reported keys, and {len(stale)} stale keys")

    def check_minio_rejects(self) -> None:
        server = self.server
        server.stop()
        formats = {path: path.read_bytes() for drive in server.drives for path in drive.glob(".minio.sys/format.json")}
        server.launch(self.options.minio)
        with contextlib.suppress(Exited):
            server.wait_for("MinIO exits", server.is_ready)
            raise Failure("MinIO started on the purged drives")
        server.kill()
        if any(path.read_bytes() != content for path, content in formats.items()):
            raise Failure("MinIO reformatted the purged drives")
        self.report("MinIO rejects the drives")

    def import_mounts(self) -> None:
        other = Deployment(self.server.home / "other", self.stack, (1,), {"MINIO_API_CORS_ALLOW_ORIGIN": ORIGIN})
        mounts = [other.home / drive.name for drive in self.server.drives]
        for drive, target in zip(self.server.drives, mounts):
            target.mkdir()
            self.mount(drive, target, "bind,ro")
        credentials = other.home / "old.env"
        credentials.touch(0o600)
        credentials.write_text(f"MINIO_ROOT_USER={servers.USER}\nMINIO_KMS_SECRET_KEY={MASTER_KEY}\n")
        self.history.server = other
        other.start(self.options.holdfast)
        other.run_import("source", "add", "old", "--credentials-file", credentials, *(f"--drives={target}" for target in mounts))
        other.run_import("users", "old", "--root", servers.USER)
        other.run_import("start", "old")
        other.run_import("switch", "old", *["--force"] * bool(self.history.unreadable))
        self.compare("after the switch")
        self.change()
        self.wait_for_conversion()
        other.run_import("finish", "old", *["--abandon"] * bool(self.history.unreadable))
        self.check_files_unchanged()
        self.compare("without the source", with_unread=True)

    def take_over(self) -> None:
        server = self.server
        with self.polling():
            self.scan()
            if not self.layout.full:  # on full drives, the purge converts the data
                self.interrupt_conversion()
            server.wait_for("the server is ready", server.is_ready)
            self.compare("after the scan")
            self.change()
            if not self.layout.full:
                self.wait_for_conversion()
                self.compare("after the conversion")
        self.check_files_unchanged()
        if self.layout.rollback:
            self.roll_back()
        with self.polling():
            self.purge()
        self.check_minio_rejects()
        server.start(self.options.holdfast)
        self.compare("after the purge", with_unread=True)

    def check(self, bulk: int) -> None:
        self.write_history(bulk)
        if self.options.control:
            self.start_minio()
            with self.polling():
                self.compare("after a restart of MinIO", with_unread=True)
        elif self.layout.mounted:
            self.import_mounts()
        else:
            self.take_over()


def check_layout(options: argparse.Namespace, name: str) -> bool:
    for bulk in BULK_COUNTS:
        print(f"layout {name}, seed {options.seed}", flush=True)
        with contextlib.ExitStack() as stack:
            home = servers.work_directory(stack)
            test = Takeover(options, LAYOUTS[name], home, stack)
            try:
                test.check(bulk)
                return True
            except MissedKill as error:
                test.report(str(error))
            except (Failure, Rejected, *CONNECTION_ERRORS) as error:
                test.report(f"FAILED: {error}")
                if options.keep:
                    with contextlib.suppress(*CONNECTION_ERRORS):
                        (home / "status.json").write_text(json.dumps(test.history.server.import_status(), indent=1))
                    test.history.server.kill()
                    options.keep.mkdir(parents=True, exist_ok=True)
                    run("cp", "--archive", "--one-file-system", "--no-target-directory", home, options.keep / f"{name}-{options.seed}")
                break
    print(f"to repeat: PATH={os.path.dirname(options.minio)}:$PATH {sys.argv[0]} --seed {options.seed} --operations {options.operations} {name}", flush=True)
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("layouts", nargs="*", default=list(LAYOUTS), help=f"some of {', '.join(LAYOUTS)} (default: all)")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30), help="seed of the history (default: random)")
    parser.add_argument("--operations", type=int, default=300, help="number of random operations on MinIO")
    parser.add_argument("--holdfast", help="binary to test (default: $HOLDFAST, or a new build)")
    parser.add_argument("--control", action="store_true", help="compare MinIO with itself, to test this script")
    parser.add_argument("--keep", type=pathlib.Path, metavar="DIR", help="copy the drives, requests and logs of a failed run into this directory")
    options = parser.parse_args()
    if unknown := set(options.layouts) - LAYOUTS.keys():
        parser.error(f"unknown layouts: {', '.join(unknown)}")
    passed = True
    with contextlib.ExitStack() as stack:
        options.holdfast = servers.find_holdfast(options.holdfast, stack)
        isolated = enter_namespaces(options.holdfast)
        options.minio = servers.find_minio(needs_mc=False)
        for name in options.layouts:
            if isolated or not (LAYOUTS[name].full or LAYOUTS[name].mounted or LAYOUTS[name].distributed):
                passed &= check_layout(options, name)
            else:
                print(f"SKIPPED: layout {name}: only root can create the namespaces that it needs")
                passed &= os.environ.get("CI_MUST_RUN") != "1"
    sys.exit(not passed)


if __name__ == "__main__":
    main()
