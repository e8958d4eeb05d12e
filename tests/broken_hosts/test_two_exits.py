"""The exit that a laptop uses breaks, or only seems to. Mostly the laptop has a second exit."""

import pytest

from tests.broken_hosts.office import SITES, Office
from tests.helpers.nodes import make_world, wait_for_value
from tests.random_hosts.network import FIXED, RESOLVER, shell

pytestmark = pytest.mark.slow


@pytest.fixture
def world():
    with make_world() as made:
        yield made


def two_exits(world):
    """The office, the exit in use, and the other exit."""
    office = Office(world)
    second = office.node("host")
    second.start()
    second.call("join-mesh", token=office.far.ask_in_process("invite", "--exit")["token"])
    second.cli_in_process("exit", "offer")
    wait_for_value("the exits", lambda: len(office.laptop.call("exits")["exits"]), 2, 10)
    office.use_exit()
    return office, *sorted((office.far, second), key=lambda node: [node.name] != in_use(office))


def in_use(office):
    return [row["name"] for row in office.laptop.call("exits")["exits"] if row["used"]]


def codes(node, which="problems"):
    return [each["code"] for each in node.call("status")[which]]


def cut_off(office, exit_, destination):
    shell(office.router, f"iptables -A INPUT -s {FIXED[exit_.name, 4]} -d {destination} -j DROP")


def wait_until_it_has_given_way(office, broken, other, code):
    wait_for_value("the exit in use", lambda: office.failures() or in_use(office), [other.name], 30)
    assert (codes(broken), codes(office.laptop)) == ([code], [])
    assert "exit-avoided" in codes(office.laptop, "notes")


@pytest.mark.long
def test_an_exit_without_resolver_fails_over_and_comes_back(world):
    office, used, other = two_exits(world)
    cut_off(office, used, RESOLVER)
    wait_until_it_has_given_way(office, used, other, "exit-no-resolver")
    assert [row["name"] for row in office.laptop.call("exits")["exits"] if row["impairment"]] == [used.name]
    shell(office.router, "iptables -F")
    wait_for_value("the exit in use", lambda: in_use(office), [used.name], 15)
    office.wait_until_it_works()


@pytest.mark.long
def test_an_exit_without_internet_fails_over_but_serves_the_user_who_names_it(world):
    office, used, other = two_exits(world)
    cut_off(office, used, ",".join(SITES))
    wait_until_it_has_given_way(office, used, other, "exit-no-internet")
    office.laptop.cli("exit", "use", used.name)
    wait_for_value("the problems", lambda: codes(office.laptop), ["exit-impaired"], 5)
    shell(office.router, "iptables -F")
    office.wait_until_it_works()


@pytest.mark.long
def test_an_exit_without_default_route_fails_over(world):
    office, used, other = two_exits(world)
    gateway = FIXED[f"resolver.{used.name}", 4]
    kept = (f"ip route add {each} via {gateway}" for each in (RESOLVER, "198.18.0.0/16"))
    shell(used.host, *kept, "ip route delete default")
    wait_until_it_has_given_way(office, used, other, "exit-no-internet")


def test_while_the_daemon_of_an_exit_is_down_only_the_queries_take_another_exit(world):
    office, used, other = two_exits(world)

    def answers():
        ask = ["dig", "+short", "+tries=1", "+time=1", "www.example.org"]
        ways = (
            [f"@{server}", way] for server in (RESOLVER, "192.168.9.1", FIXED["web", 6]) for way in ("+tcp", "+notcp")
        )
        return {office.laptop.host.run([*ask, *way], check=False).stdout.strip() for way in ways}

    used.kill9()
    wait_for_value("the answers", answers, {SITES[0]}, 10)
    assert (in_use(office), codes(office.laptop)) == ([used.name], [])
    used.start()
    office.laptop.cli("exit", "use", other.name)
    other.kill9()
    wait_for_value("the problems", lambda: codes(office.laptop), ["exit-daemon-down"], 10)


@pytest.mark.long
def test_dead_servers_are_no_fault_of_the_exit_but_silent_servers_that_have_answered_are(world):
    office = Office(world)
    office.use_exit()
    dead = [f"203.0.113.{number}" for number in range(16, 24)]
    cut_off(office, office.far, ",".join(dead))
    # The exit reads its counters at least every 10 s, and then needs 10 s of silence.
    shell(office.laptop.host, *(f"ping -w25 {each} >/dev/null &" for each in dead), "wait")
    assert "exit-no-internet" not in office.far.log()
    assert "exit-gone" not in office.laptop.log(), "`exit use` has found the exit at once"
    # After another program has changed nftables, the exit still knows which destinations have answered.
    shell(office.far.host, "nft add table inet other")
    cut_off(office, office.far, ",".join(SITES))
    wait_for_value("the problems", lambda: office.failures() and codes(office.far), ["exit-no-internet"], 30)
