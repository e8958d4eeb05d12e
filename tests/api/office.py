"""A mesh without rules that has each kind of machine whose access a guest's rule could break."""

import shlex
from types import SimpleNamespace

from tests.api.remote_browsers import Home
from tests.daemons.emulated_internet import WEB_4, make_internet, route_to_internet, serve
from tests.daemons.fresh import fresh
from tests.daemons.lans import plug
from tests.daemons.unprivileged import serve_name
from tests.helpers.nodes import PATIENCE, Node, all_at_once, control_socket, form_mesh, wait_for
from tests.sso.provider import adapt_to_authlib
from tests.sso.site import Site, Visitor

SUBNET = "10.20.30.0/24"
PRINTER = "10.20.30.20"


class Office(Home):
    """`server` is the admin and the exit node, and has the phone. `nas` shares the printer's subnet, and is the bridge
    to the mesh of `bench`. `staff` has signed in, and uses the exit node."""

    def __init__(self, world, folder, stack, monkeypatch):
        super().__init__(world)
        self.world = world
        self.sources = {}
        self.urls = {"printer": f"http://{PRINTER}/", "internet": f"http://{WEB_4}/"}
        nas = Node(fresh(world, "nas"), world.wireguard(), advertiseRoutes=True, forwarding="host")
        bench = Node(fresh(world, "bench"), world.wireguard())
        staff = Node(fresh(world, "staff"), world.wireguard())
        printer = world.host("printer")
        plug(world, nas.host, "10.20.30.1/24")
        plug(world, printer, f"{PRINTER}/24")
        serve(printer)
        serve_name(nas.host)
        make_internet(world)
        route_to_internet(world, self.server.host)
        all_at_once(node.start for node in (nas, bench, staff))

        token = self.server.call("invite", mesh="home", prefixes=[SUBNET])["token"]
        nas.call("join-mesh", token=token)
        nas.cli_in_process("share", SUBNET)
        form_mesh([bench, nas], "lab")
        self.server.cli_in_process("exit", "offer")
        staff.call("join-mesh", token=self._sign_in(folder, stack, monkeypatch))
        self.use_exit(staff)
        # The first file of the phone lacks the subnet.
        wait_for("the server reaches the printer", lambda: self.server.pings(PRINTER), 20)
        self.device = self.server.ask_in_process("device", "renew", "phone", "--networks", SUBNET)
        self.phone.up(self.device["configuration"])

        for node in (self.server, nas, staff):
            self.watch(node.host, node.address("home"))
        self.watch(bench.host, bench.address("lab"))
        self.watch(self.phone.host, self.device["address"])
        self.urls["nas:8000"] = f"http://[{nas.address('home')}]:8000/"

    def _sign_in(self, folder, stack, monkeypatch):
        """The service works only without the root key, and with rules. These are removed again."""
        export = "root", "export", "home", "home.root", "--passphrase-file", "-"
        self.server.cli(*export, input="a long passphrase of a test\n")
        self.server.cli("root", "forget", "home")
        self.server.call("rules-apply", mesh="home", text="allow: [{from: all}]")
        adapt_to_authlib(monkeypatch)
        site = Site(folder, SimpleNamespace(socket=control_socket(self.server.host), ask=self.server.call), stack)
        monkeypatch.setenv("SSL_CERT_FILE", site.ca_file)
        monkeypatch.setenv("no_proxy", "*")
        done = site.setup()
        assert done.exit_code == 0, done.output
        with site.serving(folder / "state"):
            token = Visitor(site).redeem("staff")["token"]
        self.server.call("rules-remove", mesh="home")
        return token

    def add_node(self, name, token):
        node = Node(fresh(self.world, name), self.world.wireguard())
        node.start()
        node.call("join-mesh", token=token)
        self.watch(node.host, node.address("home"))
        return node

    def use_exit(self, node):
        wait_for("the exit node is known", lambda: node.call("exits")["exits"] != [], 20)
        node.cli_in_process("exit", "use")

    def watch(self, host, address):
        """Makes the host a source and a destination of `access`."""
        serve(host)
        self.sources[host.name] = host
        self.urls[host.name] = f"http://[{address}]/"

    def access(self):
        """The destinations whose web servers answer each source."""
        reached = {}

        def probe(source):
            curl = f"curl -fgs --noproxy '*' -o /dev/null -m {2 * PATIENCE:g}"
            others = {name: url for name, url in self.urls.items() if name.partition(":")[0] != source}
            script = "".join(f"({curl} {shlex.quote(url)} && echo {name}) & " for name, url in others.items())
            reached[source] = set(self.sources[source].run(["sh", "-c", f"{script}wait"]).stdout.split())

        all_at_once(lambda source=source: probe(source) for source in self.sources)
        return reached
