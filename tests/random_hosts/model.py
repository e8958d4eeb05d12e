"""The model: the server that a request reaches, and the source address that this server sees.

    container ─┐                      ┌─ far ── printer    `far` is an exit, and shares the printer's office
    desktop ── host ─┬─── internet ───┼─ laptop            a member, like `host` and `far`
          neighbour ─┘   (resolver)   ├─ partner           a member of the second mesh
                                      └─ phone, web        the host's phone; a stranger

The container has private addresses. The desktop in the host's LAN has a private IPv4 and a public IPv6 address.
`host.mesh` is the host's address in the mesh, `desktop.range` the desktop's in the range of its site, and so on.
"""

from __future__ import annotations

from tests.random_hosts.combinations import Combination
from tests.random_hosts.probes import CLOSED, DNS, OPEN, PUBLISHED, Probe

NOTHING, ANYTHING = "nothing", "anything"
RULES = {
    "outwards": {"host": "laptop far office internet", "lan": "host laptop", "phone": "laptop"},
    "inwards": {"laptop": "host lan phone internet", "office": "lan laptop", "phone": "host"},
    "mixed": {"host": "laptop internet", "laptop": "lan internet", "lan": "office far", "office": "host"},
}
"""The destinations that each source may reach. `lan` and `office` are the shared networks."""


def sees(server: str, source: str) -> str:
    return f"{server} sees {source}"


def expected(c: Combination, p: Probe) -> str:
    machine, _, which = p.target.partition(".")
    if (p.port == PUBLISHED and not c.container) or (p.port == CLOSED and c.firewall == "inet"):
        return NOTHING
    if c.rules and (which == "former" or (p.client, p.family) == ("phone", 4)) and p.client != "neighbour":
        return ANYTHING  # Known gaps of the rules.
    in_mesh = which in ("mesh", "former", "work", "range", "work_range") or machine == "printer"
    in_lan = p.target in ("desktop", "host.lan")
    if p.client in ("host", "container", "desktop"):
        return from_inside_to_mesh(c, p) if in_mesh else from_inside(c, p)
    if p.client in ("laptop", "phone", "partner", "printer") and (in_mesh or (in_lan and c.share)):
        return from_mesh(c, p)
    return through_host(c, p) if p.client == "laptop" and c.offers_exit else from_outside(c, p)


def from_inside_to_mesh(c: Combination, p: Probe) -> str:
    """Machines behind the host act in its name. But those in a shared network act in their own, or not at all."""
    if p.client == "desktop" and c.share:
        own = "desktop.work_range" if p.target == "partner.work" else "desktop.range"
        is_translated = (c.share, p.family) == ("translated", 4) and p.target != "host.mesh"
        return arrives(c, p, "lan", own if is_translated else "desktop", c.both_ways)
    if p.target == "host.mesh":
        return sees("host", "container") if p.client == "container" else NOTHING
    if p.target == "phone.mesh":
        return sees("phone", "host.mesh")  # The rules do not stand between a member and its own phone.
    if p.target == "desktop.range":
        return sees("desktop", "host.lan") if c.share == "translated" else ANYTHING
    source = "host.work" if p.target == "partner.work" else "host.mesh"
    return arrives(c, p, "host", source, p.client != "desktop" or routes_lan(c))


def from_mesh(c: Combination, p: Probe) -> str:
    if p.client == "printer":
        source = "printer.range" if (c.office, p.family) == ("translated", 4) else "printer"
        return arrives(c, p, "office", source, c.office_both_ways)
    is_bridged = (c.second_mesh, p.family) == ("bridge", 6) and not (c.rules and p.client == "partner")
    if (p.client, p.target) in (("laptop", "partner.work"), ("partner", "laptop.mesh")) and not is_bridged:
        return NOTHING
    if (p.target, p.family) == ("phone.mesh", 4):
        return NOTHING  # Only the host knows this address.
    source = "partner.work" if p.client == "partner" else f"{p.client}.mesh"
    if (p.client, p.family) == ("phone", 4) and not p.target.startswith(("host", "desktop")):
        source = "host.mesh"
    return arrives(c, p, p.client, source)


def arrives(c: Combination, p: Probe, sender: str, source: str, may_begin: object = True) -> str:
    """A request in a mesh. The rules know its client as `sender`, and a translated share hides its `source`."""
    machine, _, which = p.target.partition(".")
    to = "office" if machine == "printer" else "lan" if machine == "desktop" or which in ("lan", "range") else machine
    if not may_begin or not (allows(c, sender, to) or "partner" in (p.client, machine) or which == "work"):
        return NOTHING
    if machine == "printer" and c.office == "translated":
        return sees(machine, "far.office")
    if machine == "desktop" and c.share == "translated":
        return sees(machine, "host.lan")
    return sees(server(p), source)


def from_inside(c: Combination, p: Probe) -> str:
    """From the host, or a machine behind it, to a destination outside the meshes."""
    if p.target == "host.lan":
        return sees(server(p), "desktop")
    if (p.target, p.port, p.family) == ("desktop", OPEN, 6) and c.uses_exit and not c.share and not forwards(c):
        return NOTHING  # It is a neighbour with a public address, and there is no way to it from the exit.
    is_public = (p.client, p.family) == ("desktop", 6) and not c.share
    is_forwarded = p.client != "desktop" or routes_lan(c)
    if p.port == DNS:
        is_direct = c.uses_exit == "local-names" and p.target != "web"
    else:
        is_direct = p.target in ("container", "neighbour.private", "desktop")
    if c.uses_exit and not is_public and not is_direct:
        return through_far(c, p) if is_forwarded or c.both_ways or (c.share and not c.firewall) else NOTHING
    if not is_forwarded:
        return NOTHING
    sources = {"container": "host.bridge", "desktop": "host.lan", "neighbour.private": "host.private"}
    return sees(server(p), "desktop" if (p.client, p.family) == ("desktop", 6) else sources.get(p.target, "host"))


def through_host(c: Combination, p: Probe) -> str:
    """The laptop uses the host as its exit. That opens the internet, but none of the host's own networks."""
    is_public = p.target == "web" or (
        p.target == "neighbour" and (p.family == 4 or c.uses_exit or not c.private_uplink)
    )
    if not allows(c, "laptop", "internet") or not (is_public or p.port == DNS):
        return NOTHING
    return through_far(c, p) if c.uses_exit else sees("resolver" if p.port == DNS else server(p), "host")


def through_far(c: Combination, p: Probe) -> str:
    if c.uses_exit == "gone" or not allows(c, "host", "internet"):
        return NOTHING
    return sees("resolver" if p.port == DNS else server(p), "far")


def from_outside(c: Combination, p: Probe) -> str:
    """Requests that take no tunnel fare as they would without smegmesh. The neighbour sends them all to the host."""
    is_routed = p.family == 6 or p.client == "neighbour"
    reached = {"web": True, "neighbour": True, "host": True, "host.private": True, "host.lan": is_routed}
    reached["desktop"] = is_routed and forwards(c) and not c.firewall
    source = "neighbour.private" if p.target == "host.private" else p.client
    return sees(server(p), source) if reached.get(p.target) else NOTHING


def server(p: Probe) -> str:
    return "container" if p.port == PUBLISHED else p.target.partition(".")[0]


def forwards(c: Combination) -> bool:
    return bool(c.router or c.container)


def routes_lan(c: Combination) -> bool:
    """A container engine makes the host a router, too, unless a firewall prevents that."""
    return bool(c.router or (c.container and not c.firewall))


def allows(c: Combination, source: str, destination: str) -> bool:
    return not c.rules or destination in RULES[c.rules].get(source, "").split()
