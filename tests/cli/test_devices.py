"""`smeg-cli device` with real daemons: the codes and files that it hands over, and when a device needs a new one."""

import os
import pty
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from ipaddress import ip_network
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from smeg.cli.main import main
from smeg.cli.settings import CliSettings
from smeg.client.devices import new_device
from smeg.documents.endpoints import parse_endpoint
from smeg.documents.keys import Secret, from_wireguard_text, wireguard_text, x25519_public
from smeg.errors import LocalError
from smeg.model.devices.device_list import NEVER
from smeg.model.devices.files import best_endpoint
from tests.helpers.loopback import PROGRAMS, Daemon, daemon_factory, form_mesh, fresh_address
from tests.helpers.nodes import GENEROUS, wait_for, wait_for_value
from tests.helpers.qr_codes import BLACK, WHITE, draw_terminal, scanned

COLUMNS = 80
KEY = wireguard_text(x25519_public(Secret(b"k" * 32)))
PHONE = {"mesh": "home", "name": "phone"}
Pair = tuple[Daemon, Daemon]


@pytest.fixture(scope="module")
def daemons(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    folder = tmp_path_factory.mktemp("devices")
    with daemon_factory() as make:
        one, two = (make(folder / name, role="peer") for name in ("one", "two"))
        one.launch()
        two.start()
        wait_for("one answers", one.answers, 20)
        form_mesh("home", one, two)
        yield one, two


@pytest.fixture
def pair(daemons: Pair) -> Iterator[Pair]:
    """An admin and another peer, without devices."""
    yield daemons
    for daemon in daemons:
        # A device that was just added may not be listed yet.
        for name in ("phone", "laptop", "one", f"of-{daemon.name}"):
            with suppress(LocalError):
                daemon.ask("delete-static", mesh="home", name=name)
    wait_for("there are no devices", lambda: not any(map(listed, daemons)), 10)


def listed(daemon: Daemon) -> dict[str, Any]:
    return {row["name"]: row for row in daemon.ask("list-devices", mesh="home")["devices"]}


def typed(daemon: Daemon, *argv: str) -> Result:
    return CliRunner().invoke(main, ["--socket", str(daemon.socket), *argv], catch_exceptions=False)


def on_terminal(daemon: Daemon, *argv: str, goes_on: bool = True) -> str:
    """The daemons have private addresses, so the user is asked whether to go on."""
    terminal, end = pty.openpty()
    os.write(terminal, b"y\n" if goes_on else b"\n")
    environ = {"TERM": "xterm", "COLUMNS": str(COLUMNS), "LINES": "50", "PYTHONIOENCODING": "utf-8"}
    command = [PROGRAMS / "smeg-cli", "--socket", daemon.socket, *argv]
    with subprocess.Popen(command, stdin=end, stdout=end, stderr=end, env=environ) as process:
        os.close(end)
        output = b""
        with suppress(OSError):
            while piece := os.read(terminal, 4096):
                output += piece
        os.close(terminal)
        assert (process.wait(GENEROUS) == 0) == goes_on, output
    return output.decode()


def fields(file: str) -> dict[str, str]:
    return dict(line.split(" = ", 1) for line in file.splitlines() if " = " in line)


def public_key(file: str) -> str:
    return wireguard_text(x25519_public(Secret(from_wireguard_text(fields(file)["PrivateKey"]))))


@pytest.mark.slow
def test_a_terminal_shows_a_code_with_the_key_and_not_the_key_itself(pair: Pair, tmp_path: Path) -> None:
    one, _ = pair
    output = on_terminal(one, "device", "add", "phone")
    assert "PrivateKey" not in output
    draw_terminal(output, COLUMNS, BLACK, tmp_path / "screen.pgm")
    file = scanned(tmp_path / "screen.pgm")
    wait_for_value("its key", lambda: listed(one).get("phone", {}).get("wireguard"), public_key(file), 10)


@pytest.mark.long
def test_each_code_gives_exactly_its_file_on_dark_and_light_terminals(pair: Pair, tmp_path: Path) -> None:
    one, _ = pair
    output = on_terminal(one, "device", "add", "phone", "--spare", "two", "--qr", "--output", f"{tmp_path}/a.conf")
    assert "does not fail over automatically" in output
    for part, name in zip(output.split("the spare tunnel, via two", 1), ("a.conf", "a-spare.conf"), strict=True):
        for background in (BLACK, WHITE):
            draw_terminal(part, COLUMNS, background, tmp_path / "screen.pgm")
            assert scanned(tmp_path / "screen.pgm") == (tmp_path / name).read_text()


@pytest.mark.slow
def test_a_pipe_gets_the_file_and_any_member_lists_the_device(pair: Pair) -> None:
    one, two = pair
    file = typed(one, "device", "add", "Phone", "--tag", "family").stdout
    wait_for("it has its tag", lambda: listed(two).get("phone", {}).get("tags") == ["family"], 10)
    row, network = listed(two)["phone"], one.ask("shares")["meshes"][0]["ipv4_network"]
    assert fields(file)["Address"] == f"{row['address']}/128, {row['ipv4']}/32"
    assert fields(file)["DNS"] == f"{two.members('home')['one']['address']}, home.smeg"
    assert fields(file)["AllowedIPs"] == f"{ip_network((row['address'], 64), strict=False)}, {network}"
    shown = typed(two, "device", "list")
    assert shown.stdout.split()[-7:] == ["phone", row["ipv4"], row["address"], "one", "family", "never", "never"]
    assert shown.stderr == ""


@pytest.mark.slow
def test_the_two_files_are_private_and_differ_only_in_their_peer(pair: Pair, tmp_path: Path) -> None:
    one, two = pair
    made = one.does("device", "add", "laptop", "--spare", "two", "--output", f"{tmp_path}/office-laptop.conf")
    paths = [Path(made["file"]), Path(made["spare_file"])]
    assert [path.name for path in paths] == ["office-laptop.conf", "office-la-spare.conf"]
    assert {path.stat().st_mode & 0o777 for path in paths} == {0o600}
    assert "PrivateKey" not in str(made)
    first, spare = (fields(path.read_text()) for path in paths)
    assert {name for name in first if first[name] != spare[name]} == {"DNS", "PublicKey", "Endpoint"}
    assert spare["PublicKey"] == two.members("home")["two"]["wireguard"]
    assert "two also blocks all but public DNS" in typed(one, "device", "disable", "laptop").stderr


@pytest.mark.slow
def test_a_user_who_stops_at_the_warning_of_a_private_address_has_no_device_to_remove(pair: Pair) -> None:
    one, _ = pair
    assert "--endpoint" in on_terminal(one, "device", "add", "phone", goes_on=False)
    assert one.refuses("delete-static", "phone").code == "unknown-static"


@pytest.mark.slow
def test_a_new_file_keeps_the_options_that_are_not_given_again(pair: Pair) -> None:
    one, two = pair
    options = "--endpoint [2001:db8::1]:443 --mtu 1400 --dns none --networks ranges --spare two"
    first = fields(one.does("device", "add", "phone", *options.split())["configuration"])
    assert (first["Endpoint"], first["MTU"], first.get("DNS")) == ("[2001:db8::1]:443", "1400", None)
    wait_for_value("it is up to date", lambda: listed(two).get("phone", {}).get("outdated"), [], 10)
    assert typed(one, "device", "renew", "phone").exit_code == 2, "the spare's file would be lost in a pipe"
    second = fields(typed(one, "device", "renew", "phone", "--no-spare", "--endpoint", "auto").stdout)
    assert {name for name in second if first.get(name) != second[name]} == {"PrivateKey", "Address", "Endpoint"}


@pytest.mark.slow
def test_a_device_and_its_expiry_can_be_typed_as_they_are_shown(pair: Pair) -> None:
    one, _ = pair
    until = datetime.now().replace(second=0, microsecond=0) + timedelta(days=30)
    options = "--expires", until.isoformat(" ", "minutes"), "--spare", "two.home.smeg"
    made = one.does("device", "add", "phone", *options)
    assert (made["spare"], made["expires"]) == ("two", pytest.approx(until.timestamp(), abs=GENEROUS))
    wait_for("it is listed", lambda: "phone" in listed(one), 10)
    for text in (made["dns_name"], "Phone.one.home.smeg.", made["ipv4"], made["address"].upper()):
        assert [one.does("device", verb, text)["changed"] for verb in ("disable", "enable")] == [True, True]
    assert one.does("device", "renew", made["dns_name"])["expires"] == made["expires"]
    assert one.does("device", "renew", made["ipv4"], "--expires", "never")["expires"] == NEVER
    assert "in the past" in typed(one, "device", "renew", "phone", "--expires", "2001-01-01").stderr
    assert typed(one, "device", "remove", "phone.work.smeg").exit_code == 1
    assert one.does("device", "remove", made["dns_name"])["name"] == "phone"


@pytest.mark.slow
def test_a_renewal_does_not_undo_a_renewal_that_came_while_its_user_was_asked(pair: Pair) -> None:
    one, _ = pair
    one.does("device", "add", "phone")

    def renew_meanwhile(warnings: list[str]) -> None:
        one.does("device", "renew", "phone", "--mtu", "1400")

    renewal = new_device(CliSettings(one.socket).ask, PHONE, None, renew=True, warn=renew_meanwhile)
    with pytest.raises(LocalError, match="phone has got a new file meanwhile"), renewal:
        pass
    assert fields(one.does("device", "renew", "phone")["configuration"])["MTU"] == "1400"


@pytest.mark.slow
def test_a_file_that_is_not_handed_over_does_not_remove_a_later_device_of_that_name(pair: Pair) -> None:
    one, _ = pair

    def fail_after_a_renewal() -> None:
        with new_device(CliSettings(one.socket).ask, PHONE, None):
            one.does("device", "renew", "phone")
            raise BrokenPipeError

    with pytest.raises(BrokenPipeError):
        fail_after_a_renewal()
    assert one.ask("delete-static", mesh="home", name="phone")["changed"]


@pytest.mark.slow
def test_a_key_from_the_device_gives_a_file_without_a_private_key(pair: Pair) -> None:
    one, _ = pair
    done = typed(one, "device", "add", "phone", "--public-key", KEY, "--expires", "1h")
    assert "PrivateKey" not in fields(done.stdout)
    assert "the private key is missing" in done.stderr
    wait_for("it has that key", lambda: listed(one).get("phone", {}).get("wireguard") == KEY, 10)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "code"),
    [
        ("--output /nowhere/a.conf", "file-failed"),
        ("--tag family --output {}/a.conf", "not-an-admin"),
        ("--public-key abc", "bad-argument"),
        ("--spare nobody --output {}/a.conf", "unknown-node"),
    ],
)
def test_a_refusal_leaves_no_device_and_no_file(pair: Pair, tmp_path: Path, options: str, code: str) -> None:
    _, two = pair
    assert two.refuses("device", "add", "phone", *options.format(tmp_path).split()).code == code
    assert not list(tmp_path.iterdir())
    assert two.refuses("delete-static", "phone").code == "unknown-static"


