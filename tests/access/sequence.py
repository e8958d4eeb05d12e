"""A simulated company beside its model, and the random choices that the steps of `steps.py` make in them."""

from random import Random

from tests.access.company import Company
from tests.access.model import Model, Node


class NothingToPickError(Exception):
    """The step is impossible now. So a step picks what it needs before it changes anything."""


class Sequence:
    """The founder has the root key, and never fails or leaves."""

    def __init__(self, seed):
        self.random, self.world = Random(seed), Company(5)
        self.founder, *self.others = self.world.hosts
        self.model = Model(Node(id=self.founder.id, name=self.founder.name, address=self.founder.view.address))
        self.bridge = None
        """A further member, which bridges to a mesh of its own. Only the steps for bridges pick it."""
        self.offline = set()
        self.backups = {host: [] for host in self.others}
        """Those of each host's latest membership."""
        self.token_texts = {}
        self.log = []

    def pick(self, choices):
        if not (choices := list(choices)):
            raise NothingToPickError
        choice = self.random.choice(choices)
        self.log[-1] += f" {choice!r}"
        return choice

    def node(self, host):
        return self.model.nodes[host.id]

    def state(self, host):
        return self.node(host).state if host.id in self.model.nodes else "gone"

    def active(self):
        online = [
            host for host in (self.founder, *self.others) if self.state(host) == "in" and host not in self.offline
        ]
        return [host for host in online if self.model.is_valid(self.node(host))]

    def employees(self):
        return [host for host in self.active() if host is not self.founder]

    def peers(self):
        return [host for host in self.active() if not self.node(host).is_client]

    def admins(self):
        return [host for host in self.active() if host.id in self.model.admins]

    def deputies(self):
        return [host for host in self.admins() if host is not self.founder]

    def outsiders(self):
        return [host for host in self.others if self.state(host) in ("left", "lapsed", "gone")]

    def targets(self):
        """All that a command can name, except the founder and the bridge."""
        spared = [host.id for host in (self.founder, self.bridge) if host]
        return [each for each in self.model.listed() if each.id not in spared]

    def served_devices(self):
        return [each for host in self.peers() for each in self.model.devices_of(self.node(host))]

    def pick_target(self):
        """A name or an id for a command, and the machine that it means. An ambiguous name means None."""
        one = self.pick(self.targets())
        if self.pick(["by id", "by name"]) == "by id":
            return one.id, one
        return one.name, self.model.find(one.name, self.model.machines)
