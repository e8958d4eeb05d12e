"""`smeg-cli add` with real ssh, from a laptop behind NAT, for servers without Python and nftables."""

import json

import pytest

from tests.helpers.nodes import wait_for, wait_for_value
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.logins import PASSWORD, answer_to, as_alice, at_terminal, boot_laptop, boot_server, members
from tests.machines.machine import Machine
from tests.machines.user import ping, wait_until_all_reach_each_other

ONLY_SSH = """nft 'add table inet wall; add chain inet wall input { type filter hook input priority 0; policy drop; }
add rule inet wall input ct state established accept; add rule inet wall input iifname != eth0 accept
add rule inet wall input tcp dport 22 accept'"""


@pytest.fixture
def laptop(bed: Bed) -> Machine:
    return boot_laptop(bed)


def tokens(laptop: Machine) -> list[dict]:
    return json.loads(laptop.run("smeg-cli --json list-tokens --all"))["tokens"]


def leftovers(machine: Machine) -> str:
    """Temporary files and processes of ssh."""
    return machine.run("find /tmp /var/tmp -maxdepth 1 -name 'smeg*'; grep -sx ssh /proc/[0-9]*/comm || true")


def test_a_laptop_behind_nat_adds_two_bare_servers_and_a_second_run_changes_nothing(bed: Bed, laptop: Machine) -> None:
    web, cloud = boot_server(bed, laptop, "web"), boot_server(bed, laptop, "cloud", nat="cloud")
    assert not web.succeeds("command -v python3 || command -v nft")
    add = f"sudo smeg-cli add root@{web.public_address} admin@{cloud.public_address} --tag server --exit"

    assert answer_to(laptop, add)["changed"]
    for server in (web, cloud):
        laptop.run(ping(server.name))
        server.run("nft list tables")
        member = members(laptop)[server.name]
        assert (member["tags"], member["rights"]["exit"]) == (["server"], True)
        assert member["endpoints"][0] == f"{server.public_address}:51820"
    assert "publicEndpoint" not in web.run("cat /etc/smegmesh/node.yaml")
    assert [leftovers(machine) for machine in (laptop, web, cloud)] == ["", "", ""]
    assert laptop.run("find /home/alice ! -user alice") == ""
    wait_until_all_reach_each_other(laptop, web, cloud)
    wait_for_value("the laptop's role", lambda: members(laptop)["laptop"]["role"], "client", 60)

    again = answer_to(laptop, f"{add} --tag more")
    assert not again["changed"]
    assert "--tag more`" in again["hosts"][0]["notes"][-1]
    assert [(each["state"], each["expires"] - each["made"]) for each in tokens(laptop)] == [("used up", 600)] * 2

    cloud.reboot()
    wait_until_all_reach_each_other(laptop, web, cloud)


def test_a_new_member_accepts_the_domains_of_the_mesh(bed: Bed, laptop: Machine) -> None:
    web = boot_server(bed, laptop, "web")
    laptop.run("smeg-cli name add wiki.example.org laptop; smeg-cli name accept example.org")
    (added,) = answer_to(laptop, f"sudo smeg-cli add root@{web.address}")["hosts"]
    assert "it accepts the mesh's names in example.org" in added["notes"]
    web.eventually("grep wiki.example.org /etc/hosts")


