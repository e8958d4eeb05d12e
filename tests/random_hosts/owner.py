"""The part of a combination that the host's owner sets up without smegmesh."""

from collections.abc import Iterator

from scenarios.real.hosts import Host
from tests.random_hosts.combinations import Combination
from tests.random_hosts.model import forwards
from tests.random_hosts.network import CONTAINERS, FIXED, LAN, assigning, shell
from tests.random_hosts.probes import OPEN, PUBLISHED

_MESH_PORTS = "51800-51899"
_INTERFACES = ("all", "default", "eth0", "lan0")


def change_host(host: Host, old: Combination | None, new: Combination) -> None:
    """`old` is None at first. Only what differs is touched, so that the additions of the daemon stay elsewhere."""
    is_first, old = old is None, old or Combination()
    lines = [f"sysctl -qw net.ipv4.conf.all.rp_filter={new.rp_filter}"]
    if old.private_uplink != new.private_uplink:
        lines.append(assigning("host.private", "eth0", "add" if new.private_uplink else "delete"))
    if forwards(old) != forwards(new):
        lines.append(f"sysctl -qw net.ipv4.ip_forward={forwards(new):d} net.ipv6.conf.all.forwarding={forwards(new):d}")
    if new.container and not old.container:
        lines += ["ip link add docker0 up type bridge", "ip link set veth0 master docker0"]
        lines.append(assigning("host.bridge", "docker0"))
    if old.container and not new.container:
        lines.append("ip link delete docker0")
    shell(host, *lines)
    for family, program in ((4, "iptables-restore"), (6, "ip6tables-restore")):
        if is_first or _iptables(old, family) != _iptables(new, family):
            host.run([program], input=_iptables(new, family))
    if _inet(old) != _inet(new):
        host.run(["nft", "-f", "-"], input=f"table inet filter\ndelete table inet filter\n{_inet(new)}")


def _iptables(c: Combination, family: int) -> str:
    """Address translation for the LAN and the container. With the firewall `iptables`, also Docker's filter."""
    container = FIXED["container", family]
    nat = [f"-A POSTROUTING -s {LAN[0]} -o {each} -j MASQUERADE" for each in ("eth0", "vpn0") if family == 4]
    passing = ["-m conntrack --ctstate RELATED,ESTABLISHED", *(["-i lan0"] if c.hotspot else [])]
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
