"""The user nobody joins with userspace networking, behind NAT. Each test builds on the one before."""

import sys
from hashlib import sha256
from random import Random
from types import SimpleNamespace

import pytest

from tests.daemons.fresh import fresh
from tests.daemons.natted import Nat
from tests.daemons.unprivileged import PROXY, Unprivileged, behind_proxy, serve_name
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, wait_for, wait_for_value
from tests.helpers.pasting import recipes

pytestmark = pytest.mark.slow
GUIDE = "docs/guides/userspace.md"
HOLD = "import socket, sys; s = socket.create_connection((sys.argv[1], 8000)); print('open', flush=True); s.recv(1)"
SSH_SETUP = """
ssh-keygen -qt ed25519 -N '' -f /run/key; chown nobody /run/key; cat /run/key.pub
printf 'User root\\nIdentityFile /run/key\\nStrictHostKeyChecking no\\n' >/etc/ssh/ssh_config
"""
SSHD = """
cat >keys; mkdir -p /run/sshd; ssh-keygen -qt ed25519 -N '' -f key; echo 'root:*:1::::::' >/etc/shadow
$(command -v sshd) -f /dev/null -h $PWD/key -o AuthorizedKeysFile=$PWD/keys -o StrictModes=no
"""


@pytest.fixture(scope="module", params=["nat", pytest.param("proxy", marks=pytest.mark.long)])
def mesh(request):
    need("sshd", "ssh")
    with make_world() as world:
        user, db = Unprivileged(world, "user"), Node(fresh(world, "db"), world.wireguard(), gossipPort=443)
        db.launch()
        Nat(world, 1, user.host) if request.param == "nat" else behind_proxy(world, user.host)
        db.host.run(["sh", "-ec", SSHD], input=user.host.run(["sh", "-ec", SSH_SETUP]).stdout)
        for host in (db.host, user.host):
            serve_name(host)
        wait_for("db answers", db.answers, 30)
        db.call("new-mesh", name="home")
        db.cli_in_process("ipv4", "on")
        user.run("cat >token.txt", input=db.call("invite", mesh="home")["token"])
        (block,) = recipes(GUIDE)["Userspace networking"]
        options = "--userspace" if request.param == "nat" else f"--userspace --proxy {PROXY}"
        said = user.run(block.replace("--userspace", options).replace("smeg:5432", "smeg:8000"))
        yield SimpleNamespace(world=world, db=db, user=user, said=said, is_proxied=request.param == "proxy")


def addresses(mesh, name):
    wait_for("it has IPv4", lambda: "ipv4" in mesh.db.members("home").get(name, {}), 20)
    return [mesh.db.members("home")[name][field] for field in ("address", "ipv4")]


def page(node, address, port=8000):
    url = f"http://[{address}]:{port}/" if ":" in address else f"http://{address}:{port}/"
    return node.host.run(["curl", "-gsm5", "--noproxy", "*", url], check=False).stdout


def apply_rules(mesh, rule):
    mesh.db.cli_in_process("rules", "apply", "-", input=f"allow: [{rule}]")


def hold(node, address):
    log = node.host.folder / f"held-{address}"
    held = node.host.start([sys.executable, "-IS", "-c", HOLD, address], log=log)
    wait_for("the connection is open", lambda: "open" in log.read_text(), 30)
    return held


def wait_until_both_ways_work(mesh):
    for version in (0, 1):
        wait_for_value("out", lambda v=version: mesh.user.gets(addresses(mesh, "db")[v]), "db", 60)
        wait_for_value("in", lambda v=version: page(mesh.db, addresses(mesh, "user")[v]), "user", 60)