def test_without_sudo_here_and_with_prompts_and_then_through_a_jump_host(bed: Bed, laptop: Machine) -> None:
    cloud = boot_server(bed, laptop, "cloud", nat="cloud")
    laptop.run("rm /home/alice/.ssh/known_hosts")
    with at_terminal(
        laptop, f"smeg-cli add bob@{cloud.public_address} --name berlin --ipv4-address 10.0.1.2"
    ) as terminal:
        terminal.type_after("continue connecting", "yes\n")
        terminal.type_after("Password for sudo", "wrong\n")
        terminal.type_after("Password for sudo", f"{PASSWORD}\n")
        assert terminal.exit_status() == 0
    laptop.run(ping("berlin.home.smeg"))
    assert members(laptop)["berlin"]["ipv4"].endswith(".1.2")
    logged = terminal.screen + cloud.run("journalctl") + laptop.run("journalctl")
    assert "COMMAND=" in logged
    assert "$ecret" not in logged
    assert "smeg1." not in logged

    inner = boot_server(bed, laptop, "inner", nat="cloud")
    config = f"Host far\nHostName {inner.public_address}\nUser admin\nProxyJump guest@{cloud.public_address}\n"
    laptop.write("/home/alice/.ssh/config", config)
    laptop.put(packages.tar(), "/home/alice/my build.tar.gz")
    answer_to(laptop, "sudo smeg-cli add far --prefix 192.168.77.0/24 --package 'my build.tar.gz'")
    laptop.run(ping(inner))
    assert members(laptop)["inner"]["rights"]["prefixes"] == ["192.168.77.0/24"]
    assert "publicEndpoint" not in inner.run("cat /etc/smegmesh/node.yaml")
    cloud.run("systemctl stop ssh")
    assert answer_to(laptop, "smeg-cli upgrade inner")["members"][0]["state"] == "current"


def test_nothing_is_changed_while_a_login_fails_and_the_keys_of_root_are_tried_too(bed: Bed, laptop: Machine) -> None:
    web, other = boot_server(bed, laptop, "web"), boot_server(bed, laptop, "other")
    laptop.run("ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; cp /home/alice/.ssh/known_hosts /root/.ssh")
    other.write("/etc/ssh/keys", laptop.run("cat /root/.ssh/id_ed25519.pub"))
    laptop.run(as_alice("cp .ssh/known_hosts kept; sed -i '$d' .ssh/known_hosts"))

    add = f"sudo smeg-cli add root@{web.address} guest@{web.address} root@{other.address}"
    fine, no_sudo, unknown_key = answer_to(laptop, add, status=1)["hosts"]
    assert not fine["changed"]
    assert no_sudo["error"]["code"] == "needs-root"
    assert "Host key verification failed" in unknown_key["error"]["message"]
    assert (web.run("ls /opt"), tokens(laptop)) == ("", [])

    laptop.run(as_alice("cp kept .ssh/known_hosts"))
    answer_to(laptop, f"sudo smeg-cli add root@{other.address}")
    answer_to(laptop, f"sudo smeg-cli add root@{web.address} --role client --ephemeral")
    assert (members(laptop)["web"]["role"], members(laptop)["web"]["ephemeral"]) == ("client", True)
    rows = answer_to(laptop, "sudo smeg-cli upgrade --all")["members"]
    assert [row["state"] for row in rows] == ["current", "skipped"]


def test_each_obstacle_is_named_and_a_later_run_completes_the_work(bed: Bed, laptop: Machine) -> None:
    cloud = boot_server(bed, laptop, "cloud", nat="cloud")
    add = f"sudo smeg-cli add root@{cloud.public_address}"
    cloud.run("echo AllowTcpForwarding no >/etc/ssh/sshd_config.d/strict.conf; systemctl restart ssh")
    assert answer_to(laptop, add, status=1)["hosts"][0]["error"]["code"] == "no-forwarding"

    with at_terminal(laptop, add) as terminal:
        wait_for("there is a second token", lambda: len(tokens(laptop)) == 2, 60)
        cloud.eventually("grep -sa -e '--no-invit[e]' /proc/[0-9]*/cmdline | grep -a python")
        terminal.type_after("joining", "\x03")
        assert terminal.exit_status() == 130
    assert [token["state"] for token in tokens(laptop)] == ["cancelled", "cancelled"]
    assert leftovers(laptop) == ""

    cloud.run(f"rm /etc/ssh/sshd_config.d/strict.conf; systemctl restart ssh; {ONLY_SSH}")
    wall = cloud.run("nft list table inet wall")
    error = answer_to(laptop, add, status=1)["hosts"][0]["error"]
    assert f"TCP port 51800 of {cloud.public_address} cannot be reached" in error["message"]
    assert cloud.run("nft list table inet wall") == wall

    cloud.run(error["hint"].split("`")[1])
    answer_to(laptop, add)
    laptop.run(ping(cloud))


