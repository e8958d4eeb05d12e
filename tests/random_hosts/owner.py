"""The part of a combination that the host's owner sets up without smegmesh."""

from collections.abc import Iterator

from scenarios.real.hosts import Host
from tests.random_hosts.combinations import Combination
from tests.random_hosts.model import forwards
from tests.random_hosts.network import CONTAINERS, FIXED, LAN, assigning, configuring_uplink, shell
from tests.random_hosts.probes import OPEN, PUBLISHED

_MESH_PORTS = "51800-51899"
_INTERFACES = ("all", "default", "eth0", "lan0")
SYSCTLS = {
    "hardened": {
        "ipv4.conf.all.accept_redirects": (1, 0),
        "ipv6.conf.all.accept_redirects": (1, 0),
        "ipv4.conf.all.send_redirects": (1, 0),
        "ipv4.conf.all.log_martians": (0, 1),
        "netfilter.nf_conntrack_tcp_loose": (1, 0),
    },
    "kubernetes": {
        "ipv4.conf.all.route_localnet": (0, 1),
        "ipv4.conf.all.src_valid_mark": (0, 1),
        "netfilter.nf_conntrack_tcp_be_liberal": (0, 1),
    },
    "balancer": {
        "ipv4.conf.all.arp_ignore": (0, 1),
        "ipv4.conf.all.arp_announce": (0, 2),
        "ipv4.ip_nonlocal_bind": (0, 1),
        "ipv6.ip_nonlocal_bind": (0, 1),
        "ipv4.fwmark_reflect": (0, 1),
        "ipv6.fwmark_reflect": (0, 1),
        "ipv4.tcp_fwmark_accept": (0, 1),
    },
}
"""What such systems set: the kernel's default, and their value."""
_SECOND_BRIDGE = """ip link add fwbr0 up type bridge mcast_snooping 0; ip link set tap0 master fwbr0
    ip link add fwln0 master fwbr0 up type veth peer name fwpr0; ip link set fwpr0 master eth0 up"""
_IPV6_RPFILTER = """table inet strict { chain early { type filter hook prerouting priority filter + 10
    icmpv6 type { nd-router-advert, nd-neighbor-solicit } accept
    meta nfproto ipv6 fib saddr . mark . iif oif missing drop; }; }\n"""


def change_host(host: Host, old: Combination | None, new: Combination) -> None:
    """`old` is None at first. Only what differs is touched, so that the additions of the daemon stay elsewhere."""
    is_first, old = old is None, old or Combination()
    is_rewired = bool(old.vm) != bool(new.vm)
    lines = [*_rewiring(old, new), f"sysctl -qw net.ipv4.conf.all.rp_filter={new.rp_filter}"]
    if is_rewired and new.private_uplink:
        lines.append(assigning("host.private", "eth0"))
    elif not is_rewired and old.private_uplink != new.private_uplink:
        lines.append(assigning("host.private", "eth0", "add" if new.private_uplink else "delete"))
    if forwards(old) != forwards(new):
        lines.append(f"sysctl -qw net.ipv4.ip_forward={forwards(new):d} net.ipv6.conf.all.forwarding={forwards(new):d}")
    if new.container and not old.container:
        lines += ["ip link add docker0 up type bridge", "ip link set veth0 master docker0"]
        lines.append(assigning("host.bridge", "docker0"))
    if old.container and not new.container:
        lines.append("ip link delete docker0")
    shell(host, *lines)
    if old.ipv6_rpfilter != new.ipv6_rpfilter:
        host.run(["nft", "-f", "-"], input=_IPV6_RPFILTER if new.ipv6_rpfilter else "delete table inet strict")
    for family, program in ((4, "iptables-restore"), (6, "ip6tables-restore")):
        if is_first or _iptables(old, family) != _iptables(new, family):
            host.run([program], input=_iptables(new, family))
    if _inet(old) != _inet(new):
        host.run(["nft", "-f", "-"], input=f"table inet filter\ndelete table inet filter\n{_inet(new)}")
    shell(host, *_setting_sysctls(old, new))  # Those of conntrack exist only now.


