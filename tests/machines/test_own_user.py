"""Under systemd the daemon has a user of its own, and all that needs root works through its helper."""

import json

from tests.helpers.nodes import wait_for_value
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.processes import DAEMON, HELPER
from tests.machines.user import form_mesh, install, ping, wait_until_all_reach_each_other
from tests.machines.watching import no_ping_lost, traces_in_the_running_system
from tests.released.programs import commit_of

CONFIG = "/etc/smegmesh/node.yaml"
DROP_IN = "/etc/systemd/system/smeg-node.service.d/test.conf"


def root_processes(machine: Machine) -> list[str]:
    """The names of the service's processes that run as root."""
    group = "/sys/fs/cgroup$(systemctl show --property=ControlGroup --value smeg-node)/cgroup.procs"
    listing = f"for pid in $(cat {group}); do ! grep -qs '^Uid:.0' /proc/$pid/status || cat /proc/$pid/comm; done"
    return sorted(machine.attempt(listing).stdout.split())


def wait_until_only_the_helper_is_root(machine: Machine) -> None:
    wait_for_value("the processes of root", lambda: root_processes(machine), ["smeg-root"], 10)


def status(machine: Machine) -> dict:
    return json.loads(machine.attempt("smeg-cli --json status").stdout)


def test_the_daemon_keeps_three_capabilities_and_doctor_says_so(pair: list[Machine]) -> None:
    one = pair[0]
    wait_until_only_the_helper_is_root(one)
    assert set(one.run(f"grep ^Cap /proc/{DAEMON}/status | cut -f 2").split()) == {"0000000000003400"}
    assert one.run("stat -c %U /run/smegmesh/control.sock /var/lib/smegmesh").split() == ["root", "smeg-node"]
    assert not one.succeeds(f"grep libzmq /proc/{HELPER}/maps")
    assert "as the user smeg-node with NET_ADMIN, NET_RAW, NET_BIND_SERVICE" in one.attempt("smeg-cli doctor").stdout


def test_the_daemon_starts_again_when_its_helper_is_killed(pair: list[Machine]) -> None:
    one, two = pair
    with no_ping_lost(two, one):
        daemon = one.run(f"echo {DAEMON}; kill -KILL {HELPER}").strip()
        one.eventually(f"test ! -e /proc/{daemon}; smeg-cli members")
    wait_until_only_the_helper_is_root(one)


def test_the_tunnels_that_sigterm_has_left_are_removed(pair: list[Machine]) -> None:
    two = pair[1]
    two.run(f"kill -TERM {DAEMON}")
    wait_for_value("the traces", lambda: traces_in_the_running_system(two), [], 30)
    two.run("systemctl start smeg-node")
    wait_until_all_reach_each_other(*pair)


def test_the_commands_of_root_leave_the_state_folder_to_the_user(pair: list[Machine]) -> None:
    one = pair[0]
    assert "PrivateKey = " in one.run("smeg-cli export home --with-private-key")
    one.run("systemd-run --unit=api --service-type=notify smeg-api; systemctl restart api; systemctl stop api")
    one.run("systemctl stop smeg-node; smeg-cli exit off")
    one.run("echo passphrase | smeg-cli backup /root/backup --passphrase-file -; rm -r /var/lib/smegmesh/*")
    one.run("echo passphrase | smeg-cli restore /root/backup --passphrase-file -; smeg-node --clean-up")
    assert one.run("find /var/lib/smegmesh ! -user smeg-node") == ""
    one.run("systemctl start smeg-node")
    wait_until_all_reach_each_other(*pair)


def test_a_host_on_which_all_is_closed_to_other_users(shared_bed: Bed, pair: list[Machine]) -> None:
    """It also has its own command line, state folder and log file."""
    (web,) = shared_bed.boot("web")
    install(web)
    hook = "/bin/sh -c 'echo $SMEG_HOOK $SMEG_MESH $SMEG_NODE %i $(id -u) >>/srv/hooks'"
    settings = "tokenFile: /etc/web/token\nstateDir: /srv/mesh/state\nhostsFile: /etc/hosts\nbackend: userspace\n"
    web.write("/etc/web/node.yaml", f"{settings}postUp: {hook}\n")
    web.write("/etc/web/token", json.loads(pair[0].run("smeg-cli --json invite home"))["token"])
    start = "ExecStart=\nExecStart=/usr/bin/smeg-node --config /etc/web/node.yaml"
    web.write(DROP_IN, f"[Service]\n{start}\nStandardOutput=append:/srv/log\n")
    web.run("chmod -R go= /etc/web /dev/net/tun; systemctl daemon-reload; systemctl start smeg-node")
    web.eventually(ping(pair[0]))
    wait_until_only_the_helper_is_root(web)
    web.write("/etc/web/node.yaml", f"{settings}postDown: {hook}\n")
    web.run("mv /srv/log /srv/log.1; systemctl reload smeg-node")
    web.eventually("grep reloaded /srv/log")
    web.run("systemctl stop smeg-node")
    assert web.run("cat /srv/hooks") == "postUp home web smeg-home 0\npostDown home web smeg-home 0\n"
    wait_for_value("the traces", lambda: traces_in_the_running_system(web), [], 10)


