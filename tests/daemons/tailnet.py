"""Imitates what Tailscale does to a Linux host: its program, TUN interface, addresses, packet marks, policy routing,
iptables chains and /etc/resolv.conf. `wireguard-go` carries the packets.

It has no coordination server, DERP, NAT traversal or ACL, and does not use systemd-resolved. The real daemon answers
at `MAGIC_DNS` itself. Here the tailnet's last machine does, so queries take the same route into the interface.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from scenarios.real.hosts import Host, Process
from smeg.documents.keys import Secret, wireguard_text, x25519_public
from tests.daemons.host_resolvers import DNSMASQ, sh
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, wait_for

INTERFACE = "tailscale0"
RANGE_4, RANGE_6 = "100.64.0.0/10", "fd7a:115c:a1e0::/48"
MAGIC_DNS, DOMAIN = "100.100.100.100", "tailnet.test"
_PORT = 41641
_MASK = "0xff0000"
_OWN_PACKET, _FORWARDED = "0x80000", "0x40000"
_RULES = {
    5210: f"fwmark {_OWN_PACKET}/{_MASK} lookup main",
    5230: f"fwmark {_OWN_PACKET}/{_MASK} lookup default",
    5250: f"fwmark {_OWN_PACKET}/{_MASK} unreachable",
    5270: "lookup 52",
}
_IPTABLES = {4: "iptables", 6: "ip6tables"}
_CHAINS = (("filter", "ts-input"), ("filter", "ts-forward"), ("nat", "ts-postrouting"))
_MASKS = f"--nfmask {_MASK} --ctmask {_MASK}"
_HOOKS = (
    ("filter", "INPUT -j ts-input"),
    ("filter", "FORWARD -j ts-forward"),
    ("nat", "POSTROUTING -j ts-postrouting"),
    ("mangle", f"PREROUTING -m conntrack --ctstate ESTABLISHED,RELATED -j CONNMARK --restore-mark {_MASKS}"),
    ("mangle", f"OUTPUT -m conntrack --ctstate NEW -m mark ! --mark 0/{_MASK} -j CONNMARK --save-mark {_MASKS}"),
)


def addresses(host: Host) -> tuple[str, str]:
    """The host's IPv4 and IPv6 address in the tailnet."""
    return f"100.101.0.{host.number}", f"fd7a:115c:a1e0::{host.number}"


