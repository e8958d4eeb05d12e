"""With real daemons: a subnet router is cut off from its LAN while its link stays up."""

import signal

import pytest

from tests.daemons.two_routers import PRINTER, SUBNETS, TwoRouters, codes, cut, reconnect
from tests.helpers.nodes import make_world, wait_for, wait_for_value

pytestmark = pytest.mark.long

LIKE_THE_SERVICE = ("setpriv", "--bounding-set=-all,+net_admin,+net_raw,+net_bind_service", "--no-new-privs")


@pytest.fixture
def world():
    with make_world() as made:
        yield made


def test_members_fail_over_from_a_router_without_its_lan_until_that_answers_again(world):
    office = TwoRouters(world, router_launcher=LIKE_THE_SERVICE)
    routers = {each.name: each for each in office.routers}
    assert office.probes() == 0, "idle routers send none"
    for family, address in ((0, office.mapped_printer), (1, PRINTER[1])):
        office.keep_pinging(address)
        wait_for("the printer answers", lambda address=address: office.answers(address), 20)
        used = routers[office.used()[family]]
        cut(used.host)
        wait_for("the mark", lambda used=used, family=family: (used.name, SUBNETS[family]) in office.marks(), 10)
        for each in (address, PRINTER[family]):
            wait_for("the printer answers again", lambda each=each: office.answers(each), 5)
        assert (codes(used), codes(office.laptop)) == (["lan-silent"], [])
        assert "subnet-router-impaired" in codes(office.laptop, "notes")
        for command in (["shares"], ["why", address]):
            assert f"{used.name} is only a last resort" in office.laptop.cli_in_process(*command).output
        if family:
            used.stop(signal.SIGUSR1)
            used.start(*LIKE_THE_SERVICE)

            def is_marked_anew(used=used):
                assert (used.name, SUBNETS[1]) in office.marks(), "the mark outlasts the restart"
                return codes(used) == ["lan-silent"]

            wait_for("new probes without traffic", is_marked_anew, 20)
        reconnect(used.host)
        wait_for_value("the marks", office.marks, set(), 25)
        assert codes(used) == []


def test_a_printer_that_is_switched_off_moves_nothing_and_neither_does_the_end_of_all_answers(world):
    office = TwoRouters(world)
    office.keep_pinging(*PRINTER)
    wait_for("the printer answers", lambda: all(map(office.answers, PRINTER)), 20)
    before, probes = office.used(), office.probes()
    wait_for("the routers have probed their LAN", lambda: office.probes() > probes + 3, 10)
    office.printer.run(["nft", "add rule netdev count arriving drop"])
    probes = office.probes()
    # One ARP probe comes every 2 s, so this outlasts the time that a mark takes.
    wait_for("many probes", lambda: office.marks() or office.probes() > probes + 5, 20)
    assert (office.used(), office.marks()) == (before, set())

    for router in office.routers:
        cut(router.host)
    wait_for_value("the marks", lambda: len(office.marks()), 4, 20)
    other = {"one": "two", "two": "one"}
    assert office.used() == [other[name] for name in before], "the laptop has tried the other router, and stays there"


def test_a_router_that_cannot_probe_marks_nothing(world):
    office = TwoRouters(world, router_launcher=("setpriv", "--bounding-set=-net_raw"))
    for router in office.routers:
        cut(router.host)
    office.keep_pinging(*PRINTER)
    wait_for("the log says why", lambda: any("cannot send a probe" in each.log() for each in office.routers), 10)
    for address in PRINTER:
        office.laptop.host.run(["ping", "-c4", "-W1", address], check=False)
    assert office.marks() == set()
