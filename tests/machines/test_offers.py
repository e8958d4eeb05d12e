"""A machine that is an exit and shares a network: beside firewalls, across an upgrade, and after it has stopped."""

import json
import re

import pytest

from tests.helpers.nodes import wait_for_value
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.router import INTERNET
from tests.machines.traffic import (
    INTERNET_6,
    OFFICE,
    PRINTER,
    Running,
    add_printer,
    boot_with_internet,
    capture,
    command,
    wait_until_seen_as,
    ways_out,
)
from tests.machines.traffic_program import PORT
from tests.machines.user import form_mesh, install, mesh_addresses, ping
from tests.machines.watching import files_left, traces_in_the_running_system
from tests.released.kept import NEWEST
from tests.released.programs import commit_of

PORTS = ("51800/tcp", "51800/udp", "51820/tcp", "51820/udp")
UFW = f"for port in {' '.join(PORTS)}; do ufw allow $port; done; ufw --force enable"
LEGACY = "iptables-legacy -P FORWARD DROP; ip6tables-legacy -P FORWARD DROP"
FIREWALLD = f"firewall-cmd {' '.join(f'--add-port={port}' for port in PORTS)}; firewall-cmd --runtime-to-permanent"


def offer_and_use(paris: Machine, laptop: Machine) -> None:
    paris.run(f"smeg-cli exit offer; smeg-cli share {OFFICE}")
    laptop.eventually("smeg-cli exit use")
    wait_until_all_works(paris, laptop)


def wait_until_all_works(paris: Machine, laptop: Machine) -> None:
    wait_until_seen_as(laptop, paris)
    laptop.eventually(command(laptop, "ask", PRINTER))


def problems(machine: Machine) -> list[object]:
    return list(json.loads(machine.attempt("smeg-cli --json status").stdout)["problems"])


def settings(machine: Machine) -> list[str]:
    """The kernel's settings that smegmesh may change, for the interfaces outside the meshes."""
    found = machine.run("cd /proc/sys/net; grep -r . ipv4/ip_forward ipv[46]/conf 2>/dev/null || true").splitlines()
    names = re.compile(r"forward|rp_filter|src_valid_mark|route_localnet|accept_ra:|accept_redirects")
    return sorted(line for line in found if names.search(line) and "/smeg" not in line)


def tables_and_routing_rules(machine: Machine) -> list[str]:
    listed = machine.run("nft list tables; ip -4 rule; ip -6 rule")
    return sorted(re.sub(r"\.\d+\.held", ".PID.held", listed).splitlines())


@pytest.mark.parametrize(
    ("further", "start", "restart"),
    [
        pytest.param(["docker.io", "ufw"], UFW, "ufw reload; systemctl restart docker", id="ufw and Docker"),
        pytest.param(["firewalld", "netbase"], FIREWALLD, "systemctl restart firewalld", id="firewalld"),
        pytest.param(["iptables"], LEGACY, "iptables-legacy -F; ip6tables-legacy -F", id="legacy iptables"),
    ],
)
def test_an_exit_and_a_share_work_behind_a_firewall(bed: Bed, further: list[str], start: str, restart: str) -> None:
    paris, laptop = boot_with_internet(bed, paris=further, laptop=())
    paris.eventually(start)
    add_printer(paris)
    install(paris, laptop)
    form_mesh(paris, laptop)
    offer_and_use(paris, laptop)
    paris.run(restart)
    wait_until_all_works(paris, laptop)
    wait_for_value("the problems of the exit", lambda: problems(paris), [], 30)
    if "firewalld" in further:
        # As on a slow machine.
        paris.run("sed -i '1a import time; time.sleep(2.5)' /usr/bin/firewall-cmd")
    paris.run("dpkg --purge smegmesh")
    assert re.findall(r'.*"smegmesh .*|.*saddr 10\..* accept', paris.run("nft list ruleset")) == []
    assert "smegmesh" not in paris.attempt("iptables-legacy-save; ip6tables-legacy-save").stdout


def test_forwarding_is_as_before_when_the_offers_end_and_after_a_purge(bed: Bed) -> None:
    paris, laptop = machines = boot_with_internet(bed, paris=(), laptop=())
    add_printer(paris)
    before = {machine: (settings(machine), machine.changed_files()) for machine in machines}
    install(*machines)
    form_mesh(*machines)
    offer_and_use(paris, laptop)
    assert settings(paris) != before[paris][0]

    paris.run(f"systemctl restart smeg-node; smeg-cli unshare {OFFICE}; smeg-cli exit offer --stop")
    wait_for_value("the settings", lambda: settings(paris), before[paris][0], 10)

    offer_and_use(paris, laptop)
    for machine, (its_settings, its_files) in before.items():
        machine.run("apt-get purge --yes smegmesh")
        assert settings(machine) == its_settings
        assert traces_in_the_running_system(machine) == []
        assert [path for path in files_left(machine, its_files) if "/apt/" not in path] == []
    wait_until_seen_as(laptop, laptop)


@pytest.mark.parametrize("order", [("laptop", "paris"), ("paris", "laptop")], ids=["user first", "exit first"])
def test_an_upgrade_from_a_release_leaks_no_packet_and_loses_no_connection(bed: Bed, order: tuple[str, str]) -> None:
    paris, laptop = machines = boot_with_internet(bed, paris=[], laptop=[])
    add_printer(paris)
    paris.run("nft 'table ip filter { chain forward { type filter hook forward priority 0; policy drop; }; }'")
    install(*machines, commit=commit_of(NEWEST))
    form_mesh(*machines)
    paris.write("/root/rules.yaml", "allow: [{from: laptop}]")
    paris.run("smeg-cli rules apply /root/rules.yaml")
    offer_and_use(paris, laptop)
    paris.eventually(f"! {ping(laptop)}")

    leaks, forbidden = capture(bed, laptop), Running(laptop, "listen")
    Running(paris, "talk", *(f",{address},{PORT}" for address in mesh_addresses(paris, laptop)))
    Running(laptop, "talk", *ways_out(laptop))
    connections = Running(laptop, "converse", INTERNET, INTERNET_6, PRINTER)
    for name in order:
        install(bed.machines[name])
        wait_until_all_works(paris, laptop)
        connections.wait_for_more()
    for machine in machines:
        wait_for_value(f"the problems of {machine.name}", lambda machine=machine: problems(machine), [], 30)
    assert leaks.lines() == []
    assert forbidden.lines() == []

    # Nothing of the release is left if a boot leads to the same.
    paris.run("nft delete table ip filter")
    for machine in machines:
        upgraded = tables_and_routing_rules(machine)
        machine.reboot()
        if machine is paris:
            add_printer(paris)
        wait_until_all_works(paris, laptop)
        wait_for_value("tables and rules", lambda machine=machine: tables_and_routing_rules(machine), upgraded, 10)
