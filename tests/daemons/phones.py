"""Phones: real `wg-quick` on a host behind a NAT, which is given nothing but the file that `device add` has made."""

from typing import Any

from scenarios.real.hosts import World
from smeg.errors import suppress_codes
from tests.daemons.fresh import fresh
from tests.daemons.natted import Nat
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, PATIENCE, Node, wait_for
from tests.helpers.wireguard_files import wg_quick_file

_INTERFACE = "wg0"
_RESOLVCONF = r"""
mkdir bin
cat > bin/resolvconf <<'END'
#!/bin/sh
if [ "$1" = -a ]; then cat; else cat /run/home/resolv.conf.before; fi > /etc/resolv.conf
END
chmod +x bin/resolvconf
rm /etc/resolv.conf
echo "nameserver $1" | tee resolv.conf.before > /etc/resolv.conf
"""
"""A stand-in for resolvconf(8). It runs only on a fresh host, whose /etc is its own."""
_WG_QUICK = ("sh", "-c", 'PATH=/run/home/bin:$PATH exec wg-quick "$@"', "sh")


def await_failover(peer: Node, mesh: str, spare: str) -> None:
    """A peer offers to be a spare only after it has examined its host."""

    def is_accepted() -> Any:
        with suppress_codes("bad-spare", "unknown-node"):
            return peer.call("prepare-device", mesh=mesh, failover=spare)["failover"]

    wait_for(f"{spare} offers failover", is_accepted, 20)


class Phone:
    def __init__(self, world: World, name: str = "phone", number: int = 9) -> None:
        """`number` is unique to its NAT. The world gets two hosts: the phone, and the router `natNUMBER`."""
        need("wg-quick", "curl")
        self.host = fresh(world, name)
        self.nat = Nat(world, number, self.host)
        self.host.run(["sh", "-ec", _RESOLVCONF, "sh", "192.168.7.1"])
        # An ordinary user cannot copy this folder from the machine.
        self.host.run(["mkdir", "-p", "/etc/wireguard"])
        self._is_up = False

    def scan(self, peer: Node, mesh: str, *options: str) -> Any:
        """Run `device add` on the peer with these options, and switch the first file on. Returns the JSON of the
        command, with `address`, `ipv4`, `configuration` and perhaps `spare_configuration`."""
        made = peer.ask_in_process("device", "add", mesh, self.host.name, *options)
        self.up(made["configuration"])
        return made

    def up(self, file: str) -> None:
        """Switch to the file with this text. As in the apps, the one before is switched off."""
        self.down()
        wg_quick_file(self.host, _INTERFACE).write_text(file)
        done = self.host.run([*_WG_QUICK, "up", _INTERFACE], check=False, timeout=GENEROUS)
        assert done.returncode == 0, done.stderr
        self._is_up = True

    def down(self) -> None:
        if self._is_up:
            self.host.run([*_WG_QUICK, "down", _INTERFACE], timeout=GENEROUS)
            self._is_up = False

    def curl(self, url: str, *options: str) -> str:
        """The page, or an empty text if it does not come within a few seconds."""
        argv = ["curl", "--silent", "--noproxy", "*", "--max-time", f"{3 * PATIENCE:g}", *options, url]
        return self.host.run(argv, check=False, timeout=GENEROUS).stdout

    def pings(self, destination: str) -> bool:
        """Whether one of the pings of a second is answered. An answer may be late, so wait for this to be true."""
        argv = ["ping", "-c1", "-i0.2", f"-w{max(1, round(PATIENCE))}", destination]
        return self.host.run(argv, check=False, timeout=GENEROUS).returncode == 0
