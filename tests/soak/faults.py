"""The everyday faults. Each returns when its cause is over and all daemons run. Then the mesh has to heal."""

import signal
import time
from collections.abc import Callable, Iterator, Sequence
from random import Random

from scenarios.real.hosts import Host
from smeg.model.host_setup.kernel_routing import PROTOCOL
from tests.daemons.narrow_links import NARROW, WIDE, set_link_mtu
from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value
from tests.random_hosts.network import shell
from tests.soak.company import MESH, Company
from tests.soak.network import ADMINS, LAB_LAN, LAPTOPS, MEMBERS, SERVERS
from tests.soak.observer import Observer
from tests.soak.story import Story

# Without its interface, wireguard-go ends. At boot, smeg-exit.service loads exit.nft.
AS_AFTER_BOOT = f"""
for interface in $(ls /sys/class/net | grep ^smeg); do
  ip link delete $interface || [ ! -e /sys/class/net/$interface ]
done
(echo flush ruleset; [ ! -e state/exit.nft ] || cat state/exit.nft) | nft -f -
for family in -4 -6; do
  ip $family rule flush protocol {PROTOCOL}
  ip $family route flush table all protocol {PROTOCOL}
done
rm -rf /run/smegmesh /run/wireguard
"""


class Faults:
    def __init__(self, company: Company, observer: Observer, story: Story, seed: int) -> None:
        self._company, self._observer, self._tell = company, observer, story.tell
        self._network, self._nodes = company.network, company.nodes
        self._random = Random(seed)
        self.survivors = (self._random.choice(ADMINS), self._random.choice(LAPTOPS))
        """The daemons of these machines are never ended, so that growth can show."""
        self._mortals = [name for name in MEMBERS if name not in self.survivors]
        self._has_small_mtu: set[str] = set()
        self._narrow: list[Host] = []

    def endless(self) -> Iterator[Callable[[], None]]:
        """All kinds of faults in a random order, and then all of them again in another."""
        kinds = [
            *(self.restart, self.crash, self.power_cut, self.sleep, self.lost_interface, self.firewall_reload),
            *(self.move, self.outage, self.new_nat_address, self.narrow_link, self.phone_switch),
            *(self.reload, self.other_rules, self.new_key, self.rename, self.lab_share, self.tablet, self.job),
            *(self.three_at_once, self.changes_while_away),
        ]
        while True:
            yield from self._random.sample(kinds, len(kinds))

    def _any(self, machines: Sequence[str]) -> Node:
        return self._nodes[self._random.choice(machines)]

    # Faults of a machine.

    def restart(self) -> None:
        node = self._any(self._mortals)
        self._tell(f"the daemon of {node.name} is restarted")
        node.stop(signal.SIGTERM)
        node.start()

    def crash(self) -> None:
        node, seconds = self._any(self._mortals), self._random.choice((2, 40))
        self._tell(f"the daemon of {node.name} is killed, and starts after {seconds} s")
        node.kill9()
        self._observer.watch(seconds)
        node.start()

    def power_cut(self) -> None:
        names = self._random.sample(self._mortals, self._random.choice((1, 2, len(self._mortals))))
        self._tell(f"the power fails for 10 s on {', '.join(names)}")
        for name in names:
            _lose_power(self._nodes[name])
        self._observer.watch(10)
        all_at_once(self._nodes[name].start for name in names)

    def sleep(self) -> None:
        node, wakes_elsewhere = self._any(LAPTOPS), self._random.choice((False, True))
        self._tell(f"{node.name} sleeps for a minute")
        with self._network.cut_off(node.host):
            node.daemon.stall()
            time.sleep(60)
        if wakes_elsewhere:
            self._move(node.name)
        node.daemon.resume()

    def lost_interface(self) -> None:
        node = self._any(MEMBERS)
        self._tell(f"another program deletes the interfaces of {node.name}")
        shell(node.host, *(f"ip link delete {name} || [ ! -e /sys/class/net/{name} ]" for name in node.interfaces()))

    def firewall_reload(self) -> None:
        node = self._any(MEMBERS)
        self._tell(f"the firewall of {node.name} flushes all tables")
        shell(node.host, "nft flush ruleset")
        # The held tables hide this fault, but the next fault may end their holder.
        listing = ["nft", "list", "tables", "inet"]
        wanted = {"smeg-packet-path", *(mesh["interface"] for mesh in node.call("status")["meshes"])}
        wait_for("the tables are back", lambda: wanted <= set(node.host.run(listing).stdout.split()), 5)

    # Faults of the network.

    def move(self) -> None:
        self._move(self._random.choice((*LAPTOPS, "phone")))

    def _move(self, name: str) -> None:
        place = self._random.choice([each for each in self._network.places if each != self._network.place_of[name]])
        self._tell(f"{name} moves behind the NAT `{place}`")
        self._network.move(name, place)

    def outage(self) -> None:
        name, seconds = self._random.choice((*SERVERS, self._place_of_a_laptop())), self._random.choice((8, 25))
        self._tell(f"the line of {name} is down for {seconds} s")
        with self._network.cut_off(self._at_uplink(name)):
            self._observer.watch(seconds)

    def narrow_link(self) -> None:
        """The link keeps its small MTU during later faults, until another link gets it."""
        name = self._random.choice((*SERVERS, self._place_of_a_laptop()))
        self._tell(f"the link of {name} drops packets of more than {NARROW} bytes, and no other link does")
        set_link_mtu(self._network.world, self._narrow, WIDE)
        self._narrow = [self._at_uplink(name)]
        set_link_mtu(self._network.world, self._narrow, NARROW)

    def _at_uplink(self, name: str) -> Host:
        """A server, or the router of a place."""
        return self._nodes[name].host if name in SERVERS else self._network.places[name].router

    def new_nat_address(self) -> None:
        place = self._place_of_a_laptop()
        self._tell(f"the NAT `{place}` gets another address, and forgets its connections")
        self._network.renumber(place)

    def _place_of_a_laptop(self) -> str:
        return self._network.place_of[self._random.choice(LAPTOPS)]

    def phone_switch(self) -> None:
        (peer,) = set(ADMINS) - {self._company.phone_peer}
        self._tell(f"the phone switches to its file for {peer}")
        self._company.switch_phone(peer)

    # Commands.

    def reload(self) -> None:
        node = self._any(MEMBERS)
        self._has_small_mtu ^= {node.name}
        mtu = 1380 if node.name in self._has_small_mtu else 1420
        self._tell(f"{node.name} reloads its configuration, with an MTU of {mtu}")
        node.reconfigure(mtu=mtu)

    def other_rules(self) -> None:
        admin = self._random.choice(ADMINS)
        self._company.has_extra_rule ^= True
        self._tell(f"{admin} {'adds' if self._company.has_extra_rule else 'removes'} a rule")
        self._company.apply_rules(admin)

    def new_key(self, machines: Sequence[str] = ("office", *LAPTOPS)) -> None:
        """The admins keep their keys, because the phone's files name them."""
        node, overlap = self._any(machines), self._random.choice(("2m", "24h"))
        self._tell(f"{node.name} replaces its key, with an overlap of {overlap}")
        if node.members(MESH)[self._company.names[node.name]].get("former_address"):
            node.cli("rotate-key", "--end-old")
        node.cli("rotate-key", "--overlap", overlap)

    def rename(self) -> None:
        node = self._any(LAPTOPS)
        name = self._company.names[node.name] = self._company.new_name(node.name)
        self._tell(f"{node.name} is renamed to {name}")
        node.cli_in_process("rename", name)

    def lab_share(self) -> None:
        self._company.shares_lab ^= True
        argv = ["share", LAB_LAN, "--site", "lab"] if self._company.shares_lab else ["unshare", LAB_LAN]
        self._tell(f"office runs `{' '.join(argv)}`")
        self._nodes["office"].cli_in_process(*argv)

    def tablet(self) -> None:
        peer, admin = self._any(ADMINS), self._any(ADMINS)
        self._tell(f"{peer.name} adds a tablet, and {admin.name} removes it")
        peer.ask_in_process("device", "add", MESH, "tablet", "--tag", "staff")
        wait_for_value(f"the devices on {admin.name}", lambda: _devices(admin), {"phone", "tablet"}, 20)
        admin.ask_in_process("device", "remove", MESH, "tablet")
        wait_for_value(f"the devices on {peer.name}", lambda: _devices(peer), {"phone"}, 20)

    def job(self) -> None:
        loses_power = self._random.choice((False, True))
        self._tell(f"a job joins, works, and {'loses power' if loses_power else 'leaves'}")
        job = self._company.start_job()
        self._observer.wait_until_healed()
        self._company.forget_job()
        if loses_power:
            _lose_power(job)
        else:
            job.stop()

    # Several faults together.

    def three_at_once(self) -> None:
        """The command comes first, because it needs a mesh that works."""
        self._random.choice((self.other_rules, self.new_key, self.reload))()
        others = (self.restart, self.lost_interface, self.firewall_reload, self.move, self.new_nat_address)
        for fault in self._random.sample(others, 2):
            fault()

    def changes_while_away(self) -> None:
        node = self._any(LAPTOPS)
        self._tell(f"{node.name} is offline, while:")
        with self._network.cut_off(node.host):
            self.other_rules()
            self.new_key([name for name in ("office", *LAPTOPS) if name != node.name])
            self._observer.watch(25)


def _lose_power(node: Node) -> None:
    node.kill9()
    shell(node.host, AS_AFTER_BOOT)


def _devices(node: Node) -> set[str]:
    return {row["name"] for row in node.call("list-devices", mesh=MESH)["devices"]}