def test_programs_reach_members_and_only_published_ports_are_open(mesh):
    user = mesh.user
    assert "sees every caller as localhost" in mesh.said
    assert "sudo" not in mesh.said
    wait_until_both_ways_work(mesh)
    for proxy in ("socks5h://127.0.0.1:1080", "127.0.0.1:1080", "127.0.0.1:1080 --proxytunnel"):
        assert [user.gets(host, proxy) for host in ("DB.home.smeg.", "localhost", "no.home.smeg")] == ["db", "user", ""]
    assert user.run("curl -s --noproxy '*' 127.0.0.1:5432") == "db"
    assert [page(mesh.db, address, port) for address in addresses(mesh, "user") for port in (1080, 5432)] == [""] * 4


@pytest.mark.long
def test_a_large_transfer_is_complete_after_a_half_close(mesh):
    (mesh.db.host.folder / "large").write_bytes(data := Random(1).randbytes(5_000_000))
    script = f"printf 'GET /large HTTP/1.0\\n\\n' | smeg-cli nc db.home.smeg 8000 | tail -c {len(data)} | sha256sum"
    assert mesh.user.run(script).split()[0] == sha256(data).hexdigest()


@pytest.mark.long
def test_root_without_capabilities_joins_too(mesh):
    box = Unprivileged(mesh.world, "box")
    script = (
        "cd /; smeg-cli up --userspace -; smeg-cli doctor; curl -fx 127.0.0.1:1080 db.home.smeg:8000; smeg-cli down"
    )
    done = box.attempt(script, uid=0, input=mesh.db.call("invite", mesh="home")["token"])
    assert done.returncode == 0, done.stdout + done.stderr
    mesh.db.call("evict", mesh="home", node="box")


def test_other_local_users_stay_out(mesh):
    for uid in (0, 1000):
        assert mesh.user.gets("db.home.smeg", uid=uid) == ""
        assert mesh.user.attempt("curl -s --noproxy '*' 127.0.0.1:5432", uid).stdout == ""
    assert "add 1000 to socksUsers" in mesh.user.attempt("smeg-cli status 2>&1").stdout
    mesh.user.run("echo 'socksUsers: 1000' >>.config/smegmesh/node.yaml; smeg-cli reload")
    wait_for_value("that user gets in", lambda: mesh.user.gets("db.home.smeg", uid=1000), "db", 20)


@pytest.mark.long
def test_commands_tell_the_truth(mesh):
    user = mesh.user
    assert "127.0.0.1:1080" in user.run("smeg-cli status")
    assert "userspace networking" in user.run("smeg-cli doctor")
    assert "1 received" in user.run("smeg-cli ping -c1 db")
    assert user.ask(f"ping -c1 {addresses(mesh, 'db')[1]}")["received"] == 1
    assert [user.ask(f"why db --port {port}")["tried"][0]["result"] for port in (8000, 9)] == ["answers", "refused"]
    for command in ("share 192.168.7.0/24", "exit offer", "exit use db"):
        assert user.ask(command)["error"]["code"] == "needs-kernel"
    assert "act as this node" in user.ask("up --publish 80:1080")["error"]["message"]


def test_the_rules_apply_in_both_directions_and_end_connections(mesh):
    held = [hold(mesh.db, address) for address in addresses(mesh, "user")]
    apply_rules(mesh, "{from: user, to: db}")
    wait_for("the connections end", lambda: not any(each.running for each in held), 20)
    for address in addresses(mesh, "user"):
        assert not page(mesh.db, address)
        assert not mesh.db.pings(address)
    assert mesh.user.gets("db.home.smeg") == "db"
    apply_rules(mesh, "{from: db, to: user}")
    wait_for_value("db refuses", lambda: mesh.user.gets("db.home.smeg"), "", 30)
    wait_for("pings pass", lambda: all(map(mesh.db.pings, addresses(mesh, "user"))), 20)
    apply_rules(mesh, "{from: all}")


@pytest.mark.long
def test_a_shared_subnet_is_reached(mesh):
    mesh.db.host.run(
        ["sh", "-ec", "ip link add lan up type veth; ip link set veth0 up; ip addr add 172.22.3.1/24 dev lan"]
    )
    mesh.db.cli("share", "172.22.3.0/24")
    wait_for_value("it answers", lambda: mesh.user.gets("172.22.3.1"), "db", 60)


