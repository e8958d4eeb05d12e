"""Selects one page of this node's connection log, as the answer to the question `connections`."""

from collections.abc import Iterable
from functools import cache
from ipaddress import ip_address, ip_network
from itertools import islice

from smeg.acl.entities import Network
from smeg.commands.connections import PAGE_ROWS, LoggedRow, LogPage, LogRequest
from smeg.errors import LocalError
from smeg.model.host_setup.connection_log import Attempt, ConnectionLog

MAX_SOURCES = 16
MAX_INCOMPLETE = 100
"""How many of the sources that have lost rows a page names."""


def source_networks(request: LogRequest) -> list[Network]:
    """Raises `LocalError`."""
    sources = request.get("sources", [])
    if len(sources) > MAX_SOURCES:
        raise LocalError("bad-argument", f"sources: these are more than {MAX_SOURCES} networks")
    try:
        return [ip_network(each) for each in sources]
    except ValueError:
        raise LocalError("bad-argument", "sources: one of them is no IP network") from None


def log_page(log: ConnectionLog, request: LogRequest) -> LogPage:
    """The filters apply before `skip`. `source_networks` must have accepted the request."""
    networks = source_networks(request)

    @cache
    def is_wanted(source: str) -> bool:
        return not networks or any(ip_address(source) in network for network in networks)

    attempts: Iterable[Attempt] = log.attempts
    if request.get("denied"):
        attempts = (each for each in attempts if each.outcome != "passed")
    if networks:
        attempts = (each for each in attempts if is_wanted(each.source))
    skip = request.get("skip", 0)
    rest = list(islice(attempts, skip, skip + PAGE_ROWS + 1))  # The extra row tells whether there are more.
    return {
        "not_recorded": log.not_recorded,
        "covers": log.covers,
        "incomplete": list(filter(is_wanted, log.incomplete))[:MAX_INCOMPLETE],
        "rows": [_row(each) for each in rest[:PAGE_ROWS]],
        "more": len(rest) > PAGE_ROWS,
    }


def _row(attempt: Attempt) -> LoggedRow:
    return {
        "source": attempt.source,
        "destination": attempt.destination,
        "protocol": attempt.protocol,
        "port": attempt.port,
        "outcome": attempt.outcome,
        "age": attempt.age,
    }
