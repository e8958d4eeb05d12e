"""Signed rules, and what they allow."""

import json

from smeg.acl.entities import Entity
from smeg.acl.signed_rules import SignedRules, check
from tests.acl.entities import ADA, BO, CY, ENTITIES, OFFICE, PHONE, SHARED, WEB

GROUPS = {"team": ["ada", "bo"], "both": ["team", "cy"]}
MEANT = {
    "ada": [ADA], "bo": [BO], "cy": [CY], "web": [WEB], "phone": [PHONE], "tag:server": [WEB], "team": [ADA, BO],
    "both": [ADA, BO, CY], "site:office": [SHARED], str(OFFICE): [SHARED], "all": [*ENTITIES[:-1]],
    "internet": [ENTITIES[-1]],
}  # fmt: skip
SERVICES = {
    "22/tcp": ("tcp", 22, 22), "20-30": ("", 20, 30), "25-90/tcp": ("tcp", 25, 90), "udp": ("udp", 1, 65535),
    "53/udp": ("udp", 53, 53), "icmp": ("icmp", 0, 0),
}  # fmt: skip


def signed(rules: object) -> SignedRules:
    found = check(json.dumps({"groups": GROUPS, "allow": rules}), ENTITIES, {})
    assert not found.mistakes
    return found.signed


def allows(rules: list[dict[str, list[str]]], source: Entity, to: Entity, protocol: str, port: int) -> bool:
    """The simple model: whether a rule names both ends and the port."""
    return any(
        any(source in MEANT[name] for name in rule["from"])
        and any(to in MEANT[name] for name in rule["to"])
        and ("ports" not in rule or any(is_among(SERVICES[name], protocol, port) for name in rule["ports"]))
        for rule in rules
    )


def is_among(service: tuple[str, int, int], protocol: str, port: int) -> bool:
    kind, first, last = service
    return kind in (protocol, "" if port else protocol) and first <= port <= last
