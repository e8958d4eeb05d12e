"""Hosts behind a NAT of their own. If the kernel does not support NAT, the test is skipped."""

import pytest

from scenarios.real import nat
from scenarios.real.hosts import Host, World
from smeg.errors import LocalError
from tests.helpers.left_out import need


class Nat(nat.Nat):
    """A router with one host behind it: `host`, or a new one."""

    def __init__(self, world: World, number: int, host: Host | None = None) -> None:
        need("nft")
        try:
            super().__init__(world, host or world.host(f"c{number}"), f"nat{number}", number)
        except LocalError as error:
            if error.problem.code != "no-nat":
                raise
            pytest.skip(str(error.problem))
