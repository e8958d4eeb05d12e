"""Only permitted users can use the control socket."""

import grp
import os
import shutil
import socket
import stat
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import zmq

from actors.control.edges import connection_limit
from actors.control.edges.server import ControlServer, call
from smeg.errors import LocalError
from tests.edges.control_servers import LONG, ROOT, SERVE, daemon, hold_connections
from tests.helpers.canned_daemon import canned_daemon
from tests.helpers.child_calls import call_in_child
from tests.helpers.nodes import wait_for

NOBODY = 65534

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become somebody else")

ASK = """
import os, sys
from pathlib import Path
import zmq
from actors.control.edges.server import call
from smeg.errors import LocalError
user, command, primary_group, *other_groups = sys.argv[2:]
os.setgroups([int(group) for group in other_groups])
os.setgid(int(primary_group))
os.setuid(int(user))
try:
    print("answered", call(Path(sys.argv[1]), command, {}, 60))
except LocalError as error:
    print(error.problem.code)
"""

ASK_BY_ZEROMQ = """
import os, sys
import zmq
os.setuid(int(sys.argv[2]))
asking = zmq.Context().socket(zmq.REQ)
asking.linger = 0
watch = asking.get_monitor_socket(zmq.EVENT_CONNECTED | zmq.EVENT_DISCONNECTED | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL)
asking.connect("ipc://" + sys.argv[1])
asking.send(b'{"version": 1, "command": "status", "arguments": {}}')
poller = zmq.Poller()
poller.register(asking, zmq.POLLIN)
poller.register(watch, zmq.POLLIN)
seen = 0
while seen < 6:
    ready = dict(poller.poll(60000))
    if asking in ready:
        print("answered")
        sys.exit()
    assert ready
    watch.recv_multipart()
    seen += 1
print("shut out")
"""


@pytest.fixture
def open_path() -> Iterator[Path]:
    """A path in a folder that everybody can enter."""
    folder = Path(tempfile.mkdtemp(prefix="smeg-control-"))
    folder.chmod(0o755)
    yield folder / "run" / "control.sock"
    shutil.rmtree(folder)


def run_as(user: int, script: str, path: Path, *arguments: object) -> str:
    command = [sys.executable, "-c", script, str(path), str(user), *map(str, arguments)]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=LONG, check=True).stdout.strip()


def ask(path: Path, *groups: int, user: int = NOBODY, primary_group: int = NOBODY, command: str = "status") -> str:
    """Send a command from a process that runs as this user, and in these groups."""
    return run_as(user, ASK, path, command, primary_group, *groups)


@pytest.mark.slow
@as_root
def test_another_user_cannot_enter_the_folder_and_gets_an_error_at_once(open_path: Path) -> None:
    with daemon(open_path):
        assert ask(open_path) == "no-permission"


@as_root
def test_another_user_is_shut_out_even_where_the_files_let_everybody_in(open_path: Path) -> None:
    server = ControlServer(open_path)
    try:
        open_path.parent.chmod(0o755)
        open_path.chmod(0o777)
        assert run_as(NOBODY, ASK_BY_ZEROMQ, open_path) == "shut out"
        assert server.receive() is None
    finally:
        server.close()


@pytest.mark.slow
@as_root
def test_root_may_ask_the_daemon_of_another_user(open_path: Path) -> None:
    os.chown(open_path.parent.parent, NOBODY, -1)
    with daemon(open_path, NOBODY) as process:
        assert call(open_path, "status", {}, LONG) == {"pid": process.pid}
        assert ask(open_path) == f"answered {{'pid': {process.pid}}}"


@pytest.mark.slow
@as_root
def test_a_socket_that_somebody_else_made_gets_no_token(open_path: Path) -> None:
    os.chown(open_path.parent.parent, NOBODY, -1)
    with daemon(open_path, NOBODY):
        open_path.parent.chmod(0o755)
        open_path.chmod(0o777)
        assert ask(open_path, user=NOBODY - 1) == "no-permission"


