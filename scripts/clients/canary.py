"""Searches all files that a server has written for byte strings."""

import base64
import hashlib
import pathlib
from collections.abc import Iterator

CHUNK = 256 << 10  # small enough to stay in the CPU cache while all patterns are searched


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


def chunks(path: pathlib.Path, overlap: int) -> Iterator[bytes]:
    """Yields the content of a file in chunks that extend into the next one by overlap bytes."""
    with open(path, "rb") as f:
        for offset in range(0, path.stat().st_size, CHUNK):
            f.seek(offset)
            yield f.read(CHUNK + overlap)


class Searcher:
    """Searches files for patterns, which maps labels to byte strings. Identical chunks are searched
    only once, because most of them are zeros or have not changed since the previous search."""

    def __init__(self, patterns: dict[str, bytes]) -> None:
        self.patterns = patterns
        self.labels_by_digest: dict[bytes, list[str]] = {}

    def labels_in(self, chunk: bytes) -> list[str]:
        digest = hashlib.sha1(chunk, usedforsecurity=False).digest()
        if digest not in self.labels_by_digest:
            self.labels_by_digest[digest] = [label for label, pattern in self.patterns.items() if pattern in chunk]
        return self.labels_by_digest[digest]

    def search(self, *places: pathlib.Path) -> tuple[dict[str, list[pathlib.Path]], int, int]:
        """Searches every file under places. Returns the matching paths by label, and the number of
        files and bytes searched."""
        hits: dict[str, list[pathlib.Path]] = {label: [] for label in self.patterns}
        overlap = max(map(len, self.patterns.values()))
        files = size = 0
        for path in files_under(*places):
            files += 1
            size += path.stat().st_size
            for label in {label for chunk in chunks(path, overlap) for label in self.labels_in(chunk)}:
                hits[label].append(path)
        return hits, files, size
