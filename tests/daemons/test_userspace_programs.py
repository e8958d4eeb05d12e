"""Programs behave through userspace networking as they do through a TUN interface."""

import re
import shutil
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from zipfile import ZipFile

import pytest

from actors.userspace.edges.inbound import MAX_PER_SOURCE
from smeg.edges.netstack.streams import reset_at_close
from tests.daemons.conversations import by_connect, by_socks, connect, finish_closing, listen, play, read_to_end
from tests.daemons.fresh import fresh
from tests.daemons.unprivileged import Unprivileged, behind_squid, serve_name
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, Node, make_world, wait_for, wait_for_value
from tests.helpers.pasting import recipes

pytestmark = pytest.mark.slow
SESSION = "export XDG_RUNTIME_DIR=$HOME/session; mkdir -pm700 $XDG_RUNTIME_DIR;"
GO = """package main
import ("io"; "net/http"; "os")
func main() { response, _ := http.Get(os.Args[1]); io.Copy(os.Stdout, response.Body) }
"""
CLIENTS = f"""
curl -fsS $url; wget -qO- $url; /run/get $url
{sys.executable} -c "import requests; print(requests.get('$url').text, end='')"
{sys.executable} -c "import urllib.request as u; print(u.urlopen('$url').read().decode(), end='')"
git clone -q $url/repo/.git $(mktemp -dp .)
{sys.executable} -m pip download -q --disable-pip-version-check -d $(mktemp -dp .) $url/a-1-py3-none-any.whl
"""


@pytest.fixture(scope="module")
def mesh():
    with make_world() as world:
        user, db = Unprivileged(world, "user"), Node(fresh(world, "db"), world.wireguard(), gossipPort=443)
        serve_name(db.host)
        db.start()
        db.call("new-mesh", name="home")
        db.cli_in_process("ipv4", "on")
        user.host.run(["sh", "-c", "echo 127.0.0.9 db >>/etc/hosts"])
        user.run("mkdir -p .config/smegmesh; echo 'socksUsers: any' >.config/smegmesh/node.yaml")
        options = "--userspace --publish 7001 --forward 7000:db:7000 --forward 7002:db:1"
        with listen(user.host, 7002):
            up = user.attempt(f"{SESSION} smeg-cli up {options} -", input=token(db))
        user.run("rm -r session")
        wait_for("it has IPv4", lambda: "ipv4" in db.members("home")["user"], 20)
        wait_for_value("IPv4 works", lambda: user.gets(db.members("home")["db"]["ipv4"]), "db", 30)
        yield SimpleNamespace(world=world, db=db, user=user, up=up, rows=db.members("home"))


def token(db, **options):
    return db.call("invite", mesh="home", **options)["token"]


def test_up_names_a_taken_port_and_both_meanings_of_a_name(mesh):
    assert mesh.up.returncode == 3
    assert "cannot listen on TCP port 7002" in mesh.up.stderr
    assert "leads to db.home.smeg; this host's own resolver gives 127.0.0.9" in mesh.up.stderr


@pytest.mark.parametrize("seeds", [20, pytest.param(400, marks=pytest.mark.long)])
def test_conversations_end_as_through_a_tun_interface(mesh, seeds):
    db, user, rows = mesh.db.host, mesh.user.host, mesh.rows
    tun = Node(fresh(mesh.world, f"tun{seeds}"), mesh.world.wireguard(), role="client")
    tun.start()
    tun.call("join-mesh", token=token(mesh.db))
    wait_for("its tunnel works", lambda: tun.pings(rows["db"]["address"]), 30)
    with listen(db, 7000) as at_db, listen(user, 7001) as at_user:
        ways = {
            "forward": (partial(connect, user, "127.0.0.1", 7000), at_db),
            "SOCKS": (partial(by_socks, user, rows["db"]["ipv4"], 7000), at_db),
            "CONNECT": (partial(by_connect, user, "db.home.smeg", 7000), at_db),
            "outside": (partial(by_connect, user, db.address(4), 7000), at_db),
            "published": (partial(connect, db, rows["user"]["address"], 7001), at_user),
        }
        for seed in range(seeds):
            expected = play(seed, partial(connect, tun.host, rows["db"]["address"], 7000), at_db)
            for name, way in ways.items():
                assert play(seed, *way) == expected, (name, seed)


def test_a_reset_right_after_the_handshake_reaches_a_published_port(mesh):
    with listen(mesh.user.host, 7001) as listening:
        for attempt in range(200):
            with connect(mesh.db.host, mesh.rows["user"]["address"], 7001) as client:
                reset_at_close(client)
            with listening.accept()[0] as server:
                server.settimeout(GENEROUS)
                assert read_to_end(server) == (b"", "reset"), attempt


@pytest.mark.parametrize("column", ["address", "ipv4"])
def test_a_client_can_reuse_its_port_after_a_published_service_has_closed_first(mesh, column):
    with listen(mesh.user.host, 7001) as listening:
        for _ in range(2):
            with connect(mesh.db.host, mesh.rows["user"][column], 7001, source_port=7100) as client:
                listening.accept()[0].close()
                assert read_to_end(client) == (b"", "end")
                finish_closing(client)


