"""A simulated mesh with several admins, whose members enforce rules. Each version of the rules opens one port."""

import re
from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network
from typing import Any

from actors.acl.actor import RulesActor
from actors.node.environment import ActorEnvironment, OptionalActor
from actors.runtime.address import ActorKind
from scenarios.simulated.simulation import Host, World
from smeg.acl.in_memory import DryRunRulesTable
from smeg.acl.services import read_service
from smeg.acl.signed_rules import rules_of
from smeg.documents.signed_settings import Setting, complete_versions, highest_versions
from smeg.util.replacing import replace
from tests.mesh.worlds import UntracedWorld

MESH = "demo"
PORTS = range(1, 80)
EVERYTHING = 0
"""Stands for the port of a mesh without rules."""


def text_for(port: int) -> str:
    return f"allow: [{{from: all, ports: {port}}}]\n"


def port_in(text: str | None) -> int:
    return EVERYTHING if text is None else int(re.findall(r"ports: (\d+)", text)[0])


class Member(Host):
    def __init__(self, world: World, number: int) -> None:
        super().__init__(world, number)
        self.table = DryRunRulesTable("")

    def _environment(self, settings: Mapping[str, Any]) -> ActorEnvironment:
        rules = OptionalActor(lambda keys: RulesActor(self.runtime, self.key, lambda name: self.table))
        return replace(super()._environment(settings), optional={ActorKind.RULES: rules})

    def do(self, command: str, **arguments: Any) -> Mapping[str, Any]:
        return self.ask(command, mesh=MESH, **arguments)

    def apply(self, port: int, **more: Any) -> int:
        """Apply rules over whatever this admin knows. Returns their version."""
        return int(self.do("rules-apply", text=text_for(port), **{"replace": True, "offline": True, **more})["version"])

    def tag(self, member: Host, tag: str, revoke: bool = False) -> Mapping[str, Any]:
        return self.do("grant", node=member.name, tags=[tag], revoke=revoke)

    def restart(self) -> None:
        self.kill()
        self.start()
        self.world.run(2.0)

    def rules(self) -> dict[str, Any]:
        return self.dashboard.rules(MESH, self.runtime.wall()).show()

    def open_port(self) -> int:
        """The port that its table lets another member reach."""
        other = next(each for each in self.dashboard.find(MESH).table.values() if each.key != self.key)
        ports = [port for port in PORTS if self.table.allows(IPv6Network(other.address), *read_service(f"{port}/tcp"))]
        return EVERYTHING if len(ports) == len(PORTS) else ports[0]

    def port_in_highest_version(self) -> int:
        return port_in(
            rules_of(highest_versions(self.dashboard.find(MESH).facts.settings.documents.values()).get("rules")).text
        )

    def tags_of(self, member: Host) -> set[str]:
        rows = self.dashboard.members(MESH)["members"]
        return set(next(row for row in rows if row["name"] == member.name).get("tags", ()))

    def versions(self, name: str) -> list[Setting]:
        return complete_versions(self.dashboard.find(MESH).facts.settings.documents.values()).get(name, [])

    def told(self, kind: str = "problems") -> dict[str, str]:
        """The messages of `status` about conflicts, by code."""
        found = self.dashboard.status(None, self.runtime.now()).get(kind, ())
        return {each["code"]: each["message"] for each in found if each["code"].endswith("-conflict")}


class AdminsWorld(UntracedWorld):
    """The first hosts are the admins."""

    hosts: list[Member]

    def __init__(self, seed: int, hosts: int = 4, admins: int = 2, **settings: Any) -> None:
        super().__init__(seed, hosts, **{"heartbeat_interval": 2.0, "repair_interval": 2.0, **settings})
        self.start()
        self.form()
        for host in self.hosts[1:admins]:
            self.hosts[0].do("admin-add", node=host.name)
        self.run(3.0)

    def make_host(self, number: int) -> Member:
        return Member(self, number)

    def cut_off(self, *side: Host) -> None:
        """Divide the mesh into these hosts and the others."""
        cut = {(one.name, other.name) for one in side for other in self.hosts if other not in side}
        self.network.blocked = cut | {(other, one) for one, other in cut}

    def heal(self, hosts: Iterable[Member] = ()) -> None:
        """End all partitions, and wait until the hosts have had the same documents for some time."""
        self.cut_off()
        views = [host.dashboard.find(MESH) for host in hosts or self.hosts]
        before = None
        for _ in range(30):
            self.run(10.0)
            known = {frozenset(each.hash for each in view.facts.settings.documents.values()) for view in views}
            if len(known) == 1 and known == before:
                return
            before = known
        raise AssertionError("the admins do not stop signing, or the members do not agree")

    def open_ports(self, *hosts: Member) -> set[int]:
        return {host.open_port() for host in hosts or self.hosts}