@pytest.mark.long
def test_a_device_whose_file_cannot_be_printed_is_removed_again(pair: Pair) -> None:
    one, _ = pair
    with open("/dev/full", "w") as full:
        command = [PROGRAMS / "smeg-cli", "--socket", one.socket, "device", "add", "phone"]
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=GENEROUS, check=False)
    assert "cannot write the output" in done.stderr
    assert one.refuses("delete-static", "phone").code == "unknown-static"


@pytest.mark.long
def test_a_renewed_device_whose_file_cannot_be_printed_stays_and_its_user_is_told(pair: Pair) -> None:
    one, _ = pair
    one.does("device", "add", "phone")
    with open("/dev/full", "w") as full:
        command = [PROGRAMS / "smeg-cli", "--socket", one.socket, "device", "renew", "phone"]
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=GENEROUS, check=False)
    assert "the old key of phone is revoked" in done.stderr
    one.does("device", "renew", "phone")


@pytest.mark.slow
@pytest.mark.parametrize("options", [("--spare", "two"), ("--qr", "--public-key", KEY)])
def test_output_that_no_app_could_read_is_a_usage_error(daemons: Pair, options: tuple[str, ...]) -> None:
    assert typed(daemons[0], "device", "add", "phone", *options).exit_code == 2


@pytest.mark.slow
def test_only_an_admin_removes_the_device_of_another_peer(pair: Pair) -> None:
    one, two = pair
    for daemon in pair:
        daemon.does("device", "add", f"of-{daemon.name}")
    wait_for("both know both", lambda: all(listed(daemon).keys() == {"of-one", "of-two"} for daemon in pair), 10)
    assert "`smeg-cli device remove home of-one` on one" in two.refuses("device", "remove", "of-one").hint
    assert one.does("device", "remove", "of-two")["evicted"]
    assert not one.does("device", "remove", "of-one.one")["evicted"]
    wait_for("both are gone", lambda: not any(map(listed, pair)), 10)
    assert one.refuses("device", "remove", "of-one").code == "unknown-static"


