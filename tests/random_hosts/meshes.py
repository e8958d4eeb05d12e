"""The daemons of the small internet, and the commands that lead them from one combination to the next."""

import json
import re
from collections.abc import Iterator
from ipaddress import ip_address, ip_network

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value, wait_until_all_alive
from tests.helpers.wireguard_files import wg_quick_file
from tests.random_hosts.baseline import fixed_addresses
from tests.random_hosts.combinations import Combination
from tests.random_hosts.model import RULES
from tests.random_hosts.network import (
    CONTAINERS,
    DEPOT,
    EXCEPTED_NETWORKS,
    FIXED,
    LAN,
    OFFICE,
    PRIVATE_UPLINK,
    USER_ID,
    Addresses,
    set_narrow_link,
    shell,
)
from tests.random_hosts.other_vpn import start_vpn, stop_vpn
from tests.random_hosts.owner import change_host

HOME, WORK = "home", "work"
_MAY_SHARE_LAN = [word for network in LAN for word in ("--prefix", network)]


class Meshes:
    """`far` is the admin of the mesh `home`, and `partner` that of `work`."""

    def __init__(self, world: World) -> None:
        backend = world.wireguard()
        names = ("host", "far", "laptop", "depot", "partner")
        nodes = [Node(world.hosts[name], backend, publicEndpoint=FIXED[name, 4]) for name in names]
        self.host, self.far, self.laptop, self._depot, self.partner = self.nodes = nodes
        self._world = world
        self._phone = world.hosts["phone"]
        self.now = Combination()
        change_host(self.host.host, None, self.now)
        all_at_once(node.start for node in nodes)
        self.far.cli_in_process("new-mesh", HOME, "--ipv4", "10.20.0.0/16")
        self.partner.cli_in_process("new-mesh", WORK, "--ipv4", "10.30.0.0/16")
        _join(self.host, self.far, "--exit", *_MAY_SHARE_LAN)
        _join(self.laptop, self.far)
        _join(self._depot, self.far, *(f"--prefix={network}" for network in DEPOT))
        wait_until_all_alive(nodes[:4], HOME)
        _share(self._depot, DEPOT, "depot", "translated", both_ways="")
        wait_for("the host knows the depot", lambda: len(self.host.call("shares")["shares"]) == len(DEPOT), 10)
        self.far.cli_in_process("exit", "offer")
        _share(self.far, OFFICE, "office", self.now.office, self.now.office_both_ways)

    def steps_to(self, new: Combination) -> Iterator[str]:
        """Run the commands, and pause after each, with its name."""
        old, self.now = self.now, new

        def differs(*names: str) -> bool:
            return any(getattr(old, name) != getattr(new, name) for name in names)

        # `exit use` reports it if the internet is not reached. So the exits are set up without such obstacles.
        exits_change = differs("uses_exit", "offers_exit", "except_networks", "except_user")
        # A phone knows the host's key, and the rules know the phone's.
        phone_changes = bool(old.phone or new.phone) and differs("phone", "phone_has_exit", "replaced_key")
        rules_change = exits_change or phone_changes or differs("rules", "share")
        if old.vpn:
            stop_vpn(self._world)
        change_host(self.host.host, old, new)
        yield "the owner's changes"
        if differs("offline_router"):
            self._set_depot_offline(bool(new.offline_router))
        if old.rules and rules_change:
            self.far.cli_in_process("rules", "remove")
            yield "rules remove"
        if old.phone and phone_changes:
            shell(self._phone, "wg-quick down wg0")
            self.host.cli_in_process("delete-static", HOME, "phone")
            yield "delete-static"
        if differs("second_mesh"):
            self._change_second_mesh(old, new)
            yield "the change of the second mesh"
        if differs("replaced_key"):
            self.host.cli("rotate-key", HOME, *([] if new.replaced_key else ["--end-old"]))
            yield "rotate-key"
        if differs("share", "both_ways"):
            _share(self.host, LAN, "lan", new.share, new.both_ways)
            yield "share"
        if differs("office", "office_both_ways"):
            _share(self.far, OFFICE, "office", new.office, new.office_both_ways)
            yield "the office's share"
        if exits_change:
            yield from self._change_exits(old, new)
        if new.phone and phone_changes:
            self._add_phone()
            yield "device add"
        if new.rules and rules_change:
            self._converge()
            self.far.cli_in_process("rules", "apply", "-", "--yes", input=_rules(new, self.partner.address(WORK)))
            yield "rules apply"
        if new.vpn == "before":
            self.host.stop()
        if new.vpn:
            start_vpn(self._world)
        if new.vpn == "before":
            self.host.start()
        if new.vpn == "before" and new.phone:
            # The new interface cannot dial the phone, and an idle phone renews its session only after two minutes.
            shell(self._phone, "wg-quick down wg0", "wg-quick up wg0")
        if differs("narrow_link") or (new.narrow_link and differs("vm")):
            set_narrow_link(self._world, bool(new.narrow_link))
        self._aim_laptop_at_host()
        self._converge()
        yield "all commands"

    def _set_depot_offline(self, is_offline: bool) -> None:
        if is_offline:
            self._depot.stop()
            self.nodes.remove(self._depot)
        else:
            self._depot.start()
            self.nodes.append(self._depot)

    def _change_second_mesh(self, old: Combination, new: Combination) -> None:
        self.host.reconfigure(advertiseRoutes=new.second_mesh == "bridge")
        if not old.second_mesh:
            _join(self.host, self.partner, *_MAY_SHARE_LAN)
        elif not new.second_mesh:
            self.host.cli_in_process("leave-mesh", WORK, "--yes")

    def _add_phone(self) -> None:
        options = ["--exit"] if self.now.phone_has_exit else []
        argv = ["device", "add", HOME, *options] if self.now.phone == "device" else ["export", HOME, "--static"]
        added = self.host.ask_in_process(*argv, "phone")
        # The phone has the /etc/resolv.conf of the machine that runs the test.
        wg_quick_file(self._phone, "wg0").write_text(re.sub("(?m)^DNS.*", "", added["configuration"]))
        shell(self._phone, "wg-quick up wg0")

        def known() -> list[str]:
            return [row["address"] for row in self.far.call("members", mesh=HOME).get("statics", [])]

        wait_for_value("the admin can name the phone in rules", known, [added["address"]], 10)

    def _change_exits(self, old: Combination, new: Combination) -> Iterator[str]:
        if old.uses_exit == "gone":
            self.far.cli_in_process("exit", "offer")
        if old.offers_exit and not new.offers_exit:
            self.laptop.cli_in_process("exit", "off")
            self.host.cli_in_process("exit", "offer", "--stop")
            yield "exit offer --stop"
        if old.uses_exit and not new.uses_exit:
            self.host.cli_in_process("exit", "off")
            yield "exit off"
        use_changes = new.uses_exit != old.uses_exit or _exit_options(new) != _exit_options(old)
        if new.uses_exit and use_changes:
            self._use_exit(self.host, self.far, *_exit_options(new))
            yield "exit use"
        if new.offers_exit and not old.offers_exit:
            self.host.cli_in_process("exit", "offer")
            self._use_exit(self.laptop, self.host)
            yield "exit offer"
        if new.uses_exit == "gone":
            self.far.cli_in_process("exit", "offer", "--stop")

    def _use_exit(self, user: Node, exit_: Node, *options: str) -> None:
        def is_offered() -> bool:
            return any(row["name"] == exit_.name and row["ipv4"] for row in user.call("exits")["exits"])

        wait_for(f"{user.name} knows the exit {exit_.name}", is_offered, 10)
        self._converge()
        done = user.cli("exit", "use", exit_.name, *options, check=False)
        assert done.returncode == 0, f"{user.name}: exit use {exit_.name}: {done.stdout}{done.stderr}"

    def _aim_laptop_at_host(self) -> None:
        """Route the host's private networks into the laptop's tunnel to its exit. Otherwise no probe would get as far
        as the host, which has to refuse them."""
        networks = [*CONTAINERS, PRIVATE_UPLINK, *([] if self.now.share else LAN[:1])]
        lines = [f"ip -{family} route flush proto static" for family in (4, 6)]
        if self.now.offers_exit:
            lines += [f"ip route add {network} dev smeg-{HOME} proto static" for network in networks]
        shell(self.laptop.host, *lines)

    def _converge(self) -> None:
        """The digests are compared here, because `smeg-cli converge` learns those of others only by heartbeats."""

        def agree() -> bool:
            return len({node.call("converge", mesh=HOME)["digest"] for node in (self.host, self.far, self.laptop)}) == 1

        wait_for("all members know the same", agree, 10)

    def addresses(self) -> Addresses:
        """The addresses that exist now. It waits until the daemons have chosen them."""
        found = fixed_addresses(self.now)
        wait_for("all addresses are chosen", lambda: self._add_chosen(found), 10)
        if self.now.phone:
            (line,) = re.findall("^Address = .*", wg_quick_file(self._phone, "wg0").read_text(), re.MULTILINE)
            found |= {("phone.mesh", ip_address(each).version): each for each in re.findall(r"(\S+)/", line)}
        return found

    def _add_chosen(self, found: Addresses) -> bool:
        """Add the addresses in the meshes. Returns whether none is missing."""
        for mesh, suffix in [(HOME, "mesh"), *([(WORK, "work")] if self.now.second_mesh else [])]:
            members = self.host.members(mesh)
            if len(members) < 2 or not all(row.get("ipv4") for row in members.values()):
                return False
            for name, row in members.items():
                found |= {(f"{name}.{suffix}", 4): row["ipv4"], (f"{name}.{suffix}", 6): row["address"]}
        if self.now.replaced_key:
            found["host.former", 6] = self.host.members(HOME)["host"]["former_address"]
        ranged = {"printer.range": (HOME, "office", 20)}
        if self.now.share:
            ranged |= {"desktop.range": (HOME, "lan", 20), "host.range": (HOME, "lan", 1)}
            ranged |= {"desktop.work_range": (WORK, "lan", 20)} if self.now.second_mesh else {}
        ranges = {
            (row["mesh"], row["site"]): row["range"] for row in self.host.call("shares")["shares"] if row["range"]
        }
        for name, (mesh, site, number) in ranged.items():
            if (mesh, site) not in ranges:
                return False
            found[name, 4] = str(ip_network(ranges[mesh, site])[number])
        return True