class Tailnet:
    def __init__(self, endpoints: Mapping[Host, str], upstream_dns: str) -> None:
        """`endpoints` has each machine's public address. The machines need `own_resolvers`. None is up yet."""
        need("wireguard-go", "iptables", "ip6tables", "dnsmasq")
        self._endpoints = endpoints
        self._daemons: dict[Host, Process] = {}
        self._former_resolvers: dict[Host, str] = {}
        for host in endpoints:
            sh(host, "mkdir sbin; mount --bind sbin /usr/local/sbin")
            self.install(host)
        *_, self._resolver = endpoints
        sh(self._resolver, f"ip address add {MAGIC_DNS} dev lo")
        records = [f"--host-record={host.name}.{DOMAIN},{addresses(host)[0]}" for host in endpoints]
        options = f"--listen-address={MAGIC_DNS} --bind-interfaces --local=/{DOMAIN}/ --server={upstream_dns}"
        self._resolver.start([*DNSMASQ.split(), *options.split(), *records])

    def install(self, host: Host) -> None:
        (host.folder / "sbin" / "tailscaled").touch(0o755)

    def uninstall(self, host: Host) -> None:
        (host.folder / "sbin" / "tailscaled").unlink()

    def up(self, host: Host) -> None:
        self._daemons[host] = host.start(["wireguard-go", "--foreground", INTERFACE])
        wait_for("wireguard-go listens", lambda: _is_listening(host), 10)
        settings = f"private-key /dev/stdin listen-port {_PORT} fwmark {_OWN_PACKET}"
        host.run(["wg", "set", INTERFACE, *settings.split()], input=wireguard_text(_private_key(host)))
        sh(host, f"ip link set {INTERFACE} mtu 1280 up")
        for family, address in zip((4, 6), addresses(host), strict=True):
            rules = [f"ip -{family} rule add priority {priority} {rule}" for priority, rule in _RULES.items()]
            sh(host, "\n".join([f"ip address add {address} dev {INTERFACE}", *rules, *_firewall(family, address)]))

        sh(host, f"ip route add {RANGE_6} dev {INTERFACE} table 52")
        for other in self._endpoints.keys() - {host}:
            self.route(host, other)

        resolvers = host.folder / "resolv.conf"
        self._former_resolvers[host] = resolvers.read_text()
        resolvers.write_text(f"nameserver {MAGIC_DNS}\nsearch {DOMAIN}\n")

    def down(self, host: Host) -> None:
        (host.folder / "resolv.conf").write_text(self._former_resolvers.pop(host))
        lines = [f"ip link delete {INTERFACE}"]
        for family, iptables in _IPTABLES.items():
            lines += (f"ip -{family} rule delete priority {priority}" for priority in _RULES)
            lines += (f"{iptables} -t {table} -D {hook}" for table, hook in _HOOKS)
            lines += (f"{iptables} -t {table} {verb} {chain}" for table, chain in _CHAINS for verb in ("-F", "-X"))
        sh(host, "\n".join(lines))
        self._daemons.pop(host).wait(GENEROUS)

    def route(self, host: Host, other: Host, *prefixes: str) -> None:
        """Let `host` send to `other`, and accept its routes to exactly these prefixes, as `--accept-routes` does."""
        allowed = [*addresses(other), *prefixes]
        if other is self._resolver:
            allowed.append(MAGIC_DNS)
        key = wireguard_text(x25519_public(Secret(_private_key(other))))
        peer = f"peer {key} endpoint {self._endpoints[other]}:{_PORT} allowed-ips {','.join(allowed)}"
        routes = (f"ip route replace {each} dev {INTERFACE} table 52" for each in allowed)
        sh(host, "\n".join([f"wg set {INTERFACE} {peer}", *routes]))

    @contextmanager
    def without_direct_datagrams(self, host: Host) -> Iterator[None]:
        """`wireguard-go` answers from the address at which it was called, which a kill switch blocks, and starts no
        handshake while the other end keeps calling. Tailscale has its own sockets, and lets the routes choose."""
        rule = f"type filter hook prerouting priority raw; iifname eth0 udp dport {_PORT} drop"
        host.run(["nft", f"table inet indirect {{ chain c {{ {rule}; }}; }}"])
        try:
            yield
        finally:
            host.run(["nft", "delete table inet indirect"])

    def unroute(self, host: Host, other: Host, *prefixes: str) -> None:
        sh(host, "\n".join(f"ip route delete {each} table 52" for each in prefixes))
        self.route(host, other)


def _is_listening(host: Host) -> bool:
    """`wg` must not ask: it deletes a socket that is bound but does not listen yet, and wireguard-go then exits."""
    return f"{INTERFACE}.sock" in host.run(["ss", "--unix", "state", "listening"]).stdout


def _private_key(host: Host) -> bytes:
    return bytes([host.number]) * 32


def _firewall(family: int, address: str) -> list[str]:
    """The commands that add the chains of one IP version. Only IPv4 has rules against spoofing."""
    iptables = _IPTABLES[family]
    is_forwarded = f"-m mark --mark {_FORWARDED}/{_MASK}"
    rules = [
        f"-A ts-input -i lo -s {address} -j ACCEPT",
        f"-A ts-input ! -i {INTERFACE} -s {RANGE_4} -j DROP" if family == 4 else "",
        f"-A ts-input -i {INTERFACE} -j ACCEPT",
        f"-A ts-input -p udp --dport {_PORT} -j ACCEPT",
        f"-A ts-forward -i {INTERFACE} -j MARK --set-mark {_FORWARDED}/{_MASK}",
        f"-A ts-forward {is_forwarded} -j ACCEPT",
        f"-A ts-forward -o {INTERFACE} -s {RANGE_4} -j DROP" if family == 4 else "",
        f"-A ts-forward -o {INTERFACE} -j ACCEPT",
        f"-t nat -A ts-postrouting {is_forwarded} -j MASQUERADE",
    ]
    return [
        *(f"{iptables} -t {table} -N {chain}" for table, chain in _CHAINS),
        *(f"{iptables} -t {table} -I {hook}" for table, hook in _HOOKS),
        *(f"{iptables} {rule}" for rule in rules if rule),
    ]
