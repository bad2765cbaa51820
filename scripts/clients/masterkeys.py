"""Extracts the SSE-S3 and SSE-KMS master keys from the drives, as described in FORMATS.md, so that
the canary search can look for them. Requires the cluster secret, which `holdfast dev` stores next
to the drives."""

import base64
import json
import mmap
import struct

from Crypto.Cipher import AES
from Crypto.Hash import SHA256
from Crypto.Protocol.KDF import HKDF

SALT, KEY, TAG = 32, 32, 16
WRAPPED = SALT + KEY + TAG


def fields(*values):
    """Concatenates LP(x) for each value: a 4-byte length followed by x."""
    return b"".join(struct.pack(">I", len(v)) + v for v in values)


def root_key(data):
    """Returns the cluster's root key, which each drive's keyring stores encrypted with the cluster
    secret."""
    secret = base64.b64decode((data / "cluster.secret").read_text())
    keyring = json.loads(next(data.glob("drive*/keyring.json")).read_text())
    box = base64.b64decode(keyring["current"]["root"])
    key = HKDF(secret, KEY, b"", SHA256, context=b"holdfast/cluster/v1/seal/root" + b"/" + keyring["cluster"].encode())
    return AES.new(key, AES.MODE_GCM, nonce=box[:12]).decrypt_and_verify(box[12:-TAG], box[-TAG:])


def wrapping_key(root):
    return HKDF(root, KEY, b"", SHA256, context=b"holdfast/cluster/v1/kms/master-keys/v1")


def unwrap(parent, name, version, wrapped):
    """Decrypts one version of a master key. Raises ValueError if wrapped is not a valid key."""
    info = fields(b"holdfast/kms-master-key/v1", name, struct.pack(">I", version))
    okm = HKDF(parent, KEY + 12, wrapped[:SALT], SHA256, context=info)
    return AES.new(okm[:KEY], AES.MODE_GCM, nonce=okm[KEY:]).decrypt_and_verify(wrapped[SALT:-TAG], wrapped[-TAG:])


def versions(parent, name, data, at):
    """Decodes the key versions in the record that starts at the given offset."""
    at += 3 + len(name) + 8
    (count,) = struct.unpack_from(">H", data, at)
    for start in range(at + 2, at + 2 + count * (12 + WRAPPED), 12 + WRAPPED):
        (number,) = struct.unpack_from(">I", data, start)
        yield unwrap(parent, name, number, data[start + 12 : start + 12 + WRAPPED])


def find(data, names):
    """Returns the versions of each named key, read from the metadata logs of a `holdfast dev`
    directory. Names without a record are omitted."""
    parent, found = wrapping_key(root_key(data)), {}
    for path in sorted(data.glob("drive*/raft/*.log")):
        with open(path, "rb") as f, mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_READ) as log:
            for name in set(names) - set(found):
                record = b"\x01\x01" + bytes([len(name)]) + name.encode()
                at = log.find(record)
                while at >= 0 and name not in found:
                    try:
                        found[name] = list(versions(parent, name.encode(), log, at))
                    except (ValueError, struct.error):
                        at = log.find(record, at + 1)
    return found
