"""Providers of a service in namespaces: their servers, and the clients that ask them."""

import sys

from tests.daemons.host_resolvers import DNSMASQ
from tests.helpers.nodes import (
    GENEROUS,
    Node,
    wait_for,
    wait_for_value,
)

PYTHON = [sys.executable, "-IS", "-c"]
HTTP, OTHER_HTTP, DNS, UDP_ECHO, TCP_ECHO = 8080, 8081, 5353, 7000, 7001
"""`OTHER_HTTP` is not a port of the service."""
NGINX = """
daemon off; master_process off; user root; pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {
    listen 8080; listen 8081;
    location / { return 200 NAME; }
    location /caller { return 200 $remote_addr; }
  }
}
"""
WEB_SERVER = """
import http.server, socketserver, sys
socketserver.ThreadingTCPServer(("", int(sys.argv[1])), http.server.SimpleHTTPRequestHandler).serve_forever()
"""
"""The short test does without nginx. `make` does not install that, because its package would open port 80."""
DOCKER = """
ip link add docker0 up type bridge; ip link set lan master docker0
ip address flush dev lan; ip address add 172.17.0.1/16 dev docker0
sysctl -qw net.ipv4.ip_forward=1; iptables -P FORWARD DROP; iptables -A FORWARD -i docker0 -j ACCEPT
iptables -t nat -N DOCKER
iptables -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
iptables -t nat -A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
for port in 8080 8081; do
  iptables -t nat -A DOCKER ! -i docker0 -p tcp --dport $port -j DNAT --to-destination 172.17.0.2:$port
  iptables -A FORWARD -d 172.17.0.2 -o docker0 -p tcp --dport $port -j ACCEPT
done
"""
DOCKER_PROXY = """
import socket
server = socket.create_server(("", 8080))
while True:
    server.accept()[0].close()
"""
"""It accepts connections even while the container is dead."""
ECHO_SERVERS = """
import socket, socketserver, threading

class Datagram(socketserver.DatagramRequestHandler):
    def handle(self):
        self.wfile.write(socket.gethostname().encode())

class Stream(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(99):
            self.request.sendall(data)

threading.Thread(target=socketserver.UDPServer(("", 7000), Datagram).serve_forever).start()
socketserver.ThreadingTCPServer(("", 7001), Stream).serve_forever()
"""
ASK = """
import socket, sys
kind = socket.SOCK_DGRAM if sys.argv[1] == "udp" else socket.SOCK_STREAM
with socket.socket(type=kind) as client:
    client.settimeout(3)
    try:
        client.connect((sys.argv[2], int(sys.argv[3])))
        client.send(b"GET " + sys.argv[4].encode() + b" HTTP/1.0\\r\\n\\r\\n")
        answer = client.recv(99) if sys.argv[1] == "udp" else client.makefile("rb").read()
        print(answer.decode().split("\\r\\n\\r\\n")[-1])
    except OSError as error:
        print(type(error).__name__)
"""
REFUSED = "ConnectionRefusedError"
CALLER = """
import http.client, sys, time
for _ in range(20_000):
    connection = http.client.HTTPConnection(sys.argv[1], timeout=0.5)
    try:
        connection.request("GET", sys.argv[2])
        response = connection.getresponse()
        if response.status == 200:
            print(time.time(), response.read().decode(), flush=True)
    except (OSError, http.client.HTTPException):
        pass
    connection.close()
    time.sleep(0.2)
"""
"""Prints the time and the provider of each answer."""
TALKER = """
import socket, sys, time
connection = socket.create_connection((sys.argv[1], 7001), 60)
for _ in range(3000):
    connection.send(b"x")
    assert connection.recv(1)
    print(time.time(), "echo", flush=True)
    time.sleep(0.1)
"""


def ask(host, address, port=HTTP, protocol="tcp", path="/"):
    """The name of the provider that answers, or that of the error. After a timeout, it asks again."""
    answers = []

    def is_answered():
        answers.append(host.run([*PYTHON, ASK, protocol, address, str(port), path], timeout=GENEROUS).stdout.strip())
        return answers[-1] != "TimeoutError"

    wait_for(f"{host.name} gets an answer from {address}, {protocol} port {port}", is_answered, 30)
    return answers[-1]


def answers_since(process, since):
    """The time and the text of each complete line that a `CALLER` or a `TALKER` has printed since then."""
    rows = (line.split() for line in process.log.read_text().split("\n")[:-1])
    return [(float(at), text) for at, text in rows if float(at) > since]


class Provider(Node):
    def __init__(self, host, backend, **keys):
        super().__init__(host, backend, **keys)
        self.nginx_host = host
        host.start([*PYTHON, ECHO_SERVERS])

    def start_web_server(self, port):
        (self.host.folder / "index.html").write_text(self.name)
        return self.host.start([*PYTHON, WEB_SERVER, str(port)])

    def start_dnsmasq(self):
        options = f"--port={DNS}", "--interface=smeg-home", f"--txt-record=who,{self.name}"
        self.host.start([*DNSMASQ.split(), *options])

    def start_nginx(self):
        (self.nginx_host.folder / "nginx.conf").write_text(NGINX.replace("NAME", self.name))
        self.nginx = self.nginx_host.start(["nginx", "-p", "/run/home", "-c", "nginx.conf", "-e", "stderr"])
        wait_for_value("nginx", lambda: ask(self.nginx_host, "127.0.0.1"), self.name, 10)


def addresses(node, mesh):
    return [service["address"] for service in node.call("shares", mesh=mesh)["service_addresses"]]


def healthy_providers(node, mesh):
    services = node.call("shares", mesh=mesh)["service_addresses"]
    return {row["name"] for service in services for row in service["providers"] if row["state"] == "healthy"}


def wait_for_offers(node, mesh, *providers):
    wait_for_value("the offers", lambda: healthy_providers(node, mesh), {each.name for each in providers}, 40)
