"""A backup brings the first machine back on another one, by the commands in docs/guides/admins.md."""

import base64
import re

import pytest
import trustme

from tests.helpers.nodes import wait_for_value
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.ntfy import Ntfy
from tests.machines.user import form_mesh, install, mesh_name, ping

PASSPHRASE = b"correct horse battery staple\n"
CONFIG = "/etc/smegmesh/node.yaml"
LAN = "ip link add lan type bridge; ip address add 192.168.77.1/24 dev lan; ip link set lan up"
SHOWING_SETTINGS = (
    "smeg-cli status | grep -E '^(node|name|exit|shar|health|problem|warning)'",
    "smeg-cli config check",
    "smeg-cli notify list",
    "smeg-cli shares",
    "smeg-cli exit list",
    "smeg-cli name list",
    "systemctl is-active smeg-api; cat /var/lib/smeg-api/token /etc/smeg-sso/*; groups torrent",
)


def test_a_new_machine_takes_the_place_of_a_lost_one(bed: Bed) -> None:
    one, two, spare = bed.boot("one", "two", "spare")
    install(one, two, spare)
    form_mesh(one, two)
    address = two.run(f"getent hosts {mesh_name(one)}").split()[0]
    one.run("smeg-cli backup /root/home.backup --passphrase-file -", stdin=PASSPHRASE)
    spare.write("/root/home.backup", base64.b64decode(one.run("base64 /root/home.backup")))
    one.pull_plug()
    one.wait_until_off()

    spare.run("smeg-cli service remove")
    spare.run("smeg-cli restore /root/home.backup --passphrase-file -", stdin=PASSPHRASE)
    spare.run("smeg-cli up")
    spare.eventually(ping(two))
    assert address in two.eventually(ping(one))
    # It is the admin again.
    spare.run("smeg-cli invite")


@pytest.mark.parametrize("release", [13])
def test_a_restore_brings_back_every_setting(bed: Bed) -> None:
    authority = trustme.CA()
    ntfy = Ntfy(bed.router, authority)
    one, two, spare = bed.boot("one", "two", "spare", packages=["ca-certificates"])
    install(one, two, spare)
    for machine, uid in ((one, 2001), (spare, 2002)):
        machine.write("/usr/local/share/ca-certificates/test.crt", authority.cert_pem.bytes().decode())
        machine.run(f"update-ca-certificates; useradd --uid {uid} torrent; {LAN}")
        machine.run(f"echo {machine.address} vpn.example.org >>/etc/hosts")
    two.run(f"echo {one.address} vpn.example.org >>/etc/hosts")
    one.run("useradd gone; smeg-cli up --no-invite --public-endpoint vpn.example.org")
    form_mesh(one, two)
    one.run("smeg-cli notify add -", stdin=ntfy.url("topic").encode())
    one.run("smeg-cli name add wiki.office.example one; smeg-cli name accept office.example")
    one.run("smeg-cli share 192.168.77.0/24; smeg-cli grant two --exit; smeg-cli service allow torrent --operator")
    one.run(f"printf 'remoteDevices: false\\npostUp: /bin/true\\n' >>{CONFIG}; smeg-cli reload")
    one.run("smeg-cli service install --api")
    two.eventually("smeg-cli exit offer")
    one.eventually("smeg-cli exit use two --except user:torrent --except user:gone")
    one.run("mkdir /etc/smeg-sso; cd /etc/smeg-sso; echo 'allow: []' >policy.yaml; echo '{}' >service.json")
    one.run("smeg-cli backup /root/home.backup --passphrase-file -", stdin=PASSPHRASE)
    one.run("smeg-cli exit use two --except user:torrent")
    one.eventually("smeg-cli status")
    before = settings(one)
    spare.write("/root/home.backup", base64.b64decode(one.run("base64 /root/home.backup")))
    one.pull_plug()
    one.wait_until_off()

    two.run(f"echo \"$(sed '/vpn.example.org/s/^[^ ]*/{spare.address}/' /etc/hosts)\" >/etc/hosts")
    spare.run("smeg-cli service remove")
    said = spare.run("smeg-cli restore /root/home.backup --passphrase-file - 2>&1", stdin=PASSPHRASE)
    assert "postUp is commented out" in said
    assert "user:gone no longer bypasses" in said
    spare.run(f"sed -i s/^#postUp/postUp/ {CONFIG}; smeg-cli up --no-invite")
    spare.eventually("smeg-cli status")
    wait_for_value("the settings", lambda: settings(spare), before, 30)
    assert spare.run("stat -c '%G %a' /etc/smeg-sso/service.json") == "smeg-sso 640\n"
    assert "smegmesh-operators" in spare.run("id torrent")
    assert "user:2002" in spare.run("cat /var/lib/smegmesh/exit.json")


def settings(machine: Machine) -> dict[str, str]:
    shown = {command: machine.attempt(command).stdout for command in SHOWING_SETTINGS}
    # The test message is no setting, and the excepted user has another id on each machine.
    return {command: re.sub(r"(?m)^last.*\n|\b200[12]\b", "", text) for command, text in shown.items()}
