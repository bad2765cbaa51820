"""Sends probes and provisioning calls to one server."""

import json
import re
import string
import sys
from typing import NamedTuple

import sealing
import signing
from probes import ADMIN, FIXTURES, PROBES, Call
from servers import PASSWORD, USER, Response, Server

SECRET = "test-password"


class Caller(NamedTuple):
    user: str
    key: tuple[str, ...]  # access key, secret key and optional token; empty for anonymous requests


ROOT, ANONYMOUS = Caller(USER, (USER, PASSWORD)), Caller("anonymous", ())


class Rejected(Exception):
    """A server rejected a provisioning call."""


class Client:
    """A client for one set of test buckets, whose names end in the suffix."""

    def __init__(self, server: Server, is_holdfast: bool, suffix: str = "") -> None:
        self.server, self.is_holdfast = server, is_holdfast
        self.variables = {"data": "data" + suffix, "lock": "lock" + suffix, "new": "fresh" + suffix, "other": "data2"}
        self.buckets = [self.variables[name] for name in ("data", "lock", "new")]
        self.bucket_policies: dict[str, str] = {}
        self.stored: dict[str, Call] = {}

    def __str__(self) -> str:
        return "Holdfast" if self.is_holdfast else "MinIO"

    def send(self, call: Call, caller: Caller) -> Response:
        def expand(text: str) -> str:
            return string.Template(text).safe_substitute(self.variables) if "$" in text else text

        # A session's access key is random, and would leave a new object behind each time.
        self.variables.update(user=caller.user, key=caller.key[0] if len(caller.key) == 2 else "session")
        method, target = expand(call.line).split(" ", 1)
        body, kind = expand(call.body).encode(), call.sign
        if kind == "sealed":
            body, kind = sealing.seal(caller.key[1] if caller.key else SECRET, body), "v4"
        request = signing.Request(method, target, {"host": self.server.host, **{name: expand(value) for name, value in call.headers.items()}}, body)
        if caller.key:
            request.sign(kind, "us-east-1", *caller.key)
        elif kind == "form":
            request.encode_form(request.query)
        else:
            request.add_md5()
        response = self.server.send(request)
        if call.save and response.status == 200:
            self.variables[call.save] = re.findall(r"(?:x-amz-version-id: |<UploadId>|<AccessKeyId>)([^<\n]+)", response.headers + response.body)[-1]
        if self.is_holdfast and response.status >= 500 and response.status != 501:
            sys.exit(f"Holdfast failed on {method} {target}: {response.status} {response.body}")
        return response

    def require(self, call: Call, caller: Caller = ROOT) -> str:
        """Sends a call that must succeed, and returns the response body."""
        response = self.send(call, caller)
        if response.status >= 300:
            message = re.search(r'<Message>([^<]*)|"Message": ?"((?:[^"\\]|\\.)*)', response.body)
            raise Rejected(f"{self}: {message[1] or message[2] if message else response.status}")
        return response.body

    def store(self, setting: str, call: Call) -> None:
        """Sends a call that changes a setting, unless it repeats the previous change."""
        if self.stored.get(setting) != call:
            self.require(call)
            self.stored[setting] = call

    def probe(self, name: str, caller: Caller) -> tuple[bool, str]:
        """Returns whether a probe was authorized, and its status and error code. It reverts any change."""
        call = self.is_holdfast and PROBES[name].holdfast or PROBES[name]
        response = self.send(call, caller)
        allowed = bool(re.search(call.proof, f"{response.status}\n{response.headers}{response.body}"))
        if allowed and call.undo and self.send(call.undo, ROOT).status >= 300:
            policies = self.bucket_policies  # a Deny may apply to root
            self.set_bucket_policies({})
            self.require(call.undo)
            self.set_bucket_policies(policies)
        if allowed and name in ("policy.put", "policy.delete"):
            self.set_bucket_policies(self.bucket_policies)
        return allowed, " ".join([str(response.status), *re.findall("<Code>(.*?)<", response.body)])

    def create_buckets(self) -> None:
        for call in FIXTURES:
            self.require(call)

    def set_bucket_policies(self, policies: dict[str, str]) -> None:
        for bucket in self.bucket_policies.keys() - policies.keys():
            self.require(Call(f"DELETE /{bucket}?policy"))
        self.bucket_policies = policies
        for bucket, document in policies.items():
            self.require(Call(f"PUT /{bucket}?policy", body=document))

    def put_policy(self, name: str, document: str) -> None:
        self.store(f"policy {name}", Call(f"PUT {ADMIN}add-canned-policy?name={name}", body=document))

    def attach(self, name: str, *policies: str, group: bool = False) -> None:
        """Replaces the policies of a user or group, and ignores empty names."""
        self.store(f"policies of {name}", Call(f"PUT {ADMIN}set-user-or-group-policy?isGroup={json.dumps(group)}&userOrGroup={name}&policyName={','.join(filter(None, policies))}"))

    def add_user(self, name: str, *policies: str, group: str = "") -> Caller:
        self.require(Call(f"PUT {ADMIN}add-user?accessKey={name}", body=json.dumps({"secretKey": SECRET, "status": "enabled"}), sign="sealed"))
        if policies:
            self.attach(name, *policies)
        if group:
            self.require(Call(f"PUT {ADMIN}update-group-members", body=json.dumps({"group": group, "members": [name]})))
        return Caller(name, (name, SECRET))

    def add_service_account(self, parent: Caller, key: str, document: str = "") -> Caller:
        """Creates a service account. The call is slow, because the server uses Argon2 for the response."""
        body = {"targetUser": parent.user, "accessKey": key, "secretKey": SECRET, **({"policy": json.loads(document)} if document else {})}
        self.require(Call(f"PUT {ADMIN}add-service-account", body=json.dumps(body), sign="sealed"))
        return Caller(parent.user, (key, SECRET))

    def restrict(self, account: Caller, document: str) -> None:
        self.require(Call(f"POST {ADMIN}update-service-account?accessKey={account.key[0]}", body=f'{{"newPolicy":{document}}}', sign="sealed"))

    def assume_role(self, parent: Caller, document: str = "") -> Caller:
        body = self.require(Call("POST /?Action=AssumeRole&Version=2011-06-15&DurationSeconds=43200" + (document and f"&Policy={document}"), sign="sts"), parent)
        return Caller(parent.user, tuple(re.findall(f"<{name}>(.*?)<", body)[0] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")))
