"""One run: the company, its faults, and the checks after each of them."""

import re
import time

from scenarios.real.hosts import World
from tests.soak.company import Company
from tests.soak.faults import Faults
from tests.soak.network import Network
from tests.soak.observer import Observer
from tests.soak.resources import Samples
from tests.soak.story import Story

_ERROR_IN_LOG = re.compile(r"Traceback \(most recent call last\)|^\S+ \[(error|critical) ", re.MULTILINE)


class Soak:
    def __init__(self, world: World, seed: int) -> None:
        self.story = Story()
        self.company = Company(Network(world))
        self.observer = Observer(self.company)
        faults = Faults(self.company, self.observer, self.story, seed)
        self._faults, self._survivors = faults.endless(), faults.survivors
        self.count = 0
        """The faults that have begun."""
        self.samples = Samples(self.story)
        self.observer.wait_until_healed()
        survivors = " and ".join(self._survivors)
        self.story.tell(f"the mesh works, with WireGuard in {self.company.backend}; {survivors} run until the end")

    def go_through_a_fault(self, pause: float) -> None:
        """After it has healed, the mesh is left alone for `pause` seconds."""
        self.count += 1
        self.story.tell(f"fault {self.count}")
        next(self._faults)()
        self.story.tell(f"healed after {self.observer.wait_until_healed():.0f} s")
        if pause:
            time.sleep(pause)
            self.story.tell(f"after the pause, all works within {self.observer.wait_until_healed():.0f} s")
        self._check_for_failures()
        for machine in self._survivors:
            self.samples.take(self.company.nodes[machine])

    def _check_for_failures(self) -> None:
        """The logs also cover daemons that have ended since, and jobs."""
        for machine, node in self.company.nodes.items():
            restarted = [actor for actor in node.call("status")["actors"] if actor["restarts"]]
            assert not restarted, f"actors of {machine} have failed: {restarted}"
        for machine, host in self.company.network.hosts.items():
            for log in host.folder.glob("smeg-node.log"):
                error = _ERROR_IN_LOG.search(text := log.read_text())
                assert error is None, f"the log of {machine} has an error:\n{text[error.start() :][:4000]}"
