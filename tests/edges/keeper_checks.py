"""Checks of `HostReconciler` against the real kernel. Each runs as root in a network namespace of its own, and gets an
empty state folder."""

import json
import subprocess
from contextlib import closing
from ipaddress import IPv4Network
from itertools import product
from pathlib import Path
from random import Random

from actors.host.edges.kill_switch import lift_kill_switch, rearm_kill_switch, remove_kill_switch, restore_after_boot
from actors.host.edges.reconciler import HostReconciler
from actors.host.edges.sysctl_manager import SysctlManager
from actors.host.layout import GLOBAL_FORWARDING
from actors.host.outcome import ApplyResult
from scenarios.real.sysctls import add_namespace
from smeg.cli.network.kill_switch_check import is_kill_switch_on
from smeg.config.configuration import Config
from smeg.edges.disk.exit_override import write_exit_override
from smeg.edges.disk.saved_kill_switch import SavedKillSwitch, save_kill_switch
from smeg.edges.netlink.host_watch import HostWatch, NftablesWatch
from smeg.errors import LocalError
from smeg.model.host_setup.forwarding import Mode
from smeg.model.host_setup.kernel_routing import UNMARKED_TABLE
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN, TABLE
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.shares import Share
from smeg.model.tunnels.interface import EXIT_MARK
from smeg.util.replacing import replace
from tests.host.hosts import DEVICE, EXCEPTIONS, FAR_LAN, FAR_LAN_6, HOME, LAN, LAN_6, WIKI, WORK, Case, random_case

NETWORKS = """
for name in wan lan smeg-home smeg-work; do
  ip link add $name type bridge; ip link set $name addrgenmode none up
done
ip address add 203.0.113.2/24 dev wan; ip address add 2001:db8:f::2/64 dev wan nodad
ip address add 192.168.1.1/24 dev lan; ip address add 2001:db8:1::1/64 dev lan nodad
ip -4 route replace default via 203.0.113.1; ip -6 route replace default via 2001:db8:f::1
echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter
"""
STATE = """
nft --stateless list ruleset; ip -4 rule; ip -6 rule
ip route show table all proto 83; ip -6 route show table all proto 83
ip -4 -brief address
cd /proc/sys/net; grep -H . ipv?/conf/[adlw]*/*forwarding ipv4/conf/[adlw]*/src_valid_mark ipv6/conf/[adlw]*/accept_ra
"""
SERVING = replace(
    HOME, device_network=IPv4Network("10.7.192.0/18"), devices=DEVICE, exit_devices=DEVICE, foreign_devices=DEVICE
)
EVERYTHING = Case(
    ExitOverride(use=True, offer=True, exceptions=EXCEPTIONS),
    LocalShares((Share(LAN, "oslo"),), {LAN_6: True}, both_ways=frozenset({LAN, LAN_6})),
    meshes=(replace(SERVING, has_ipv4_exit=True, remote_subnets=(FAR_LAN, FAR_LAN_6), service_addresses=(WIKI,)), WORK),
    answers_containers=True,
)
NOTHING = Case(meshes=())


def sh(script: str) -> str:
    return subprocess.run(["sh", "-ec", script], check=True, capture_output=True, text=True).stdout


def state() -> list[str]:
    return sorted(sh(STATE).split("\n"))


class Keeper(HostReconciler):
    def __init__(self, folder: Path) -> None:
        self.repaired: list[str] = []
        super().__init__(folder, lambda name, before, value, is_repair: self.repaired.extend([name] * is_repair))

    def set_up(self, case: Case) -> ApplyResult:
        can_rewrite = case.facts.can_rewrite_packets and self.tables.can_rewrite_packets()
        case = replace(case, facts=replace(self.refresh_facts(), can_rewrite_packets=can_rewrite))
        names = [HOME.interface, WORK.interface]
        applied = self.apply(case.plan(), lambda: case.plan(is_filtered=False), case.facts, names, True)
        assert applied == ApplyResult(sysctls=applied.sysctls), (applied, case)
        return applied


