#!/usr/bin/env python3
"""Sends the steps in steps.txt to a real MinIO and to Holdfast in MinIO mode, and compares the results.

The table in docs/start/minio.md lists the known differences. Each row ends in a comment with the names of
its steps. The test fails if any other step differs, or if a listed step does not."""

import argparse
import contextlib
import html
import http.server
import json
import os
import pathlib
import queue
import re
import shlex
import string
import subprocess
import sys
import threading

import signing
from servers import PASSWORD, ROOT, TIMEOUT, USER, Server, find_holdfast, find_minio, work_directory

HERE = pathlib.Path(__file__).resolve().parent
OPTIONS = ("as=", "body=", "region=", "save=", "show=", "sign=")
EVENT_TIMEOUT = 10  # seconds


class Webhook(http.server.BaseHTTPRequestHandler):
    """Appends each event to its server's queue."""

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if b"Records" in body:
            self.server.events.put(body.decode())
        self.do_HEAD()

    def do_HEAD(self) -> None:
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class Store(Server):
    """A server with a webhook, which executes steps."""

    def __init__(self, program: str, home: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.hook = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Webhook))
        self.hook.events = queue.Queue()
        threading.Thread(target=self.hook.serve_forever, daemon=True).start()
        stack.callback(self.hook.shutdown)
        hook = f"http://127.0.0.1:{self.hook.server_port}/"
        super().__init__(program, home, stack, {"MINIO_DOMAIN": "s3.test", "MINIO_PROMETHEUS_AUTH_TYPE": "public",
                                                "MINIO_NOTIFY_WEBHOOK_ENABLE_HOOK": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_HOOK": hook})
        self.variables = {"host": self.host, "port": self.port, "hook": hook, "part": "x" * (5 << 20), "root": f"{USER}:{PASSWORD}"}

    def run(self, words: list[str]) -> str:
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

    def mc(self, arguments: list[str], options: dict[str, str]) -> tuple[str, str]:
        env = {"HOME": self.home, "PATH": os.environ["PATH"], "MC_HOST_s": f"http://{options.get('as', self.variables['root'])}@{self.host}"}
        (self.home / "file").write_text(options.get("body", "content"))
        done = subprocess.run(["mc", "--json", *arguments], env=env, cwd=self.home, input="piped", text=True, timeout=TIMEOUT,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return f"exit {done.returncode}", done.stdout

    def event(self) -> tuple[str, str]:
        try:
            return "delivered", self.hook.events.get(timeout=EVENT_TIMEOUT)
        except queue.Empty:
            return "no event", ""

    def request(self, method: str, target: str, headers: list[str], options: dict[str, str]) -> tuple[str, str]:
        key = options.get("as", self.variables["root"])
        request = signing.Request(method, target, {"host": self.host, **dict(h.split(":", 1) for h in headers)}, options.get("body", "").encode())
        if key != "anonymous":
            request.sign(options.get("sign", "v4"), options.get("region", "us-east-1"), *key.split(":", 2))
        self.connection.close()  # a step must not be retried
        try:
            response = self.send(request)
        except OSError as error:
            return f"no response: {error}", ""
        return " ".join([str(response.status), *find("Code", response.body)]), f"{response.headers}body: {response.body}"


def find(name: str, output: str) -> list[str]:
    """Returns the values of a header, XML element or JSON field, or the matches of a /pattern/."""
    if name.startswith("/"):
        return sorted(set(re.findall(name[1:-1], output)))
    found = re.findall(rf'^{name}: (.*)|<{name}(?: [^>]*)?>([^<]*)</|"{name}": ?("(?:[^"\\]|\\.)*"|[\w.]+)', output, re.MULTILINE)
    return [header or html.unescape(element) or (field and str(json.loads(field))) for header, element, field in found]


def read_steps() -> dict[str, list[str]]:
    """Returns the steps as a mapping from name to words."""
    steps = {}
    for line in (HERE / "steps.txt").read_text().replace("\n ", " ").splitlines():
        if words := shlex.split(line, comments=True):
            if words[0] in steps:
                sys.exit(f"steps.txt: duplicate name {words[0]}")
            steps[words[0]] = words[1:]
    return steps


def read_known() -> set[str]:
    """Returns the names of the steps that the manual lists as different."""
    return {name for names in re.findall(r"^\|.*<!-- (.*) -->", (ROOT / "docs" / "start" / "minio.md").read_text(), re.MULTILINE) for name in names.split()}


def compare(minio: Store, holdfast: Store, verbose: bool) -> int:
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


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--holdfast", help="binary to test (default: $HOLDFAST, or a new build)")
    parser.add_argument("--verbose", action="store_true", help="print all results, and Holdfast's output for failed steps")
    flags = parser.parse_args()
    with contextlib.ExitStack() as stack:
        work = work_directory(stack)
        minio = Store(find_minio(), work / "theirs", stack)
        holdfast = Store(find_holdfast(flags.holdfast, stack), work / "ours", stack)
        return 1 if compare(minio, holdfast, flags.verbose) else 0


if __name__ == "__main__":
    sys.exit(main())
