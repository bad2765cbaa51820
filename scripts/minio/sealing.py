"""Encrypts request bodies for MinIO's admin API, in the format of api/minioadmin/encryption.go.

mc derives a key with Argon2 for each call, which is too slow for hundreds of users. Both servers also
accept PBKDF2 with AES-GCM, which the standard library lacks. This code is only suitable for test data:
it uses a fixed salt and nonce, so that the key stream can be cached."""

import functools
import hashlib

SALT, PBKDF2_AES, NONCE = bytes(32), b"\x02", bytes(8)
CHUNK_SIZE = 16 << 10


def double(byte: int) -> int:
    return (byte << 1) ^ (0x11B if byte & 0x80 else 0)


def xor(a: bytes, b: bytes) -> bytes:
    return bytes(x ^ y for x, y in zip(a, b))


@functools.cache
def sbox() -> bytes:
    powers = [1]
    for _ in range(254):
        powers.append(powers[-1] ^ double(powers[-1]))
    inverses = [0] + [powers[-powers.index(byte)] for byte in range(1, 256)]
    products = [x ^ x << 1 ^ x << 2 ^ x << 3 ^ x << 4 for x in inverses]
    return bytes((x ^ x >> 8 ^ 0x63) & 0xFF for x in products)


@functools.cache
def round_keys(secret: str) -> bytes:
    keys = hashlib.pbkdf2_hmac("sha256", secret.encode(), SALT, 8192)
    for i in range(8, 60):
        word = keys[-4:] if i % 4 else keys[-4:].translate(sbox())
        if i % 8 == 0:
            word = bytes([word[1] ^ 1 << (i // 8 - 1), word[2], word[3], word[0]])
        keys += xor(word, keys[-32:])
    return keys


@functools.cache
def aes(keys: bytes, block: bytes) -> bytes:
    block = xor(block, keys)
    for step in range(1, 15):
        block = (block * 5)[::5].translate(sbox())  # ShiftRows and SubBytes
        if step < 14:
            columns = [block[i:i + 4] for i in range(0, 16, 4)]
            block = bytes(double(c[i] ^ c[i - 3]) ^ c[i - 3] ^ c[i - 2] ^ c[i - 1] for c in columns for i in range(4))
        block = xor(block, keys[16 * step:])
    return block


def gcm(keys: bytes, chunk: int, plaintext: bytes, additional: bytes) -> bytes:
    nonce = NONCE + chunk.to_bytes(4, "little")
    stream = b"".join(aes(keys, nonce + counter.to_bytes(4, "big")) for counter in range(1, len(plaintext) // 16 + 3))
    ciphertext = xor(plaintext, stream[16:])
    parts = additional, ciphertext
    hashed = b"".join([part + bytes(-len(part) % 16) for part in parts] + [(8 * len(part)).to_bytes(8, "big") for part in parts])
    hash_key, tag = f"{int.from_bytes(aes(keys, bytes(16)), 'big'):0128b}", 0
    for i in range(0, len(hashed), 16):
        factor, tag = tag ^ int.from_bytes(hashed[i:i + 16], "big"), 0
        for bit in hash_key:
            tag ^= factor if bit == "1" else 0
            factor = factor >> 1 ^ (0xE1 << 120 if factor & 1 else 0)
    return ciphertext + xor(tag.to_bytes(16, "big"), stream)


@functools.cache
def seal(secret: str, body: bytes) -> bytes:
    """Returns the body, encrypted with the caller's secret key."""
    if len(body) > CHUNK_SIZE:
        raise ValueError(f"body must be at most {CHUNK_SIZE} bytes, got {len(body)}")
    keys = round_keys(secret)
    return SALT + PBKDF2_AES + NONCE + gcm(keys, 1, body, b"\x80" + gcm(keys, 0, b"", b""))