def everything_at_once_is_set_up(folder: Path) -> None:
    sh(NETWORKS)
    before = state()
    with closing(Keeper(folder)) as keeper:
        keeper.set_up(EVERYTHING)
        assert is_kill_switch_on()
        sh(f"nft --check -f {folder}/exit.nft")
        keeper.set_up(NOTHING)
        keeper.set_up(NOTHING)
    assert (state(), is_kill_switch_on()) == (before, False)


def any_plan_follows_any_other_and_is_applied_only_once(folder: Path) -> None:
    sh(NETWORKS)
    before = state()
    with closing(Keeper(folder)) as keeper:
        for seed in range(25):
            case = replace(random_case(Random(seed)), mode=Mode.MESH)
            # The guard of an address goes only after the address.
            keeper.set_up(case)
            keeper.set_up(case)
            with closing(HostWatch()) as watch, closing(NftablesWatch()) as tables:
                keeper.set_up(case)
                assert not watch.take_changed(), seed
                assert not tables.take_changed(), seed
        keeper.set_up(NOTHING)
        keeper.set_up(NOTHING)
    assert state() == before
    assert not list(folder.glob("*.json")) + list(folder.glob("*.nft"))


def whatever_another_program_removes_comes_back(folder: Path) -> None:
    sh(NETWORKS)
    with closing(Keeper(folder)) as keeper:
        keeper.set_up(EVERYTHING)
        whole = state()
        for damage in (
            "nft flush ruleset",
            f"nft flush chain inet {TABLE} {KILL_SWITCH_CHAIN}",
            "ip -4 rule flush proto 83; ip -6 rule flush proto 83",
            "ip -4 route flush table all proto 83; ip -6 route flush table all proto 83",
            "ip -4 address flush dev smeg-home",
            "ip link delete smeg_dead_end",
            "echo 0 >/proc/sys/net/ipv4/conf/wan/forwarding",
        ):
            sh(damage)
            assert state() != whole, damage
            keeper.set_up(EVERYTHING)
            assert state() == whole, damage
        assert keeper.repaired == ["ipv4/conf/wan/forwarding"]


def the_next_daemon_knows_which_forwarding_is_the_owners(folder: Path) -> None:
    sh(NETWORKS)
    sharing = Case(shared=LocalShares((Share(LAN, "oslo"),)))
    for owner_turns_it_on in (False, True):
        with closing(Keeper(folder)) as keeper:
            keeper.set_up(sharing)
        sh(f"echo {int(owner_turns_it_on)} >/proc/sys/net/ipv4/ip_forward")
        with closing(Keeper(folder)) as keeper:
            keeper.set_up(sharing)
            assert ("opened4" in sh("nft list ruleset")) is not owner_turns_it_on
            assert keeper.set_up(NOTHING).sysctls["ipv4/conf/lan/forwarding"] == str(int(owner_turns_it_on))


def ipv6_forwarding_for_the_whole_host_becomes_the_owners_when_the_owner_turns_it_on_too(folder: Path) -> None:
    """Kernels before 6.17 need this switch. The daemon may restart before or after the owner writes it."""
    sh(NETWORKS)
    switch, accept_ra = GLOBAL_FORWARDING[6], "ipv6/conf/wan/accept_ra"
    for restarts_before, restarts_after in product((False, True), repeat=2):
        sh(f"cd /proc/sys/net; echo 0 >{switch}; echo 1 >{accept_ra}")
        settings = _settings(folder)
        assert settings.ensure({accept_ra: "2", switch: "1"}, ()) is None
        settings = _settings(folder) if restarts_before else settings
        assert (settings.read(())[switch], settings.update_baseline(())[switch]) == ("1", "0")
        sh(f"echo 1 >/proc/sys/net/{switch}")
        settings = _settings(folder) if restarts_after else settings
        assert settings.update_baseline(())[switch] == "1"
        assert settings.restore_all_except(()) is None
        assert sh(f"cd /proc/sys/net; cat {switch} {accept_ra}").split() == ["1", "2"]


