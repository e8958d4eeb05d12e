"""Maps configuration keys of smegd (the predecessor of smegmesh), wg-quick and Tailscale to their replacements."""

from collections.abc import Mapping

_OWN_KEYS = "nodes create their own keys, and members join with `smeg-cli invite` and `join-mesh`"
_SELF_PACED = "gossip paces itself; repairInterval sets how often nodes compare their state"
_LIVENESS = "use heartBeatInterval: a member that misses three is pruned, but stays a member"

NO_LONGER_USED: Mapping[str, str] = {
    "certificatePath": _OWN_KEYS,
    "privateKeyPath": _OWN_KEYS,
    "caCertificatePath": _OWN_KEYS,
    "skipCertVerification": f"{_OWN_KEYS}; checks cannot be skipped",
    "gRPCPort": "use gossipPort",
    "clusterSize": _SELF_PACED,
    "syncRate": "use repairInterval",
    "interClusterChance": _SELF_PACED,
    "branchRate": _SELF_PACED,
    "infectionCount": _SELF_PACED,
    "keepAliveTime": "use heartBeatInterval",
    "timeout": "use the --timeout of smeg-cli",
    "pruneTime": _LIVENESS,
    "deadTime": _LIVENESS,
    "profile": "it has no replacement; remove the line",
    "stubWg": "use `backend: dry-run`",
    "baseConfiguration": "move the keys inside it to the top level",
    "branch": _SELF_PACED,
    "heartBeatTime": "use heartBeatInterval",
    "pullInterval": "use repairInterval",
    "syncInterval": _SELF_PACED,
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
