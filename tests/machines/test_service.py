"""`smeg-cli service` under systemd: access for a user, and the API."""

import json
import shlex
from collections.abc import Iterator

import pytest

from tests.helpers.nodes import wait_for
from tests.machines.machine import Machine
from tests.machines.watching import no_ping_lost

ASK_API = """python3 -c '
from urllib.request import Request, urlopen
token = open("/var/lib/smeg-api/token").read().strip()
print(urlopen(Request("http://localhost:51880/api/v2/meshes", headers={"Authorization": "Bearer " + token})).read())'
"""


@pytest.fixture
def one(pair: list[Machine]) -> Iterator[Machine]:
    yield pair[0]
    pair[0].run("systemctl disable --now smeg-api")


def test_an_allowed_user_can_look_but_not_change(pair: list[Machine]) -> None:
    one, two = pair
    one.run("useradd ada")
    ada = "setpriv --reuid=ada --regid=ada --init-groups env HOME=/home/ada smeg-cli"
    assert not one.succeeds(f"{ada} members")
    with no_ping_lost(two, one):
        one.run("smeg-cli service allow ada")
    assert "two" in one.run(f"{ada} members")
    assert not one.succeeds(f"{ada} evict two")
    one.reboot()
    assert "two" in one.run(f"{ada} members")


def test_the_api_answers_as_soon_as_it_is_said_to_run(one: Machine) -> None:
    said = one.run(f"smeg-cli service install --api; {ASK_API}")
    assert "smeg-api is running" in said
    assert "home" in said
    assert "home" in one.run(f"smeg-cli service restart; {ASK_API}")
    one.reboot()
    assert "home" in one.run(ASK_API)


def test_a_link_signs_in_another_member_across_a_reboot(one: Machine, pair: list[Machine]) -> None:
    two = pair[1]
    page, _, secret = json.loads(one.run("smeg-cli --json web 2>/dev/null"))["link"].partition("#link=")

    def ask(path: str, headers: dict[str, str], body: bytes | None = None) -> str:
        request = f"Request({page + path!r}, {body!r}, {headers!r})"
        return shlex.join(
            ["python3", "-c", f"from urllib.request import *; print(urlopen({request}, timeout=30).read().decode())"]
        )

    two.eventually(ask("", {}))
    sign_in = ask("api/v2/sign-in", {"Content-Type": "application/json"}, json.dumps({"secret": secret}).encode())
    meshes = ask("api/v2/meshes", {"Authorization": f"Bearer {json.loads(two.run(sign_in))['token']}"})
    one.reboot()
    two.eventually(meshes)
    assert "two" in one.run("smeg-cli web list")
    one.run("smeg-cli web off")
    assert "Connection refused" in two.attempt(meshes).stdout
    assert "home" in one.run(ASK_API)


def test_an_api_that_cannot_start_is_not_said_to_run(one: Machine) -> None:
    one.run("systemd-run --unit=other --socket-property=ListenStream=127.0.0.1:51880 sleep infinity")
    try:
        done = one.attempt("smeg-cli service install --api")
    finally:
        one.run("systemctl stop other.socket")
    assert done.returncode != 0
    assert "cannot listen on 127.0.0.1 port 51880" in done.stdout
    assert "smeg-api is running" not in done.stdout


@pytest.mark.parametrize("unit", ["smeg-node", "smeg-api"])
def test_a_service_that_has_failed_again_and_again_starts_as_soon_as_the_cause_is_gone(one: Machine, unit: str) -> None:
    one.run("smeg-cli service install --api")
    addition = f"/run/systemd/system/{unit}.service.d/obstacle.conf"
    one.run(f"mkdir -p $(dirname {addition})")
    one.write(addition, "[Service]\nExecStartPre=test ! -e /run/obstacle\n")
    one.run(f"systemctl stop {unit}; systemctl daemon-reload; touch /run/obstacle")
    try:
        failures = f"for attempt in $(seq 6); do systemctl restart {unit} || true; done"
        one.run(f"{failures}; rm /run/obstacle; systemctl restart {unit}")
    finally:
        one.run(f"rm -f /run/obstacle {addition}; systemctl daemon-reload")


def test_systemd_has_the_daemon_read_its_configuration_again(one: Machine) -> None:
    one.run("test ! -e /bin/kill; systemctl reload smeg-node")
    one.eventually("journalctl --sync; journalctl --unit=smeg-node | grep reloaded")


def test_the_watchdog_restarts_a_daemon_that_hangs_and_no_other(pair: list[Machine]) -> None:
    one, two = pair
    main_pid = "systemctl show --property=MainPID --value smeg-node"
    hung, well = one.run(main_pid).strip(), two.run(main_pid)
    one.run(f"kill -STOP {hung}")
    # The watchdog lets the old daemon continue, and it may answer while it prints its stacks.
    wait_for("another daemon starts", lambda: one.run(main_pid).strip() not in (hung, "0"), 90)
    one.eventually("smeg-cli members")
    assert two.run(main_pid) == well
