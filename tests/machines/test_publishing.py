"""The guide for publishing a service, pasted on a server with Caddy and on a machine behind a home router."""

from tests.helpers.pasting import blocks
from tests.machines.bed import Bed, switch_on
from tests.machines.user import form_mesh, install, mesh_addresses

GUIDE = "docs/guides/https.md#Publish a service on the internet"
PACKAGES = ("caddy", "curl", "dnsmasq-base")
"""The same set as in other tests, so that no further layer is built."""
OWN_AUTHORITY = "{\n    local_certs\n}\n"
AUTHORITY_FILE = "/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt"
SERVICE = """
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{self.client_address[0]} for {self.headers['X-Forwarded-For']}".encode())

HTTPServer(("0.0.0.0", int(sys.argv[1])), Handler).serve_forever()
"""
"""Answers with the address that it sees, and with the address that the proxy names."""


def test_a_visitor_reaches_the_service_and_the_server_reaches_nothing_else(bed: Bed) -> None:
    server, visitor = (bed.add(name, packages=PACKAGES) for name in ("server", "visitor"))
    desktop = bed.add("desktop", nat="home")
    switch_on(server, visitor, desktop)
    install(server, desktop)
    form_mesh(server, desktop)
    desktop.write("/root/service.py", SERVICE)
    for port in (8080, 8081):
        desktop.run(f"systemd-run --unit=service{port} python3 /root/service.py {port}")
    other_service = "curl --silent --max-time 5 desktop.home.smeg:8081"
    server.eventually(other_service)
    applying, reloading, check = (block.replace("sudo ", "") for block in blocks(GUIDE, "sh"))

    server.write("/root/rules.yaml", blocks(GUIDE, "yaml")[0])
    server.run(f"cd /root\n{applying}")
    server.eventually(f"! {other_service}")
    desktop.run("ping -c 1 server.home.smeg")

    server.write("/etc/caddy/Caddyfile", OWN_AUTHORITY + blocks(GUIDE, "caddyfile")[0])
    server.run(reloading)
    visitor.write("/root/root.crt", server.eventually(f"cat {AUTHORITY_FILE}"))
    visitor.write("/root/.curlrc", "silent\nshow-error\ncacert /root/root.crt\n")
    visitor.run(f"echo {server.address} photos.example.org >>/etc/hosts")
    assert visitor.eventually(check) == f"{mesh_addresses(desktop, server)[0]} for {visitor.address}"

    desktop.run("systemctl stop service8080")
    assert "502" in visitor.attempt(check).stdout
    assert "refused" in server.attempt("smeg-cli why desktop --port 8080").stdout
