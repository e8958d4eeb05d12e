"""The model: the server that a request reaches, and the source address that this server sees.

    container ─┐                      ┌─ far ── printer    `far` is an exit, and shares the printer's office
    desktop ── host ─┬─── internet ───┼─ laptop            a member, like `host` and `far`
      neighbour, vm ─┘   (resolver)   ├─ partner           a member of the second mesh
                                      ├─ depot             a member that shares the network of `depot.lan`
                                      └─ phone, web        the host's phone; a stranger

The container has private addresses. The desktop in the host's LAN has a private IPv4 and a public IPv6 address.
`host.mesh` is the host's address in the mesh, `desktop.range` the desktop's in the range of its site, and so on.
The client `user` is a program on the host that does not run as root.
"""

from ipaddress import ip_address, ip_network

from smeg.util.replacing import replace
from tests.random_hosts.combinations import Combination
from tests.random_hosts.network import EXCEPTED_NETWORKS, FIXED
from tests.random_hosts.probes import CLOSED, DNS, OPEN, PUBLISHED, Probe

NOTHING = "nothing"
RULES = {
    "outwards": {
        "host": "laptop far office internet",
        "lan": "host laptop",
        "phone": "laptop lan",
        "partner": "laptop",
    },
    "inwards": {"laptop": "host lan phone internet", "office": "lan laptop", "phone": "host laptop office internet"},
    "mixed": {
        "host": "laptop internet",
        "laptop": "lan internet",
        "lan": "office far",
        "office": "host",
        "partner": "host",
    },
}
"""The destinations that each source may reach. `lan` and `office` are the shared networks."""


def expected(c: Combination, p: Probe) -> str:
    if (p.port == PUBLISHED and not c.container) or (p.port == CLOSED and c.firewall == "inet"):
        return NOTHING
    if p.machine == "depot" and c.offline_router:
        return NOTHING
    if p.client == "user":
        return expected(without_exit(c) if c.except_user else c, p._replace(client="host"))
    in_mesh = p.which in ("mesh", "former", "work", "range", "work_range") or p.machine in ("printer", "depot")
    if p.client in ("host", "container", "desktop"):
        return from_host_to_mesh(c, p) if in_mesh else from_host_to_elsewhere(c, p)
    if p.client not in ("neighbour", "web", "vm") and (in_mesh or (c.share and p.target in ("desktop", "host.lan"))):
        return from_mesh(c, p)
    if p.client == "phone":
        return from_phone_with_exit(c, p)
    return from_user_of_exit(c, p) if p.client == "laptop" and c.offers_exit else from_stranger(c, p)


def from_host_to_mesh(c: Combination, p: Probe) -> str:
    """Containers act in the host's name. Machines in its LAN act in their own, and only if it is shared both ways."""
    if p.client == "desktop":
        in_range = "desktop.work_range" if p.machine == "partner" else "desktop.range"
        is_translated = c.share == "translated" and p.family == 4 and p.machine != "host"
        return in_tunnel(c, p, "lan", in_range if is_translated else "desktop") if c.both_ways else NOTHING
    if p.machine in ("host", "phone", "desktop"):  # The rules do not stand between the host and its own.
        return sees(p.server, {"host": "container", "phone": "host.mesh", "desktop": "host.lan"}[p.machine])
    return in_tunnel(c, p, "host", "host.work" if p.machine == "partner" else "host.mesh")


def from_mesh(c: Combination, p: Probe) -> str:
    """From the other members, the office and the phone. Only IPv6 passes a bridge, or leads to an old phone."""
    if p.client == "printer":
        source = "printer.range" if c.office == "translated" and p.family == 4 else "printer"
        return in_tunnel(c, p, "office", source) if c.office_both_ways else NOTHING
    changes_mesh = p.which in (("mesh", "former") if p.client == "partner" else ("work",))
    if changes_mesh and not (c.second_mesh == "bridge" and p.family == 6):
        return NOTHING
    is_translated = c.phone == "yes" and p.family == 4
    if p.machine == "phone" and is_translated:
        return NOTHING
    if p.client == "phone" and is_translated and p.machine not in ("host", "desktop"):
        return in_tunnel(c, p, "phone", "host.mesh")
    return in_tunnel(c, p, p.client, "partner.work" if p.client == "partner" else f"{p.client}.mesh")


def in_tunnel(c: Combination, p: Probe, sender: str, source: str) -> str:
    """The rules know the client as `sender`. The second mesh has no rules."""
    in_lan = p.machine == "desktop" or p.target in ("host.lan", "host.range")
    destination = "lan" if in_lan else "office" if p.machine == "printer" else p.machine
    in_second_mesh = p.machine == "partner" or (p.client == "partner" and p.which not in ("mesh", "former"))
    return reaches(c, p, source) if in_second_mesh or allows(c, sender, destination) else NOTHING


def reaches(c: Combination, p: Probe, source: str) -> str:
    """A translated share hides the source."""
    if p.machine == "printer" and c.office == "translated":
        return sees("printer", "far.office")
    return sees(p.server, "host.lan" if p.machine == "desktop" and c.share == "translated" else source)


