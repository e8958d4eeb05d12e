"""`status` names an actor that is stuck, and then systemd restarts the daemon."""

from tests.machines.machine import Machine
from tests.machines.watching import no_ping_lost

MAIN_PID = "systemctl show --property=MainPID --value smeg-node"


def test_a_daemon_recovers_when_the_process_that_holds_its_tables_hangs(pair: list[Machine]) -> None:
    one, two = pair
    daemon, other_daemon = one.run(MAIN_PID).strip(), two.run(MAIN_PID)
    one.write("/root/rules.yaml", "allow: [{from: all}]\n")
    one.run("smeg-cli rules apply /root/rules.yaml")
    one.eventually("nft list tables | grep held")
    holder = one.run("grep -ls 'table_holder[.]py' /proc/[0-9]*/cmdline | cut -d / -f 3").strip()
    one.write("/root/rules.yaml", "allow: [{from: two}]\n")
    with no_ping_lost(two, one):
        one.run(f"kill -STOP {holder}")
        one.attempt("smeg-cli rules apply /root/rules.yaml")
        one.eventually("smeg-cli status | grep 'the actor exit is stuck'", 90)
        assert one.run(MAIN_PID).strip() == daemon
        one.eventually(f"test ! -e /proc/{daemon}; smeg-cli status", 90)
    one.eventually(f"test ! -e /proc/{holder}; nft list tables | grep held")
    assert "owned_tables.py" in one.run("journalctl --sync; journalctl --unit=smeg-node"), "the log has the stacks"
    assert two.run(MAIN_PID) == other_daemon
