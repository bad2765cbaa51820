"""Searches all files that a server has written for byte strings."""

import base64
import mmap
import pathlib


def forms(label, secret):
    """Returns the encodings in which a secret might have leaked."""
    return {
        f"{label}, raw": secret,
        f"{label}, base64": base64.b64encode(secret).rstrip(b"="),
        f"{label}, base64url": base64.urlsafe_b64encode(secret).rstrip(b"="),
        f"{label}, hex": secret.hex().encode(),
    }


def key_patterns(label, key):
    """Returns the search patterns for an SSE-C key and its unsalted hash."""
    return forms(label, key.raw) | forms(f"{label}, MD5", base64.b64decode(key.md5))


def files_under(*places):
    for place in map(pathlib.Path, places):
        yield from (p for p in sorted(place.rglob("*")) if p.is_file()) if place.is_dir() else [place]


def search(patterns, *places):
    """Searches every file under places. patterns maps labels to byte strings. Returns the matching
    paths by label, and the number of files and bytes searched."""
    hits = {label: [] for label in patterns}
    files = size = 0
    for path in files_under(*places):
        with open(path, "rb") as f:
            length = path.stat().st_size
            files += 1
            size += length
            if length == 0:
                continue  # cannot be mapped
            with mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_READ) as data:
                for label, pattern in patterns.items():
                    if data.find(pattern) >= 0:
                        hits[label].append(path)
    return hits, files, size
