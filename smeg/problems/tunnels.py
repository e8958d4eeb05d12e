"""Declares the `status` problems of reaching other members. Each has a code, a severity, a meaning and a remedy.

`explains` lists the consequences of a problem, which `status` hides while it lasts. Other keyword arguments are
alternative remedies, selected by name. Calls that unpack a dict pass `explains=()` explicitly, for the type checker.
"""

from smeg.problems import names
from smeg.problems.kind import DEFAULT_REMEDY, ProblemKind, Scope, Severity

_DEAD_TUNNEL_REMEDIES = {
    DEFAULT_REMEDY: "run `smeg-cli doctor` here and on {name}",
    "port": "open UDP port {port} in the firewall of {name}, and in any firewall or router in front of that host",
    "outbound": "look for a firewall that drops UDP from this host to {name}; `smeg-cli doctor` there tests that side",
    "inbound": "look for a firewall that drops UDP from {name} to this host",
    "clock": "set the clock of this host",
}
"""`actors/control/reports/paths/silent_tunnels.py` chooses among these remedies."""

_INVITE_AGAIN = "run `smeg-cli up` on an admin's machine, and here the command that it prints"

NO_PEER = ProblemKind(
    "no-peer",
    Severity.PROBLEM,
    Scope.MESH,
    "The node reaches no member, and they cannot connect to it: it is a client, is not reachable, or has a new "
    "address.",
    "smeg-node is connecting to them: run `smeg-cli status` again in a few seconds to see the results",
    explains=(names.SPLIT_DNS_UNRESPONSIVE,),
    proxy_login="run `smeg-cli up --proxy http://USER:PASSWORD@HOST:PORT`; only Basic authentication works",
    proxy_forbids="ask for the proxy to allow CONNECT to {host}, port {port}; if it allows only port 443, {name} needs "
    "`gossipPort: 443`",
    proxy_failed="check that {name} is on, runs smeg-node, and allows TCP port {port}",
    proxy_silent="check that the proxy and {name} are on; away from the proxy, run `smeg-cli up --proxy none`",
    no_route="connect this host to a network with a route to {host}; `ip route get {host}` shows the route",
    name_not_found="check with `getent hosts {host}` that this host has a working DNS server, and that the name "
    f"exists; if {{name}} has another name now, {_INVITE_AGAIN}",
    refused="start smeg-node on {name} with `smeg-cli up`; if it runs, a firewall refuses TCP port {port}, or {name} "
    f"has another address or port: then {_INVITE_AGAIN}",
    no_answer="check that {name} is on, and that its firewall or router allows TCP port {port}. If this network "
    "allows only web ports, {name} needs `gossipPort: 443`: see `smeg-cli manual nat-traversal`. If {name} has a new "
    f"address, {_INVITE_AGAIN}",
    no_answer_at_web_port="check that {name} is on, that its firewall or router allows TCP port {port}, and that "
    f"this network has no captive portal. If {{name}} has a new address, {_INVITE_AGAIN}",
    other_node="if {name} was reinstalled, restore its backup there with `smeg-cli restore FILE`. Without a "
    f"backup, or if {{name}} has a new address, {_INVITE_AGAIN}; if that is a new mesh, leave the old mesh with "
    "`smeg-cli leave-mesh {mesh}`. If this network has a captive portal, log in",
    silent="smeg-node on {name} may hang, or may no longer have this node as a member: run `smeg-cli status` and "
    "`smeg-cli members` there. If this node is not listed, run `smeg-cli leave-mesh {mesh}` here, and join again",
    no_handshake="smeg-node on {name} may hang or be overloaded: run `smeg-cli status` there. If this network has a "
    "captive portal, log in",
    private="if this host is in the network of {name}, check that {name} is on and allows TCP port {port}. "
    "From other networks, {name} needs a public address: in its router, forward {ports} to it; then run "
    "`smeg-cli up --public-endpoint HOST` there, and here the command that it prints. If {name} only has a new "
    f"address, {_INVITE_AGAIN}",
    moved="run `smeg-cli up` on an admin's machine, and on another member the command that it prints; or give this "
    "host its old address back",
    not_dialled="start another member in this host's network; for members elsewhere, open the ports that "
    "`smeg-cli doctor` names",
    old_address="if {address} is not the present address of {name}, correct the name {host} in the DNS. Otherwise "
    "{then}",
    portal="if this network has a captive portal, the exit node {exit} blocks it: run `smeg-cli exit off --for 5m`, "
    "and log in. Otherwise {then}",
)
"""`actors/control/reports/paths/isolation.py` picks the remedy, mostly by dial result. `{then}` is a second remedy to
append."""
ONLY_CLIENTS = ProblemKind(
    "only-clients",
    Severity.PROBLEM,
    Scope.MESH,
    "All members are clients, so none accepts connections.",
    "on a host that others can reach, set `role: auto` and run `smeg-cli reload`",
)
ENDPOINT_INSIDE_MESH = ProblemKind(
    "endpoint-inside-mesh",
    Severity.PROBLEM,
    Scope.MESH,
    "A member publishes an endpoint that lies in the mesh itself.",
    "set publicEndpoint on that node to an address outside the mesh",
)
PEER_UNREACHABLE = ProblemKind(
    "unreachable",
    Severity.PROBLEM,
    Scope.MESH,
    "A peer is alive, but has not answered through its tunnel for 10 s, or for 20 s if no cause was found.",
    explains=(),
    **_DEAD_TUNNEL_REMEDIES,
    no_gossip="look for a firewall or missing route between the two hosts; or add a peer that reaches both: it will "
    "relay",
)
RELAYS_CAN_READ = ProblemKind(
    "relays-can-read",
    Severity.NOTE,
    Scope.MESH,
    "Relays can read the packets of some members, which lack end-to-end encryption.",
    "install this version of smegmesh there, or evict these members",
    relay="install this version of smegmesh there, and give containers the capability NET_RAW",
)
PATH_MTU_TOO_SMALL = ProblemKind(
    "small-packets",
    Severity.NOTE,
    Scope.MESH,
    "The path MTU for UDP is too small, so a tunnel uses TCP.",
    "allow UDP fragments in the firewalls between them; smeg-node then uses UDP automatically",
    other_port="allow UDP packets of any size to and from WireGuard's port in the firewalls between them; if a "
    "router has just got a new address, wait five minutes or restart that router; if that member has several "
    "addresses, let it publish the address from which it sends",
)
UDP_BLOCKED = ProblemKind(
    "udp-blocked",
    Severity.NOTE,
    Scope.MESH,
    "UDP packets got no answer, so a tunnel uses TCP.",
    explains=(),
    **_DEAD_TUNNEL_REMEDIES,
    served="run `smeg-cli status` on {name}, which has chosen TCP and looks for the cause",
)
ISOLATED_PEER = ProblemKind(
    "alone",
    Severity.NOTE,
    Scope.MESH,
    "No other member answers this peer, not even one that should always be there.",
    "check the network connection of this host, and that the others are on; if they have new addresses, run "
    "`smeg-cli up` on an admin's machine, and on the others the command that it prints",
    explains=(names.SPLIT_DNS_UNRESPONSIVE,),
)
MEMBERS_OFFLINE = ProblemKind(
    "not-alive",
    Severity.NOTE,
    Scope.MESH,
    "Members are quarantined, or a member is offline that others depend on: a subnet router, an exit node, the last "
    "public peer, or a member with devices or services.",
    "check the power and the network connection of {names}, and run `smeg-cli status` there",
    internet="check that this host reaches the internet, and then the power and the network connection of {names}; "
    "`smeg-cli why {server}` shows the connection attempts",
    replaced="if the new {name} replaces it, run `smeg-cli forget {mesh} {old}` on an admin",
    daemon="start smeg-node on {names} with `smeg-cli up`",
    quarantine="evict the members that you did not invite",
)
"""A node is quarantined, and so is shut out, if more nodes have used its invite than the invite allows."""
MEMBER_UNREACHABLE = ProblemKind(
    "not-reached",
    Severity.NOTE,
    Scope.MESH,
    "A client or a relayed peer is alive, but packets do not reach it.",
    explains=(),
    **_DEAD_TUNNEL_REMEDIES,
)
PACKET_LOSS = ProblemKind(
    "packet-loss",
    Severity.NOTE,
    Scope.MESH,
    "A path in use keeps losing packets: at least 4 of 20 test pings, and not in a single outage.",
    "look for a weak or saturated link at this host and at {name}; `smeg-cli why {name}` shows the path",
    relayed="look for a weak or saturated link at this host, at {name} and at the relay {relay}; `smeg-cli why {name}` "
    "shows the path",
)
NO_ML_KEM = ProblemKind(
    "no-ml-kem",
    Severity.NOTE,
    Scope.MACHINE,
    "Tunnels have no post-quantum preshared keys, because neither libsodium nor `cryptography` has ML-KEM.",
    "install `cryptography` from PyPI, and restart smeg-node; or set `presharedKeys: false`",
)

CONNECTIVITY_SYMPTOMS = (NO_PEER, PEER_UNREACHABLE, UDP_BLOCKED, ISOLATED_PEER, MEMBER_UNREACHABLE)
"""The symptoms of a host that WireGuard and gossip packets cannot leave. A known cause suppresses them."""
