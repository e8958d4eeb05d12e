"""The mesh of a small company, with all features on.

| Machine | What it is |
|---|---|
| `paris`, `oslo` | admins and exits; the first peer of the phone, and its spare |
| `office` | a server with the tag `server`, which shares the network of `desktop` both ways |
| `ada`, `bo` | laptops of the staff behind NAT. `ada` uses the exits, and `bo` asks its daemon for names. |
| `cy` | a contractor's laptop, which the rules let reach only the server |
| `phone` | a device of the staff that uses an exit |
| `job` | now and then an ephemeral member, each time with new keys and another name |
"""

from itertools import count
from typing import Any

from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value, wait_until_all_alive
from tests.random_hosts.network import Addresses, shell
from tests.random_hosts.probes import CLOSED, OPEN
from tests.soak.network import ADMINS, LAB_LAN, MEMBERS, OFFICE_LAN, Network

MESH = "home"
_RULES = f"""allow:
- {{from: [tag:staff, paris, oslo]}}
- {{from: [tag:contractor, tag:ci], to: tag:server, ports: {OPEN}}}
- {{from: site:office, to: paris, ports: {OPEN}}}
"""
_EXTRA_RULE = f"- {{from: tag:contractor, to: oslo, ports: {CLOSED}}}\n"
_RIGHTS = {
    "oslo": ["--exit"],
    "office": ["--tag", "server", "--prefix", OFFICE_LAN, "--prefix", LAB_LAN],
    "ada": ["--tag", "staff"],
    "bo": ["--tag", "staff"],
    "cy": ["--tag", "contractor"],
}


class Company:
    def __init__(self, network: Network) -> None:
        self.network = network
        self.backend = network.world.wireguard()
        self.nodes = {name: self._node(name) for name in MEMBERS}
        """The members by the names of their machines. `job` is among them only while it runs."""
        self.names = {name: name for name in MEMBERS}
        """The name that each of these machines has in the mesh."""
        self.has_extra_rule = False
        self.shares_lab = False
        self.phone_peer = "paris"
        self._numbers = count(1)
        self._form_mesh()
        self._turn_features_on()

    def _node(self, machine: str, **keys: object) -> Node:
        """Times have their defaults, and only the admins are told their role and their address."""
        host = self.network.hosts[machine]
        (host.folder / "hosts").write_text("127.0.0.1 localhost\n")
        keys |= {"heartBeatInterval": None, "hostsFile": "/run/home/hosts", "metricsListen": 9478}
        keys |= {"dnsAddress": "::1", "dnsPort": 53}
        keys |= {} if machine in ADMINS else {"role": None, "publicEndpoint": None}
        return Node(host, self.backend, **keys)

    def _form_mesh(self) -> None:
        paris = self.nodes["paris"]
        all_at_once(node.start for node in self.nodes.values())
        paris.cli_in_process("new-mesh", MESH, "--ipv4", "10.20.0.0/16")
        for name, rights in _RIGHTS.items():
            self.nodes[name].call("join-mesh", token=paris.ask_in_process("invite", *rights)["token"])
        wait_until_all_alive(list(self.nodes.values()), MESH)
        paris.cli_in_process("admin", "add", MESH, "oslo")
        for_jobs = ["--ephemeral", "--role", "client", "--tag", "ci", "--uses", "1000", "--expires", "30d"]
        (self.network.hosts["job"].folder / "token").write_text(paris.ask_in_process("invite", *for_jobs)["token"])

    def _turn_features_on(self) -> None:
        paris, office, ada = self.nodes["paris"], self.nodes["office"], self.nodes["ada"]
        for name in ADMINS:
            self.nodes[name].cli_in_process("exit", "offer")
        office.cli("share", OFFICE_LAN, "--site", "office", "--both-ways")
        office.cli_in_process("set-service", MESH, "http", "--port", str(OPEN))
        wait_for_value("the exits that ada knows", lambda: _exits(ada), set(ADMINS), 20)
        wait_for_value("paris knows that the spare is an exit", lambda: _exits(paris), {"oslo"}, 20)
        ada.cli("exit", "use")
        self._phone = self.network.phone.scan(paris, MESH, "--exit", "--spare", "oslo", "--tag", "staff")
        wait_for("paris knows the share", lambda: bool(paris.call("shares")["shares"]), 20)
        self.apply_rules("paris")

    def addresses(self) -> Addresses | None:
        """The addresses of all machines. None while a member has no IPv4 address yet."""
        found = self.network.fixed_addresses()
        rows: dict[str, Any] = {"phone": self._phone}
        for machine, node in self.nodes.items():
            is_active = [mesh["state"] for mesh in node.call("status")["meshes"]] == ["active"]
            rows[machine] = node.members(MESH).get(self.names[machine], {}) if is_active else {}
        for machine, row in rows.items():
            if not row.get("ipv4"):
                return None
            found |= {(f"{machine}.mesh", 4): row["ipv4"], (f"{machine}.mesh", 6): row["address"]}
        return found

    def new_name(self, machine: str) -> str:
        return f"{machine}-{next(self._numbers)}"

    def apply_rules(self, admin: str) -> None:
        rules = _RULES + (_EXTRA_RULE if self.has_extra_rule else "")
        self.nodes[admin].cli_in_process("rules", "apply", "-", "--yes", "--replace", input=rules)

    def switch_phone(self, peer: str) -> None:
        self.network.phone.up(self._phone["configuration" if peer == "paris" else "spare_configuration"])
        self.phone_peer = peer

    def start_job(self) -> Node:
        shell(self.network.hosts["job"], "rm -rf state")
        self.names["job"] = self.new_name("job")
        job = self.nodes["job"] = self._node("job", name=self.names["job"], tokenFile="/run/home/token")
        job.start()
        return job

    def forget_job(self) -> None:
        del self.nodes["job"], self.names["job"]


def _exits(node: Node) -> set[str]:
    return {row["name"] for row in node.call("exits")["exits"] if row["ipv4"]}
