"""Installs policies. A route, written ENTRY:CALLER, is an entry point for a policy and a caller under it.

The caller "full" has consoleAdmin, "idle" has a policy for an unrelated bucket, and "bare" has no policy.
For the entry points "service" and "session", the caller is the parent of the restricted credentials."""

import subprocess
import sys
import zlib

from client import ANONYMOUS, ROOT, Caller, Client
from generator import Policy
from probes import START_UPLOAD, UNRELATED_POLICY, Call
from servers import PASSWORD, TIMEOUT, USER, Server

ROUTES = """user:user user:service user:session group:user several:user service:full service:idle service:root session:full session:idle session:root
            bucket:anonymous bucket:root bucket:full bucket:bare bucket:service bucket:session""".split()
IMPORT_ROUTES = "user:user group:user several:user service:full bucket:anonymous bucket:root bucket:full bucket:bare".split()
USER_IMPORT_ATTEMPTS = 5  # an admin call times out after a minute, and the next attempt copies the remaining users


def applies(policy: Policy, route: str) -> bool:
    entry = route.partition(":")[0]
    if not policy.version:
        return route == "service:full"  # MinIO requires a Version everywhere else
    if entry == "several":
        return len(policy.statements) > 1
    if entry == "bucket":
        return policy.family not in ("admin", "sts", "builtin")
    return policy.family != "principal" and (entry in ("user", "group") or not policy.builtin)


class Installer:
    """Holds the users of one server."""

    def __init__(self, client: Client) -> None:
        self.client = client
        client.create_buckets()
        client.require(Call("PUT /$other"))
        client.require(Call("PUT /$other/dir/a", body="x"))
        client.put_policy("unrelated", UNRELATED_POLICY)
        client.add_user("colleague", group="colleagues")
        idle = client.add_user("idle-user", "unrelated")
        self.callers = {"anonymous": ANONYMOUS, "root": ROOT, "idle": idle, "bare": client.add_user("bare-user"),
                        "full": client.add_user("full-user", "consoleAdmin", group="team-full"),
                        "service": client.add_service_account(idle, "idle-key"), "session": client.assume_role(idle)}

    def install(self, policy: Policy, route: str, suffix: str = "") -> Caller:
        """Installs a policy and returns the caller, or raises Rejected.

        The policy replaces the previous policy with the same entry point and suffix."""
        entry, caller = route.split(":")
        if entry == "bucket":
            install_in_buckets(self.client, policy)
            return self.callers[caller]
        self.client.set_bucket_policies({})
        document = policy.document(self.client.buckets)
        if entry == "session":
            return self.client.assume_role(self.callers[caller], document)
        if not policy.version:  # MinIO acknowledges an update to such a policy, but does not apply it
            return self.client.add_service_account(self.callers[caller], f"key-{zlib.crc32(document.encode())}", document)
        if entry == "service":
            account = self.service_account(self.callers[caller], f"key-{caller}{suffix}")
            self.client.restrict(account, document)
            return account
        user = self.install_canned(policy, entry, entry + suffix)
        if caller == "service":
            return self.service_account(user, "key-inherited")
        if caller == "session":
            return self.callers[f"{user.user}-session"]
        return user

    def service_account(self, parent: Caller, key: str) -> Caller:
        if key not in self.callers:
            self.callers[key] = self.client.add_service_account(parent, key)
        return self.callers[key]

    def install_canned(self, policy: Policy, entry: str, name: str) -> Caller:
        """Attaches a policy to a user or a group, or splits its statements between the two."""
        client, user, group = self.client, f"user-{name}", f"team-{name}"
        if user not in self.callers:
            self.callers[user] = client.add_user(user, "unrelated", group="team" if name == "user" else "" if entry == "user" else group)
            if name == "user":  # created first, because a policy can deny sts:AssumeRole
                self.callers[f"{user}-session"] = client.assume_role(self.callers[user])
        parts = {"user": {user: slice(None)}, "group": {group: slice(None)}, "several": {user: slice(1), group: slice(1, None)}}[entry]
        for owner, part in parts.items():
            client.put_policy(owner, policy.document(client.buckets, part=part))
            client.attach(owner, owner, policy.builtin, group=owner == group)
        return self.callers[user]


def install_in_buckets(client: Client, policy: Policy) -> None:
    buckets = client.buckets[:2 if "lock" in policy.probes else 1]
    client.set_bucket_policies({bucket: policy.document([bucket], for_bucket=True) for bucket in buckets})


def run_import(source: Server, target: Server) -> None:
    """Follows the migration guide. The switch is forced, because Holdfast may reject some policies."""
    credentials = target.home / "source.env"
    credentials.touch(0o600)
    credentials.write_text(f"MINIO_ROOT_USER={USER}\nMINIO_ROOT_PASSWORD={PASSWORD}\n")
    env = {**target.env, "HOLDFAST_ENDPOINT": f"https://{target.host}", "HOLDFAST_CA": str(next(target.home.rglob("ca.pem")))}
    for step in (["source", "add", "old", "--url", f"http://{source.host}", "--credentials-file", str(credentials)],
                 ["users", "old"], ["start", "old"], ["switch", "old", "--force"]):
        for _ in range(USER_IMPORT_ATTEMPTS if step[0] == "users" else 1):
            done = subprocess.run([target.program, "admin", "import", *step], env=env, text=True, timeout=4 * TIMEOUT,
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            if done.returncode == 0:
                break
            print(f"import {step[0]} failed: {done.stdout[-300:]}")
        else:
            sys.exit(f"holdfast admin import {' '.join(step)} exited with {done.returncode}:\n{done.stdout[-3000:]}")


def imported_client(source: Client, target: Server) -> Client:
    """Returns a client for the imported copies of the source's buckets, which keep their version IDs."""
    client = Client(target, True)
    client.variables, client.buckets = dict(source.variables), source.buckets
    client.send(START_UPLOAD, ROOT)  # uploads are not imported
    return client
