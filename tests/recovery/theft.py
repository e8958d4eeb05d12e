"""A random mesh whose admin is stolen, and the random choices that the steps of `steps.py` make in it."""

import json
from random import Random

from smeg.errors import LocalError
from tests.access.sequence import NothingToPickError
from tests.recovery.home import Home


class Theft(Home):
    """`web` stays a peer with a public address: no recovery can reach clients that have no rightful peer."""

    def __init__(self, seed):
        super().__init__(7, seed)
        self.random = Random(seed)
        self.log = []
        self.members = [self.web, self.nas]
        """The rightful ones, without the laptop."""
        self.accomplices = self.others[-2:]
        """The thief's own machines."""
        self.deputy = None
        self.built_at = 0.0
        """When the last member had joined."""
        self.original = {}
        """The snapshot at the time of the theft."""
        self.rescuers = []
        """The members on which `recover` will run."""
        self.tokens = []
        """The texts of the laptop's tokens. The thief has them all."""
        self.off = set()
        self.deputys_changes = []
        self.refused = set()
        """The ids of the machines that a recovery was told not to readmit."""
        self.demoted = set()
        """The same for admins that had only lost that role."""
        self.undone_admins = set()
        """These are always readmitted, because otherwise the thief's `admin remove --undo` is kept as a whole."""
        self.appointed = set()

    def note(self, text):
        self.log.append(f"{self.runtime.time:6.1f} {text}")

    def pick(self, choices):
        if not (choices := list(choices)):
            raise NothingToPickError
        return self.random.choice(choices)

    def happens(self, probability):
        return self.random.random() < probability

    def maybe(self, *options, probability=0.3):
        return options if self.happens(probability) else ()

    def take_steps(self, weights, count, *arguments):
        for _ in range(count):
            for step in self.random.choices(list(weights), weights.values(), k=20):
                try:
                    step(self, *arguments)
                except NothingToPickError:
                    continue
                break

    def attempt(self, host, *argv, input=None):
        """Run a command. Returns its answer, or None if it is refused."""
        self._require_running(host)
        self.note(f"{host.name}$ {' '.join(argv)}")
        done = host.cli("--json", *argv, input=input)
        assert done.exit_code in (0, 1, 3), done.output
        answer = json.loads(done.stdout)
        if done.exit_code == 1:
            self.log[-1] += f"  [{answer['error']['code']}]"
            return None
        self.run(0.5)
        return answer

    def request(self, host, command, **arguments):
        """Like `attempt`, for the commands with which `smeg-cli` waits for all members."""
        self._require_running(host)
        self.note(f"{host.name}: {command} {arguments}")
        try:
            answer = host.do(command, **arguments)
        except LocalError as error:
            self.log[-1] += f"  [{error.problem.code}]"
            return None
        self.run(0.5)
        return answer

    def try_token(self, host, token, via):
        """Returns whether the host has joined."""
        self.note(f"{host.name} joins via {via.name}")
        try:
            host.join(token, via=via)
        except LocalError as error:
            self.log[-1] += f"  [{error.problem.code}]"
            return False
        return True

    def _require_running(self, host):
        if host in self.off:
            raise NothingToPickError

    def switch_off(self, host):
        self.note(f"{host.name} goes off")
        self.off.add(host)
        self.pick([host.kill, host.crash])()

    def switch_on(self, host):
        if host in self.off:
            self.note(f"{host.name} starts")
            self.off.remove(host)
            host.start()
            self.run(2)

    def heal(self):
        self.note("the network heals")
        self.cut_off()
        for host in self.members:
            self.switch_on(host)

    def listed(self, host, *tables):
        """The rows of `members` on this host."""
        self._require_running(host)
        if host.view is None:
            raise NothingToPickError
        answer = host.shows("members")
        return [row for table in tables for row in answer[table] if not row.get("self")]

    def pick_node(self, host):
        return self.pick(row["node"] for row in self.listed(host, "members", "expired"))[:12]

    def pick_device(self, host):
        return self.pick(row["address"] for row in self.listed(host, "statics"))

    def pick_machine(self, host):
        return self.pick([self.pick_node, self.pick_node, self.pick_device])(host)

    def peers(self):
        """The running hosts that take themselves for peers."""
        running = (host for host in self.hosts if host not in self.off and host.view is not None)
        return [host for host in running if host.view.facts.members.is_peer(host.key)]