def ipv6_forwarding_that_release_4_turned_on_is_not_the_owners(folder: Path) -> None:
    switch, boot = GLOBAL_FORWARDING[6], sh("cat /proc/sys/kernel/random/boot_id").strip()
    (folder / "sysctls.json").write_text(json.dumps({"boot": boot, "former": {switch: "0"}}))
    sh(f"echo 1 >/proc/sys/net/{switch}")
    settings = _settings(folder)
    assert settings.update_baseline(())[switch] == "0"
    assert settings.ensure({switch: "1"}, ()) is None
    assert _settings(folder).restore_all_except(()) is None
    assert sh(f"cat /proc/sys/net/{switch}") == "0\n"


def lost_sysctls_are_reported_only_if_a_daemon_has_run_since_the_boot(folder: Path) -> None:
    """The folder has no copy in /run, as in a restarted container."""
    (folder / "sysctls.json").write_bytes(bytes(50))
    sh("ip link add smeg-home type bridge")
    assert "sysctls.json is damaged" in _settings(folder).damage.message
    sh("ip link delete smeg-home")
    after_boot = _settings(folder)
    assert (after_boot.damage, after_boot.restore_all_except(())) == (None, None)
    assert [file.name for file in folder.glob("sysctls.*")] == ["sysctls.json.damaged-1"]


def a_saved_kill_switch_that_includes_files_is_refused(folder: Path) -> None:
    (folder / "other.nft").write_text("table inet included\n")
    (folder / "exit.nft").write_text(f'include "{folder}/other.nft"\n')
    try:
        rearm_kill_switch(Config(folder, folder, "host"))
    except LocalError as error:
        refusal = error.problem.message
    assert ("includes other files" in refusal, sh("nft list tables")) == (True, "")


def a_lost_kill_switch_is_rebuilt_only_if_it_was_on(folder: Path) -> None:
    config = Config(folder, folder, "host")

    def is_on_after(restore) -> bool:
        sh("nft flush ruleset")
        restore(config)
        return is_kill_switch_on()

    folder.chmod(0o700)
    write_exit_override(folder, ExitOverride(use=True))
    assert not any(map(is_on_after, (restore_after_boot, rearm_kill_switch))), "there never was one"

    save_kill_switch(folder, SavedKillSwitch("table inet lost {\n}\n", override=None))
    for restore in (restore_after_boot, rearm_kill_switch):
        (folder / "exit.nft").unlink()
        assert is_on_after(restore)

    (folder / "exit.nft").unlink()
    assert lift_kill_switch(folder)
    assert not is_on_after(restore_after_boot), "it is lifted"
    assert is_on_after(rearm_kill_switch)

    remove_kill_switch(folder)
    assert not any(map(is_on_after, (restore_after_boot, rearm_kill_switch))), "the service is removed"

    save_kill_switch(folder, SavedKillSwitch("table inet lost {\n}\n", override=None))
    (folder / "exit.nft").rename(folder / "exit.nft.lifted")
    assert not is_on_after(restore_after_boot), "release 2.0 has lifted it"
    (folder / "exit.nft.lifted").unlink()
    write_exit_override(folder, ExitOverride(use=False))
    assert not is_on_after(restore_after_boot), "release 2.0 has turned it off"


def _settings(folder: Path) -> SysctlManager:
    return SysctlManager(folder, lambda *_: None)


def forwarding_that_the_owner_turns_on_during_a_check_stays_on(folder: Path) -> None:
    sh(NETWORKS)
    settings = _settings(folder)
    settings.ensure({"ipv4/conf/wan/forwarding": "1"}, permanent=())
    settings.update_baseline(["wan"])
    sh("sysctl -qw net.ipv4.ip_forward=1")
    assert settings.restore_all_except(()) is None
    assert sh("sysctl -n net.ipv4.conf.wan.forwarding").strip() == "1"


def without_a_daemon_the_exit_is_left_and_the_share_stays_guarded(folder: Path) -> None:
    sh(NETWORKS)
    with closing(Keeper(folder)) as keeper:
        keeper.set_up(EVERYTHING)
    remove_kill_switch(folder)
    rules = sh("nft list ruleset")
    assert not is_kill_switch_on()
    assert "chain exit_" not in rules
    assert "opened4" in rules
    assert "dev wan" in sh("ip route get 9.9.9.9")
    assert "dev smeg-home" in sh("ip route get 192.168.7.7")


