"""The problems with offering and using exits."""

from __future__ import annotations

from smeg.problems.kind import Gravity, ProblemKind

EXIT_DNS_UNUSABLE = ProblemKind(
    "exit-dns-unusable",
    Gravity.PROBLEM,
    "The node is an exit, but cannot open the port for the DNS queries of the members that use it.",
    "`ss -lntup 'sport = {port}'` shows which program has that port",
)
EXIT_NO_RESOLVER = ProblemKind(
    "exit-no-resolver",
    Gravity.PROBLEM,
    "For 10 s, none of the host's DNS servers has resolved a query that the node has passed on for devices, or as an "
    "exit.",
    "check the internet connection of this host, and the servers in its /etc/resolv.conf",
)
EXIT_NO_INTERNET = ProblemKind(
    "exit-no-internet",
    Gravity.PROBLEM,
    "The node is an exit. For 10 s, members have tried three or more destinations that used to answer, and no "
    "destination has answered.",
    "check the internet connection of this host",
)
EXIT_AVOIDED = ProblemKind(
    "exit-avoided",
    Gravity.NOTE,
    "An exit reports a fault, so the host uses other exits.",
    "run `smeg-cli status` on {name}; that exit is used again once the fault is over",
)
EXIT_IMPAIRED = ProblemKind(
    "exit-impaired",
    Gravity.PROBLEM,
    "The exit in use reports a fault, and the host has no better exit.",
    "run `smeg-cli status` on {name}; to go on without an exit, run `smeg-cli exit off`",
    explains=(EXIT_AVOIDED, EXIT_NO_RESOLVER),
)
EXIT_DAEMON_DOWN = ProblemKind(
    "exit-daemon-down",
    Gravity.PROBLEM,
    "The daemon of the exit in use is down, and no other exit can answer DNS queries.",
    "start smeg-node on {name}; to go on without an exit, run `smeg-cli exit off`",
)
EXIT_LOOP = ProblemKind(
    "exit-loop",
    Gravity.PROBLEM,
    "The node is an exit, and is set to use other exits that would send the traffic back to the node.",
    "on one of these exits, choose another one with `smeg-cli exit use NODE`, or run `smeg-cli exit off`",
)
EXIT_GONE = ProblemKind(
    "exit-gone",
    Gravity.PROBLEM,
    "Internet traffic is blocked, because the host is set to use an exit, and no exit is available.",
    "it goes on when an exit is back; to go on without one, run `smeg-cli exit off`",
    devices="it goes on when an exit is back; to go on without one, run `smeg-cli exit off`; to let only the queries "
    "to a DNS server in this host's network pass, run `smeg-cli exit use --local-names`",
    explains=(EXIT_NO_RESOLVER,),
)
RESOLVER_ON_LINK = ProblemKind(
    "resolver-on-link",
    Gravity.PROBLEM,
    "The host uses an exit, and has only DNS servers with link-local IPv6 addresses.",
    "name another server in /etc/resolv.conf or its manager, or run `smeg-cli exit use --local-names`",
)
DEVICE_EXIT_BLOCKED = ProblemKind(
    "device-exit-blocked",
    Gravity.PROBLEM,
    "Devices with `--exit` do not reach the internet through the node.",
    "run `smeg-cli exit offer` or `smeg-cli exit use`",
    spare="run `smeg-cli exit offer`",
    gone="they go on when an exit is back",
    paused="they go on when the pause is over",
)
EXIT_IPV6_ONLY = ProblemKind(
    "exit-ipv6-only",
    Gravity.NOTE,
    "Only IPv6 traffic goes through the exit. IPv4 traffic leaves directly.",
    "to protect IPv4, too, run `smeg-cli exit offer` on the exit and `smeg-cli exit use` here",
    on_exit="run `smeg-cli exit offer` to carry IPv4, too",
)
EXIT_PAUSED = ProblemKind(
    "exit-paused",
    Gravity.NOTE,
    "Internet traffic leaves directly until the time of `smeg-cli exit off --for` is over.",
    "to end the pause now, run `smeg-cli exit use` as you did before",
)
EXIT_TURNED_OFF = ProblemKind(
    "exit-turned-off",
    Gravity.NOTE,
    "`smeg-cli exit off` has overridden the configuration.",
    "to use the exit again, run `{command}`",
)