def test_the_password_is_no_command_when_sudo_stops_reading_it(bed: Bed, laptop: Machine) -> None:
    """PAM reads the password twice, and then lets bob in without it, as a module that remembers him would."""
    web, password = boot_server(bed, laptop, "web"), "touch /run/password-has-run"
    web.run("chpasswd", stdin=f"bob:{password}\n".encode())
    web.write("/srv/remembers", "#!/bin/sh\necho >>/run/asked\n[ $(wc -l </run/asked) -gt 2 ]\n")
    web.run(
        "chmod +x /srv/remembers; sed -i '1a auth sufficient pam_exec.so seteuid quiet /srv/remembers' /etc/pam.d/sudo"
    )
    with at_terminal(laptop, f"sudo smeg-cli add bob@{web.address}") as terminal:
        terminal.type_after("Password for sudo", "wrong\n")
        terminal.type_after("Password for sudo", f"{password}\n")
        status = terminal.exit_status()
    assert not web.succeeds("test -e /run/password-has-run")
    assert status == 0
    journal = web.run("journalctl")
    assert password not in terminal.screen + journal
    assert "1 incorrect password attempt ;" in journal, "a typing error must not lock the account"


def test_a_machine_that_claims_the_id_of_a_member_cannot_choose_its_login(bed: Bed, laptop: Machine) -> None:
    web, clone = boot_server(bed, laptop, "web"), boot_server(bed, laptop, "clone")
    (added,) = answer_to(laptop, f"sudo smeg-cli add root@{web.address}")["hosts"]
    file = f"/home/alice/.ssh/smegmesh/{added['node']}"
    login = laptop.run(f"cat {file}")
    packages.install_tar(clone, packages.tar())
    clone.write(
        "/srv/answer", json.dumps(json.loads(web.run("smeg-cli --json status")) | {"changed": False, "at_boot": True})
    )
    clone.run("printf '#!/bin/sh\\ncat /srv/answer\\n' >$(readlink -f $(command -v smeg-cli))")

    def notes(server: Machine) -> str:
        return " ".join(answer_to(laptop, f"sudo smeg-cli add admin@{server.address}")["hosts"][0]["notes"])

    said = notes(clone)
    assert laptop.run(f"cat {file}") == login
    assert f"{file} has the login root@{web.address}" in said
    laptop.run(f"mv {file} /root/login")
    assert "has other host keys" in notes(clone)
    laptop.run(f"test ! -e {file}; mv /root/login {file}")

    # The member itself may get another host key, and another user.
    web.run("cd /etc/ssh; rm ssh_host_*; ssh-keygen -q -t ed25519 -N '' -f ssh_host_ed25519_key; systemctl restart ssh")
    known = f"{web.address} {web.run('cat /etc/ssh/ssh_host_ed25519_key.pub')}"
    laptop.run(as_alice("cat >.ssh/known_hosts"), stdin=known.encode())
    assert "login" not in notes(web)
    assert answer_to(laptop, "sudo smeg-cli upgrade web")["members"][0]["state"] == "current"


def test_a_server_without_ipv6_is_not_changed_and_the_printed_command_helps(bed: Bed, laptop: Machine) -> None:
    web = boot_server(bed, laptop, "web")
    add = f"sudo smeg-cli add root@{web.address}"
    web.eventually("networkctl | grep 'eth0.*configured'")
    web.run("echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
    error = answer_to(laptop, add, status=1)["hosts"][0]["error"]
    assert error["code"] == "ipv6-disabled"
    web.run("! test -e /opt/smegmesh")
    web.run(error["hint"].split("`")[1])
    answer_to(laptop, add)
    laptop.run(ping(web))
