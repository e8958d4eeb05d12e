"""The user nobody on a host without /dev/net/tun, and a network whose only way out is an HTTP proxy."""

import json
import os
import shlex
import sys
from pathlib import Path

import pytest

from tests.daemons.fresh import fresh
from tests.daemons.natted import Nat
from tests.helpers.closed_folders import show_to_all
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, wait_for

NOBODY = 65534
PASSWORD = "open-sesame"
PROXY = f"http://ada:{PASSWORD}@192.168.7.1:3128"
_PROXY_CONFIG = f"Port 3128\nListen 192.168.7.1\nConnectPort 443\nBasicAuth ada {PASSWORD}\n"
_SQUID_CONFIG = """http_port 192.168.7.1:3128
acl tls port 443
http_access deny CONNECT !tls
http_access allow all
visible_hostname proxy
dns_nameservers 127.0.0.1
access_log none
cache_log /dev/null
pinger_enable off
"""
_WEB_SERVER = "import http.server as h, socket; h.HTTPServer.address_family = socket.AF_INET6\n" + (
    "import socketserver; h.HTTPServer.server_bind = socketserver.TCPServer.server_bind\n"
    "h.ThreadingHTTPServer(('::', 8000), h.SimpleHTTPRequestHandler).serve_forever()"
)


def serve_name(host):
    """Serve the host's name on port 8000."""
    (host.folder / "index.html").write_text(host.name)
    host.start([sys.executable, "-IS", "-c", _WEB_SERVER])


def behind_proxy(world, host, names="", number=5):
    """The host gets no route and no DNS. `names` are lines for the proxy's hosts file."""
    need("tinyproxy")
    _behind(world, host, number, ["tinyproxy", "-d", "-c"], _PROXY_CONFIG, names)


def behind_squid(world, host):
    """Returns its URL. As in Debian's configuration, CONNECT works only for port 443."""
    need("squid")
    _behind(world, host, 7, ["squid", "-N", "-f"], _SQUID_CONFIG)
    return "http://192.168.7.1:3128"


def _behind(world, host, number, program, config, names=""):
    router = Nat(world, number, host).router
    (router.folder / "hosts").write_text(names)
    (router.folder / "proxy.conf").write_text(config)
    router.run(
        ["sh", "-ec", "sysctl -qw net.ipv4.ip_forward=0; mount --bind hosts /etc/hosts; mount -t tmpfs none /dev/shm"]
    )
    router.start([*program, "proxy.conf"])
    host.run(["ip", "route", "del", "default"])
    wait_for("the proxy listens", lambda: ":3128" in router.run(["ss", "-ltn"]).stdout, 10)


class Unprivileged:
    def __init__(self, world, name):
        need("smeg-netstack", "curl", "setpriv")
        if os.geteuid():
            pytest.skip("only root can become nobody")
        self.name, self.host = name, fresh(world, name)
        for folder in (sys.base_prefix, Path(__file__).parents[2]):
            show_to_all(self.host, folder)
        self.host.run(["sh", "-ec", f"install -d -o {NOBODY} /run/nobody; mount -t tmpfs none /dev/net"])

    def argv(self, script, uid=NOBODY):
        user = "setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", "--bounding-set=-all", "--no-new-privs"
        return [*user, "env", "-C", "/run/nobody", "HOME=/run/nobody", "sh", "-ec", script]

    def attempt(self, script, uid=NOBODY, **options):
        return self.host.run(self.argv(script, uid), check=False, timeout=3 * GENEROUS, **options)

    def run(self, script, **options):
        done = self.attempt(script, **options)
        assert done.returncode == 0, done.stdout + done.stderr + self.attempt("tail -30 .local/state/*/*.log").stdout
        return done.stdout + done.stderr

    def ask(self, command):
        return json.loads(self.attempt(f"smeg-cli --json {command}").stdout)

    def gets(self, host, proxy="socks5h://127.0.0.1:1080", uid=NOBODY):
        host = f"[{host}]" if ":" in host else host
        return self.attempt(f"curl -fgsm5 --noproxy '' -x {proxy} {shlex.quote(f'http://{host}:8000/')}", uid).stdout

    def pids(self, program):
        """The processes of this host, without zombies."""
        return self.host.run(
            ["sh", "-c", f"pgrep --ns $$ --nslist net -x -r R,S,D,T {program}"], check=False
        ).stdout.split()
