"""Where the machines of the household are, and which of them can reach each other there."""

from collections import Counter
from dataclasses import dataclass, field
from typing import Literal

LAPTOPS = ("ada", "bo")
NEEDED = ("server", "nas")
"""The members on which others depend. `nas` shares the network at home, which has the printer."""
MEMBERS = (*NEEDED, *LAPTOPS)
"""The machines that have a daemon."""
SERVER_IN_CLOUD, SERVER_AT_HOME, NAME_OF_HOME = "192.88.99.2", "192.168.1.2", "home.example.org"

Absence = Literal["asleep", "off", "stopped"]
"""A machine that is `stopped` runs, but its daemon does not."""


@dataclass
class Situation:
    places: dict[str, str]
    absent: dict[str, Absence] = field(default_factory=dict)
    is_line_down: bool = False
    """Whether the home has lost its internet connection."""
    moves: Counter[str] = field(default_factory=Counter)
    """How often each machine has got a new address."""

    @classmethod
    def at_first(cls, server: str) -> Situation:
        """`server` is the place of the server: `cloud` or `home`."""
        return cls({"server": server, "nas": "home", "ada": "home", "bo": "office", "phone": "mobile"})

    @property
    def running(self) -> list[str]:
        return [member for member in MEMBERS if member not in self.absent]

    @property
    def is_phone_on(self) -> bool:
        """The router at home has no hairpin NAT. So beside a server at home, the guide says to turn the tunnel off."""
        return not self.places["phone"] == self.places["server"] == "home"

    def has_dns(self, machine: str) -> bool:
        return not (self.places[machine] == "home" and self.is_line_down)

    def has_way_to_server(self, machine: str) -> bool:
        """Whether the networks let the machine's packets through to the server's ports."""
        ends = {self.places[machine], self.places["server"]}
        return len(ends) == 1 or not ("hotel" in ends or ("home" in ends and self.is_line_down))

    def is_connected(self, machine: str) -> bool:
        """Whether the machine can use the server. All such machines have to reach each other."""
        if machine == "printer":
            return self.is_connected("nas")
        if machine == "phone" and not self.is_phone_on:
            return False
        return not self.absent.keys() & {machine, "server"} and self.has_way_to_server(machine)

    def address_of_server(self, machine: str) -> str:
        """The address at which this machine would reach the server, if all worked."""
        if self.places["server"] == "cloud":
            return SERVER_IN_CLOUD
        return SERVER_AT_HOME if self.places[machine] == "home" else NAME_OF_HOME
