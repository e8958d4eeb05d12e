"""Gives a new network namespace the same sysctls on every machine.

Linux copies the machine's IPv4 interface settings into each new namespace, and with `devconf_inherit_init_net` those of
IPv6 too. So a machine with Docker would turn every host into a router. Docker also loads `br_netfilter`, which sends
bridged packets through the IP firewall in all namespaces.
"""

import shlex

# Changing `forwarding` also changes `accept_redirects`, so it comes first. A kernel may lack IPv6 or newer settings.
RESET_SYSCTLS = """
reset() {
  value=$1 family=$2; shift 2
  for setting; do for file in /proc/sys/net/$family/conf/*/$setting; do
    [ ! -e "$file" ] || echo $value >"$file"
  done; done
}
reset 0 ipv4 forwarding rp_filter src_valid_mark accept_local route_localnet accept_source_route promote_secondaries \
  ignore_routes_with_linkdown log_martians proxy_arp arp_accept arp_announce arp_filter arp_ignore arp_notify
reset 1 ipv4 accept_redirects secure_redirects send_redirects shared_media
reset 0 ipv6 forwarding disable_ipv6 addr_gen_mode use_tempaddr keep_addr_on_down ignore_routes_with_linkdown proxy_ndp
reset 1 ipv6 accept_ra accept_redirects autoconf
for file in /proc/sys/net/bridge/bridge-nf-call-*; do [ ! -e "$file" ] || echo 0 >"$file"; done
"""
"""Shell commands to run first in a new network namespace."""


def add_namespace(name: str) -> str:
    """Shell commands for `ip netns add` with these sysctls. The shell expands `name`."""
    return f"ip netns add {name}; nsenter --net=/run/netns/{name} sh -euc {shlex.quote(RESET_SYSCTLS)}"
