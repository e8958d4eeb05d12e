"""Lookups that tests run on a host of their own, with its routes and its /etc/hosts."""

import pathlib
import queue
import socket
import threading
import time

from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.edges.underlay.remote_hosts import connect
from smeg.edges.underlay.resolver import CACHE_TIME, Resolver


def dialling_order(*endpoints: str) -> list[str]:
    return [str(each) for each in Resolver().routable_first(tuple(map(parse_endpoint, endpoints)), 0.0)]


def endpoints_after_a_refresh() -> list[str]:
    """Resolves a name, changes its address to 10.77.0.9 in /etc/hosts, and refreshes the resolver."""
    resolver, updates, name = Resolver(), queue.SimpleQueue(), (Endpoint("home.test", 1),)
    resolver.on_resolved(lambda: updates.put(None))
    hosts = pathlib.Path("/etc/hosts")
    hosts.write_text("10.77.0.8 home.test")
    resolver.endpoints(name, time.monotonic())
    updates.get(timeout=30)
    hosts.write_text("10.77.0.9 home.test")
    resolver.refresh(time.monotonic())
    updates.get(timeout=30)
    return [str(each) for each in resolver.endpoints(name, time.monotonic())]


def orders_with_two_nat64_prefixes(endpoint: str, wait_seconds: float) -> list[list[str]]:
    """The dialling order while `ipv4only.arpa` shows the prefix 2001:db8:64::, and then 2001:db8:65::."""
    endpoints, later, orders = (parse_endpoint(endpoint),), 0.0, []
    resolver, known = Resolver(), threading.Event()
    resolver.on_resolved(known.set)
    for prefix in ("2001:db8:64::", "2001:db8:65::"):
        pathlib.Path("/etc/hosts").write_text(f"{prefix}192.0.0.170 ipv4only.arpa\n")
        resolver.routable_first(endpoints, time.monotonic() + later)
        known.wait(wait_seconds)
        known.clear()
        later += CACHE_TIME + 1
        orders.append([str(each) for each in resolver.routable_first(endpoints, time.monotonic())])
    resolver.close()
    return orders


def connects_when_only_one_address_listens(listening: str, endpoint: Endpoint) -> bool:
    with socket.create_server((listening, endpoint.port), family=socket.AF_INET6), connect(endpoint, 5.0) as connection:
        return connection.getpeername()[0] == listening
