"""Polls the nftables counters that reveal drops by a foreign firewall, and an exit node whose uplink is down.

An outgoing packet that a firewall drops causes no event that could wake the daemon, so an idle host polls, too. A poll
is one netlink request, and an unchanged response is not decoded.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing

from actors.host.blocked_services import BlockedServices
from actors.host.dropped_packets import DropMonitor
from actors.host.dropped_subnets import SubnetDropMonitor
from actors.host.outcome import Outcome
from actors.host.uplink_monitor import UplinkMonitor
from smeg.edges.firewalls.firewall_chains import listings_of_dropping_chains
from smeg.edges.netlink.nftables_objects import set_counters
from smeg.edges.netlink.requests import DUMP, HEADER_BYTES, NETLINK_NETFILTER, Netlink, attributes, text_attribute
from smeg.edges.wireguard.errors import translate_errors
from smeg.errors import LocalError, Problem
from smeg.model.host_setup.kernel_routing import Address
from smeg.model.host_setup.nft_text import TABLE
from smeg.problems.exits import EXIT_NO_INTERNET
from smeg.util.schedule import Schedule

BUSY_POLL_SECONDS = 2.5
IDLE_POLL_SECONDS = 10.0
_NO_INTERNET_PROBLEM = EXIT_NO_INTERNET.problem("the users of this exit node get no answer from the internet")
# From linux/netfilter/nf_tables.h.
_FAMILY_INET = bytes([1, 0, 0, 0])
_NFT_MSG_GETOBJ = 10 << 8 | 19
_NFTA_OBJ_TABLE = 1
_NFTA_OBJ_NAME = 2
_NFTA_OBJ_DATA = 4
_NFTA_COUNTER_PACKETS = 2


class CounterCheck:
    def __init__(self) -> None:
        self.problems: list[Problem] = []
        self.uplink = UplinkMonitor()
        self.services = BlockedServices()
        self._drops = DropMonitor()
        self._subnet_drops = SubnetDropMonitor(_read_set_counters)
        self._raw_counters: list[bytes] | None = None
        self._counts: Counter[str] = Counter()
        self._is_monitoring = True
        """False while the host has no mesh, or its nftables setup has a known problem."""
        self._next_poll_at = self._fast_polls_until = 0.0
        self._listing_commands_cache: dict[tuple[object, ...], Sequence[str]] = {}

    @property
    def _needs_counters(self) -> bool:
        return self._is_monitoring or bool(self.services.served)

    def host_checked(self, outcome: Outcome) -> None:
        """Start or stop monitoring. `outcome` has the wanted setup (`layout`) and the result of applying it."""
        self._listing_commands_cache.clear()
        if not outcome.layout.is_exit:
            self.uplink = UplinkMonitor()
            self.problems = [each for each in self.problems if each != _NO_INTERNET_PROBLEM]
        self.services.served = [service.address for service, _ in outcome.layout.service_addresses()]
        self._subnet_drops.set_layout(outcome.layout)
        # `blocked_openings` are accept rules that a foreign firewall lacks. They are already reported, with a fix.
        has_known_problem = outcome.applied.table_error or outcome.applied.blocked_openings
        self._is_monitoring = bool(outcome.layout.meshes) and not has_known_problem
        if not self._is_monitoring:
            self.problems, self._drops, self.uplink = [], DropMonitor(), UplinkMonitor()
            self._subnet_drops.reset()
        if not self._needs_counters:
            self._raw_counters = None
            self._next_poll_at = 0.0

    def reset(self) -> None:
        """Discard the evidence so far, as after a suspend or a change of network."""
        self.uplink.reset()
        self._subnet_drops.reset()
        self.problems, self._drops, self._raw_counters = [], DropMonitor(), None

    def act(self, schedule: Schedule) -> None:
        if not self._needs_counters or not schedule.is_due(self._next_poll_at):
            return
        now = schedule.now
        try:
            increments = self._poll_counters()
            if self._is_monitoring:
                self._subnet_drops.record(increments, now)
        except LocalError as error:
            self.problems = [error.problem]
        else:
            self.services.record(increments, now)
            if self._is_monitoring:
                self._drops.record(increments, now)
                self.uplink.record(increments, now)
            self.problems = list(self._drops.problems(self._listing_commands, self._subnet_drops.dropped(now), now))
            self.problems += [_NO_INTERNET_PROBLEM] if self.uplink.is_down else []
            if increments:
                self._fast_polls_until = now + IDLE_POLL_SECONDS
        self._next_poll_at = now + (BUSY_POLL_SECONDS if now < self._fast_polls_until else IDLE_POLL_SECONDS)

    def _poll_counters(self) -> Counter[str]:
        """Read the counters, and return their growth since the last call. Loading the table resets them to 0."""
        previous_raw, self._raw_counters = self._raw_counters, _list_counters()
        if self._raw_counters == previous_raw:
            return Counter()
        previous_counts, self._counts = self._counts, Counter(dict(map(_name_and_packets, self._raw_counters)))
        if previous_raw is None:
            return Counter()
        was_reset = any(self._counts[name] < count for name, count in previous_counts.items())
        return self._counts - (Counter() if was_reset else previous_counts)

    def _listing_commands(self, hook: str, families: Collection[int]) -> Sequence[str]:
        """The commands that list the chains that may drop. Slow, so cached until the next `host_checked`."""
        if (hook, *families) not in self._listing_commands_cache:
            self._listing_commands_cache[hook, *families] = listings_of_dropping_chains(hook, families)
        return self._listing_commands_cache[hook, *families]


def _list_counters() -> list[bytes]:
    """The attributes of each counter. Raises `LocalError`."""
    with translate_errors("read the nftables counters", "the kernel"), closing(Netlink(NETLINK_NETFILTER)) as kernel:
        messages = kernel.request(_NFT_MSG_GETOBJ, DUMP, _FAMILY_INET + text_attribute(_NFTA_OBJ_TABLE, TABLE))
    return [bytes(message[HEADER_BYTES + len(_FAMILY_INET) :]) for message in messages]


def _read_set_counters(name: str) -> Mapping[Address, int]:
    """Raises `LocalError`."""
    with translate_errors("read the nftables counters", "the kernel"):
        return set_counters(name)


def _name_and_packets(counter: bytes) -> tuple[str, int]:
    fields = dict(attributes(memoryview(counter)))
    name = bytes(fields[_NFTA_OBJ_NAME]).rstrip(b"\0").decode(errors="replace")
    return name, int.from_bytes(dict(attributes(fields[_NFTA_OBJ_DATA])).get(_NFTA_COUNTER_PACKETS, b""))