def the_rules_of_devices_outlast_the_kill_switch_but_not_their_routes(folder: Path) -> None:
    sh(f"""{NETWORKS}
        ip -6 route add fd0c::/64 dev smeg-home table 7 proto 83
        ip -6 rule add priority 21244 from fd0a::d lookup 7 protocol 83
        ip -6 rule add priority 21244 fwmark {EXIT_MARK} lookup {UNMARKED_TABLE} protocol 83  # From release 1.2.""")
    remove_kill_switch(folder)
    assert sh("ip -6 rule list priority 21244").split()[1:] == ["from", "fd0a::d", "lookup", "7", "proto", "83"]
    sh("ip link delete smeg-home")
    remove_kill_switch(folder)
    assert not sh("ip -6 rule list priority 21244")


def an_offer_is_open_only_to_the_meshes_in_which_the_node_may_make_it(folder: Path) -> None:
    sh(NETWORKS)
    for name, bridge, address, router in (
        ("member", "smeg-home", "10.7.0.2/16", "10.7.0.1"),
        ("printer", "lan", "192.168.1.20/24", "192.168.1.1"),
        ("site", "wan", "203.0.113.1/24", "203.0.113.2"),
    ):
        sh(f"""{add_namespace(name)}; ip link add {name} up master {bridge} type veth peer eth0 netns {name}
            ip -n {name} link set eth0 up; ip -n {name} address add {address} dev eth0
            ip -n {name} route add default via {router}""")
    offering = Case(ExitOverride(offer=True), LocalShares((Share(LAN, "oslo"),)))
    with closing(Keeper(folder)) as keeper:
        for forbidden, expected in (((), "yes yes"), ((LAN,), "no yes"), ((DEFAULT_ROUTE,), "yes no")):
            keeper.set_up(replace(offering, meshes=(replace(HOME, forbidden=forbidden), WORK)))
            ping = "ip netns exec member ping -qc1 -w20 $to >/dev/null && echo yes || echo no"
            assert sh(f"for to in 192.168.1.20 203.0.113.1; do {ping}; done").split() == expected.split(), forbidden


def a_bridge_is_for_containers_only_if_nothing_leads_out_of_it(folder: Path) -> None:
    sh(NETWORKS + "ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0")
    sh("ip link add ap up type bridge; ip address add 192.168.42.1/24 dev ap")
    # Many kernels for tests have neither bonds nor VLANs, so the ports exist only as folders.
    sh("""mount -t tmpfs none /sys/class/net; cd /sys/class/net
        mkdir -p eno1/device bond0/lower_eno1 bond0.5/lower_bond0 veth1 veth2 wlan0/phy80211 ap/bridge ap/brif/wlan0
        mkdir -p lan/bridge lan/brif/bond0.5 wan/bridge wan/brif/veth1 docker0/bridge docker0/brif/veth2""")
    with closing(Keeper(folder)) as keeper:
        assert [link.name for link in keeper.refresh_facts().links if link.is_for_containers] == ["docker0"]


def a_routed_link_is_for_containers_unless_it_may_lead_to_a_lan(folder: Path) -> None:
    sh(f"""{NETWORKS}
        for name in ptp ve-box eth1; do ip link add $name type veth; done
        for name in nic tap-bare tap-port tap-qemu tap-vpn tun-vpn; do ip link add $name type bridge; done
        ip address add 10.1.0.1/32 dev ptp; ip address add 10.2.0.1/28 dev ve-box; ip address add 10.3.0.1/24 dev eth1
        ip address add 10.4.0.1/30 dev nic; ip address add 10.5.0.1/24 dev tap-qemu
        ip address add 10.6.0.1/24 dev tap-vpn; ip address add 10.9.0.1/32 dev tun-vpn""")
    sh("""mount -t tmpfs none /sys/class/net; cd /sys/class/net
        mkdir -p tap-bare tap-port/master tap-qemu tap-vpn tun-vpn
        echo 0x1002 | tee tap-bare/tun_flags tap-port/tun_flags tap-vpn/tun_flags
        echo 0x5002 >tap-qemu/tun_flags; echo 0x5001 >tun-vpn/tun_flags""")
    with closing(Keeper(folder)) as keeper:
        found = {link.name for link in keeper.refresh_facts().links if link.is_for_containers}
    assert found == {"ptp", "ve-box", "tap-bare", "tap-qemu"}


