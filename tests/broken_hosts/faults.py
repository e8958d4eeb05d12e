"""The ways in which a host is broken. Commands may use `$MEMBER`, the mesh address of `far`, and `$IPV4`, the first two
numbers of the mesh's IPv4 network."""

from dataclasses import dataclass, field

from tests.broken_hosts.office import FAR, PRINTER, PRINTER_6
from tests.random_hosts.network import OFFICE, RESOLVER


@dataclass(frozen=True)
class Fault:
    host: str
    command: str
    cause: str
    """A pattern for the message of the first problem in `status`."""
    advice: str = ""
    """A pattern for a hint that a person has to carry out. Without it, the first command in the hint is run."""
    remedy: str = ""
    """The command that carries out the `advice`."""
    uses_exit: bool = False
    restarts: bool = False
    """Whether the daemon is stopped before the command, and started after it."""
    acts_on: str = ""
    """The machine that runs `command` and `remedy`, if it is not the `host`."""
    is_note: bool = False
    """Whether the owner may have meant it, so that the host stays healthy."""
    keys: dict[str, object] = field(default_factory=dict)
    """Keys for the configuration of `far`."""


def _chain(hook: str, rule: str) -> str:
    return f"nft 'table inet other {{ chain wall {{ type filter hook {hook} priority 0; {rule}; }}; }}'"


def _hide(program: str) -> str:
    return f"which -a {program} | xargs realpath | sort -u | tee hidden | xargs -n1 mount --bind /dev/null"


_NO_CHAIN = "nft delete table inet other"
_SHOW = "xargs umount <hidden"
_TUNNEL = "ip tuntap add vpn0 mode tun; ip link set vpn0 up"
_VPN = f"{_TUNNEL}; ip route add default dev vpn0 table 7"
_NO_VPN = "ip link delete vpn0"
_DEFAULT_ROUTES = "ip route {0} default via 198.18.{1}.1; ip route {0} default via 2001:db8:{1}::1"
_TAKE_PORT = "dnsmasq --conf-file=/dev/null --user=root --group= --port=5383 --pid-file=$PWD/other.pid"
_USERSPACE = {"backend": "userspace"}

