"""The root helper carries out what the configuration allows, and refuses all else. Here it runs as the test's user."""

import os
import signal
import socket
import subprocess
import sys
from contextlib import closing, contextmanager
from ipaddress import ip_address
from pathlib import Path

import pytest

from actors.dns.edges.hosts_file import hosts_file_at
from smeg.edges.firewalls.opening import Firewalls
from smeg.edges.system import root_helper
from smeg.edges.system import root_requests as r
from smeg.errors import LocalError
from smeg.model.host_setup.firewall_openings import Opening
from smeg.util.replacing import replace
from tests.helpers.nodes import wait_for

HELPER = """
import os, pathlib, socket, sys
from actors.root_helper.request_handler import RequestHandler
from actors.root_helper.serving import serve
from smeg.edges.system.config_source import ConfigSource
source = ConfigSource(pathlib.Path(sys.argv[1]), None, os.environ)
serve(socket.socket(fileno=0), RequestHandler(source, source.parse(source.read()), (os.getuid(), os.getgid())))
"""
OTHERS = "127.0.0.1 localhost\n10.0.0.9 www.example.org\n"
ADDRESS = ip_address("fd00::1")
HOOK = r.RunHook("postUp", "id", "home", "one", "smeg-home", ("fd00::1",))


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    folder = tmp_path_factory.mktemp("helper")
    (folder / "node.yaml").touch(0o600)
    (folder / "node.yaml").write_text(f"""
stateDir: {folder}/state
hostsFile: {folder}/hosts
dnsAddress: "::1"
dnsPort: 5353
acceptNames: office.lan
hookTimeout: 60
preUp: /bin/sh -c 'echo $$ >{folder}/new; mv {folder}/new {folder}/pid; exec sleep 600'
postUp: /bin/sh -c 'echo %i $SMEG_MESH $SMEG_ADDRESSES; exit 3'
""")
    own_end, other_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with subprocess.Popen([sys.executable, "-c", HELPER, folder / "node.yaml"], stdin=other_end) as helper, own_end:
        other_end.close()
        yield folder, own_end, helper.pid
    assert helper.returncode == 0


@pytest.fixture
def folder(running, monkeypatch) -> Path:
    """The folder with the helper's configuration. This process is the helper's daemon."""
    monkeypatch.setattr(root_helper, "_connection", running[1])
    (running[0] / "hosts").write_text(OTHERS)
    return running[0]


@pytest.fixture
def stopped(running, folder):
    """The helper is stopped inside `with stopped():`, and calls time out quickly."""

    @contextmanager
    def stop(answer_seconds: float = 0.01):
        os.kill(running[2], signal.SIGSTOP)
        os.waitpid(running[2], os.WUNTRACED)
        try:
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(root_helper, "ANSWER_SECONDS", answer_seconds)
                yield
        finally:
            os.kill(running[2], signal.SIGCONT)
        # The helper has started a thread for each old call before it answers this one.
        wait_for("the helper takes calls", takes_calls, 10)
        wait_for("the old calls have ended", lambda: len(os.listdir(f"/proc/{running[2]}/task")) == 1, 10)

    return stop


def takes_calls() -> bool:
    try:
        return root_helper.ask(r.ReadAcceptedNames(), object) == {}
    except LocalError:
        return False


def test_the_names_of_members_come_and_go(folder: Path) -> None:
    file = hosts_file_at(str(folder / "hosts"))
    assert file.write([("web", "home", (ADDRESS,))], {})
    assert (folder / "hosts").read_text() == OTHERS + "fd00::1 web.home.smeg web # smeg-node\n"
    assert file.short_names == {"web"}
    assert file.write([], {})
    assert (folder / "hosts").read_text() == OTHERS


def test_an_outside_name_needs_the_key_or_the_file_beside_the_configuration(folder: Path) -> None:
    file, names = hosts_file_at(str(folder / "hosts")), [("nas.office.lan", (ADDRESS,)), ("shop.example", (ADDRESS,))]
    in_state, beside = folder / "state/accepted-names", folder / "accepted-names"
    in_state.parent.mkdir(exist_ok=True)
    in_state.write_text(f"Shop.example. {'a' * 32}\r\n", encoding="utf-8-sig")
    with pytest.raises(LocalError, match="root has not accepted a domain with the name shop"):
        file.write([], {}, long_names=names)
    in_state.rename(beside)
    assert file.write([], {}, long_names=names)
    assert (folder / "hosts").read_text() == OTHERS + "".join(f"fd00::1 {name} # smeg-node\n" for name, _ in names)
    beside.write_text("shop.example\n")
    with pytest.raises(LocalError, match="accepted-names is damaged: line 1 is not a domain and the id"):
        file.write([], {}, long_names=names)
    assert file.write([], {})
    assert (folder / "hosts").read_text() == OTHERS
    beside.unlink()


