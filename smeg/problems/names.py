"""Declares the `status` problems of DNS and the hosts file. Each has a code, a severity, a meaning and a default hint.
Keyword arguments are alternative hints, which the reporting code selects by name."""

from smeg.problems.kind import ProblemKind, Scope, Severity
from smeg.problems.nftables import nft_problem_kind

DNS_UNUSABLE = ProblemKind(
    "dns-unusable",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The daemon's DNS server cannot open its port.",
    "choose another dnsPort or dnsAddress; ports below 1024 need the capability NET_BIND_SERVICE",
)
DEVICE_DNS_UNUSABLE = nft_problem_kind(
    "device-dns-unusable",
    Severity.PROBLEM,
    Scope.MESH,
    "The node cannot answer the DNS queries of its devices.",
    port="`ss -lntup 'sport = {port}'` shows which process has that port",
    server="start that server and let it answer this host, or change `deviceDns` and run `smeg-cli reload`",
)
PUBLIC_DNS_UNUSABLE = ProblemKind(
    "public-dns-unusable",
    Severity.NOTE,
    Scope.MESH,
    "The public DNS server for remote devices does not answer.",
    "allow this host to reach that server, or change `publicDns` and run `smeg-cli reload`",
)
CONTAINER_DNS_UNUSABLE = nft_problem_kind(
    "container-dns-unusable",
    Severity.PROBLEM,
    Scope.MESH,
    "The node cannot answer the DNS queries of containers.",
    port="`ss -lntup 'sport = {port}'` shows which process has that port",
)
CONTAINERS_NO_RESOLVER = ProblemKind(
    "containers-no-resolver",
    Severity.NOTE,
    Scope.PRIVATE,
    "The host's DNS servers do not resolve the queries of containers.",
    "check that this host resolves public names; if its DNS server is a container, give that container other "
    "upstream servers than {address}",
)
RESOLVED_NOT_CONFIGURED = ProblemKind(
    "resolved-untold",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "The daemon could not configure systemd-resolved.",
    "`smeg-cli manual dns` explains how to set it up by hand; or set dnsResolved to false",
)
RESOLVED_FALLBACK = ProblemKind(
    "resolved-fallback",
    Severity.NOTE,
    Scope.PRIVATE,
    "systemd-resolved has only its `FallbackDNS=` servers, so the daemon uses the hosts file instead.",
    "if you need wildcards or split DNS, name the servers with DNS= in /etc/systemd/resolved.conf, and restart "
    "systemd-resolved",
)
HOSTS_FILE_UNWRITABLE = ProblemKind(
    "hosts-unwritten",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The hosts file cannot be written.",
    "run `smeg-cli service restart`; or remove hostsFile from the configuration",
    missing="create the file, then run `smeg-cli service restart`; or remove hostsFile from the configuration",
    full="free some space there; smeg-node tries again",
)
ALIAS_TAKEN = ProblemKind(
    "alias-taken",
    Severity.PROBLEM,
    Scope.MESH,
    "The node's alias resolves to another machine.",
    "the name resolves to that machine; choose another alias with `smeg-cli put-alias {mesh} ALIAS`",
)
NAME_TAKEN = ProblemKind(
    "name-taken",
    Severity.PROBLEM,
    Scope.MESH,
    "The node's name is the alias of another member.",
    "the name resolves to that member; give this node another name with `smeg-cli rename NAME`",
)
MEMBER_RECORD_FULL = ProblemKind(
    "record-full",
    Severity.PROBLEM,
    Scope.MESH,
    "The configured services do not fit into the node's record.",
    "announce fewer services",
)
NAME_SHARED = ProblemKind(
    "name-shared",
    Severity.NOTE,
    Scope.MESH,
    "Another machine holds the node's name, or an online member has the same name.",
    "give this one another name with `smeg-cli rename NAME`",
    holder="run `smeg-cli rename NAME` on that member",
    reinstalled="if {holder} is this host before a reinstallation, ask an admin to run "
    "`smeg-cli {command} {mesh} {holder}`; otherwise give this one another name with `smeg-cli rename NAME`",
)
NAME_CONFLICT = ProblemKind(
    "name-conflict",
    Severity.NOTE,
    Scope.MESH,
    "Several machines claim one name. Admins show this, and so does the peer of a device that has lost its name.",
    "rename or evict one of them, or pin the name with `smeg-cli name add {mesh} {name} ID`",
    offline="if {offline} was reinstalled or is gone for good, run `smeg-cli evict {mesh} {offline}`; otherwise rename "
    "one of them, or pin the name with `smeg-cli name add {mesh} {name} ID`",
    device="use DEVICE.PEER for a device; or run `smeg-cli rename NAME` on the member; or remove one of them with "
    "`smeg-cli evict {mesh} ID`",
)
ALIAS_SHARED = ProblemKind(
    "alias-shared",
    Severity.NOTE,
    Scope.MESH,
    "Another online ephemeral member from the same token has the node's alias.",
    "this is normal during a deployment; when one of them stops, the alias resolves to the other",
)
NAME_SHADOWED_BY_RECORD = ProblemKind(
    "name-given",
    Severity.NOTE,
    Scope.MESH,
    "An admin's DNS record points the node's name or alias at another machine.",
    "`smeg-cli name list` shows its target; give this node another name or alias",
)
DNS_RECORDS_CONFLICT = ProblemKind(
    "names-conflict",
    Severity.NOTE,
    Scope.MESH,
    "Two admins have changed a DNS record concurrently. A removal wins, and otherwise the later change.",
    "`smeg-cli name list` shows the records in force; repeat the command that you want to keep",
)
DNS_RECORDS_UNREADABLE = ProblemKind(
    "names-unreadable",
    Severity.NOTE,
    Scope.MESH,
    "An admin has signed DNS records that the node cannot read.",
    "upgrade smegmesh here; changing DNS records on this node would discard them",
)
DOMAIN_NOT_ACCEPTED = ProblemKind(
    "names-not-accepted",
    Severity.NOTE,
    Scope.MESH,
    "The host has not accepted the domain of some DNS records.",
    "if you trust the admins of {mesh} with this domain, run `smeg-cli name accept {mesh} {domain}`",
)
NAMES_NEED_DNS = ProblemKind(
    "names-need-dns",
    Severity.NOTE,
    Scope.MESH,
    "The host uses only a hosts file, so wildcards and split DNS do not work.",
    "follow the steps for systemd-resolved, dnsmasq or unbound in `smeg-cli manual dns`; without these steps, "
    "installing systemd-resolved discards the DNS servers in /etc/resolv.conf",
)
SPLIT_DNS_UNRESPONSIVE = ProblemKind(
    "office-dns-silent",
    Severity.NOTE,
    Scope.MESH,
    "The server of a split DNS domain has not answered for 30 s, although the mesh has a route to it.",
    "check that the server runs, and that the access rules and its firewall allow port {port}; a Pi-hole ignores "
    "members by default (choose 'Permit all origins'), and so does a dnsmasq that is limited to other interfaces",
)
NAMES_NOT_FOUND = ProblemKind(
    "names-not-found",
    Severity.NOTE,
    Scope.PRIVATE,
    "The host's resolver does not return the right address for a mesh name.",
    "`smeg-cli manual dns` shows how to set up split DNS for each domain; single names also work with `hostsFile`",
    files="add `files` at the beginning of that line",
    dns="add `dns` to that line",
    dropped="let the resolver accept private and unsigned answers for these domains, as `smeg-cli manual dns` shows",
    no_answer="check that the resolver runs, and that it is set up as `smeg-cli manual dns` shows",
    hosts="check that `files` comes first in the line `hosts` of /etc/nsswitch.conf",
)
UPSTREAM_UNUSABLE = ProblemKind(
    "upstream-unusable",
    Severity.NOTE,
    Scope.PRIVATE,
    "In the last five minutes, a query in an accepted domain could not be forwarded upstream.",
    "if you need the public names there, accept narrower domains, or set dnsUpstream to a server that may be queried "
    "without TLS; `smeg-cli name list` shows the accepted domains",
    silent="set dnsUpstream to a server that answers, and that does not send the accepted domains back to smeg-node",
)
UPSTREAM_UNKNOWN = ProblemKind(
    "upstream-unknown",
    Severity.NOTE,
    Scope.PRIVATE,
    "The host has accepted a domain, but its upstream DNS servers are unknown. Set `dnsUpstream`.",
    "write these servers into the configuration, as in `dnsUpstream: [192.168.1.1]`, and run `smeg-cli reload`",
)
SHORT_NAME_TAKEN = ProblemKind(
    "short-name-taken",
    Severity.NOTE,
    Scope.PRIVATE,
    "A member's short name, without `.MESH.smeg`, already has another meaning on the host.",
    "use {names}",
)
SHORT_NAME_HIDES = ProblemKind(
    "short-name-hides",
    Severity.NOTE,
    Scope.PRIVATE,
    "A member's short name hides a name that the host's resolver knows.",
    "to reach a host outside the mesh, use its full name or its address",
)
SHORT_NAMES_UNSERVED = ProblemKind(
    "short-names-unserved",
    Severity.NOTE,
    Scope.PRIVATE,
    "The host's own resolver finds the long names, but no short names.",
    "use the long names, or add `hostsFile: /etc/hosts` to the configuration and run `smeg-cli reload`",
)
SHORT_NAMES_UNSAVED = ProblemKind(
    "short-names-unsaved",
    Severity.NOTE,
    Scope.PRIVATE,
    "The daemon could not save which machine each short name resolves to.",
    "check the disk of the state folder",
)

NOTE_CODES = (SHORT_NAME_TAKEN.code, SHORT_NAME_HIDES.code)
