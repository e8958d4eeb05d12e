"""Maps configuration keys of smegd (the predecessor of smegmesh), wg-quick and Tailscale to their replacements."""

from collections.abc import Mapping

_NO_CERTIFICATES_ADVICE = "nodes create their own keys, and members join with `smeg-cli invite` and `join-mesh`"
_GOSSIP_ADVICE = "gossip paces itself; repairInterval sets how often nodes compare their state"
_LIVENESS_ADVICE = "use heartBeatInterval: a member that misses three is pruned, but stays a member"

NO_LONGER_USED: Mapping[str, str] = {
    "certificatePath": _NO_CERTIFICATES_ADVICE,
    "privateKeyPath": _NO_CERTIFICATES_ADVICE,
    "caCertificatePath": _NO_CERTIFICATES_ADVICE,
    "skipCertVerification": f"{_NO_CERTIFICATES_ADVICE}; checks cannot be skipped",
    "gRPCPort": "use gossipPort",
    "clusterSize": _GOSSIP_ADVICE,
    "syncRate": "use repairInterval",
    "interClusterChance": _GOSSIP_ADVICE,
    "branchRate": _GOSSIP_ADVICE,
    "infectionCount": _GOSSIP_ADVICE,
    "keepAliveTime": "use heartBeatInterval",
    "timeout": "use the --timeout of smeg-cli",
    "pruneTime": _LIVENESS_ADVICE,
    "deadTime": _LIVENESS_ADVICE,
    "profile": "it has no replacement; remove the line",
    "stubWg": "use `backend: dry-run`",
    "baseConfiguration": "move the keys inside it to the top level",
    "branch": _GOSSIP_ADVICE,
    "heartBeatTime": "use heartBeatInterval",
    "pullInterval": "use repairInterval",
    "syncInterval": _GOSSIP_ADVICE,
}
"""The obsolete keys of smegd, each with advice for the user."""

OTHER_VPN_KEYS: Mapping[str, str] = {
    "acceptroutes": "importRoutes",
    "address": "ipv4Address",
    "advertiseexitnode": "exitOffer",
    "advertiseroutes": "advertise",
    "allowedips": "advertise",
    "authkey": "tokenFile",
    "dns": "dnsAddress",
    "endpoint": "publicEndpoint",
    "exitnode": "exitUse to use an exit node, or exitOffer to be one",
    "hostname": "name",
    "listenport": "wireguardPort",
    "persistentkeepalive": "keepAliveWg",
    "port": "wireguardPort, or gossipPort",
}
"""The equivalents of wg-quick's keys and Tailscale's options, which are in lower case without - and _."""
