"""The test network keeps its promises. Other tests would pass for the wrong reasons if it did not."""

from pathlib import Path

from tests.machines.bed import Bed, open_bed
from tests.machines.router import INTERNET_NAME
from tests.machines.user import ping


def test_a_machine_is_a_minimal_debian_that_keeps_only_its_disk_at_a_reboot(bed: Bed) -> None:
    (one,) = bed.boot("one")
    assert one.run("systemctl is-system-running || systemctl --failed") == "running\n"
    assert one.run("cat /etc/debian_version").startswith(f"{bed.release}.")
    # On Debian 13 Python depends on netbase, which brings this file.
    assert one.succeeds("test -e /etc/protocols") == (bed.release >= 13)
    one.run(ping(INTERNET_NAME))
    assert not one.succeeds("getent hosts one")

    one.run("echo 1 >/proc/sys/net/ipv4/ip_forward; test ! -w /proc/sys/vm/swappiness")
    one.run("touch /root/kept /run/lost; nft add table inet lost")
    one.reboot()
    one.run(f"test -e /root/kept; test ! -e /run/lost; ip address | grep -w {one.address}")
    assert one.run("nft list tables") == ""


def test_the_router_can_answer_for_its_clients_and_no_process_outlasts_a_bed() -> None:
    with open_bed(12, client_names=True) as bed:
        one, two = bed.boot("one", "two")
        assert two.run("getent ahosts one").split()[0] == one.address
        listed = bed.router.file(bed.router.groups).rglob("cgroup.procs")
        processes = [pid for group in listed for pid in group.read_text().split()]
    assert processes
    assert [pid for pid in processes if Path("/proc", pid).exists()] == []
