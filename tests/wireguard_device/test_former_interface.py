"""A failure of the interface with a node's former key is shown, and retried until it works."""

from ipaddress import IPv6Network

from actors.wireguard_device.former_interface import FormerInterface
from actors.wireguard_device.interface import RETRY_AFTER
from scenarios.simulated.fakes import LiteralUnderlay
from smeg.documents.keys import Secret
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.errors import LocalError
from smeg.model.membership.key_rotation import PreviousKey
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import InterfaceSpec, InterfaceState, WgPeer
from smeg.paths.view import View
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.actors.device_bench import HOME, OWN

PRESENT = InterfaceState(b"", 51821, 1420, True, (), (), {})
AFTER_ROTATION = View(HOME.id, OWN.key, Members(), frozenset(), (), 51821, 1420, 25)
DURING_ROTATION = replace(AFTER_ROTATION, rekeyed=frozenset({OWN.key}))


class Host:
    """Has the former interface of an earlier daemon. Opening it fails with the code in `failure`."""

    def __init__(self, failure: str) -> None:
        self.failure = failure
        self.device = DryRunBackend()
        spec = InterfaceSpec("smeg-home-2", OWN.wireguard, 51821, 1420)
        self.device.open(spec)
        key = PreviousKey(Secret(b"k" * 32), "smeg-home", 51820, until=100)
        self.former = FormerInterface(HOME.id, key, spec, self._open, LiteralUnderlay(), wall=lambda: 0)

    def _open(self, spec: InterfaceSpec) -> DryRunBackend:
        if self.failure:
            raise LocalError(self.failure, "no memory")
        self.device.open(spec)
        return self.device

    def has_interface(self) -> bool:
        try:
            return self.device.read().up
        except LocalError:
            return False


def test_a_failed_setup_is_shown_until_a_retry_works() -> None:
    host = Host("device-failed")
    host.former.mirror(PRESENT, DURING_ROTATION, 0.0)
    (problem,) = host.former.problems
    assert problem.message == "smeg-home, the interface with this node's former key, cannot be set up: no memory"
    host.failure = ""
    host.former.act(Schedule(RETRY_AFTER))
    assert (host.former.problems, len(host.device.read().addresses)) == ((), 1)


def test_there_are_no_tunnels_until_the_access_rules_cover_the_interface() -> None:
    host = Host("")
    peer = WgPeer(b"p" * 32, (IPv6Network("fd00::1/128"),))
    present = replace(PRESENT, peers={peer.public_key: peer})
    host.former.mirror(present, DURING_ROTATION, 0.0, is_filtered=False)
    assert not host.device.read().peers
    host.former.mirror(present, DURING_ROTATION, 0.1, is_filtered=True)
    assert list(host.device.read().peers) == [peer.public_key]


def test_a_failed_removal_is_shown_until_a_retry_works() -> None:
    host = Host("device-failed")
    host.former.mirror(PRESENT, AFTER_ROTATION, 0.0)
    assert ([each.code for each in host.former.problems], host.has_interface()) == (["device-failed"], True)
    host.failure = ""
    host.former.check(30.0)
    assert (host.former.problems, host.has_interface()) == ((), False)


def test_a_foreign_interface_with_the_former_name_is_no_problem_after_the_rotation() -> None:
    host = Host("interface-taken")
    host.former.mirror(PRESENT, AFTER_ROTATION, 0.0)
    assert (host.former.problems, host.has_interface()) == ((), True)
