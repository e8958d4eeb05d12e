"""Defines a `Problem` that lists the affected subnets in machine-readable form."""

from dataclasses import dataclass

from smeg.errors import Problem


@dataclass(frozen=True, slots=True)
class BlockedSubnets(Problem):
    """This host's firewall drops packets for addresses in `subnets`, which the host shares or advertises."""

    subnets: tuple[str, ...] = ()
