"""A plugin for pytest: with `--kernel`, each test checks that its tunnels are the kernel's WireGuard.

A test fails if one of its hosts has a tun interface, as wireguard-go makes, or if it runs daemons that never have one.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from tests.helpers.evidence import REPEAT

if TYPE_CHECKING:
    from scenarios.real.hosts import Host, World

OPEN_WORLDS: list[World] = []
_is_kernels: dict[str, bool] = {}
"""The WireGuard interfaces that the running test has had, as `host/interface`."""
_hosts_with_daemons: set[str] = set()


def look_at(hosts: Iterable[Host]) -> None:
    """Note the interfaces that these hosts have now. Call this before something removes them."""
    for host in hosts:
        if (host.folder / "smeg-node.log").exists():
            _hosts_with_daemons.add(host.name)
        links = host.folder.parents[1] / "sys/class/net"
        for link in (*links.glob("smeg-*"), *links.glob("wg*")):
            # The daemon may remove the interface at this moment.
            with suppress(OSError):
                is_kernels = "DEVTYPE=wireguard" in (link / "uevent").read_text().split()
                if is_kernels or (link / "tun_flags").exists():
                    _is_kernels[f"{host.name}/{link.name}"] = is_kernels


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--kernel", action="store_true", help="Fail a test whose tunnels are not the kernel's.")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--kernel"):
        config.stash[REPEAT] = "make test-kernel ONLY={test}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item):
    if not item.config.getoption("--kernel"):
        return (yield)
    _is_kernels.clear()
    _hosts_with_daemons.clear()
    look_at(host for world in OPEN_WORLDS for host in world.hosts.values())
    result = yield
    look_at(host for world in OPEN_WORLDS for host in world.hosts.values())
    if others := [name for name, is_kernels in _is_kernels.items() if not is_kernels]:
        pytest.fail(f"these interfaces are not the kernel's WireGuard: {', '.join(others)}", pytrace=False)
    if _hosts_with_daemons and not _is_kernels:
        pytest.fail("no daemon of this test had an interface of the kernel's WireGuard", pytrace=False)
    return result