def a_share_is_set_up_on_a_full_disk_and_the_next_daemon_turns_its_forwarding_off(folder: Path) -> None:
    full = folder / "full"
    sh(NETWORKS + f"mkdir {full}; mount -t tmpfs -o size=4k none {full}; head -c 4096 /dev/zero >{full}/log")
    before = state()
    with closing(Keeper(full)) as keeper:
        assert keeper.set_up(Case(shared=LocalShares((Share(LAN, "oslo"),)))).sysctls["ipv4/conf/lan/forwarding"] == "1"
    with closing(Keeper(full)) as keeper:
        keeper.set_up(NOTHING)
        keeper.set_up(NOTHING)
    assert (state(), list(Path("/run").glob("*.json"))) == (before, [])


def the_sysctl_that_a_container_is_told_to_set_is_enough(folder: Path) -> None:
    sh(NETWORKS + "mount --bind /proc/sys /proc/sys; mount -o remount,bind,ro /proc/sys")
    using = Case(ExitOverride(use=True), meshes=(replace(HOME, has_ipv4_exit=True, remote_subnets=(FAR_LAN,)),))
    with closing(Keeper(folder)) as keeper:
        problem = SysctlManager(folder, print).ensure(replace(using, facts=keeper.refresh_facts()).plan().sysctls, ())
        setting = problem.hint.partition("--sysctl ")[2].strip("`")
        sh(f"mount -o remount,bind,rw /proc/sys; sysctl {setting}; mount -o remount,bind,ro /proc/sys")
        keeper.set_up(using)


def the_file_of_former_settings_leads_to_no_other_file(folder: Path) -> None:
    """The daemon's former user may have written the file, before the daemon went back to root."""
    (victim := folder / "of-root").write_text("kept")
    own = "ipv4/conf/all/src_valid_mark"
    names = [str(victim), f"../../..{victim}", f"ipv4/conf/../../../../..{victim}", "ipv4/ip_default_ttl", own]
    saved = {"boot": sh("cat /proc/sys/kernel/random/boot_id").strip(), "former": dict.fromkeys(names, "1")}
    (folder / "sysctls.json").write_text(json.dumps(saved))
    assert _settings(folder).restore_all_except(()) is None
    assert victim.read_text() == "kept"
    assert sh(f"cd /proc/sys/net; cat ipv4/ip_default_ttl {own}").split() == ["64", "1"]


CHECKS = (
    forwarding_that_the_owner_turns_on_during_a_check_stays_on,
    lost_sysctls_are_reported_only_if_a_daemon_has_run_since_the_boot,
    a_saved_kill_switch_that_includes_files_is_refused,
    a_lost_kill_switch_is_rebuilt_only_if_it_was_on,
    the_file_of_former_settings_leads_to_no_other_file,
    the_sysctl_that_a_container_is_told_to_set_is_enough,
    a_share_is_set_up_on_a_full_disk_and_the_next_daemon_turns_its_forwarding_off,
    a_bridge_is_for_containers_only_if_nothing_leads_out_of_it,
    a_routed_link_is_for_containers_unless_it_may_lead_to_a_lan,
    an_offer_is_open_only_to_the_meshes_in_which_the_node_may_make_it,
    any_plan_follows_any_other_and_is_applied_only_once,
    whatever_another_program_removes_comes_back,
    the_next_daemon_knows_which_forwarding_is_the_owners,
    ipv6_forwarding_for_the_whole_host_becomes_the_owners_when_the_owner_turns_it_on_too,
    ipv6_forwarding_that_release_4_turned_on_is_not_the_owners,
    without_a_daemon_the_exit_is_left_and_the_share_stays_guarded,
    the_rules_of_devices_outlast_the_kill_switch_but_not_their_routes,
)
