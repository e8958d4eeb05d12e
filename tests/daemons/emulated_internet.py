"""A host that emulates the internet for devices and exits."""

import sys

from scenarios.real.hosts import Host, World
from tests.daemons.host_resolvers import DNSMASQ, own_resolvers, sh
from tests.helpers.left_out import need

WEB_4, WEB_6, NOWHERE = "198.51.100.80", "2001:db8:80::80", "fd99::1"
SERVER = """
import http.server, socket, sys
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        page = f"{sys.argv[1]} sees {self.client_address[0].removeprefix('::ffff:')}".encode()
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + (b"x" * 200_000 if self.path == "/large" else page))
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
    def server_bind(self):
        self.socket.bind(self.server_address)
Server(("::", 80), Page).serve_forever()
"""
WATCH = f"""
table inet watch {{
  counter stray {{ }}
  chain c {{ type filter hook prerouting priority raw; ip6 daddr {NOWHERE} counter name stray; }}
}}
"""


def serve(host: Host) -> None:
    host.start([sys.executable, "-IS", "-c", SERVER, host.name])


def make_internet(world: World) -> Host:
    need("dig", "dnsmasq")
    internet = world.host("internet")
    sh(internet, f"ip address add {WEB_4}/32 dev lo; ip address add {WEB_6}/128 dev lo")
    internet.run(["nft", "-f", "-"], input=WATCH)
    records = [f"--address=/test/{WEB_4}", f"--address=/test/{WEB_6}", "--address=/#/"]
    internet.start([*DNSMASQ.split(), *records, "--log-queries", "--log-facility=/run/home/queries.log"])
    serve(internet)
    return internet


def route_to_internet(world: World, host: Host) -> None:
    internet = world.hosts["internet"]
    sh(host, "; ".join(f"ip route add default via {internet.address(family)}" for family in (4, 6)))
    own_resolvers(host, str(internet.address(4)))
