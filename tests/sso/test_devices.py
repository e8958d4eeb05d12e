"""The peers, the spares and the files of devices from a sign-in."""

import re
from base64 import b64decode
from io import BytesIO
from zipfile import ZipFile

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from smeg.errors import LocalError
from smeg.sso import device_pool
from smeg.sso.policy import DAY, read_policy
from tests.sso.site import POLICY, Visitor

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def downloads(visitor):
    visitor.sign_in()
    page = visitor.submit("/devices", name="phone")
    assert page.ok, page.text
    return {name: b64decode(data) for data, name in re.findall('base64,([^"]*)" download="(.*?)"', page.text)}


def placement(visitor):
    rows = visitor.site.admin.ask("list-devices", mesh="home")["devices"]
    return next((row["first_peer"], row["spare"]) for row in rows if row["owner"] == visitor.name)


def test_devices_are_spread_over_the_admins_and_get_both_tunnels(site):
    people = Visitor(site), Visitor(site)
    for files in map(downloads, people):
        with ZipFile(BytesIO(files.pop("home.zip"))) as archive:
            assert {name: archive.read(name) for name in archive.namelist()} == files
        assert list(files) == ["home.conf", "home-spare.conf"]
    assert set(map(placement, people)) == {("admin", "founder"), ("founder", "admin")}


def test_a_device_that_cannot_fail_over_automatically_gets_both_tunnels(site):
    """These daemons set up no host, so none of them offers it."""
    site.folders.policy.write_text(POLICY + "failover: true")
    assert "home-spare.conf" in downloads(Visitor(site))


def test_failover_excludes_an_exit_and_other_dns_servers(tmp_path):
    file = tmp_path / "policy.yaml"
    file.write_text(POLICY + "failover: true")
    assert read_policy(file).failover
    for other in ("exit: true", "dns: [mesh, 192.0.2.53]"):
        file.write_text(POLICY + f"failover: true\n{other}")
        with pytest.raises(LocalError, match="failover"):
            read_policy(file)


def test_the_policy_chooses_the_peers_and_the_options(site):
    site.folders.policy.write_text(POLICY + "peers: [founder, gone]\ndns: [mesh, 192.0.2.53]\nnetworks: [ranges]")
    (file,) = downloads(ada := Visitor(site)).values()
    assert (placement(ada), b", 192.0.2.53, " in file, b"fd00::/8" in file) == (("founder", None), True, False)
    said = " ".join(site.run("status").output.split())
    for text in ("get no spare", "read their traffic: admin", "'gone' in the policy"):
        assert text in said
    site.folders.policy.write_text(POLICY + "exit: true")
    assert "no peer can take" in ada.submit("/devices", name="mac").text.lower()
    assert "exit offer" in site.run("status").output
    site.folders.policy.write_text(POLICY + "networks: [192.168.7.0/24]")
    assert "problem: admin takes no new devices: the file cannot route" in site.run("status").output


@pytest.mark.parametrize(("policy", "others"), [("", []), ("dns: [mesh, 192.0.2.53]", ["192.0.2.53"])])
def test_the_peer_is_the_only_dns_server_unless_the_policy_adds_one(site, policy, others):
    site.folders.policy.write_text(POLICY + policy)
    files = downloads(Visitor(site))
    for name in ("home.conf", "home-spare.conf"):
        _peer, *servers, _domain = re.search("DNS = (.*)", files[name].decode())[1].split(", ")
        assert servers == others


def test_only_a_lack_of_room_removes_the_old_devices_of_refused_people(site, monkeypatch):
    ada, bob = Visitor(site), Visitor(site)
    ada.add_phone(), bob.add_phone()
    site.provider.revoke(ada.name)
    site.check()
    site.check(ahead=40 * DAY)
    monkeypatch.setattr(device_pool, "LOW_ROOM", 1.0)
    site.check(ahead=29 * DAY)
    assert "running low" in site.run("status").output
    assert ada.machines()
    site.check(ahead=40 * DAY)
    assert (len(ada.machines()), len(bob.machines())) == (0, 1)


def test_a_device_with_lasts_is_listed_and_extended(installed):
    admin = installed.admin
    assert admin.refuses("device", "add", "mac", "--lasts", "1d", "--expires", "2d").code == "bad-argument"
    ends = admin.does("device", "add", "mac", "--lasts", "1d")["ends"]
    assert admin.does("grant", "mac", "--lasts", "3d")["ends"] >= ends + 2 * DAY
    admin.does("device", "add", "pc", "--expires", "2d")
    listed = CliRunner().invoke(main, ["--socket", str(admin.socket), "members", "--wide"])
    assert re.search("access ends on .*: pc", listed.output)


def test_the_services_own_host_counts_as_an_exit_node(site):
    site.folders.policy.write_text(POLICY + "exit: true")
    site.admin.does("exit", "offer")
    said = " ".join(site.run("status").output.split())
    site.admin.does("exit", "offer", "--stop")
    assert "founder takes no new devices" in said
    assert "admin takes no new devices" not in said


def test_the_files_of_a_guest_leave_her_dns_alone(site):
    site.folders.policy.write_text(POLICY.replace("[dev]", "[guest]"))
    files = downloads(Visitor(site, groups=("staff", "developers")))
    assert b"DNS" not in files["home.conf"] + files["home-spare.conf"]