def _exit_options(c: Combination) -> list[str]:
    options = [f"--except={network}" for network in EXCEPTED_NETWORKS[c.except_networks]]
    if c.except_user:
        options.append(f"--except=user:{USER_ID}")
    if c.uses_exit == "local-names":
        options.append("--local-names")
    return options


def _join(node: Node, admin: Node, *rights: str) -> None:
    node.call("join-mesh", token=admin.ask_in_process("invite", *rights)["token"])


def _share(node: Node, networks: tuple[str, ...], site: str, how: str, both_ways: str) -> None:
    options = [*(["--no-translate"] if how == "untranslated" else []), *(["--both-ways"] if both_ways else [])]
    # With --both-ways, the command reads the routes of its host.
    run = node.cli if both_ways else node.cli_in_process
    for network in networks:
        run(*(["share", network, "--site", site, *options] if how else ["unshare", network]))


def _rules(c: Combination, partner: str) -> str:
    """The file with the rules of the model, without the phone and the LAN where the mesh does not have them.
    `partner` is the address of that machine."""
    absent = {*([] if c.phone else ["phone"]), *([] if c.share else ["lan"])}
    meanings = {"office": ["site:office", OFFICE[1]], "lan": ["site:lan", LAN[1]], "partner": [partner]}
    groups = {name: meaning for name, meaning in meanings.items() if name not in absent}
    allow = [
        {"from": source, "to": destination}
        for source, destinations in RULES[c.rules].items()
        for destination in destinations.split()
        if not {source, destination} & absent
    ]
    return json.dumps({"groups": groups, "allow": allow})
