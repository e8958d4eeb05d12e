"""Two members on a small internet: `far` shares an office and is an exit, and `laptop` uses both."""

from scenarios.real.hosts import World
from tests.helpers.left_out import need
from tests.helpers.nodes import PATIENCE, Node, start_mesh, wait_for_value
from tests.random_hosts.network import FIXED, OFFICE, build, shell

PRINTER, PRINTER_6, FAR = FIXED["printer", 4], FIXED["printer", 6], FIXED["far", 4]
SITES = ("203.0.113.1", "203.0.113.2", "203.0.113.3")
_SECONDS = round(PATIENCE)
_DNS_SERVER = (
    "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--address=/#/",
    f"--host-record=www.example.org,{SITES[0]}", f"--host-record=far.example.org,{FAR}",
)  # fmt: skip


class Office:
    """`keys` are added to the configuration of `far`."""

    def __init__(self, world: World, backend: str = "", **keys: object) -> None:
        need("dnsmasq", "dig", "iptables")
        self.backend, self.world = backend or world.wireguard(), world
        build(world)
        self.router = world.hosts["resolver"]
        shell(self.router, *(f"ip route delete {each}" for each in OFFICE))
        shell(self.router, *(f"ip address add {each} dev lo" for each in SITES))
        self.router.start(_DNS_SERVER)
        self.far, self.laptop = self.node("far", **keys), self.node("laptop", role="client", publicEndpoint=None)
        start_mesh([self.far, self.laptop], "home")
        for network in OFFICE:
            self.far.cli_in_process("share", network)
        self.far.call("exit", offer=True)
        self.member = self.far.address("home")
        self.wait_until_it_works()

    def node(self, name: str, **keys: object) -> Node:
        """A node that is not started yet, with a small disk of its own."""
        host = self.world.hosts[name]
        shell(host, "sysctl -qw net.ipv4.ip_forward=0", "mkdir state", "mount -t tmpfs -o size=4m,mode=700 disk state")
        return Node(host, self.backend, **{"publicEndpoint": FIXED[name, 4], **keys})

    def use_exit(self) -> None:
        self.laptop.call("exit", use=True)
        self.wait_until_it_works()

    def failures(self) -> list[str]:
        """Let the laptop use the mesh and the internet. Returns the destinations that have not answered."""
        uses = {each: f"ping -c1 -i0.2 -w{_SECONDS} {each}" for each in (self.member, PRINTER, PRINTER_6)}
        uses |= {each: f"timeout {_SECONDS} bash -c ': </dev/tcp/{each}/80' 2>&1 | grep refused" for each in SITES}
        uses["names"] = f"dig +short +tries=1 +time={_SECONDS} www.example.org | grep -x {SITES[0]}"
        lines = (f"({use} >/dev/null 2>&1 || echo {name}) &" for name, use in uses.items())
        return sorted(shell(self.laptop.host, *lines, "wait").split())

    def wait_until_it_works(self) -> None:
        wait_for_value("the failures", lambda: self.failures() or self.laptop.problems() + self.far.problems(), [], 30)