# fmt: off
FAULTS = {
    # Firewalls.
    "nftables drops forwarded requests": Fault(
        "far", _chain("forward", f"ip daddr {PRINTER} drop"), "firewall drops the IPv4 requests",
        "inet other wall", _NO_CHAIN),
    "ip6tables drops forwarded answers": Fault(
        "far", f"ip6tables -A FORWARD -s {PRINTER_6} -j DROP", "firewall drops the IPv6 answers",
        "ip6tables -S FORWARD", "ip6tables -F"),
    "a firewall that is left to its owner closes": Fault(
        "far", "iptables -P FORWARD DROP", r"firewall \(iptables\) drops", keys={"packetFilter": "leave"}),
    "the kill switch of a VPN rejects all other interfaces": Fault(
        "laptop", _chain("output", 'oifname != { "lo", "eth0" } reject'), "firewall drops .* requests of this host",
        "inet other wall", _NO_CHAIN),
    "a firewall drops answers from private addresses": Fault(
        "laptop", "iptables -A INPUT -s 192.168.0.0/16 -j DROP", f"firewall drops .*answers.* {OFFICE[0]}",
        "iptables -S INPUT", "iptables -F"),
    "a firewall lets no member in": Fault(
        "far", _chain("input", 'iifname "smeg-*" ct direction original drop'), "firewall drops .* requests of members",
        "inet other wall", _NO_CHAIN, is_note=True),
    # Other VPNs, routing rules and routes.
    "all routing rules are flushed": Fault("laptop", "ip rule flush", "rule for the main table is missing"),
    "a VPN comes before all other rules": Fault(
        "laptop", f"{_VPN}; ip route add throw {FAR} table 7; ip rule add priority 2 table 7", "rule 2 .*vpn0",
        "turn vpn0 off", _NO_VPN),
    "a VPN comes after the exit": Fault(
        "laptop", f"{_VPN}; ip rule add not fwmark 7 table 7", "exit.*vpn0", "turn vpn0 off", _NO_VPN, uses_exit=True),
    "a company's VPN takes private networks": Fault(
        "laptop", f"{_TUNNEL}; ip route add 192.168.0.0/16 dev vpn0 table 52; ip rule add priority 5270 table 52",
        f"{OFFICE[0]}.*vpn0.*rule 5270"),
    "a VPN takes DNS queries": Fault(
        "laptop", f"{_VPN}; ip rule add priority 10 ipproto udp dport 53 table 7", "DNS.*vpn0.*rule 10",
        uses_exit=True),
    "a VPN blocks IPv6 against leaks": Fault(
        "laptop", "ip -6 rule add priority 50 to fc00::/7 prohibit", "members.*rule 50"),
    "a route discards the packets for a member": Fault("laptop", "ip route add blackhole $MEMBER", "blackhole"),
    "a route discards the packets for a peer's endpoint": Fault(
        "laptop", f"ip route add unreachable {FAR}", f"WireGuard.*unreachable {FAR}"),
    "the default route is gone": Fault(
        "laptop", _DEFAULT_ROUTES.format("delete", 3), "no route to the internet",
        "connect this host", _DEFAULT_ROUTES.format("add", 3)),
    "a network of containers has the addresses of the office": Fault(
        "laptop", "ip link add br-1 up type bridge; ip address add 192.168.0.1/20 dev br-1", f"{OFFICE[0]}.*br-1",
        "other addresses", "ip link delete br-1", is_note=True),
    "a network has the addresses of the mesh": Fault(
        "far", "ip link add br-1 up type bridge; ip address add $IPV4.0.1/16 dev br-1", "overlaps"),
    # The networks behind a host.
    "the cable to the office is pulled": Fault(
        "far", "nsenter -t1 -n ip link set far-office down", f"no route to {OFFICE[0]}",
        "restore the link", "nsenter -t1 -n ip link set far-office up"),
    "the provider of the exit loses the internet": Fault(
        "far", _chain("input", f"ip saddr {FAR} ip daddr 203.0.113.0/24 drop"), "no answer from the internet",
        "internet connection", _NO_CHAIN, uses_exit=True, acts_on="resolver"),
    # Resolvers.
    "the exit has a wrong resolver": Fault(
        "far", "echo nameserver 198.18.2.99 >resolv.conf", "DNS server.*198.18.2.99",
        "/etc/resolv.conf", f"echo nameserver {RESOLVER} >resolv.conf", uses_exit=True),
    "another program has the DNS port of the exit": Fault(
        "far", _TAKE_PORT, "port 5383", "which process", "kill $(cat other.pid)", uses_exit=True, restarts=True),
    "the only resolver has a link-local address": Fault(
        "laptop", "echo nameserver fe80::1%eth0 >resolv.conf", "fe80::1",
        "/etc/resolv.conf", f"echo nameserver {RESOLVER} >resolv.conf", uses_exit=True),
    # Settings of the kernel.
    "IPv6 is turned off": Fault("laptop", "sysctl -qw net.ipv6.conf.all.disable_ipv6=1", "IPv6 is disabled"),
    "the settings are read-only": Fault(
        "far", "mount --bind -o ro /proc/sys /proc/sys", "cannot write /proc/sys",
        "make /proc/sys writable", "umount /proc/sys", restarts=True),
    # Programs and devices.
    "nft is missing": Fault("far", _hide("nft"), "nft is not installed", "install nftables", _SHOW, restarts=True),
    "wireguard-go is missing": Fault(
        "far", _hide("wireguard-go wireguard"), "wireguard-go", "install wireguard-go", _SHOW,
        restarts=True, keys=_USERSPACE),
    "the tun device is missing": Fault(
        "far", "mount -t tmpfs empty /dev/net", "/dev/net/tun", "/dev/net/tun", "umount /dev/net",
        restarts=True, keys=_USERSPACE),
    "another interface has the name": Fault(
        "laptop", "ip link add smeg-home type bridge", "smeg-home already exists", restarts=True),
    # Files.
    "the disk is full": Fault(
        "far", "cat /dev/zero >state/full || smeg-cli put-alias home desk || true", "No space left|disk is full",
        "free|space", "rm state/full; smeg-cli put-alias home desk"),
    "the configuration has a typo": Fault(
        "laptop", "echo mut: 1300 >>node.yaml; pkill -HUP --ns $$ --nslist net -f 'smeg-node --confi[g]'", "mut.*mtu",
        "correct.*smeg-cli reload", "sed -i s/^mut/mtu/ node.yaml; smeg-cli reload"),
}
# fmt: on
