"""Members can be reached by short names, except for names that the resolver of the host knew first. Each name keeps its
meaning."""

import shutil
import signal

import pytest

from actors.dns.edges.short_names import search_domains
from tests.daemons.fresh import fresh
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

MESH = "home"
DNSMASQ = """no-resolv
no-hosts
user=root
listen-address=127.0.0.1
bind-interfaces
address=/mail.one.example/2001:db8::1
address=/db.two.example/192.0.2.2
address=/nas/192.0.2.3
local=/#/
"""


@pytest.mark.slow
def test_a_short_name_keeps_its_meaning_in_another_network_and_after_a_restart() -> None:
    if shutil.which("dnsmasq") is None:
        pytest.skip("there is no dnsmasq here")
    with make_world() as world:
        host = fresh(world, "one")
        (host.folder / "dnsmasq.conf").write_text(DNSMASQ)
        host.run(["sh", "-ec", "rm -f /etc/resolv.conf; echo 'hosts: files dns' >/etc/nsswitch.conf"])

        def search(domain: str) -> None:
            host.run(["sh", "-ec", f"printf 'search {domain}\\nnameserver 127.0.0.1\\n' >/etc/resolv.conf"])

        search("one.example")
        host.start(["dnsmasq", "--no-daemon", "--conf-file=dnsmasq.conf", "--log-facility=-"])
        wait_for("dnsmasq answers", lambda: host.run(["getent", "hosts", "nas"], check=False).returncode == 0, 60)
        one = Node(host, "dry-run", hostsFile="/etc/hosts")
        db = Node(world.host("db"), "dry-run")
        start_mesh([one, db], MESH)
        db.call("put-alias", mesh=MESH, alias="mail")
        one.call("put-alias", mesh=MESH, alias="nas")
        members = {"mail": db.address(MESH), "db": db.address(MESH), "nas": one.address(MESH)}

        def resolve(*names: str) -> list[str]:
            outputs = (host.run(["getent", "ahosts", name], check=False).stdout for name in names)
            return [lines.partition(" ")[0] for lines in outputs]

        def notes() -> dict[str, str]:
            return {note["code"]: f"{note['message']}: {note['hint']}" for note in one.call("status").get("notes", ())}

        def has_long_names() -> bool:
            return one.call("status").get("long_names") == ["mail.home.smeg", "nas.home.smeg"]

        short = ("mail", "db", "nas")
        wait_for("status gives the long names", has_long_names, 60)
        assert resolve(*short) == ["2001:db8::1", members["db"], "192.0.2.3"]
        assert notes()["short-name-taken"].endswith("use mail.home.smeg, nas.home.smeg")
        one.stop(signal.SIGTERM)
        search("two.example")
        one.start()
        wait_for("status says that db hides another host", lambda: "short-name-hides" in notes(), 60)
        assert has_long_names()
        assert resolve(*short) == ["", members["db"], "192.0.2.3"]
        assert resolve(*(f"{name}.{MESH}.smeg" for name in members)) == list(members.values())


@pytest.mark.parametrize(
    ("text", "domains"),
    [
        ("", ()),
        ("nameserver 192.0.2.1\nsearch\n", ()),
        ("domain one.example\nsearch two.example. three.example\n", ("two.example", "three.example")),
        ("search two.example\r\n  domain\tone.example\n", ("one.example",)),
        ("search one.example _short.smeg\n", ("one.example",)),
        ("#search one.example\nsearch .\n", ()),
    ],
)
def test_search_domains_are_read_as_by_the_c_library(monkeypatch, text, domains) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: "one")
    assert search_domains(text) == domains