def from_host_to_elsewhere(c: Combination, p: Probe) -> str:
    """With an exit, the internet and all DNS servers are reached by the exit only, except from public addresses."""
    if p.machine == "host":
        return sees(p.server, p.client)
    if is_excepted(c, p):
        return from_host_to_elsewhere(without_exit(c), p)
    is_routed = p.client != "desktop" or routes_lan(c)
    is_public = p.client == "desktop" and p.family == 6
    is_local_name = c.uses_exit == "local-names" and p.machine != "web"
    is_near = is_local_name if p.port == DNS else p.target not in ("web", "neighbour")
    if c.uses_exit and not is_near and (c.share or not is_public):
        return by_exit(c, p) if is_routed or c.both_ways or (c.share and not c.firewall) else NOTHING
    if c.uses_exit and (p.target, p.port, p.family) == ("desktop", OPEN, 6) and not (c.share or forwards(c)):
        return NOTHING  # The desktop is then a neighbour with a public address, and the exit has no way to it.
    own = {"container": "host.bridge", "desktop": "host.lan", "neighbour.private": "host.private"}
    return sees(p.server, "desktop" if is_public else own.get(p.target, "host")) if is_routed else NOTHING


def is_excepted(c: Combination, p: Probe) -> bool:
    if p.port == DNS and c.uses_exit != "local-names":
        return False  # The exit gets all queries, whichever server they are for.
    if p.port == DNS and c.offers_exit:
        return False  # The host's resolver also asks for the host's users.
    if p.client == "desktop" and not forwards(c):
        return False  # An exception does not make the host a router.
    address = ip_address(FIXED[p.target, p.family])
    return any(address in ip_network(each) for each in EXCEPTED_NETWORKS[c.except_networks])


def without_exit(c: Combination) -> Combination:
    return replace(c, uses_exit="", except_networks="", except_user="")


def lacks_exit(c: Combination) -> bool:
    """The host has no route to an exit that the rules deny to it."""
    return c.uses_exit == "gone" or (bool(c.uses_exit) and not allows(c, "host", "internet"))


def by_exit(c: Combination, p: Probe) -> str:
    return NOTHING if lacks_exit(c) else sees("resolver" if p.port == DNS else p.server, "far")


def from_user_of_exit(c: Combination, p: Probe) -> str:
    """The host opens the internet, but none of its own networks. If it uses an exit itself, it passes its users on."""
    if lacks_exit(c):
        return NOTHING  # The host then withdraws its own offer.
    if p.target == "host.lan" and p.family == 6:  # This is a public address of the host itself.
        is_allowed = allows(c, "laptop", "internet" if p.port == PUBLISHED else "host")
        return sees(p.server, "laptop.mesh") if is_allowed else NOTHING
    is_at_home = c.private_uplink and p.family == 6 and not c.uses_exit
    is_internet = p.port == DNS or p.target == "web" or (p.target == "neighbour" and not is_at_home)
    if not is_internet or not allows(c, "laptop", "internet"):
        return NOTHING
    return by_exit(c, p) if c.uses_exit else sees("resolver" if p.port == DNS else p.server, "host")


def from_phone_with_exit(c: Combination, p: Probe) -> str:
    """The phone has its own rights, and not those of the host. None of the host's own networks is open to it."""
    if p.machine != "web" or lacks_exit(c) or not allows(c, "phone", "internet"):
        return NOTHING
    if c.uses_exit and c.offers_exit:
        return by_exit(c, p)  # It is one of the host's users then, which also need the host's rights.
    return sees("resolver" if p.port == DNS else p.server, "far" if c.uses_exit else "host")


def from_stranger(c: Combination, p: Probe) -> str:
    """Requests that take no tunnel fare as they would without smegmesh. The neighbour sends them all to the host."""
    reached = ["web", "neighbour", "host", "host.private"]
    if p.family == 6 or p.client == "neighbour":
        reached += ["host.lan", "desktop"] if forwards(c) and not c.firewall else ["host.lan"]
    source = "neighbour.private" if p.which == "private" else p.client
    return sees(p.server, source) if p.target in reached else NOTHING


def sees(server: str, source: str) -> str:
    return f"{server} sees {source}"


def forwards(c: Combination) -> bool:
    return bool(c.hotspot or c.container)


def routes_lan(c: Combination) -> bool:
    """A container engine makes the host a router, too, unless a firewall prevents that."""
    return bool(c.hotspot or (c.container and not c.firewall))


def allows(c: Combination, source: str, destination: str) -> bool:
    return not c.rules or destination in RULES[c.rules].get(source, "").split()


def first_problem(c: Combination) -> list[str]:
    """The code that `status` shows first on the host, if any. Everything else that fails was forbidden by somebody."""
    if c.uses_exit == "gone":
        return ["exit-gone"]
    return ["exit-forbidden"] if c.uses_exit and not allows(c, "host", "internet") else []
