"""Lists the cases in which Holdfast may allow a request that MinIO denies."""

from typing import NamedTuple


class Accepted(NamedTuple):
    """An accepted difference. The first three fields are regular expressions that must match in full."""

    policy: str
    route: str
    probe: str
    reason: str


EXCEPTIONS = [
    Accepted("key/aws:SourceIp,.*", "import-.*", r"proxy\.(for|real-ip|forwarded)",
             "Outside MinIO mode, aws:SourceIp is the peer's address unless --trusted-proxy lists the peer."),
]