@pytest.mark.slow
@as_root
def test_members_of_the_control_group_may_ask_and_others_still_not(open_path: Path) -> None:
    group = grp.getgrnam("games")
    with canned_daemon(open_path, group.gr_name) as canned:
        canned.answers["status"] = {"healthy": True}
        assert stat.S_IMODE(open_path.parent.stat().st_mode) == 0o710
        assert stat.S_IMODE(open_path.stat().st_mode) == 0o660
        assert ask(open_path, primary_group=group.gr_gid) == "answered {'healthy': True}"
        # A service manager can put a process into a group although /etc/group does not list its user there.
        assert ask(open_path, group.gr_gid) == "answered {'healthy': True}"
        assert ask(open_path) == "no-permission"
        open_path.parent.chmod(0o711)
        open_path.chmod(0o666)
        assert ask(open_path) == "no-permission", "even where the files let everybody in"


@pytest.mark.slow
@as_root
@pytest.mark.parametrize("control_group", ["", "games"])
def test_viewers_have_read_only_access(open_path: Path, control_group: str) -> None:
    viewers = grp.getgrnam("users")
    for _ in ("a new folder", "one that was left behind"):
        with canned_daemon(open_path, control_group, viewers.gr_name) as canned:
            canned.answers |= {"status": {"healthy": True}, "invite": {"token": "secret"}}
            assert ask(open_path, viewers.gr_gid) == "answered {'healthy': True}"
            assert ask(open_path, viewers.gr_gid, command="invite") == "no-permission"
            assert call(open_path, "invite", {}, LONG) == {"token": "secret"}
            assert ask(open_path) == "no-permission"
            if control_group:
                assert (
                    ask(open_path, grp.getgrnam(control_group).gr_gid, command="invite")
                    == "answered {'token': 'secret'}"
                )
    with canned_daemon(open_path) as canned:
        canned.answers["status"] = {"healthy": True}
        assert ask(open_path, viewers.gr_gid) == "no-permission", "the group was removed since"


@pytest.mark.slow
@as_root
def test_a_user_in_hundreds_of_groups_has_the_access_of_these_groups(open_path: Path) -> None:
    control, viewers, others = grp.getgrnam("games"), grp.getgrnam("users"), range(20_000, 20_300)
    with canned_daemon(open_path, control.gr_name, viewers.gr_name) as canned:
        canned.answers |= {"status": {}, "invite": {}}
        assert ask(open_path, *others, control.gr_gid, command="invite") == "answered {}"
        assert ask(open_path, *others, viewers.gr_gid, command="invite") == "no-permission"
        assert ask(open_path, *others, viewers.gr_gid) == "answered {}"


@pytest.mark.slow
@as_root
def test_members_of_the_control_group_may_ask_the_daemon_of_another_user(open_path: Path) -> None:
    os.chown(open_path.parent.parent, NOBODY, -1)
    group = grp.getgrnam("games")
    with daemon(open_path, NOBODY, group.gr_name) as process:
        assert ask(open_path, group.gr_gid, user=NOBODY - 1) == f"answered {{'pid': {process.pid}}}"


@pytest.mark.slow
@as_root
@pytest.mark.skipif(shutil.which("setpriv") is None, reason="needs setpriv")
def test_a_daemon_without_capabilities_lets_in_a_group_that_it_is_not_in(open_path: Path) -> None:
    group = grp.getgrnam("games")
    unprivileged = ["setpriv", "--bounding-set=-all", "--inh-caps=-all", "--clear-groups"]
    outside = SERVE.replace("if group:", "if False:")
    for _ in ("a new folder", "one that was left behind"):
        command = [*unprivileged, sys.executable, "-c", outside, str(open_path), "0", group.gr_name]
        with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout is not None
            assert process.stdout.readline() == "ready\n"
            assert ask(open_path, group.gr_gid) == f"answered {{'pid': {process.pid}}}"
            assert ask(open_path) == "no-permission"
            process.kill()


