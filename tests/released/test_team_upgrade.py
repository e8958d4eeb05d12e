"""A team with a sign-on service, a phone and a userspace member upgrades from the newest release. One peer rolls
back."""

import os
import re
import signal
import subprocess
import sys
from base64 import b64decode
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pytest

from tests.daemons.natted import Nat
from tests.daemons.phones import Phone
from tests.daemons.pings import Pings
from tests.daemons.unprivileged import Unprivileged, serve_name
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, control_socket, form_mesh, wait_for, wait_for_value
from tests.released.kept import NEWEST
from tests.released.programs import SOURCES, compile_sources, install, launcher, python
from tests.sso.provider import adapt_to_authlib
from tests.sso.site import Site, Visitor


@pytest.fixture
def release():
    need("go")
    # Another user runs these programs, and cannot enter `tmp_path`.
    with TemporaryDirectory(prefix="smeg-release-") as name:
        folder = Path(name)
        folder.chmod(0o755)
        environment = install(NEWEST, folder)
        for sources in (folder / "source", SOURCES):
            compile_sources(sources)
        argv = ["go", "build", "-o", folder / "bin/smeg-netstack", "."]
        source = folder / "source/smeg/edges/netstack/go"
        subprocess.run(argv, cwd=source, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
        yield environment


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def scan(person, phone):
    person.sign_in()
    page = person.submit("/devices", name=phone.host.name)
    phone.up(b64decode(re.search(r'base64,([^"]*)" download="[^"]*\.conf"', page.text)[1]).decode())


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # The provider uses deprecated parts of Authlib.
@pytest.mark.timeout(600)
def test_no_ping_is_lost_and_everybody_keeps_access(release, world, stack, tmp_path, monkeypatch):
    founder, admin = peers = [Node(world.host(name), world.wireguard()) for name in ("founder", "admin")]
    user, phone, tablet = Unprivileged(world, "user"), Phone(world), Phone(world, "tablet", 8)
    Nat(world, 1, user.host)
    serve_name(founder.host)
    for peer in peers:
        peer.start(*launcher(release))
    form_mesh(peers, "home")
    old_cli = ["env", f"PATH={release['PATH']}", "smeg-cli"]
    founder.host.run([*old_cli, "admin", "add", "admin"])
    founder.call("rules-apply", mesh="home", text="allow: [{to: founder}]")
    wait_for("it is an admin", lambda: not admin.host.run([*old_cli, "invite"], check=False).returncode, 30)
    user.run("cat >token.txt", input=founder.call("invite", mesh="home")["token"])
    user.run(f"PATH={release['PATH']} smeg-cli up --userspace --forward 5432:founder:8000 - <token.txt")

    adapt_to_authlib(monkeypatch)
    site = Site(tmp_path, SimpleNamespace(socket=control_socket(admin.host), ask=admin.call), stack)
    monkeypatch.setenv("SSL_CERT_FILE", site.ca_file)
    monkeypatch.setenv("no_proxy", "*")
    site.setup(python=python(release)).check_returncode()
    person = Visitor(site)
    with site.serving_with(python(release)):
        scan(person, phone)

    addresses = founder.address("home"), founder.ipv4_of("home", "founder")
    flows = [Pings(host, address) for host in (admin.host, phone.host) for address in addresses]

    def all_have_access():
        for pings in flows:
            pings.wait_for_answers()
        wait_for_value("the proxy", lambda: user.gets(addresses[1]), "founder", 60)
        wait_for_value("the forward", lambda: user.attempt("curl -sm5 127.0.0.1:5432").stdout, "founder", 60)
        for peer in peers:
            wait_for_value("the states", lambda peer=peer: list(peer.states("home").values()), ["alive"] * 3, 60)

    def restart(peer, *launcher):
        peer.stop(signal.SIGTERM)
        peer.start(*launcher)
        all_have_access()

    all_have_access()
    restart(admin)
    restart(founder)
    user.run("smeg-cli down; smeg-cli up")
    all_have_access()
    expiry = person.phone()["ends"]
    assert site.check(ahead=2 * 86400).problems == []
    assert person.phone()["ends"] > expiry
    with site.serving_with(sys.executable):
        scan(person, tablet)
    flows += [Pings(tablet.host, address) for address in addresses]
    all_have_access()
    restart(founder, *launcher(release))
    assert [pings.unanswered() for pings in flows] == [[]] * 6
