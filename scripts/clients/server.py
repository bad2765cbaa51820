"""Starts and stops the Holdfast server under test."""

import os
import pathlib
import random
import secrets
import signal
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request

from case import Server

ROOT = pathlib.Path(__file__).resolve().parents[2]


def reserve_port():
    """Reserves a port, even across server restarts, and returns it with the socket that holds the
    reservation.

    The port is odd and outside the ephemeral range. Listening on the preceding even port acts as
    the lock, as in internal/testsupport/ports."""
    for lock in random.sample(range(10000, 16000, 2), 3000):
        held = socket.socket()
        try:
            held.bind(("127.0.0.1", lock))
            held.listen()
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", lock + 1))
            return lock + 1, held
        except OSError:
            held.close()
    raise SystemExit("no free port on 127.0.0.1")


def build(directory):
    path = pathlib.Path(directory, "holdfast")
    subprocess.run(["go", "build", "-o", path, "./cmd/holdfast"], cwd=ROOT, check=True)
    return path


class Holdfast:
    """Runs `holdfast dev` in a dedicated directory on a free loopback port."""

    def __init__(self, directory, binary=None):
        self.dir = pathlib.Path(directory)
        self.binary = binary or build(directory)
        self.data = self.dir / "data"
        self.log = self.dir / "holdfast.log"
        port, self.reserved = reserve_port()
        self.server = Server(f"https://127.0.0.1:{port}", str(self.data / "certs" / "ca.pem"),
                             "matrix", secrets.token_urlsafe(24), self.binary)
        self.process = None

    def start(self, seconds=60):
        env = {**os.environ, "HOLDFAST_ROOT_USER": self.server.access, "HOLDFAST_ROOT_PASSWORD": self.server.secret}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [self.binary, "dev", "--dir", self.data, "--address", self.server.host, "--log-level", "debug", "--log-format", "json"],
                env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        until = time.monotonic() + seconds
        while not self.ready():
            if self.process.poll() is not None:
                raise SystemExit(f"the server ended with status {self.process.returncode}:\n{self.tail()}")
            if time.monotonic() > until:
                self.process.kill()
                raise SystemExit(f"the server was not ready after {seconds} s:\n{self.tail()}")
            time.sleep(0.05)

    def ready(self):
        try:
            return self.server.fetch(self.server.url + "/-/ready")[0] == 200
        except (OSError, urllib.error.URLError, ssl.SSLError):
            return False

    def tail(self):
        """Returns the end of the log, without the banner lines that contain the example SSE-C
        key."""
        lines = self.log.read_text(errors="replace").splitlines(keepends=True)
        return "".join(line for line in lines if "--enc-c" not in line and "SSECustomerKey=" not in line)[-3000:]

    def metrics(self):
        status, body = self.server.fetch(self.server.url + "/-/metrics")
        if status != 200:
            raise SystemExit(f"/-/metrics answered {status}")
        return body

    def stop(self):
        """Stops the server, which must exit with status 0 within a minute."""
        if self.process is None or self.process.poll() is not None:
            return self.process is None or self.process.returncode == 0
        self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(60) == 0
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            return False
