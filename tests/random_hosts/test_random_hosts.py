"""Real packets agree with the model, in one combination after another. `docs/internals/testing.md` says how to run
more."""

import os
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import asdict
from itertools import combinations, product

import pytest

from smeg.util.replacing import replace
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world, wait_for, wait_for_value
from tests.random_hosts.agents import Agents, Comparison
from tests.random_hosts.baseline import Twin, fixed_addresses, is_for_exit
from tests.random_hosts.combinations import CHOICES, Combination, draw, read
from tests.random_hosts.meshes import Meshes
from tests.random_hosts.model import expected, first_problem
from tests.random_hosts.network import HAS_USER, build
from tests.random_hosts.owner import changed_forwarding
from tests.random_hosts.probes import Probe, probes

pytestmark = pytest.mark.slow

SEED = int(os.environ.get("SMEG_HOSTS_SEED") or 1)
COUNT = int(os.environ.get("SMEG_HOSTS_COUNT") or 30)
ONLY = [read(text) for text in os.environ.get("SMEG_HOSTS_ONLY", "").split(";") if text.strip()]
QUICK = 1
"""Combinations that are not marked as `long`."""
COMBINATIONS = ONLY or [draw(SEED, number) for number in range(COUNT)]


class Bench:
    """Keeps one world for all combinations. After a failure it makes a new one, so that each fault is reported once."""

    def __init__(self) -> None:
        self._stack = ExitStack()
        self._running: tuple[Meshes, Agents, Twin] | None = None
        self.last = Combination()

    def check(self, combination: Combination) -> None:
        if not HAS_USER:
            combination = replace(combination, except_user="")
        meshes, agents, twin = self._running or self._start()
        before, self.last = meshes.now, combination
        try:
            flows = twin.working_flows(combination)
            assert any(probe.client == "vm" for probe in flows) == bool(combination.vm)
            for step in meshes.steps_to(combination):
                _demand(flows, agents, combination, step, may_use_exit=bool(before.uses_exit or combination.uses_exit))
            _compare(meshes, agents)
        except (Exception, pytest.fail.Exception) as failure:
            self.close()
            failure.add_note(f"seed {SEED}: {combination}")
            failure.add_note(f"alone: make test-hosts ONLY='{combination}'")
            failure.add_note(f"after the one before: make test-hosts ONLY='{before}; {combination}'")
            raise

    def _start(self) -> tuple[Meshes, Agents, Twin]:
        need("iptables-restore", "ip6tables-restore", "wg-quick")
        self.close()
        world = self._stack.enter_context(make_world())
        build(world)
        with_user = world.hosts["host"] if HAS_USER else None
        twin = Twin(self._stack.enter_context(make_world()))
        self._running = Meshes(world), Agents(world.hosts.values(), with_user=with_user), twin
        return self._running

    def close(self) -> None:
        self._running = None
        self._stack.close()


def _demand(flows: dict[Probe, str], agents: Agents, c: Combination, step: str, may_use_exit: bool) -> None:
    kept = {probe: outcome for probe, outcome in flows.items() if not (may_use_exit and is_for_exit(probe))}
    agents.fills_packets = False
    comparison = Comparison(agents, kept, fixed_addresses(c))
    try:
        wait_for(f"after {step}, the flows work as without smegmesh", comparison.agrees, 20)
    except pytest.fail.Exception as failure:
        raise AssertionError(f"{failure.msg}\n{comparison.report()}") from None


def _compare(meshes: Meshes, agents: Agents) -> None:
    c, addresses = meshes.now, meshes.addresses()
    absent = c.absent if HAS_USER else {*c.absent, "user"}
    claims = {probe: expected(c, probe) for probe in probes(absent, addresses, c.phone_has_exit)}
    agents.fills_packets = bool(c.narrow_link)
    comparison = Comparison(agents, claims, addresses)
    try:
        wait_for("the packets agree with the model", comparison.agrees, 40 if c.narrow_link else 20)
    except pytest.fail.Exception as failure:
        problems = {node.name: node.problems() for node in meshes.nodes}
        raise AssertionError(f"{failure.msg}\n{comparison.report()}\nproblems in `status`: {problems}") from None

    def codes():
        return [each["code"] for each in meshes.host.call("status")["problems"][:1]]

    wait_for_value("the first problem of the host", codes, first_problem(c), 10)
    if c == _without_forwarding(c):
        wait_for_value("forwarding is as before", lambda: list(changed_forwarding(meshes.host.host, c)), [], 10)


def _without_forwarding(c: Combination) -> Combination:
    """The same host without anything for which smegmesh has to forward."""
    return replace(c, offers_exit="", share="", both_ways="", phone="", second_mesh="", replaced_key="")


@pytest.fixture(scope="module")
def bench() -> Iterator[Bench]:
    made = Bench()
    yield made
    made.close()


@pytest.mark.parametrize(
    "number", [pytest.param(n, marks=[pytest.mark.long] if n >= QUICK else []) for n in range(len(COMBINATIONS))]
)
def test_real_packets_agree_with_the_model(bench: Bench, number: int) -> None:
    bench.check(COMBINATIONS[number])


def test_a_host_that_offers_nothing_any_more_forwards_as_before(bench: Bench) -> None:
    bench.check(_without_forwarding(bench.last))


def test_the_200_combinations_have_every_choice_together_with_every_other() -> None:
    drawn = [asdict(draw(1, number)) for number in range(200)]
    impossible = {
        ("share", "both_ways"): {("", "yes")},
        ("uses_exit", "vpn"): set(product(CHOICES["uses_exit"][1:], CHOICES["vpn"][1:])),
        ("uses_exit", "except_networks"): set(product([""], CHOICES["except_networks"][1:])),
        ("uses_exit", "except_user"): {("", "yes")},
        ("vpn", "except_networks"): set(product(CHOICES["vpn"][1:], CHOICES["except_networks"][1:])),
        ("vpn", "ipv6_rpfilter"): set(product(CHOICES["vpn"][1:], ["yes"])),
        ("vpn", "except_user"): set(product(CHOICES["vpn"][1:], ["yes"])),
    }
    for one, other in combinations(CHOICES, 2):
        missing = set(product(CHOICES[one], CHOICES[other])) - {(each[one], each[other]) for each in drawn}
        assert missing == impossible.get((one, other), set()), (one, other)


def test_the_text_in_a_failure_leads_to_the_same_combination() -> None:
    for combination in (Combination(), *COMBINATIONS):
        assert read(str(combination)) == combination
    with pytest.raises(ValueError, match="share=all"):
        read("share=all")
