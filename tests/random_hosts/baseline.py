"""The second oracle: a flow that works without smegmesh still works with it, unless a command exists to stop it.

A twin of the small internet gets only the owner's changes, and never runs a daemon. Its flows are the baseline.
"""

from ipaddress import ip_address, ip_network

from scenarios.real.hosts import World
from tests.random_hosts.agents import Agents
from tests.random_hosts.combinations import Combination
from tests.random_hosts.model import NOTHING
from tests.random_hosts.network import FIXED, Addresses, build
from tests.random_hosts.owner import change_host
from tests.random_hosts.probes import DNS, Probe, local_probes

_PRIVATE = tuple(map(ip_network, ("192.168.0.0/16", "172.16.0.0/12", "fc00::/7")))


class Twin:
    def __init__(self, world: World) -> None:
        build(world)
        self._host = world.hosts["host"]
        self._agents = Agents(world.hosts.values())
        self._now: Combination | None = None

    def working_flows(self, c: Combination) -> dict[Probe, str]:
        """The outcome of each local probe that is answered on such a host."""
        change_host(self._host, self._now, c)
        self._now = c
        addresses = fixed_addresses(c)
        unanswered = dict.fromkeys(local_probes(c.absent, addresses), NOTHING)
        # Under load, a round can end before an answer has come. That only leaves a flow out.
        rounds = [self._agents.differences(unanswered, addresses, 0) for _ in range(3)]
        return {probe: outcome for each in rounds for probe, outcome in each.items() if "answer" not in outcome}


def fixed_addresses(c: Combination) -> Addresses:
    absent = {*c.absent - {"phone", "partner"}, *([] if c.container else ["host.bridge"])}
    absent |= set() if c.private_uplink else {"host.private", "neighbour.private"}
    return {key: address for key, address in FIXED.items() if key[0] not in absent}


def is_for_exit(p: Probe) -> bool:
    """Whether `exit use` exists to take this flow: one of the host's side, to a public address or a DNS server."""
    is_private = any(ip_address(FIXED[p.target, p.family]) in each for each in _PRIVATE)
    is_routed = p.client in ("host", "container", "desktop") and p.machine != "host"
    return is_routed and (p.port == DNS or not is_private)
