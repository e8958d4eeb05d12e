"""Recognises the files of other VPNs, so that an error can point to the migration guide instead of reporting typos.

Such a file may contain a private key, so no message quotes it.
"""

import re
from typing import NamedTuple


class ForeignFile(NamedTuple):
    pattern: str
    what: str
    advice: str


_WG_KEYS = (
    "PrivateKey|PublicKey|PresharedKey|AllowedIPs|Address|Endpoint|ListenPort|PersistentKeepalive|DNS|MTU|Table|FwMark"
    "|SaveConfig|PreUp|PostUp|PreDown|PostDown"
)
_MIGRATE = "`smeg-cli manual from-tailscale` explains how to migrate"
_FILES = (
    ForeignFile(
        rf"^[ \t]*(?:\[(?:Interface|Peer)\]|(?:{_WG_KEYS})[ \t]*=)",
        "a WireGuard configuration for wg-quick",
        "`smeg-cli manual from-wireguard` explains how to migrate",
    ),
    ForeignFile(
        r"\A\s*(?:tskey|hskey)-",
        "an auth key of Tailscale or Headscale",
        "to get a token, run `smeg-cli invite` on an admin's machine",
    ),
    ForeignFile(
        r'(?:^|")(?:acls|tagOwners|grants|autoApprovers)"? ?:',
        "an ACL policy of Tailscale or Headscale",
        "translate it as `smeg-cli manual from-tailscale` explains, and enter it with `smeg-cli rules edit`",
    ),
    ForeignFile(r"^(?:pki|lighthouse|static_host_map):|^-+BEGIN NEBULA ", "a file of Nebula", _MIGRATE),
    ForeignFile(r"^[ \t]*(?:in|out)bound:(?=\s*- *\{? *(?:port|proto):)", "a firewall of Nebula", _MIGRATE),
    ForeignFile(r"^(?:server_url|derp|noise):", "a configuration of Headscale", _MIGRATE),
    ForeignFile(r'"(?:ManagementURL|WgIface)" ?:', "a configuration of NetBird", _MIGRATE),
)


def detect_foreign_file(text: str) -> tuple[int, ForeignFile] | None:
    """The number of the first matching line, and the kind of file. None if no pattern matches."""
    for kind in _FILES:
        if found := re.search(kind.pattern, text, re.MULTILINE):
            return text.count("\n", 0, found.end()) + 1, kind
    return None
