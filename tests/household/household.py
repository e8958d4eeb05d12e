"""The machines of a household, set up with the commands of the README and the guides, and what can happen to them.

| Machine | What it is |
|---|---|
| `server` | the first machine: in a cloud, or at home behind forwarded ports and a dynamic DNS name |
| `nas` | a machine at home that shares the network there, with `printer` in it |
| `ada`, `bo` | laptops |
| `phone` | a device of the server |
"""

import json
from pathlib import Path
from typing import Any

from scenarios.real.hosts import Host, World
from smeg.errors import LocalError
from tests.daemons.fresh import fresh
from tests.daemons.phones import Phone
from tests.helpers.nodes import GENEROUS, ask_daemon, is_of_daemon, wait_for
from tests.household.situation import MEMBERS, NAME_OF_HOME, SERVER_AT_HOME, SERVER_IN_CLOUD, Situation
from tests.household.town import GATEWAY, NETWORKS, Town
from tests.random_hosts.network import Addresses, shell
from tests.soak.faults import AS_AFTER_BOOT

_HOME_NETWORK, _PRINTER = f"{NETWORKS['home']}.0/24", f"{NETWORKS['home']}.20"


class Household:
    def __init__(self, world: World, server: str, programs: Path) -> None:
        """`server` is the place of the server, and `programs` the folder that has `smeg-cli` and `smeg-node`."""
        self.backend = world.wireguard()
        self.situation = Situation.at_first(server)
        self.programs = programs
        self._town = Town(world)
        self._phone = Phone(world)
        self.hosts = {name: fresh(world, name) for name in MEMBERS}
        self.hosts["phone"] = self._phone.host
        self._connect_machines()
        self.hosts["printer"] = world.host("printer")
        self._town.move(self.hosts["printer"], "home", _PRINTER)
        self._form_mesh()
        self._share_network()
        self._phone_file = self.cli("server", "device", "add", "phone")["configuration"]
        self._phone.up(self._phone_file)

    def _connect_machines(self) -> None:
        for name, place in self.situation.places.items():
            host = self.hosts[name]
            shell(
                host, "rm -f /etc/resolv.conf", f"echo nameserver {GATEWAY} | tee resolv.conf.before >/etc/resolv.conf"
            )
            if place == "cloud":
                self._town.connect_to_internet(host, SERVER_IN_CLOUD)
            elif name == "server":
                self._town.move(host, place, SERVER_AT_HOME)
                self._town.forward_ports(SERVER_AT_HOME)
            else:
                self._town.move(host, place)

    def _form_mesh(self) -> None:
        options = ["--public-endpoint", NAME_OF_HOME] if self.situation.places["server"] == "home" else []
        for name in MEMBERS[1:]:
            code = self.cli("server", "up", *options)["next"].split()[-1].partition("@")[0]
            self.cli(name, "up", f"{code}@{self.situation.address_of_server(name)}")

    def _share_network(self) -> None:
        self.cli("server", "grant", "nas", "--prefix", _HOME_NETWORK)
        self.cli("nas", "share", _HOME_NETWORK)
        wait_for("the server knows the share", lambda: bool(ask_daemon(self.hosts["server"], "shares")["shares"]), 20)

    def cli(self, machine: str, *argv: str) -> Any:
        """The JSON of a command. Exit status 3 is no failure: the command has found a problem."""
        command = [str(self.programs / "smeg-cli"), "--json", *argv]
        done = self.hosts[machine].run(command, check=False, timeout=2 * GENEROUS)
        assert done.returncode in (0, 3), f"{machine}: smeg-cli {' '.join(argv)}: {done.stdout}{done.stderr}"
        return json.loads(done.stdout)

    def addresses(self) -> Addresses:
        """The IPv6 address of each member in the mesh, and the address of the printer."""
        members = ask_daemon(self.hosts["server"], "members", mesh="home")["members"]
        return {(row["name"], 6): row["address"] for row in members} | {("printer", 4): _PRINTER}

    # What happens to a machine.

    def move(self, machine: str, place: str) -> None:
        self._town.move(self.hosts[machine], place)
        was_phone_on = self.situation.is_phone_on
        self.situation.places[machine] = place
        self.situation.moves[machine] += 1
        if self.situation.is_phone_on != was_phone_on:
            self._switch_phone()

    def fall_asleep(self, machine: str) -> None:
        self._signal(machine, "STOP")
        self._town.cut_off(self.hosts[machine])
        self.situation.absent[machine] = "asleep"

    def wake(self, machine: str, place: str) -> None:
        if place == self.situation.places[machine]:
            self._town.reconnect(self.hosts[machine])
        else:
            self.move(machine, place)
        self._signal(machine, "CONT")
        del self.situation.absent[machine]

    def lose_power(self, machine: str) -> None:
        self._town.cut_off(self.hosts[machine])
        self._signal(machine, "KILL")
        wait_for(f"the programs of {machine} have ended", lambda: not self._processes(machine), 5)
        shell(self.hosts[machine], AS_AFTER_BOOT)
        self.situation.absent[machine] = "off"

    def stop_daemon(self, machine: str) -> None:
        self.cli(machine, "service", "remove")
        self.situation.absent[machine] = "stopped"

    def start(self, machine: str) -> None:
        """Start the daemon, as a service manager does at boot."""
        host = self.hosts[machine]
        self._town.reconnect(host)
        host.run(["sh", "-c", 'setsid --fork "$0" >>/var/log/smeg-node.log 2>&1', str(self.programs / "smeg-node")])
        wait_for(f"the daemon of {machine} answers", lambda: _answers(host), 30)
        del self.situation.absent[machine]

    def restart_daemon(self, machine: str) -> None:
        self.cli(machine, "service", "restart")

    def _signal(self, machine: str, name: str) -> None:
        # A child of the daemon may have ended by itself since it was listed.
        self.hosts[machine].run(["sh", "-c", f"kill -{name} {' '.join(self._processes(machine))}"], check=False)

    def _processes(self, machine: str) -> list[str]:
        """The ids of the daemon, its root helper and wireguard-go. All hosts share one list of processes."""
        host = self.hosts[machine]
        rows = (line.split(None, 2) for line in shell(host, "ps -ewwo netns=,pid=,args=").splitlines())
        return [pid for network, pid, command in rows if f"net:[{network}]" == host.network and is_of_daemon(command)]

    # What happens to the home's internet connection.

    def lose_line(self) -> None:
        self._town.cut_off(self._town.routers["home"])
        self.situation.is_line_down = True

    def regain_line(self) -> None:
        self._town.reconnect(self._town.routers["home"])
        self.situation.is_line_down = False

    def renumber_home(self) -> None:
        self._town.renumber_home()
        if self.situation.places["server"] == "home":
            # The app looks up the server's name only when its tunnel is turned on.
            self._switch_phone()

    def _switch_phone(self) -> None:
        if self.situation.is_phone_on:
            self._phone.up(self._phone_file)
        else:
            self._phone.down()


def _answers(host: Host) -> bool:
    try:
        ask_daemon(host, "status")
    except LocalError:
        return False
    return True
