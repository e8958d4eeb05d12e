"""The list of `exit use --except` and `exitExcept`: what is accepted, and how long it stays."""

import pwd
from ipaddress import ip_network

import pytest

from actors.host.plan import host_settings
from actors.node.config_file import ConfigFile
from actors.node.exit_overrides import advertise_exit, pause_exit, refused_exception_problems, use_exit
from smeg.config.configuration import parse
from smeg.edges.disk.exit_override import encode_exit_override, parse_exit_override
from smeg.edges.exit_setting import read_exceptions
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import ExitExceptions

ACCOUNTS = {"root": 0, "toor": 0, "backup": 734, "smeg-node": 735, "systemd-resolve": 736, "own": 737, "lent": 61184}
BANK = "203.0.113.0/24"


@pytest.fixture(autouse=True)
def accounts(monkeypatch):
    """A test cannot add accounts to the host."""
    by_name = {name: pwd.struct_passwd((name, "x", uid, uid, "", "/", "")) for name, uid in ACCOUNTS.items()}
    by_id = {account.pw_uid: account for account in by_name.values()}
    monkeypatch.setattr(pwd, "getpwnam", by_name.__getitem__)
    monkeypatch.setattr(pwd, "getpwuid", by_id.__getitem__)


@pytest.fixture
def file(tmp_path):
    """Writes the configuration file with this `exitExcept`."""
    path = tmp_path / "node.yaml"

    def write(entries):
        path.write_text(f"runtimeDir: /run/test\nexitUse: any\nexitExcept: [{entries}]\n")
        return ConfigFile(path, tmp_path / "state", environ={"HOME": str(tmp_path)})

    return write


def use(config, *exceptions):
    return use_exit(config, {"use": True, "exceptions": list(exceptions)}, wall=0)


def in_force(config):
    return host_settings(config).exit.exceptions.texts()


@pytest.mark.parametrize("ipv4", [["0.0.0.0/0"], ["0.0.0.0/1", "128.0.0.0/2", "192.0.0.0/3"]])
@pytest.mark.parametrize("ipv6", [["::/0"], ["2000::/4", "3000::/4"]])
def test_exceptions_may_cover_one_ip_version_but_not_both(ipv4, ipv6):
    config = parse("backend: dry-run", "node.yaml")
    assert in_force(use(config, *ipv4, *ipv6[1:]))
    assert in_force(use(config, *ipv4[1:], *ipv6))
    with pytest.raises(LocalError, match="cover all of IPv4 and IPv6"):
        use(config, *ipv4, *ipv6)


def test_a_list_has_one_form_whatever_its_order_and_spelling():
    typed = ["user:backup", "2001:DB8::/32", "user:734", "::ffff:203.0.113.0/120", BANK, "192.0.2.7"]
    assert read_exceptions(typed, daemon_uid=0).texts() == ["192.0.2.7/32", BANK, "2001:db8::/32", "user:734"]


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        ("user:stranger", "no such user"),
        ("user:4321", "no such user"),
        ("user:toor", "it is root"),
        ("user:0", "it is root"),
        ("user:smeg-node", "user of smeg-node"),
        ("user:own", "user of smeg-node"),
        ("user:736", "systemd-resolved"),
        ("user:lent", "dynamic users"),
        ("user:", "not valid: it is 'user:'"),
        ("user:a\0b", "not valid"),
        ("example.org", "not valid: it is 'example.org'"),
        ("fe80::%eth0/64", "not valid"),
        ("203.0.113.5/8", "did you mean 203.0.0.0/8"),
    ],
)
def test_an_entry_is_refused_with_the_reason(entry, reason):
    with pytest.raises(LocalError, match=reason):
        read_exceptions([BANK, entry], daemon_uid=ACCOUNTS["own"])


def test_a_list_has_at_most_64_entries():
    hosts = [f"203.0.113.{number}" for number in range(65)]
    assert len(read_exceptions(hosts[:64], daemon_uid=0).networks) == 64
    with pytest.raises(LocalError, match="at most 64"):
        read_exceptions(hosts, daemon_uid=0)


def test_use_replaces_the_list_off_drops_it_and_other_commands_keep_it():
    config = use(parse("", "test"), BANK, "user:backup")
    assert in_force(config) == [BANK, "user:734"]
    assert in_force(pause_exit(config, {"use": False, "for": 60}, wall=0)) == [BANK, "user:734"]
    assert in_force(advertise_exit(config, {"offer": True}, wall=0)) == [BANK, "user:734"]
    assert in_force(use(config, "user:backup")) == ["user:734"]
    assert in_force(use(config)) == []
    assert in_force(use_exit(config, {"use": False}, wall=0)) == []


def test_the_list_is_saved():
    override = use(parse("", "test"), BANK, "2001:db8::/32", "user:backup").exit
    assert parse_exit_override(encode_exit_override(override)) == override


@pytest.mark.parametrize("entries", ['"0.0.0.0/0"', "[7]", '["user:backup"]', '["user:-1"]', '["nothing"]'])
def test_a_garbled_list_counts_as_damage(entries):
    saved = f'{{"use": true, "node": "", "or_direct": false, "offer": null, "exceptions": {entries}}}'
    with pytest.raises(ValueError, match=r"\$\.exceptions|user id|int\(\)|network"):
        parse_exit_override(saved.encode())


def test_the_command_must_agree_with_the_key(file):
    config = file(f"user:backup, {BANK}").reload()
    assert in_force(use(config, BANK, "user:734")) == [BANK, "user:734"]
    with pytest.raises(LocalError) as refusal:
        use(config)
    assert f"exit use --except {BANK} --except user:734" in refusal.value.problem.hint


def test_a_refused_user_in_the_key_fails_a_check_and_a_reload_but_not_the_start(file):
    source = file(f"user:stranger, {BANK}")
    for strict in (source.check, source.reload):
        with pytest.raises(LocalError, match="exitExcept: user:stranger cannot bypass"):
            strict()
    config = source.read()
    assert config.exit_in_force.exceptions == ExitExceptions((ip_network(BANK),))
    assert [problem.code for problem in refused_exception_problems(config)] == ["exit-exception-refused"]


def test_a_refused_user_is_reported_where_it_was_written(file, tmp_path):
    source = file(f"\n  {BANK},\n  user:stranger,\n  user:backup,\n  user:0")
    for strict in (source.check, source.reload):
        with pytest.raises(LocalError, match=r"node.yaml:5: exitExcept: user:stranger .*\n.*node.yaml:7: .* is root"):
            strict()
    environ = {"HOME": str(tmp_path), "SMEG_EXIT_EXCEPT": "user:toor"}
    with pytest.raises(LocalError, match=r"^SMEG_EXIT_EXCEPT: user:toor cannot"):
        ConfigFile(tmp_path / "node.yaml", tmp_path / "state", environ).check()
