"""Declares the `status` problems of advertising and using exit nodes. Each has a code, a severity, a meaning and a
default hint. `explains` lists the consequences of a problem, which `status` hides while it lasts. Other keyword
arguments are alternative hints, which the reporting code selects by name."""

from smeg.problems.kind import ProblemKind, Scope, Severity

NO_ANSWER = "exit-no-answer"  # The error code of a failed test of the exit node. `status` does not show it.
EXIT_DNS_UNUSABLE = ProblemKind(
    "exit-dns-unusable",
    Severity.PROBLEM,
    Scope.MESH,
    "This exit node cannot open the port for its users' DNS queries.",
    "`ss -lntup 'sport = {port}'` shows which process has that port",
)
EXIT_NO_RESOLVER = ProblemKind(
    "exit-no-resolver",
    Severity.PROBLEM,
    Scope.MESH,
    "For 10 s, the host's DNS servers have resolved no query from devices or from users of this exit node.",
    "check the internet connection of this host, and the servers in its /etc/resolv.conf",
)
EXIT_NO_INTERNET = ProblemKind(
    "exit-no-internet",
    Severity.PROBLEM,
    Scope.MESH,
    "For 10 s, the users of this exit node have reached no destination, although three or more used to answer.",
    "check the internet connection of this host",
)
EXIT_AVOIDED = ProblemKind(
    "exit-avoided",
    Severity.NOTE,
    Scope.MESH,
    "An exit node reports a fault, so the host has failed over to others.",
    "run `smeg-cli status` on {name}; that exit node is used again once it recovers",
)
EXIT_IMPAIRED = ProblemKind(
    "exit-impaired",
    Severity.PROBLEM,
    Scope.MESH,
    "The exit node in use reports a fault, and the host has no better one.",
    "run `smeg-cli status` on {name}; to continue without an exit node, run `smeg-cli exit off`",
    explains=(EXIT_AVOIDED, EXIT_NO_RESOLVER),
)
EXIT_DAEMON_DOWN = ProblemKind(
    "exit-daemon-down",
    Severity.PROBLEM,
    Scope.MESH,
    "The exit node's daemon is down, and no other exit node can answer DNS queries.",
    "start smeg-node on {name}; to continue without an exit node, run `smeg-cli exit off`",
)
EXIT_LOOP = ProblemKind(
    "exit-loop",
    Severity.PROBLEM,
    Scope.MESH,
    "This exit node uses others that would send the traffic back to it.",
    "on one of these exit nodes, choose another one with `smeg-cli exit use NODE`, or run `smeg-cli exit off`",
)
EXIT_IN_OTHER_MESH = ProblemKind(
    "exit-in-other-mesh",
    Severity.NOTE,
    Scope.PRIVATE,
    "`exitUse` matches only outside the mesh of its first match.",
    "if you trust this exit node, run `smeg-cli exit use {name}`, or write its id in `exitUse`",
)
EXIT_AMBIGUOUS = ProblemKind(
    "exit-ambiguous",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "Several exit nodes match `exitUse`.",
    "in `exitUse`, write the id that `smeg-cli members` shows; or have an admin evict a replaced exit node",
)
EXIT_UNAVAILABLE = ProblemKind(
    "exit-gone",
    Severity.PROBLEM,
    Scope.MESH,
    "The kill switch blocks internet traffic, because no exit node is available.",
    "traffic resumes when an exit node is back; to continue without one, run `smeg-cli exit off`",
    devices="traffic resumes when an exit node is back; to continue without one, run `smeg-cli exit off`; to allow "
    "only queries to a DNS server on the LAN, run `smeg-cli exit use --local-names`",
    explains=(EXIT_NO_RESOLVER,),
)
EXIT_FORBIDDEN = ProblemKind(
    "exit-forbidden",
    Severity.PROBLEM,
    Scope.MESH,
    "The access rules deny the host the internet, or DNS queries, through all of its exit nodes.",
    "an admin can add `{rule}` with `smeg-cli rules edit {mesh}`{way_out}",
    explains=(EXIT_UNAVAILABLE, EXIT_NO_RESOLVER),
    other_exit="choose an allowed exit node with `smeg-cli exit use {name}`{way_out}",
    not_offered="the rules allow only {names}, where no exit node is offered now: run `smeg-cli exit offer` "
    "there{way_out}",
    guest="an admin can run `smeg-cli grant --owner {owner} --reach {reach}`{way_out}",
)
RESOLVER_LINK_LOCAL = ProblemKind(
    "resolver-on-link",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "The host uses an exit node, and has only DNS servers with link-local IPv6 addresses.",
    "name another server in /etc/resolv.conf or its manager, or run `smeg-cli exit use --local-names`",
)
DEVICE_EXIT_BLOCKED = ProblemKind(
    "device-exit-blocked",
    Severity.PROBLEM,
    Scope.MESH,
    "Devices with `--exit` do not reach the internet through the node.",
    "run `smeg-cli exit offer` or `smeg-cli exit use`",
    only_backup_peer="run `smeg-cli exit offer`",
    gone="their traffic resumes when an exit node is back",
    paused="their traffic resumes when the pause ends",
)
EXIT_IPV6_ONLY = ProblemKind(
    "exit-ipv6-only",
    Severity.NOTE,
    Scope.MESH,
    "Only IPv6 traffic goes through the exit node. IPv4 traffic leaves directly.",
    "to protect IPv4, too, run `smeg-cli exit offer` on the exit node and `smeg-cli exit use` here",
    on_exit="run `smeg-cli exit offer` to carry IPv4, too",
)
EXIT_PAUSED = ProblemKind(
    "exit-paused",
    Severity.NOTE,
    Scope.PRIVATE,
    "Internet traffic leaves directly during `smeg-cli exit off --for TIME`.",
    "to end the pause now, run `smeg-cli exit use` as you did before",
)
EXIT_EXCEPTION_REFUSED = ProblemKind(
    "exit-exception-refused",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "A user in `exitExcept` is unknown or not allowed, and does not bypass the exit node.",
    "create the user or correct `exitExcept`, then run `smeg-cli reload`",
)
EXIT_TURNED_OFF = ProblemKind(
    "exit-turned-off",
    Severity.NOTE,
    Scope.PRIVATE,
    "`smeg-cli exit off` has overridden the configuration.",
    "to use the exit node again, run `{command}`",
)