@pytest.mark.parametrize("is_reset", [False, True])
def test_nc_fails_only_after_a_reset(mesh, is_reset):
    with listen(mesh.db.host, 7000) as listening, ThreadPoolExecutor(1) as pool:
        done = pool.submit(mesh.user.attempt, "echo | smeg-cli nc db.home.smeg 7000")
        with listening.accept()[0] as server:
            assert server.recv(9, socket.MSG_WAITALL) == b"\n"
            if is_reset:
                reset_at_close(server)
        assert done.result().returncode == is_reset


def test_commands_know_what_such_a_node_cannot_do(mesh):
    verdicts = [mesh.db.call("why", destination="user", port=port) for port in ("7001", "22")]
    assert [each.get("unpublished") for each in verdicts] == [False, True]
    assert "has to listen on 127.0.0.1" in mesh.db.cli("why", "user", "--port", "7001").stdout
    assert mesh.user.ask("web")["error"]["code"] == "needs-kernel"
    mesh.db.cli_in_process("name", "add", "wiki", "db")
    wait_for("the name is usable", lambda: "proxy-only" in mesh.user.run("smeg-cli name list"), 20)
    assert mesh.user.gets("wiki.home.smeg") == "db"


@pytest.mark.long
def test_status_shows_a_limit(mesh):
    with listen(mesh.user.host, 7001) as listening, ExitStack() as held:
        for _ in range(MAX_PER_SOURCE):
            held.enter_context(connect(mesh.db.host, mesh.rows["user"]["ipv4"], 7001))
            held.enter_context(listening.accept()[0])
        with pytest.raises(ConnectionRefusedError):
            connect(mesh.db.host, mesh.rows["user"]["ipv4"], 7001)
    wait_for("it is reported", lambda: "connection-limit" in mesh.user.run("smeg-cli status"), 20)


@pytest.mark.long
def test_a_client_that_has_gone_frees_its_slot_and_a_half_closed_one_stays(mesh):
    def threads():
        return int(mesh.user.run(f"ls /proc/{mesh.user.pids('smeg-node')[0]}/task | wc -l"))

    mesh.user.host.run(["sysctl", "net.ipv4.tcp_fin_timeout=1"])
    with listen(mesh.db.host, 7000) as listening, ExitStack() as held:
        pairs = [
            (held.enter_context(by_connect(mesh.user.host, name, 7000)), held.enter_context(listening.accept()[0]))
            for name in ("db.home.smeg", mesh.db.host.address(4)) * 21
        ]
        before = threads()
        for number, (client, _) in enumerate(pairs):
            client.shutdown(socket.SHUT_WR) if number < 2 else client.close()
        wait_for("most threads end", lambda: threads() < before - 30, 60)
        for client, server in pairs[:2]:
            server.sendall(b"late")
            assert client.recv(9) == b"late"


@pytest.mark.long
@pytest.mark.parametrize("place", ["home", "office"])
def test_seven_clients_work_with_the_printed_line(mesh, place):
    need("wget", "git", "go")
    user, db = Unprivileged(mesh.world, place), mesh.db.host
    db.run(["sh", "-ec", "git init repo; cd repo; git -c user.name=a -c user.email=a commit --allow-empty -m a"])
    db.run(["git", "-C", "repo", "update-server-info"])
    with ZipFile(db.folder / "a-1-py3-none-any.whl", "w") as wheel:
        wheel.writestr("a-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: a\nVersion: 1\n")
        wheel.writestr("a-1.dist-info/WHEEL", "Wheel-Version: 1.0\n")
    build = f"cat >get.go; CGO_ENABLED=0 {shutil.which('go')} build -o /run/get get.go"
    user.host.run(["sh", "-ec", build], input=GO, timeout=300, env={"GOCACHE": str(Path("build/go").absolute())})
    option = f"--proxy {behind_squid(mesh.world, user.host)}" if place == "office" else ""
    line = re.search("export .*", user.run(f"smeg-cli up --userspace {option} -", input=token(mesh.db)))[0]
    for host in ("db.home.smeg", db.address(4)):
        assert user.run(f"{line}; url=http://{host}:8000; {CLIENTS}") == "db" * 5
    assert "unset https_proxy http_proxy" in user.run(f"{line}; smeg-cli down")


def test_down_works_after_a_logout(mesh):
    assert mesh.user.run(f"{SESSION} smeg-cli --json down").count("true") == 2
    assert not mesh.user.pids("smeg-node")
    mesh.user.run("export XDG_RUNTIME_DIR=/run/gone; smeg-cli up --no-ping; smeg-cli down")


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_ci_job_passes_30_times_against_a_busy_target():
    with make_world() as world:
        job, db = Unprivileged(world, "job"), Node(fresh(world, "db"), world.wireguard())
        nft = shutil.which("nft")
        script = f"cp {nft} /run/nft; cat >/run/slow; chmod +x /run/slow; mount --bind /run/slow {nft}"
        db.host.run(["sh", "-ec", script], input='#!/bin/sh\n[ -e /run/busy ] && sleep 1\nexec /run/nft "$@"\n')
        serve_name(db.host)
        db.start()
        db.call("new-mesh", name="home")
        db.cli_in_process("rules", "apply", "-", input="allow: [{from: tag:ci, to: db, ports: 8000}]")
        secret = token(db, ephemeral=True, uses=30, tags=["ci"])
        db.host.run(["touch", "/run/busy"])
        for _ in range(30):
            assert "db answered" in job.run(
                f"export SMEG_TOKEN={secret}\n{recipes('docs/guides/userspace.md')['A CI job'][0]}"
            )