def test_a_control_group_that_is_not_there_or_a_folder_that_is_more_open_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "run" / "control.sock"
    with pytest.raises(LocalError) as caught:
        ControlServer(path, "no-such-group")
    assert caught.value.problem.code == "no-such-group"
    path.parent.mkdir()
    path.parent.chmod(0o711)
    with pytest.raises(LocalError) as caught:
        ControlServer(path, grp.getgrgid(os.getegid()).gr_name)
    assert caught.value.problem.code == "folder-exposed"


SEND_AND_HANG_UP = """
import os, sys
import zmq
user, primary_group, *other_groups = map(int, sys.argv[2:])
os.setgroups(other_groups)
os.setgid(primary_group)
os.setuid(user)
with zmq.Context() as context, context.socket(zmq.DEALER) as asking:
    asking.connect("ipc://" + sys.argv[1])
    asking.send_multipart([b"", b'{"version": 1, "command": "new-mesh", "arguments": {}}'])
    sys.stdin.readline()
"""


def descriptors() -> int:
    return len(os.listdir("/proc/self/fd"))


@as_root
@pytest.mark.parametrize(
    ("primary_group", "other_group", "is_obeyed"),
    [("users", "users", False), ("nogroup", "users", False), ("games", "users", True)],
)
def test_a_request_is_judged_by_its_sender_when_root_has_got_its_descriptor(
    open_path: Path, primary_group: str, other_group: str, is_obeyed: bool
) -> None:
    groups = [str(grp.getgrnam(name).gr_gid) for name in (primary_group, other_group)]
    with closing(ControlServer(open_path, "games", "users")) as server, ExitStack() as stack:
        of_root = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(8)]
        before = descriptors()
        command = [sys.executable, "-c", SEND_AND_HANG_UP, str(open_path), str(NOBODY), *groups]
        with subprocess.Popen(command, stdin=subprocess.PIPE):
            assert server.socket.poll(int(LONG * 1000))
        wait_for("the end of the connection", lambda: descriptors() <= before, 1)
        # The kernel gives out the lowest free descriptors, so one of these gets that of the request.
        for connection in of_root:
            connection.connect(str(open_path))
            assert connection.recv(1)
        assert (server.receive() is not None) == is_obeyed


@as_root
def test_a_request_without_a_recorded_sender_is_refused(open_path: Path) -> None:
    request = b'{"version": 1, "command": "status", "arguments": {}}'
    with closing(ControlServer(open_path, "games")) as server, socket.socket(socket.AF_UNIX) as client:
        client.connect(str(open_path))
        # ZMTP 1: an empty routing id, an empty frame and the request, each after its length and its flags.
        client.sendall(bytes([1, 0, 1, 1, len(request) + 1, 0]) + request)
        assert server.socket.poll(int(LONG * 1000))
        assert server.receive() is None


@as_root
def test_a_viewer_cannot_use_up_the_descriptors_and_root_has_no_limit(open_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(connection_limit, "MAX_CONNECTIONS_PER_USER", 5)
    viewers = grp.getgrnam("users")
    with canned_daemon(open_path, "", viewers.gr_name) as canned, ExitStack() as stack:
        canned.answers["status"] = {"healthy": True}
        context = stack.enter_context(zmq.Context())
        roots = [stack.enter_context(context.socket(zmq.REQ)) for _ in range(8)]
        for root in roots:
            root.linger, root.reconnect_ivl = 0, -1
            root.connect(f"ipc://{open_path}")
        assert call_in_child(hold_connections, str(open_path), NOBODY, viewers.gr_gid, 20, 5) == list(range(15))
        for root in roots:
            root.send(b'{"version": 1, "command": "status", "arguments": {}}')
            assert root.poll(LONG * 1000)
