"""Runs MinIO or Holdfast on the same drives, with the same command line and variables."""

import contextlib
import http.client
import json
import os
import pathlib
import signal
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import NamedTuple, TypeVar

import signing
from client import ANONYMOUS, ROOT, Caller
from probes import ADMIN
from servers import PASSWORD, TIMEOUT, USER, Response, exchange, reserve_port

T = TypeVar("T")
POLL_INTERVAL = 0.02  # seconds; short enough to observe each phase of a small takeover
CONNECTION_ERRORS = (OSError, http.client.HTTPException)
# In a container, MinIO rejects drive URLs with 127.0.0.1. A cluster therefore uses this address, which
# belongs to the loopback interface of the private network namespace.
CLUSTER_ADDRESS = "192.0.2.1"


class Failure(Exception):
    """A server behaved incorrectly."""


class Exited(Failure):
    """A server has exited."""


class Reply(NamedTuple):
    status: int
    headers: dict[str, str]  # with the names in lower case
    body: bytes


def run(*command: object) -> None:
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=TIMEOUT)
    if result.returncode:
        raise Failure(f"{command[0]} failed: {result.stderr}")


def enter_namespaces(holdfast: str) -> bool:
    """Restarts the script with private mounts, ports and processes, and reports whether it has them.

    They prevent leaks after an interruption, and conflicts on the ports that a cluster derives."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # runs the cleanups
    if os.environ.get("TAKEOVER_ISOLATED") and os.getpid() == 1:
        run("ip", "link", "set", "lo", "up")
        run("ip", "address", "add", CLUSTER_ADDRESS, "dev", "lo")
        pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("40000 60999")  # above the gossip ports
        return True
    unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    try:
        run(*unshare, "ip", "link")
    except (OSError, Failure):
        return False
    sys.exit(subprocess.Popen([*unshare, sys.executable, *sys.argv], env={**os.environ, "TAKEOVER_ISOLATED": "1", "HOLDFAST": holdfast}).wait())


class Deployment:
    """One server with pools of drives, or a cluster with one drive per node. It is safe to send requests concurrently."""

    def __init__(self, home: pathlib.Path, stack: contextlib.ExitStack, pools: tuple[int, ...], env: dict[str, str], distributed: bool = False) -> None:
        self.home, self.certs = home, home / "certs"
        self.drives = [home / f"pool{pool}/d{n + 1}" for pool, size in enumerate(pools) for n in range(size)]
        for directory in self.certs, *self.drives:
            directory.mkdir(parents=True)
        address, self.hosts = CLUSTER_ADDRESS if distributed else "127.0.0.1", []
        for _ in range(len(self.drives) if distributed else 1):
            port, reservation = reserve_port()
            stack.enter_context(reservation)
            self.hosts.append(f"{address}:{port}")
        self.host = self.hosts[0]
        self.volumes = [f"{home}/pool{pool}/d" + (f"{{1...{size}}}" if size > 1 else "1") for pool, size in enumerate(pools)]
        # MINIO_CI_CD allows drives on the system disk.
        self.env = {"HOME": str(home), "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1", **env}
        if distributed:
            self.volumes = [f"https://{host}{drive}" for host, drive in zip(self.hosts, self.drives)]
            self.env["HOLDFAST_CLUSTER_SECRET"] = signing.encode(os.urandom(32))
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
            "-addext", f"subjectAltName=IP:{address}", "-out", self.certs / "public.crt", "-keyout", self.certs / "private.key")
        self.tls = ssl.create_default_context(cafile=self.certs / "public.crt")
        self.connections = threading.local()
        self.processes: list[subprocess.Popen[bytes]] = []
        stack.callback(self.kill)

    def launch(self, program: str, volumes: list[str] | None = None) -> None:
        """Starts the program on all nodes under the name minio, and does not wait for it."""
        self.program = program
        for node, host in enumerate(self.hosts):
            with open(self.home / f"node{node}.log", "ab") as log:
                log.write(f"--- starting {program}\n".encode())
                log.flush()
                self.processes.append(subprocess.Popen(["minio", "server", *(volumes or self.volumes), "--address", host, "--certs-dir", self.certs],
                                                       executable=program, env=self.env, cwd=self.home, stdout=log, stderr=log))

    def start(self, program: str, volumes: list[str] | None = None) -> None:
        self.launch(program, volumes)
        self.wait_for("the server is ready", self.is_ready)

    def stop(self) -> None:
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            process.wait(TIMEOUT)
        self.kill()

    def kill(self) -> None:
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()
        self.processes, self.connections = [], threading.local()

    def log(self, node: int = 0) -> str:
        """Returns the output of a node since its last start."""
        return (self.home / f"node{node}.log").read_text(errors="replace").rpartition("--- starting ")[2]

    def wait_for(self, description: str, condition: Callable[[], T], timeout: float = TIMEOUT, interval: float = POLL_INTERVAL) -> T:
        deadline = time.monotonic() + timeout
        while True:
            with contextlib.suppress(*CONNECTION_ERRORS):
                if result := condition():
                    return result
            for node, process in enumerate(self.processes):
                if process.poll() is not None:
                    raise Exited(f"node {node} exited while waiting until {description}:\n{self.log(node)[-2000:]}")
            if time.monotonic() > deadline:
                raise Failure(f"timed out waiting until {description}:\n{self.log()[-2000:]}")
            time.sleep(interval)

    def is_ready(self) -> bool:
        checks = ("/minio/health/ready", ANONYMOUS), ("/minio/health/cluster", ANONYMOUS), ("/", ROOT), (ADMIN + "groups", ROOT)
        return all(self.call("GET", target, caller=caller, node=node).status == 200 for node in range(len(self.hosts)) for target, caller in checks)

    def call(self, method: str, target: str, headers: dict[str, str] | None = None, body: bytes = b"", caller: Caller = ROOT, node: int = 0) -> Reply:
        request = signing.Request(method, target, {"host": self.hosts[node % len(self.hosts)], **(headers or {})}, body)
        if caller.key:
            request.sign("v4", "us-east-1", *caller.key)
        return self.exchange(request)

    def exchange(self, request: signing.Request) -> Reply:
        host, connections = request.headers["host"], vars(self.connections)
        if host not in connections:
            connections[host] = http.client.HTTPSConnection(host, timeout=TIMEOUT, context=self.tls)
        response, body = exchange(connections[host], request)
        return Reply(response.status, {name.lower(): value for name, value in response.getheaders()}, body)

    def send(self, request: signing.Request) -> Response:
        """Sends a request for a client.Client."""
        reply = self.exchange(request)
        return Response(reply.status, "", reply.body.decode(errors="replace"))

    def import_status(self) -> dict:
        """Returns the status of the only import, which is empty until the import exists."""
        reply = self.call("GET", "/-/admin/v1/imports")
        status = (reply.status == 200 and json.loads(reply.body) or [{}])[0]
        return {**status, "moved": status.get("moved") or []}

    def spawn_import(self, *arguments: object) -> "subprocess.Popen[str]":
        """Starts a subcommand of `holdfast admin import`."""
        env = {"HOME": str(self.home), "HOLDFAST_ENDPOINT": f"https://{self.host}", "HOLDFAST_CA": str(self.certs / "public.crt"),
               "HOLDFAST_ROOT_USER": USER, "HOLDFAST_ROOT_PASSWORD": PASSWORD, "HOLDFAST_INTERVAL": "200ms"}
        return subprocess.Popen([self.program, "admin", "import", *map(str, arguments)], env=env, text=True,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def run_import(self, *arguments: object, allowed: tuple[int, ...] = (0,), timeout: float = TIMEOUT) -> tuple[int, str]:
        """Runs a subcommand of `holdfast admin import`, and returns its exit status and output."""
        process = self.spawn_import(*arguments)
        try:
            output = process.communicate(timeout=timeout)[0]
        except subprocess.TimeoutExpired:
            process.kill()
            output = process.communicate()[0]
        if process.returncode not in allowed:
            raise Failure(f"import {arguments[0]} exited with status {process.returncode}:\n{output[-2000:]}")
        return process.returncode, output

    def minio_files(self) -> list[tuple[pathlib.Path, str]]:
        """Returns the drive and relative path of each file outside Holdfast's directories."""
        files = []
        for drive in self.drives:
            for directory, children, names in os.walk(drive):
                if relative := directory[len(str(drive)) + 1:]:
                    files += [(drive, f"{relative}/{name}") for name in names]
                elif ".holdfast" in children:
                    children.remove(".holdfast")
        return files
