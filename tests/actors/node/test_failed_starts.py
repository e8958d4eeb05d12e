"""An actor that cannot read the host's state at its start is shown in `status`, and started again."""

import errno

import pytest

from actors.node.environment import OptionalActor
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from scenarios.simulated.simulation import Host
from smeg.errors import LocalError
from smeg.util.replacing import replace
from tests.actors.failing import actors, codes, row_of
from tests.mesh.worlds import UntracedWorld


class Reader(Actor):
    """An optional actor whose `step` raises the last of `errors`, while there are any."""

    kind = ActorKind.METRICS

    def __init__(self, host: Host, step: str, errors: list[Exception]) -> None:
        self._step, self._errors = step, errors
        self._read("constructor")
        super().__init__(host.runtime)

    def _read(self, step: str) -> None:
        if step == self._step and self._errors:
            raise self._errors.pop()

    def begin(self, now):
        self._read("begin")
        return []

    def handle(self, message, now):
        return []


@pytest.mark.parametrize("step", ["constructor", "begin"])
@pytest.mark.parametrize(
    "error", [OSError(errno.ENFILE, "no descriptors"), LocalError("device-failed", "no descriptors")]
)
def test_a_failed_read_at_the_start_does_not_end_the_daemon(step: str, error: Exception) -> None:
    errors = [error] * 3

    class ShortHost(Host):
        def _environment(self, settings):
            reader = OptionalActor(lambda _: Reader(self, step, errors))
            return replace(super()._environment(settings), optional={Reader.kind: reader})

    world = UntracedWorld(1, 0)
    world.runtime.tolerant = True
    host = ShortHost(world, 1)
    host.start()
    world.run(0.2)
    assert (host.ended, codes(host)) == ([], {"actor-down"})
    assert "no descriptors" in row_of(host, Reader.kind)["last_error"]
    world.run(30.0)
    assert (errors, codes(host), Reader.kind.value in actors(host)) == ([], set(), True)
