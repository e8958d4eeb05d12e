"""A node with a kernel interface, whose only way out is tinyproxy. Only the proxy resolves its peer's name."""

import pytest

from tests.daemons.fresh import fresh
from tests.daemons.unprivileged import PASSWORD, PROXY, behind_proxy
from tests.helpers.nodes import GENEROUS, Node, make_world, wait_for


@pytest.fixture
def world():
    with make_world() as made:
        yield made


@pytest.fixture
def office(world):
    peer = Node(world.host("peer"), world.wireguard(), gossipPort=443, publicEndpoint="vpn.example.com")
    desk = fresh(world, "desk")
    behind_proxy(world, desk, f"{peer.host.address(4)} vpn.example.com\n")
    peer.start()
    peer.call("new-mesh", name="home")
    (desk.folder / "token").write_text(peer.call("invite", mesh="home")["token"])

    def run(script, check=True):
        done = desk.run(["sh", "-ec", f"exec 2>&1; {script}"], check=False, timeout=3 * GENEROUS)
        assert done.returncode == 0 or not check, done.stdout
        assert PASSWORD not in done.stdout
        return " ".join(done.stdout.split())

    return peer, run


@pytest.mark.slow
def test_it_joins_and_keeps_the_password_secret(office):
    peer, run = office
    assert "answered" in run(f"smeg-cli up --proxy {PROXY} token")
    wait_for("the peer reaches it", lambda: peer.pings(peer.members("home")["desk"]["address"]), 30)
    assert "ada@" in run("smeg-cli status; cat /etc/smegmesh/node.yaml /var/log/smeg-node.log")


@pytest.mark.long
def test_the_proxys_refusals_are_named(office):
    peer, run = office
    assert "407" in run("smeg-cli up --proxy 192.168.7.1:3128 token", check=False)
    run(f"smeg-cli up --proxy {PROXY} token; smeg-cli doctor; SMEG_PROXY={PROXY} smeg-cli report r; cat r")
    run(f"smeg-cli up --no-ping --proxy {PROXY.replace(PASSWORD, 'wrong')}")
    wait_for("doctor names it", lambda: "407" in run("smeg-cli doctor", check=False), 60)
    run(f"smeg-cli up --proxy {PROXY}")
    peer.reconfigure(gossipPort=51800)
    wait_for("the peer has moved", lambda: peer.call("status")["gossip"]["port"] == 51800, 10)
    peer.call("put-alias", mesh="home", alias="moved")  # The record with this alias also has the new port.
    wait_for("the desk has that record", lambda: "moved" in run("smeg-cli --json members home"), 30)
    peer.stop()
    wait_for("doctor names it", lambda: "only port 443: 403" in run("smeg-cli doctor", check=False), 60)


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--via", "vpn.example.com:443")], ids=["contact", "via"])
def test_the_proxy_of_the_environment_is_the_fallback(office, options):
    peer, run = office
    token = peer.ask_in_process("invite", *options)["token"]
    assert "answered" in run(f"echo {token} | https_proxy={PROXY} smeg-cli up -")