def test_a_file_has_a_host_name_or_else_the_address_that_works_from_most_places() -> None:
    best_first = ["gate.example:1", "192.0.2.1:1", "[2001:db8::1]:1", "192.168.1.1:1", "[fd00::1]:1"]
    for pair in permutations(best_first, 2):
        assert best_endpoint(map(parse_endpoint, pair)) == min(pair, key=best_first.index)


@pytest.mark.long
def test_the_list_says_which_devices_need_a_new_file_and_why(tmp_path: Path) -> None:
    """`tests/daemons/test_phones.py` has networks that are shared later."""
    with daemon_factory() as make:
        one, two = (make(tmp_path / name, role="peer") for name in ("one", "two"))
        one.start()
        two.start()
        form_mesh("home", one, two)

        def renew_after(reason: str, *options: str) -> None:
            reasons = lambda: listed(one)["phone"]["outdated"]  # noqa: E731
            wait_for(reason, lambda: "phone" in listed(one) and any(reason in each for each in reasons()), 20)
            assert "phone needs a new file: " in typed(one, "device", "list").stderr
            one.does("device", "renew", "phone", *options)
            wait_for_value("the new file is true", lambda: listed(one).get("phone", {}).get("outdated"), [], 10)

        one.does("export", "--static", "phone")
        renew_after("export --static")
        one.does("ipv4", "on", "--range", "172.20.0.0/16")
        renew_after("172.20.0.0/16")
        one.configure(role="peer", dnsZone="internal")
        one.ask("reload")
        renew_after("the DNS domain is now home.internal")
        one.configure(role="peer", dnsZone="internal", publicEndpoint=fresh_address(), gossipAddress=one.address)
        one.ask("reload")
        renew_after(f"one is no longer at {one.address}", "--spare", "two")
        two.does("leave-mesh", "home")
        renew_after("its spare peer is no longer a member")


@pytest.mark.long
def test_a_client_names_a_peer_on_which_devices_can_be_added(pair: Pair, tmp_path: Path) -> None:
    with daemon_factory() as make:
        laptop = make(tmp_path / "laptop", role="client")
        laptop.start()
        laptop.ask("join-mesh", token=pair[0].invite("home"))
        wait_for("it knows all", lambda: len(laptop.members("home")) == 3, 20)
        hints = [f"run `smeg-cli device add home phone` on {peer.name}" for peer in pair]
        assert laptop.refuses("device", "add", "phone").hint in hints
        laptop.does("leave-mesh", "home")
