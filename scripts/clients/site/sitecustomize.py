"""Loaded by every Python process that `run` starts, including the matrix and the AWS CLI.

urllib3 calls SSLContext.set_alpn_protocols for every connection, on a context shared between
threads. OpenSSL then frees the old list while another thread may be building its ClientHello from
it, and the server rejects the corrupt message with a decode_error alert. This Python race
(https://github.com/python/cpython/issues/141012) would make the matrix flaky, so the call is
skipped if the context already has the same protocols."""

import ssl
import threading

_set = ssl.SSLContext.set_alpn_protocols
_lock = threading.Lock()


def set_alpn_protocols(self, alpn_protocols):
    wanted = tuple(alpn_protocols)
    with _lock:  # serializes concurrent first connections
        if getattr(self, "_holdfast_alpn", None) != wanted:
            _set(self, wanted)
            self._holdfast_alpn = wanted


ssl.SSLContext.set_alpn_protocols = set_alpn_protocols
