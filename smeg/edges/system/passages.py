"""The rules with which packet filters accept packets that this host forwards for members.

Each rule names the mesh interface, and has a comment that marks it as one of smegmesh's.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from ipaddress import IPv6Network

from smeg.model.forwarding import Need

MARK = "smegmesh "
"""The prefix of the comments of smegmesh's rules. The interface and the purpose of the rule follow."""
MESHES = "smeg-"
"""The prefix of the names of all mesh interfaces."""


@dataclass(frozen=True, slots=True)
class Passage:
    """One rule that accepts packets."""

    comment: str
    inward: str = ""
    outward: str = ""
    """The interfaces by which packets come in and go out. They may end with `*`."""
    source: IPv6Network | None = None
    answers: bool = False
    """Whether the rule accepts only packets of established connections."""

    def nftables(self) -> str:
        asks = [f'iifname "{self.inward}"'] if self.inward else []
        asks += [f'oifname "{self.outward}"'] if self.outward else []
        asks += [f"ip6 saddr {self.source}"] if self.source else []
        asks += ["ct state established,related"] if self.answers else []
        return " ".join([*asks, "accept", *([f'comment "{self.comment}"'] if self.comment else [])])

    def iptables(self) -> list[str]:
        asks = ["-i", self.inward.replace("*", "+")] if self.inward else []
        asks += ["-o", self.outward.replace("*", "+")] if self.outward else []
        asks += ["-s", str(self.source)] if self.source else []
        asks += ["-m", "conntrack", "--ctstate", "ESTABLISHED,RELATED"] if self.answers else []
        return [*asks, *(["-m", "comment", "--comment", self.comment] if self.comment else []), "-j", "ACCEPT"]

    def ufw(self) -> str:
        """The command for ufw. Empty for `answers`, because ufw itself accepts them."""
        conditions = [f"in on {self.inward.replace('*', '+')}"] if self.inward else []
        conditions += [f"out on {self.outward.replace('*', '+')}"] if self.outward else []
        conditions += [f"from {self.source}"] if self.source else []
        return "" if self.answers else " ".join(["ufw route allow", *conditions])

    def without_comment(self) -> Passage:
        """The same rule without its comment, for commands that the user types."""
        return replace(self, comment="")


def passages(interface: str, need: Need) -> tuple[Passage, ...]:
    """The rules that one mesh needs."""
    name = f"{MARK}{interface}"
    found = []
    if need.between_members:
        found += [
            Passage(f"{name} to members", interface, f"{MESHES}*"),
            Passage(f"{name} from members", f"{MESHES}*", interface),
        ]
    if need.beyond:
        found += [
            Passage(f"{name} out", interface),
            Passage(f"{name} answers", "", interface, answers=True),
            *(Passage(f"{name} from {each}", "", interface, each) for each in need.behind if each.prefixlen),
        ]
    return tuple(found)
