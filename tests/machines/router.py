"""The router of a test bed. Its namespaces hold the machines too, so nothing of a bed outlasts it."""

import subprocess
import uuid
from pathlib import Path
from typing import Literal

from scenarios.real.sysctls import RESET_SYSCTLS, add_namespace
from tests.machines.shell import Shell

NETWORK = "203.0.113"
"""The first three numbers of the addresses on the wire, which is a /24."""
ADDRESS = f"{NETWORK}.1"
INTERNET = "198.51.100.1"
"""An address beyond the router. It answers pings."""
INTERNET_NAME = "www.example.org"
"""The name of `INTERNET` in the router's DNS."""

# Ends when its standard input is closed, which also happens if pytest is killed. The end of the inner shell, which is
# process 1 of its namespace, takes all other processes with it. Only control groups have to be removed by hand.
_KEEPER = f"""
{RESET_SYSCTLS}
groups=/sys/fs/cgroup/$1
mount -t tmpfs -o mode=755 tmpfs /run
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
ip link set lo up
ip address add {INTERNET}/32 dev lo
ip link add wire address 02:00:00:00:00:01 up type bridge
ip address add {ADDRESS}/24 dev wire
# A real router's ARP requests have its address on the wire, also for packets from the internet.
echo 2 >/proc/sys/net/ipv4/conf/wire/arp_announce
mkdir "$groups"
trap 'find "$groups" -depth -type d -delete' EXIT
unshare --pid --fork --kill-child --mount-proc bash -c 'echo ready; read -r || true'
"""

Nat = Literal["home", "cloud"]
"""A home router lets only answers in. A cloud passes all ports of the public address on to the machine."""

_NAT = f"""
{add_namespace("$nat")}
ip link add $nat master wire up type veth peer name outside netns $nat
inside() {{ ip netns exec $nat "$@"; }}
inside ip link set outside up
inside ip address add $public/24 dev outside
inside ip route add default via {ADDRESS}
inside ip link add wire address 02:00:00:00:01:01 up type bridge
inside ip address add $private.1/24 dev wire
inside sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
inside nft -f - <<END
table ip nat {{
  chain outgoing {{ type nat hook postrouting priority srcnat; oifname outside masquerade; }}
  chain incoming {{ type nat hook prerouting priority dstnat; }}
  chain own {{ type filter hook input priority filter; iifname outside drop; }}
}}
END
[ $kind = home ] || inside nft add rule ip nat incoming iifname outside dnat to $private.2
inside dnsmasq --conf-file=/dev/null --pid-file=/run/$nat.pid --log-facility=/run/$nat.log --user=root --port=0 \
  --interface=wire --dhcp-range=$private.2,$private.2,12h --dhcp-option=option:dns-server,{ADDRESS} \
  --dhcp-leasefile=/run/$nat.leases --dhcp-authoritative --no-ping
"""


def hardware_address(number: int) -> str:
    """The router gives the address `NETWORK`.`number` to the machine with this hardware address."""
    return f"02:00:00:00:00:{number:02x}"


class Router(Shell):
    """Gives out addresses by DHCP and answers DNS on the bridge `wire`. It has no way out.

    Its commands are programs of the host, and see the host's files. Only `/run` is its own.
    With `client_names` it answers for the host names of its DHCP clients, as many home routers do.
    """

    name = "router"

    def __init__(self, *, client_names: bool) -> None:
        self._client_names = client_names
        self._group = f"smegmesh-bed-{uuid.uuid4().hex[:8]}"
        self.groups = f"/sys/fs/cgroup/{self._group}"
        """The folder for the control groups of the machines."""
        self._keeper = subprocess.Popen(
            ["unshare", "--net", "--mount", "--cgroup", "sh", "-euc", _KEEPER, "sh", self._group],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self._pid = 0

    def start(self) -> None:
        if (said := self._keeper.stdout.readline()) != "ready\n":
            raise RuntimeError(f"the router did not start: {said}")
        self._pid = _only_child(_only_child(self._keeper.pid))
        fixed = " ".join(f"--dhcp-host={hardware_address(number)},{NETWORK}.{number}" for number in range(2, 100))
        self.run(
            "dnsmasq --conf-file=/dev/null --pid-file=/run/dnsmasq.pid --log-facility=/run/dnsmasq.log --user=root "
            f"--no-resolv --no-hosts --local=/#/ --host-record={INTERNET_NAME},{INTERNET} --interface=wire "
            f"--dhcp-range={NETWORK}.100,{NETWORK}.200,12h --dhcp-leasefile=/run/dnsmasq.leases --dhcp-authoritative "
            f"--no-ping {fixed} {'' if self._client_names else '--dhcp-ignore-names'}"
        )

    def add_nat(self, number: int, kind: Nat) -> str:
        """Put a NAT for one machine at `NETWORK`.`number`, and return that machine's private address.

        The NAT is the network namespace `nat` with this number, and has its own bridge `wire`.
        """
        private = f"{'192.168' if kind == 'home' else '172.31'}.{number}"
        self.run(f"nat=nat{number} kind={kind} public={NETWORK}.{number} private={private}\n{_NAT}")
        return f"{private}.2"

    def _nsenter(self) -> list[str]:
        return [f"--target={self._pid}", "--net", "--mount", "--pid", "--cgroup"]

    def file(self, path: str) -> Path:
        """A file of the router, as the host sees it."""
        return Path(f"/proc/{self._pid}/root{path}")

    def close(self) -> None:
        """End every process of the bed."""
        said, _ = self._keeper.communicate(timeout=120)
        if self._keeper.returncode:
            raise RuntimeError(f"the router ended with status {self._keeper.returncode}: {said}")


def _only_child(pid: int) -> int:
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())
