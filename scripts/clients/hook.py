"""An in-process webhook that receives bucket events."""

import collections
import http.server
import json
import socket
import threading
import urllib.parse

from case import Wrong

SECONDS = 60  # timeout for event delivery


class Hook(http.server.ThreadingHTTPServer):
    """A webhook that listens on the local address used to reach the server."""

    daemon_threads = True

    def __init__(self, server):
        name, port = server.host.rsplit(":", 1)
        with socket.create_connection((name.strip("[]"), int(port))) as s:
            self.address_family, here = s.family, s.getsockname()[0]
        super().__init__((here, 0), Answer)
        self.arrived, self.records = threading.Condition(), collections.defaultdict(list)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @property
    def url(self):
        host, port = self.server_address[:2]
        return f"http://{f'[{host}]' if ':' in host else host}:{port}/"

    def take(self, message):
        with self.arrived:
            for r in message.get("Records", ()):  # the test event has none
                self.records[urllib.parse.unquote_plus(r["s3"]["object"]["key"])].append(r)
            self.arrived.notify_all()

    def wait(self, key, *names):
        """Waits until these events have arrived in order, and returns the key's records. Duplicates
        are allowed."""

        def done():
            return list(dict.fromkeys(r["eventName"] for r in self.records[key])) == list(names)

        with self.arrived:
            if not self.arrived.wait_for(done, SECONDS):
                raise Wrong(f"events of {key}: got {[r['eventName'] for r in self.records[key]]}, want {names}")
            return self.records[key]


class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.server.take(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *args):
        pass
