"""Several meshes of real daemons on hosts with networks of their own. Hosts that are in several meshes connect them."""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import permutations
from types import MappingProxyType

from scenarios.real.hosts import World
from tests.helpers.left_out import need
from tests.helpers.nodes import PATIENCE, Node, all_at_once, wait_for, wait_for_value

SOON = 5.0
"""Seconds from a failure until traffic goes another way."""
SETTLES = 30.0
"""Seconds until all routes and paths are the best ones."""


class Meshes:
    """`meshes` has the names of the members of each mesh. The first member makes the mesh. A host in several meshes is
    a bridge, unless `keys` say otherwise."""

    def __init__(
        self,
        world: World,
        meshes: Mapping[str, Sequence[str]],
        backend: str | None = None,
        keys: Mapping[str, Mapping[str, object]] | None = None,
        invite: Mapping[str, object] = MappingProxyType({}),
        family: int = 4,
    ) -> None:
        """`keys` are more configuration keys by the name of the host. `invite` are limits for the tokens.
        `family` is the address family of the endpoints."""
        self.world = world
        self.meshes = {mesh: tuple(names) for mesh, names in meshes.items()}
        self._invite = invite
        backend = backend or world.wireguard()
        self.nodes: dict[str, Node] = {}
        for name in dict.fromkeys(name for names in meshes.values() for name in names):
            bridge: dict[str, object] = {}
            if len(self.meshes_of(name)) > 1:
                bridge = {"advertiseRoutes": True, "forwarding": "host"}
            own = {**bridge, **(keys or {}).get(name, {})}
            self.nodes[name] = Node(world.host(name), backend, family, **own)
        for node in self.nodes.values():
            # By default the kernel sends only one ICMPv6 error per second. Then frequent traces would have gaps.
            node.host.run(["sysctl", "-qw", "net.ipv6.icmp.ratelimit=0"])
        self.addresses: dict[tuple[str, str], str] = {}
        """The address of each member by mesh and name."""

    def meshes_of(self, name: str) -> list[str]:
        return [mesh for mesh, names in self.meshes.items() if name in names]

    def form(self) -> None:
        all_at_once(node.start for node in self.nodes.values())
        all_at_once(partial(self._form, mesh) for mesh in self.meshes)
        self._store_addresses()

    def _form(self, mesh: str) -> None:
        first, *others = (self.nodes[name] for name in self.meshes[mesh])
        first.call("new-mesh", name=mesh)
        token = first.call("invite", mesh=mesh, uses=max(1, len(others)), **self._invite)["token"]
        all_at_once(partial(node.call, "join-mesh", token=token) for node in others)

    def _store_addresses(self) -> None:
        """Wait until the first member of each mesh knows all others, and store everybody's addresses."""
        for mesh, (first, *_) in self.meshes.items():
            names = set(self.meshes[mesh])
            node = self.nodes[first]
            wait_for(f"{first} knows all of {mesh}", lambda: set(node.members(mesh)) == names, 20)  # noqa: B023
            for name, row in node.members(mesh).items():
                self.addresses[mesh, name] = row["address"]

    def home(self, name: str) -> str:
        """The address of a node in the first of its meshes."""
        return self.addresses[self.meshes_of(name)[0], name]

    # Traffic.

    def pings(self, one: str, address: str) -> bool:
        """Whether a single ping is answered within `PATIENCE / 2` seconds."""
        argv = ["ping", "-n", "-c1", f"-W{PATIENCE / 2:g}", address]
        return self.nodes[one].host.run(argv, check=False).returncode == 0

    def reached(self, one: str, other: str, seconds: float) -> float:
        """Wait until `one` can ping `other`, and return how many seconds that took."""
        return wait_for(f"{one} pings {other}", partial(self.pings, one, self.home(other)), seconds)

    def all_reached(self, names: Iterable[str], seconds: float) -> None:
        """Wait until each of these nodes can ping every other one."""
        all_at_once(partial(self.reached, one, other, seconds) for one, other in permutations(names, 2))

    def trace(self, one: str, address: str) -> list[str]:
        """The addresses of the hops on the way from `one` to an address, from `traceroute`. A hop that does not answer
        is `*`."""
        need("traceroute")
        argv = ["traceroute", "-6", "-n", "-I", "-q1", "-N1", f"-w{max(1, round(PATIENCE))}", "-m12", address]
        done = self.nodes[one].host.run(argv, timeout=40 * PATIENCE)
        return re.findall(r"^ *\d+ +(\S+)", done.stdout, re.MULTILINE)

    def names(self, addresses: Iterable[str]) -> list[str]:
        """The names of the nodes with these addresses. Unknown addresses stay as they are."""
        owners = {address: name for (_, name), address in self.addresses.items()}
        return [owners.get(address, address) for address in addresses]

    def steps(self, one: str, address: str) -> list[str]:
        """The steps on the way to an address, from `smeg-cli why`: the names of the nodes that pass the packet on, and
        then the destination."""
        return [step["to"] for step in self.nodes[one].call("why", destination=address)["steps"]]

    def wait_for_steps(self, one: str, address: str, expected: Sequence[str]) -> float:
        """Wait until `why` names these steps. On a busy machine, two peers may use a relay for some seconds."""
        return wait_for_value(f"the steps from {one}", partial(self.steps, one, address), [*expected], SETTLES)

    def wait_for_hops(self, one: str, address: str, expected: Sequence[str]) -> None:
        """Wait until `traceroute` names these hops."""
        wait_for_value(f"the hops from {one}", lambda: self.names(self.trace(one, address)), [*expected], SETTLES)

    # Faults.

    def power_off(self, *names: str) -> None:
        """Simulate a power cut: the nodes are silent at once, and keep only the files on their disks."""
        for name in names:
            self._link(name, "down")
        for name in names:
            node = self.nodes[name]
            assert node.daemon is not None
            node.daemon.kill9()
            for interface in node.interfaces():
                node.host.run(["ip", "link", "delete", interface])

    def power_on(self, *names: str) -> None:
        for name in names:
            self._link(name, "up")
        all_at_once(self.nodes[name].start for name in names)

    def _link(self, name: str, state: str) -> None:
        self.world.run(["ip", "link", "set", f"host{self.nodes[name].host.number}", state]).check_returncode()
