"""Changes iptables and firewalld in the root helper, on behalf of the unprivileged daemon.

The helper never builds a command from existing firewall rules, because the daemon can put any text into them.
In firewalld, smegmesh has its own `Policy`. It accepts one `Opening` for each mesh interface and IP version: traffic
between members, from members to networks `beyond` the meshes, and from subnets `behind` this host into the mesh.
A policy cannot match interfaces, so it matches the networks that are `routed` through them.
"""

import threading
from ipaddress import ip_network

from smeg.config.configuration import Config
from smeg.edges.firewalls.firewall_chains import has_legacy_table
from smeg.edges.firewalls.firewall_cmd import FirewalldError
from smeg.edges.firewalls.firewalld import Policy
from smeg.edges.system.commands import run
from smeg.edges.system.root_requests import ChangeIptables, EnsurePolicy, HasLegacyIptables, PolicyOpening
from smeg.model.host_setup.firewall_openings import Opening

_policy = Policy()
_policy_lock = threading.Lock()


def handle_request(request: HasLegacyIptables | ChangeIptables | EnsurePolicy, config: Config) -> object:
    """Returns the value of the response, as `smeg/edges/system/root_requests.py` documents it for each request."""
    match request:
        case HasLegacyIptables(family, table):
            return has_legacy_table(family, table)
        case ChangeIptables(program, action, chain, options):
            # When the request was decoded, each field was matched against its allowlist pattern in `ChangeIptables`.
            words = [word for option in options for word in option.split(" ", 1)]
            return run([program, "-w", "4", action, chain, *words]).error  # Wait up to 4 s for the xtables lock.
        case EnsurePolicy():
            openings = [_decode_opening(each) for each in request.openings]
            may_change = request.manage and config.packet_filter == "manage"
            with _policy_lock:
                failure = None
                try:
                    # Unknown rules are removed only if the daemon `is_alone`, that is, the only one on this host.
                    _policy.ensure(openings, may_change, request.is_alone)
                except FirewalldError as error:
                    failure = str(error)
                return failure, [_policy.commands_for_user(opening) for opening in openings]


def _decode_opening(received: PolicyOpening) -> Opening:
    behind = tuple(map(ip_network, received.behind))
    routed = tuple(map(ip_network, received.routed))
    return Opening(received.interface, received.family, received.between_members, received.beyond, behind, routed)