def test_a_daemon_that_a_backup_has_replaced_keeps_its_user_and_its_helper(bed: Bed) -> None:
    """Such a daemon executes its program again, to get new keys."""
    one, two, spare = bed.boot("one", "two", "spare")
    install(one, two, spare)
    form_mesh(one, two)
    node, processes = status(two)["node"], two.run(f"echo {DAEMON} {HELPER}")
    two.run("echo passphrase | smeg-cli backup /root/backup --passphrase-file -")
    spare.run("base64 -d >/root/backup", stdin=two.run("base64 /root/backup").encode())
    spare.run("echo passphrase | smeg-cli restore /root/backup --passphrase-file -; smeg-cli service install")
    two.eventually(f"smeg-cli status | grep ^node: | grep -v {node}")
    assert two.run(f"echo {DAEMON} {HELPER}") == processes
    two.run("smeg-cli new-mesh other")
    two.eventually("grep two.other.smeg /etc/hosts")


def test_a_configuration_in_the_state_folder_keeps_a_root_daemon(bed: Bed) -> None:
    (one,) = bed.boot("one")
    install(one)
    one.run("mkdir -m 700 /var/lib/smegmesh; echo 'hostsFile: /etc/hosts' >/var/lib/smegmesh/node.yaml")
    form_mesh(one)
    assert "runs as root, because the configuration" in one.attempt("smeg-cli doctor").stdout
    assert one.run("find /var/lib/smegmesh ! -user root") == ""
    one.run(f"mkdir /etc/smegmesh; mv /var/lib/smegmesh/node.yaml {CONFIG}; smeg-cli service restart")
    assert status(one)["rights"]["user"] == "smeg-node"

    one.write(DROP_IN, "[Service]\nEnvironment=SMEGMESH_OWN_USER=no\n")
    one.run("systemctl stop smeg-node; chown -R root: /var/lib/smegmesh; systemctl daemon-reload; smeg-cli up")
    assert status(one)["rights"]["user"] == "root"


def test_a_stricter_unit_works_and_a_configuration_that_would_not_start_ends_no_daemon(bed: Bed) -> None:
    (one,) = bed.boot("one")
    install(one)
    one.write(DROP_IN, "[Service]\nCapabilityBoundingSet=\nCapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW\n")
    one.run("systemctl daemon-reload")
    form_mesh(one)
    assert "lacks the capabilities" in status(one)["rights"]["why_root"]
    one.write(DROP_IN, "[Service]\nProtectSystem=strict\nReadWritePaths=-/run/wireguard\n")
    one.run("systemctl daemon-reload; smeg-cli service restart")
    one.run(f"ln -s /var/lib/smegmesh/token /etc/token; echo 'tokenFile: /etc/token' >>{CONFIG}")
    for command in ("smeg-node --check", "smeg-cli service restart"):
        assert "is in the state folder" in one.attempt(command).stdout
    assert status(one)["rights"]["user"] == "smeg-node"


def test_the_state_that_a_release_has_left_to_root_is_handed_to_the_user(bed: Bed) -> None:
    one, two = bed.boot("one", "two")
    one.write(CONFIG, "backend: userspace\nhostsFile: /etc/hosts\n")
    install(one, two, commit=commit_of(4))
    form_mesh(one, two)
    install(one, two)
    one.eventually("smeg-cli --json status | grep wireguard-is-root")
    assert status(one)["rights"]["user"] == "smeg-node"

    one.run("systemctl stop smeg-node && systemctl start smeg-node")
    wait_until_all_reach_each_other(one, two)
    wait_until_only_the_helper_is_root(one)
    assert "wireguard-is-root" not in str(status(one))
