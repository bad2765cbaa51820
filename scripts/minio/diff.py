#!/usr/bin/env python3
"""Sends the steps in steps.txt to a real MinIO and to Holdfast in MinIO mode, and compares the results.

The table in docs/start/minio.md lists the known differences. Each row ends in a comment with the names of
its steps. The test fails if any other step differs, or if a listed step does not."""

import argparse
import contextlib
import html
import http.client
import http.server
import json
import os
import pathlib
import queue
import re
import shlex
import shutil
import string
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "clients"))

import signing
from server import ROOT, build, reserve_port

USER, PASSWORD = "root-user", "root-password"
OPTIONS = ("as=", "body=", "region=", "save=", "show=", "sign=")
TIMEOUT = 60  # seconds, for a start, a request or a command
EVENT_TIMEOUT = 10  # seconds


class Webhook(http.server.BaseHTTPRequestHandler):
    """Appends each event to its server's queue."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if b"Records" in body:
            self.server.events.put(body.decode())
        self.do_HEAD()

    def do_HEAD(self):
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class Store:
    """A server with one drive and a webhook. Both products get the same command line and variables."""

    def __init__(self, program, home, stack):
        home.mkdir()
        (home / "minio").symlink_to(program)  # this name selects Holdfast's MinIO mode
        self.home = home
        self.hook = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Webhook))
        self.hook.events = queue.Queue()
        threading.Thread(target=self.hook.serve_forever, daemon=True).start()
        stack.callback(self.hook.shutdown)
        port, reservation = reserve_port()
        stack.enter_context(reservation)
        self.host = f"127.0.0.1:{port}"
        hook = f"http://127.0.0.1:{self.hook.server_port}/"
        self.variables = {"host": self.host, "port": port, "hook": hook, "part": "x" * (5 << 20), "root": f"{USER}:{PASSWORD}"}
        env = {"HOME": home, "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off",
               "MINIO_DOMAIN": "s3.test", "MINIO_PROMETHEUS_AUTH_TYPE": "public", "MINIO_NOTIFY_WEBHOOK_ENABLE_HOOK": "on",
               "MINIO_NOTIFY_WEBHOOK_ENDPOINT_HOOK": hook}
        with open(home / "log", "wb") as log:
            self.process = subprocess.Popen([home / "minio", "server", home / "data", "--address", self.host], env=env, cwd=home, stdout=log, stderr=log)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        deadline = time.monotonic() + TIMEOUT
        while self.request("GET", "/", [], {})[0] != "200":
            if self.process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"{program} did not start:\n{(home / 'log').read_text()}")
            time.sleep(0.2)

    def run(self, words):
        """Executes a step, and returns the parts of the result that are compared."""
        words = [string.Template(word).safe_substitute(self.variables) for word in words]
        options = dict(word.split("=", 1) for word in words if word.startswith(OPTIONS))
        verb, *arguments = [word for word in words if not word.startswith(OPTIONS)]
        if verb == "mc":
            status, self.output = self.mc(arguments, options)
        elif verb == "event":
            status, self.output = self.event()
        else:
            status, self.output = self.request(verb, arguments[0], arguments[1:], options)
        for name in filter(None, options.get("save", "").split(",")):
            self.variables[name] = next(iter(find(name, self.output)), "missing")
        shown = [f"{name}={find(name, self.output)}" for name in options.get("show", "").split(",") if name]
        return " ".join([status, *shown])

    def mc(self, arguments, options):
        env = {"HOME": self.home, "PATH": os.environ["PATH"], "MC_HOST_s": f"http://{options.get('as', self.variables['root'])}@{self.host}"}
        (self.home / "file").write_text(options.get("body", "content"))
        done = subprocess.run(["mc", "--json", *arguments], env=env, cwd=self.home, input="piped", text=True, timeout=TIMEOUT,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return f"exit {done.returncode}", done.stdout

    def event(self):
        try:
            return "delivered", self.hook.events.get(timeout=EVENT_TIMEOUT)
        except queue.Empty:
            return "no event", ""

    def request(self, method, target, headers, options):
        key = options.get("as", self.variables["root"])
        request = signing.Request(method, target, {"host": self.host, **dict(h.split(":", 1) for h in headers)}, options.get("body", "").encode())
        if key != "anonymous":
            request.sign(options.get("sign", "v4"), options.get("region", "us-east-1"), *key.split(":", 2))
        try:
            with contextlib.closing(http.client.HTTPConnection(self.host, timeout=TIMEOUT)) as connection:
                connection.request(method, request.target(), request.body, request.headers)
                response = connection.getresponse()
                body = response.read().decode(errors="replace")
        except OSError as error:
            return f"no response: {error}", ""
        output = "".join(f"{name.lower()}: {value}\n" for name, value in response.getheaders()) + f"body: {body}"
        return " ".join([str(response.status), *find("Code", body)]), output


def find(name, output):
    """Returns the values of a header, XML element or JSON field, or the matches of a /pattern/."""
    if name.startswith("/"):
        return sorted(set(re.findall(name[1:-1], output)))
    found = re.findall(rf'^{name}: (.*)|<{name}(?: [^>]*)?>([^<]*)</|"{name}": ?("(?:[^"\\]|\\.)*"|[\w.]+)', output, re.MULTILINE)
    return [header or html.unescape(element) or (field and str(json.loads(field))) for header, element, field in found]


def read_steps():
    """Returns the steps as a mapping from name to words."""
    steps = {}
    for line in (HERE / "steps.txt").read_text().replace("\n ", " ").splitlines():
        if words := shlex.split(line, comments=True):
            if words[0] in steps:
                sys.exit(f"steps.txt: duplicate name {words[0]}")
            steps[words[0]] = words[1:]
    return steps


def read_known():
    """Returns the names of the steps that the manual lists as different."""
    return {name for names in re.findall(r"^\|.*<!-- (.*) -->", (ROOT / "docs" / "start" / "minio.md").read_text(), re.MULTILINE) for name in names.split()}


def compare(minio, holdfast, verbose):
    """Runs all steps, and returns the number of failures."""
    steps, known = read_steps(), read_known()
    failures = 0
    for name in sorted(known - steps.keys()):
        print(f"FAIL {name}: docs/start/minio.md lists a step that does not exist")
        failures += 1
    for name, words in steps.items():
        want, got = minio.run(words), holdfast.run(words)
        if re.match("500|503|no response", got):
            problem = "Holdfast failed"
        elif name in known:
            problem = "docs/start/minio.md lists a difference that no longer occurs" if want == got else ""
        else:
            problem = "unknown difference" if want != got else ""
        failures += bool(problem)
        if problem or verbose:
            print(f"FAIL {name}: {problem}" if problem else f"ok {name}", f"MinIO:    {want}", f"Holdfast: {got}", sep="\n    ")
        if problem and verbose:
            print("    " + " ".join(holdfast.output.split("body: ")[-1].split())[:400])
    print(f"{len(steps)} steps, {len(known)} known differences, {failures} failures")
    return failures


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--holdfast", type=os.path.abspath, help="binary to test (default: build it)")
    parser.add_argument("--verbose", action="store_true", help="print all results, and Holdfast's output for failed steps")
    flags = parser.parse_args()
    if not (shutil.which("minio") and shutil.which("mc")):
        sys.exit("minio and mc must be on PATH. conda-forge has both: micromamba create -p DIR -c conda-forge minio-server minio-client")
    version = subprocess.run(["minio", "--version"], capture_output=True, text=True, timeout=TIMEOUT).stdout.partition("\n")[0]
    if not version.startswith("minio version"):
        sys.exit(f"{shutil.which('minio')} is not MinIO: its version is {version!r}")
    print(version)
    with contextlib.ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-minio-")))
        holdfast = Store(flags.holdfast or build(work), work / "ours", stack)
        minio = Store(os.path.abspath(shutil.which("minio")), work / "theirs", stack)
        return 1 if compare(minio, holdfast, flags.verbose) else 0


if __name__ == "__main__":
    sys.exit(main())