@pytest.mark.long
def test_the_proxy_does_not_connect_directly_to_a_subnet_without_a_router(mesh):
    lan = "ip link add lab up type veth peer lab1; ip link set lab1 up; ip addr add 172.22.4.1/24 dev lab"
    mesh.db.host.run(["sh", "-ec", lan])
    mesh.db.cli("share", "172.22.4.0/24")
    wait_for_value("it answers", lambda: mesh.user.gets("172.22.4.1"), "db", 60)

    def is_refused():
        answer = mesh.user.attempt("curl -ism5 --noproxy '' -x http://127.0.0.1:1080 http://172.22.4.1:8000/")
        return "No mesh has this destination" in answer.stdout

    mesh.db.host.run(["ip", "link", "delete", "lab"])
    wait_for("the proxy refuses", is_refused, 20)


@pytest.mark.long
def test_another_client_is_reached_until_it_is_evicted(mesh):
    nat = Nat(mesh.world, 2)
    other = Node(nat.host, mesh.world.wireguard(), role="client", publicEndpoint=None)
    serve_name(other.host)
    other.start()
    other.call("join-mesh", token=mesh.db.call("invite", mesh="home")["token"])

    def is_reached(path):
        return mesh.user.gets("c2.home.smeg") == "c2" and path in str(other.members("home")["user"].get("path"))

    if not mesh.is_proxied:
        wait_for("a hole is punched", lambda: is_reached("direct"), 90)
        nat.router.run(["ip", "route", "add", "blackhole", str(mesh.world.hosts["nat1"].address(4))])
    wait_for("the peer relays", lambda: is_reached("relay"), 90)
    hold(other, addresses(mesh, "user")[0])
    mesh.db.call("evict", mesh="home", node="c2")
    wait_for("its connection ends", lambda: not mesh.user.run("ss -Htn state established sport 8000"), 20)


@pytest.mark.long
def test_a_published_port_without_a_service_is_logged(mesh):
    def is_logged():
        assert page(mesh.db, addresses(mesh, "user")[0], 8001) == ""
        lines = mesh.user.run("cat .local/state/smegmesh/smeg-node.log").splitlines()
        return any("localhost:8002" in line and "Connection refused" in line for line in lines)

    mesh.user.run("smeg-cli up --publish 8000 --publish 8001:8002")
    wait_for("the log names the port and the cause", is_logged, 20)


@pytest.mark.long
@pytest.mark.parametrize(
    "event", ["kill -9 HELPER", "kill -STOP HELPER", "smeg-cli service restart", "smeg-cli rotate-key"]
)
def test_it_recovers(mesh, event):
    mesh.user.run(event.replace("HELPER", *mesh.user.pids("smeg-netstack")))
    wait_until_both_ways_work(mesh)


def test_no_helper_outlives_its_daemon(mesh):
    assert mesh.user.pids("smeg-netstack")
    mesh.user.run(f"kill -9 {mesh.user.pids('smeg-node')[0]}")
    wait_for_value("the helpers end", lambda: mesh.user.pids("smeg-netstack"), [], 20)
    assert "Traceback" not in mesh.user.run("cat .local/state/smegmesh/smeg-node.log")


@pytest.mark.long
def test_a_ci_job_joins_beside_roots_daemon_and_leaves(mesh):
    job = Unprivileged(mesh.world, "job")
    of_root = Node(job.host, "dry-run")
    of_root.start()
    if mesh.is_proxied:
        behind_proxy(mesh.world, job.host, number=6)
    token = mesh.db.call("invite", mesh="home", ephemeral=True)["token"]
    job.run(f"export SMEG_TOKEN={token} https_proxy={PROXY}\n{recipes(GUIDE)['A CI job'][0]}")
    wait_for("it has left", lambda: "job" not in mesh.db.members("home"), 20)
    assert job.ask("status")["error"]["code"] == "daemon-not-running"
    assert of_root.call("list-meshes")["meshes"] == []