def _rewiring(old: Combination, new: Combination) -> Iterator[str]:
    """The uplink keeps its name and its MAC address, whether it is a bridge or not."""
    if old.vm == new.vm:
        return
    if old.vm == "two-bridges":
        yield "ip link delete fwln0; ip link delete fwbr0"
    if not old.vm:
        yield "ip address flush dev eth0; ip link set eth0 down; ip link set eth0 name eno1 up"
        yield "ip link add eth0 address $(cat /sys/class/net/eno1/address) type bridge mcast_snooping 0"
        yield "ip link set eno1 master eth0"
    if not new.vm:
        yield "ip link delete eth0; ip link set eno1 down; ip link set eno1 name eth0"
    if not old.vm or not new.vm:
        yield configuring_uplink()
    if new.vm:
        yield _SECOND_BRIDGE if new.vm == "two-bridges" else "ip link set tap0 master eth0"


def _setting_sysctls(old: Combination, new: Combination) -> Iterator[str]:
    if old.sysctls != new.sysctls:
        yield from (f"sysctl -qw net.{name}={default}" for name, (default, _) in SYSCTLS.get(old.sysctls, {}).items())
        yield from (f"sysctl -qw net.{name}={value}" for name, (_, value) in SYSCTLS.get(new.sysctls, {}).items())
    for program in ("iptables", "ip6tables"):  # A kernel without br_netfilter lacks these.
        yield f"sysctl -eqw net.bridge.bridge-nf-call-{program}={bool(new.br_netfilter):d}"


def _iptables(c: Combination, family: int) -> str:
    """Address translation for the LAN and the container. With the firewall `iptables`, also Docker's filter."""
    container = FIXED["container", family]
    nat = [f"-A POSTROUTING -s {LAN[0]} -o {each} -j MASQUERADE" for each in ("eth0", "vpn0") if family == 4]
    passing = ["-m conntrack --ctstate RELATED,ESTABLISHED", *(["-i lan0"] if c.hotspot else [])]
    if c.vm:
        passing += ["-i fwbr0", "-i eth0 -o eth0"]
    if c.container:
        nat.append(f"-A POSTROUTING -s {CONTAINERS[family == 6]} ! -o docker0 -j MASQUERADE")
        passing.append("-i docker0")
        for protocol in ("tcp", "udp"):
            published = f"! -i docker0 -m addrtype --dst-type LOCAL -p {protocol} --dport {PUBLISHED}"
            destination = f"{container}:{OPEN}" if family == 4 else f"[{container}]:{OPEN}"
            nat.append(f"-A PREROUTING {published} -j DNAT --to-destination {destination}")
            passing.append(f"-d {container} -o docker0 -p {protocol} --dport {OPEN}")
    filtering = [":FORWARD ACCEPT [0:0]"]
    if c.firewall == "iptables":
        filtering = [":FORWARD DROP [0:0]", *(f"-A FORWARD {each} -j ACCEPT" for each in passing)]
    return "\n".join(["*nat", *nat, "COMMIT", "*filter", *filtering, "COMMIT", ""])


def _inet(c: Combination) -> str:
    if c.firewall != "inet":
        return ""
    return f"""table inet filter {{
        chain input {{
            type filter hook input priority filter; policy drop
            ct state established,related accept
            iifname "lo" accept
            meta l4proto {{ icmp, icmpv6 }} accept
            meta l4proto {{ tcp, udp }} th dport {{ {OPEN}, {_MESH_PORTS} }} accept
        }}
        chain forward {{
            type filter hook forward priority filter; policy drop
            ct state established,related accept
            {'iifname "fwbr0" accept; iifname "eth0" oifname "eth0" accept' if c.vm else ""}
            {'iifname "lan0" accept' if c.hotspot else ""}
            {'iifname "docker0" accept; oifname "docker0" ct status dnat accept' if c.container else ""}
        }}
    }}\n"""


def changed_forwarding(host: Host, c: Combination) -> Iterator[str]:
    """The sysctls for forwarding that are not as the owner has set them."""
    listed = shell(host, "cd /proc/sys/net", "grep . ipv[46]/conf/*/*forwarding")
    for line in listed.splitlines():
        _, _, interface, setting = line.split("/")
        name, _, value = setting.partition(":")
        if interface in _INTERFACES and int(value) != (name == "forwarding" and forwards(c)):
            yield line
