"""The problems with reaching other members."""

from __future__ import annotations

from smeg.problems.kind import Gravity, ProblemKind

_FOR_SILENT_TUNNELS = {
    "usual": "run `smeg-cli doctor` here and on {name}",
    "port": "open UDP port {port} in the firewall of {name}, and in any firewall or router in front of that host",
    "outbound": "look for a firewall that drops UDP from this host to {name}; `smeg-cli doctor` there tests that side",
    "inbound": "look for a firewall that drops UDP from {name} to this host",
    "clock": "set the clock of this host",
}
"""`smeg/answers/silences.py` chooses among these remedies."""

NO_PEER = ProblemKind(
    "no-peer",
    Gravity.PROBLEM,
    "The node is a client, and no peer answers.",
    "check the network connection of this host; if it works, run `smeg-cli up` on an admin's machine, and here the "
    "command that it prints",
)
ONLY_CLIENTS = ProblemKind(
    "only-clients",
    Gravity.PROBLEM,
    "All members are clients, so no member accepts connections.",
    "on a host that others can reach, set `role: auto` and run `smeg-cli reload`",
)
ENDPOINT_INSIDE_MESH = ProblemKind(
    "endpoint-inside-mesh",
    Gravity.PROBLEM,
    "A member publishes an endpoint that lies in the mesh itself.",
    "set publicEndpoint on that node to an address outside the mesh",
)
UNREACHABLE = ProblemKind(
    "unreachable",
    Gravity.PROBLEM,
    "A peer is alive, but has not answered through its tunnel for 10 s, or for 20 s if no cause was found.",
    explains=(),
    **_FOR_SILENT_TUNNELS,
    no_gossip="look for a firewall or missing route between the two hosts; or add a peer that reaches both: it will "
    "relay",
)
RELAYS_CAN_READ = ProblemKind(
    "relays-can-read",
    Gravity.NOTE,
    "The packets of some members are not encrypted from end to end, so their relays can read them.",
    "install this version of smegmesh there, or evict these members",
    relay="install this version of smegmesh there, and give containers the capability NET_RAW",
)
SMALL_PACKETS = ProblemKind(
    "small-packets",
    Gravity.NOTE,
    "Only small UDP packets are answered, so a tunnel uses TCP.",
    "let fragments of UDP packets through in the firewalls between them; smeg-node then uses UDP automatically",
)
UDP_BLOCKED = ProblemKind(
    "udp-blocked",
    Gravity.NOTE,
    "UDP packets got no answer, so a tunnel uses TCP.",
    explains=(),
    **_FOR_SILENT_TUNNELS,
    served="run `smeg-cli status` on {name}, which has chosen TCP and looks for the cause",
)
ALONE = ProblemKind(
    "alone",
    Gravity.NOTE,
    "The node is a peer, and no other member answers, not even a member that should always be there.",
    "check the network connection of this host, and that the others are on; if they have new addresses, run "
    "`smeg-cli up` on an admin's machine, and on the others the command that it prints",
)
NOT_ALIVE = ProblemKind(
    "not-alive",
    Gravity.NOTE,
    "Members are in quarantine, or a member does not answer although others depend on it: it shares a network, is an "
    "exit, has devices or services, or was the last peer with a public address.",
    "check the power and the network connection of {names}, and run `smeg-cli status` there",
    daemon="start smeg-node on {names} with `smeg-cli up`",
    quarantine="evict the members that you did not invite",
)
NOT_REACHED = ProblemKind(
    "not-reached",
    Gravity.NOTE,
    "A member is alive, but packets do not reach it. The member is a client, or a peer that is reached through a "
    "relay.",
    explains=(),
    **_FOR_SILENT_TUNNELS,
)
NO_ML_KEM = ProblemKind(
    "no-ml-kem",
    Gravity.NOTE,
    "Tunnels have no preshared keys, because the installed Python package `cryptography` lacks ML-KEM.",
    "install version 48 or later of it from PyPI, and restart smeg-node; or set `presharedKeys: false`",
)

SILENCE = (NO_PEER, UNREACHABLE, UDP_BLOCKED, ALONE, NOT_REACHED)
"""The kinds that follow when the packets of WireGuard and gossip cannot leave this host."""