@pytest.mark.parametrize(
    "odd",
    [
        *({"names": [(label, "home", [ADDRESS.packed])]} for label in ("a\n", "a b", "a#", "bank.example", "")),
        {"names": [("web", "example.org #", [ADDRESS.packed])]},
        *({"names": [("web", "home", [ip_address(each).packed])]} for each in ("203.0.113.9", "2001:db8::1")),
        {"names": [("web", "home", [b"12345"])]},
        {"meshes": {"10.0.0.0/8": ("example.org",)}},
        {"file": ("", "smeg")},
        *({"long_names": ((name, [ADDRESS.packed]),)} for name in ("bank.example", "badoffice.lan", "a b.office.lan")),
        {"long_names": (("nas.office.lan", [ip_address("203.0.113.9").packed]),)},
    ],
    ids=str,
)
def test_no_other_line_of_the_hosts_file_changes(folder: Path, odd: dict) -> None:
    with pytest.raises(LocalError, match="refused"):
        root_helper.ask(replace(r.WriteHosts((str(folder / "hosts"), "smeg"), [], {}, [], True), **odd), object)
    assert (folder / "hosts").read_text() == OTHERS


@pytest.mark.parametrize(
    "odd",
    [
        replace(HOOK, hook="/bin/true"),
        replace(HOOK, interface="smeg-a;id"),
        replace(HOOK, mesh_name="$(id)"),
        replace(HOOK, addresses=("fd00::1%`id`",)),
        r.RegisterAtResolved("smeg-none", "[::1]:5353", ("example.org",)),
        r.RegisterAtResolved("smeg-none", "[::2]:5353", ("home.smeg",)),
        *(r.RegisterAtResolved("smeg-none", "[::1]:5353", (domain,)) for domain in ("lan", ".office.lan")),
        *(
            r.RegisterAtResolved("smeg-none", "[::1]:5353", (f"{network}.in-addr.arpa",))
            for network in ("10", "0.203", "32.172", "1.168.192")
        ),
        r.RegisterAtResolved("none0", "[::1]:5353", ("home.smeg",)),
        r.ChangeIptables("iptables", "-D", "INPUT", ["-m ../x"]),
        r.ChangeIptables("true", "-D", "INPUT", []),
        r.ConnectToWireGuard("none0"),
        root_helper.Response(),
    ],
    ids=str,
)
def test_an_odd_request_is_refused(folder: Path, odd: r.Request) -> None:
    with pytest.raises(LocalError, match="refused"):
        root_helper.ask(odd, object)


@pytest.mark.parametrize("network", ["98.10", "31.172", "168.192"])
def test_the_reverse_zone_of_a_private_network_may_be_registered(folder: Path, network: str) -> None:
    error = root_helper.ask(r.RegisterAtResolved("smeg-none", "[::1]:5353", (f"{network}.in-addr.arpa",)), str)
    assert "resolvectl" in error, "the helper runs the program, which cannot know this interface"


def test_a_slow_hook_delays_no_other_hook_and_is_killed_with_its_call(folder: Path) -> None:
    with closing(root_helper.Call(replace(HOOK, hook="preUp"))):
        wait_for("the hook runs", (folder / "pid").exists, 10)
        assert root_helper.ask(HOOK, str) == "/bin/sh failed with status 3: smeg-home home fd00::1"
    process = f"/proc/{int((folder / 'pid').read_text())}"
    wait_for("the hook has ended", lambda: not os.path.exists(process), 10)


@pytest.mark.parametrize("key", ["tokenFile: ", "preDown: ", "preDown: /bin/sh ", "preDown: /bin/sh --rcfile="])
def test_a_reload_cannot_make_root_use_a_file_in_the_state_folder(folder: Path, key: str) -> None:
    before = (folder / "node.yaml").read_text()
    (folder / "node.yaml").write_text(f"{before}{key}{folder}/state/file\n")
    with pytest.raises(LocalError, match="is in the state folder"):
        root_helper.ask(r.ReadConfiguration(), object)
    (folder / "node.yaml").write_text(before)


def test_a_call_that_times_out_is_not_carried_out_when_the_helper_goes_on(folder, stopped) -> None:
    with stopped(), pytest.raises(LocalError, match="has not answered WriteHosts"):
        hosts_file_at(str(folder / "hosts")).write([("web", "home", (ADDRESS,))], {})
    assert (folder / "hosts").read_text() == OTHERS


def test_a_request_that_does_not_fit_into_the_socket_times_out_too(folder, stopped) -> None:
    names = [(f"web{number}", "home", (ADDRESS,)) for number in range(30_000)]
    with stopped(), pytest.raises(LocalError, match="has not read WriteHosts"):
        hosts_file_at(str(folder / "hosts")).write(names, {})


@pytest.mark.slow
def test_no_call_blocks_when_the_queue_of_the_helper_is_full(stopped) -> None:
    with stopped(1e-6):
        for _ in range(100_000):
            with pytest.raises(LocalError) as caught:
                root_helper.ask(r.ReadToken(), str)
            if "has not answered" not in str(caught.value):
                break
    # An ordinary user may reach the limit on descriptors in transit first.
    caught.match(r"too many calls|cannot reach")


def test_a_hook_has_its_own_time_too_and_a_stopped_machine_uses_up_none(stopped) -> None:
    with stopped(30.0):
        hook = root_helper.CommandsInHelper(HOOK, limit=60.0)
        woken = 86_400
        assert not any(hook.poll(now) for now in (0, *range(woken, woken + 89)))
        assert hook.poll(woken + 89)
        assert "has not answered RunHook in 90 s" in hook.error


@pytest.mark.slow
def test_a_firewall_that_cannot_be_read_without_the_helper_is_not_called_open(stopped) -> None:
    opening, firewalls = Opening("smeg-home", 6, between_members=True), Firewalls()
    with stopped():
        assert firewalls.ensure([opening], ["smeg-home"], manage=False)[opening].code == "helper-failed"
