"""Asks the host's own resolver for the destinations of the local proxy."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

SHORT_NAME_SECONDS = 1.0
Address = IPv4Address | IPv6Address


def look_up(host: str, seconds: float) -> list[Address]:
    """Empty after any failure. Gossip's resolver has few slots, which a busy proxy must not take."""
    pool = ThreadPoolExecutor(1)
    lookup = pool.submit(socket.getaddrinfo, host, None, type=socket.SOCK_STREAM)
    pool.shutdown(wait=False)
    with suppress(OSError):
        return [ip_address(address[0]) for *_, address in lookup.result(seconds)]
    return []


def is_valid_name(host: str) -> bool:
    labels = host.removesuffix(".").split(".")
    return host.isascii() and all(map(_is_valid_label, labels))


def _is_valid_label(label: str) -> bool:
    without_punctuation = label.replace("-", "").replace("_", "")
    return len(label) < 64 and without_punctuation.isalnum()
